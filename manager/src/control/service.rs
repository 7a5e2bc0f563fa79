//! Pure: service calls: create, update, roll back, remove.

use swarmnet_model::labels::PUBLISH_ADDRESS;
use swarmnet_model::policy::restrictions;
use swarmnet_model::rules::service_versions::{self, NextVersion, has_newest_data};
use swarmnet_model::rules::{private_ports, scale_up};
use swarmnet_model::{
    CallError, Code, IdSource, PublishMode, RegistryAccess, RegistryAuth, RegistryLogin,
    SecretText, Service, ServiceId, ServiceMode, ServiceSpec, Tables, Timestamp, UpdateState,
    UpdateStatus, Version,
};

use super::file_references::check_existence;
use super::validate::check_spec;
use super::{labels, volume_consent};
use crate::allocator::{own_ports, ports};
use crate::control::call::CallDecision;
use crate::discovery::registry_logins::with_origin;
use crate::store::Change;

/// Creates a service; the orchestrator then creates its tasks.
pub(super) fn create(
    tables: &Tables,
    spec: &ServiceSpec,
    registry_auth: Option<&SecretText>,
    now: Timestamp,
    ids: &mut dyn IdSource,
) -> Result<CallDecision, CallError> {
    labels::check_changes(spec, None)?;
    check_spec(spec)?;
    check_name(tables, &spec.name)?;
    check_surroundings(tables, spec, None)?;
    let id = ServiceId::generate(ids);
    let credentials =
        registry_auth.map(|given| with_origin(given, &spec.task.container.image, now));
    let service = Service {
        registry: RegistryAccess { current: credentials, previous: None },
        private_ports: private_ports::record(tables, None, spec)?,
        ..Service::new(id.clone(), spec.clone(), now)
    };
    let consent = volume_consent::of_spec(tables, &service);
    let mut decision = CallDecision::created(Change::CreateService(Box::new(service)), id);
    decision.changes.extend(consent);
    Ok(decision)
}

/// Updates the spec of a service. The same write clears the update status, so that no client takes
/// the end of the last update for the end of this one. A job runs again, even with an unchanged
/// spec; a scheduled job only with `--force`.
pub(super) fn update(
    tables: &Tables,
    id: &ServiceId,
    version: Version,
    spec: &ServiceSpec,
    registry_auth: &RegistryAuth,
    now: Timestamp,
) -> Result<CallDecision, CallError> {
    let present = find(tables, id)?;
    check_version(present, version)?;
    if spec.name != present.spec.name {
        let message = "renaming services is not supported";
        return Err(CallError::manager(Code::Unimplemented, message));
    }
    if !same_kind(spec.mode, present.spec.mode) {
        let message = "service mode change is not allowed";
        return Err(CallError::manager(Code::Unimplemented, message));
    }
    labels::check_changes(spec, Some(&present.spec))?;
    check_spec(spec)?;
    check_surroundings(tables, spec, Some(id))?;
    scale_up::check(tables, present, spec)?;
    let mut service = present.clone();
    service.private_ports = private_ports::record(tables, Some(present), spec)?;
    restrictions::check_update(&present.spec, spec, &service.private_ports, tables)?;
    let credentials = credentials(present, registry_auth, &spec.task.container.image, now)?;
    if *spec != present.spec || !has_newest_data(tables, present) {
        service_versions::replace(tables, &mut service, NextVersion::Spec(spec), now);
    } else {
        service.repeat_spec();
    }
    service.registry.current = credentials;
    let is_forced = spec.task.force_update > present.spec.task.force_update;
    renew_job(&mut service, &present.spec, is_forced, now);
    let consent = volume_consent::of_spec(tables, &service);
    let mut decision = write(service);
    decision.changes.extend(consent);
    Ok(decision)
}

/// Swaps the present spec with the previous spec.
pub(crate) fn roll_back(
    tables: &Tables,
    id: &ServiceId,
    version: Version,
    now: Timestamp,
) -> Result<CallDecision, CallError> {
    let present = find(tables, id)?;
    check_version(present, version)?;
    // After a repeated spec, clients see a previous one. The rollback then succeeds, even if it changes nothing.
    if present.spec_before_update().is_none() {
        let message = format!("service {id} does not have a previous spec");
        return Err(CallError::manager(Code::FailedPrecondition, message));
    }
    let mut service = present.clone();
    service_versions::replace(tables, &mut service, NextVersion::Previous, now);
    check_spec(&service.spec)?;
    check_surroundings(tables, &service.spec, Some(id))?;
    restrictions::check_rollback(present, tables)?;
    renew_job(&mut service, &present.spec, false, now);
    service.served.rolled_back_iteration = service.job.map(|job| job.iteration);
    // A job runs again from the start, which is no update of running tasks.
    service.update_status = service.job.is_none().then(|| UpdateStatus {
        state: UpdateState::RollbackStarted,
        started_at: tables.logical_time(now),
        completed_at: None,
        message: "manually requested rollback".to_owned(),
    });
    Ok(write(service))
}

/// Marks the service as removed; the service is deleted after its last task has stopped.
pub(super) fn remove(tables: &Tables, id: &ServiceId) -> Result<CallDecision, CallError> {
    find(tables, id)?;
    Ok(CallDecision::done(Change::MarkServiceRemoved { id: id.clone() }))
}

/// Begins the next execution of a job whose spec was `before`, unless the job waits for its schedule.
fn renew_job(service: &mut Service, before: &ServiceSpec, is_forced: bool, now: Timestamp) {
    if is_forced || !service.spec.is_scheduled() {
        service.execute_again(now);
    } else if let Some(job) = &mut service.job
        && let (old, new) = (before.options(), service.spec.options())
        && (&old.schedule, &old.timezone) != (&new.schedule, &new.timezone)
    {
        // Past times of a new schedule were not missed.
        job.last_execution = now;
    }
}

fn credentials(
    present: &Service,
    wanted: &RegistryAuth,
    image: &str,
    now: Timestamp,
) -> Result<Option<RegistryLogin>, CallError> {
    match wanted {
        RegistryAuth::Given(given) => Ok(Some(with_origin(given, image, now))),
        RegistryAuth::OfSpec => Ok(present.registry.current.clone()),
        RegistryAuth::OfPreviousSpec if present.previous_spec.is_none() => {
            Err(CallError::api(Code::FailedPrecondition, "service does not have a previous spec"))
        }
        RegistryAuth::OfPreviousSpec => Ok(present.registry.previous.clone()),
    }
}

fn write(service: Service) -> CallDecision {
    let expected = service.spec_version;
    CallDecision::done(Change::UpdateService { service: Box::new(service), expected })
}

/// Finds a service; callers do not see services under removal.
fn find<'a>(tables: &'a Tables, id: &ServiceId) -> Result<&'a Service, CallError> {
    tables
        .services
        .get(id)
        .map(AsRef::as_ref)
        .filter(|service| !service.pending_delete)
        .ok_or_else(|| CallError::not_found("service", id.as_str()))
}

/// Checks the caller's version. Status fields raise the object's version, too; only a newer spec
/// makes the caller's version outdated.
fn check_version(service: &Service, version: Version) -> Result<(), CallError> {
    if (service.spec_version..=service.version).contains(&version) {
        Ok(())
    } else {
        Err(CallError::out_of_sequence())
    }
}

fn check_name(tables: &Tables, name: &str) -> Result<(), CallError> {
    let taken =
        tables.services.values().any(|other| !other.pending_delete && other.spec.name == name);
    if taken {
        let message =
            format!("name conflicts with an existing object: service {name} already exists");
        return Err(CallError::manager(Code::AlreadyExists, message));
    }
    Ok(())
}

/// Checks a spec against the networks, files and ports of the cluster.
fn check_surroundings(
    tables: &Tables,
    spec: &ServiceSpec,
    own: Option<&ServiceId>,
) -> Result<(), CallError> {
    labels::check(tables, spec, own)?;
    for wanted in &spec.task.networks {
        let id = &wanted.network_id;
        let network =
            tables.kept_network(id).ok_or_else(|| CallError::not_found("network", id.as_str()))?;
        if network.spec.ingress {
            let name = &network.spec.name;
            let message =
                format!("Service cannot be explicitly attached to the ingress network \"{name}\"");
            return Err(CallError::invalid(message));
        }
    }
    let mut of_nodes = spec.task.node_networks.iter().map(|wanted| &wanted.network_id);
    if let Some(id) = of_nodes.find(|id| !tables.node_networks.contains_key(*id)) {
        return Err(CallError::not_found("network", id.as_str()));
    }
    check_existence(tables, &spec.task.container.files)?;
    let publishes = spec.endpoint.ports.iter().any(|port| port.mode == PublishMode::Ingress);
    if publishes && tables.ingress_network().is_none() {
        let message = "service needs ingress network, but no ingress network is present";
        return Err(CallError::manager(Code::FailedPrecondition, message));
    }
    let before = own.and_then(|id| tables.services.get(id)).map(|service| &service.spec.endpoint);
    if let Some(refusal) = own_ports::refusal(&spec.endpoint, before, tables) {
        return Err(CallError::invalid(format!("EndpointSpec: {refusal}")));
    }
    let hint = match spec.labels.options().floating.is_some() {
        true => format!(
            "; services share a port in ingress mode only if {PUBLISH_ADDRESS} restricts them to different floating addresses"
        ),
        false => String::new(),
    };
    ports::check_conflicts(spec, own, tables)
        .map_err(|error| CallError::invalid(format!("{error}{hint}")))
}

fn same_kind(a: ServiceMode, b: ServiceMode) -> bool {
    std::mem::discriminant(&a) == std::mem::discriminant(&b)
}

#[cfg(test)]
#[path = "service_tests.rs"]
mod tests;
