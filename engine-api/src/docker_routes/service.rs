//! Routes for services.

use std::collections::BTreeMap;
use std::sync::Arc;

use http::StatusCode;
use serde_json::{Value, json};
use swarmnet_docker_client::objects::Network as EngineNetwork;
use swarmnet_model::policy::protection::losses;
use swarmnet_model::reference::{Named, resolve, same_only};
use swarmnet_model::rules::service_images::pushed_tag;
use swarmnet_model::rules::{private_ports, volume_warnings};
use swarmnet_model::service::short_name;
use swarmnet_model::{
    Call, CallError, NodeNetwork, PredefinedNetwork, Service, ServiceId, ServiceMode, ServiceSpec,
    Tables, rules::warnings,
};
use tokio::join;

use crate::app::{App, Exchange};
use crate::convert::attachment::{INTERFACE_NAME_OPTION, check_interface_name};
use crate::convert::service as convert;
use crate::convert::service_document::{complete, gate, set_network_ids};
use crate::convert::task_template::{NetworkBody, copy_node_networks};
use crate::credentials::{credentials, registry_auth};
use crate::docker_routes::network::find_swarm_network;
use crate::docker_routes::{port_warnings, service_warnings, volume_names};
use crate::error::ApiError;
use crate::filters::Filters;
use crate::json::typed;
use crate::network_name::PLUGIN_DRIVER;
use crate::path::encode;
use crate::query::Query;
use crate::reply::{self, Answer, created_id};
use crate::service_name;
use crate::version::ApiVersion;

/// Longest name of a network interface: `IFNAMSIZ` without the final zero.
const INTERFACE_NAME_LENGTH_MAX: usize = 15;

const FILTERS: [&str; 5] = ["id", "name", "label", "mode", "runtime"];

pub(crate) async fn list(x: Exchange) -> Answer {
    let wanted = filters(&x.query, x.version)?;
    reply::ok(&Vec::from_iter(matching(wanted, x.app.tables().await?)))
}

/// Returns the filters of a list, and whether it has the numbers of tasks.
pub(crate) fn filters(query: &Query, version: ApiVersion) -> Result<(Filters, bool), ApiError> {
    Ok((
        Filters::parse(query.get("filters"), &FILTERS)?,
        query.truth("status")? && version >= ApiVersion::new(1, 41),
    ))
}

/// Returns the services that pass the filters, each rendered when it is read.
pub(crate) fn matching(
    (filters, with_status): (Filters, bool),
    tables: Arc<Tables>,
) -> impl Iterator<Item = Value> {
    let fitting = tables.services.values().filter(|it| !it.pending_delete && fits(it, &filters));
    Vec::from_iter(fitting.cloned()).into_iter().map(move |service| {
        let mut value = convert::service(&service, false);
        if with_status {
            value["ServiceStatus"] = convert::status(&service, &tables);
        }
        value
    })
}

pub(crate) async fn inspect(x: Exchange, id: &str) -> Answer {
    let with_defaults = x.query.truth("insertDefaults")?;
    let tables = x.app.tables().await?;
    reply::ok(&convert::service(find(&tables, id)?, with_defaults))
}

pub(crate) async fn create(mut x: Exchange) -> Answer {
    let document = x.document::<convert::ServiceBody>().await?;
    let tables = x.app.tables().await?;
    let auth = credentials(x.request.headers());
    let mut warnings = service_warnings::of_request(document.unknown, &auth);
    let mut spec = read_spec(&x, document.value, &tables).await?;
    check_interface_names(&spec, &tables)?;
    volume_names::check(&x.app.engine, &spec, &[]).await?;
    if spec.name.is_empty() {
        generate_name(&mut spec, &tables)?;
    }
    warnings.extend(warnings::of_service(&spec, &tables));
    warnings.extend(service_warnings::of_schedule(&spec));
    warnings.extend(service_warnings::of_local_volumes(&x.app.engine, &spec, &tables).await);
    warnings.extend(private_port_warning(&tables, None, &spec)?);
    let endpoint = spec.endpoint.clone();
    let call = Call::CreateService { spec: Box::new(spec), registry_auth: auth.given() };
    let taken = port_warnings::of_taken_ports(&x.app, &endpoint, None, &tables);
    let (created, taken) = join!(x.app.ask(call), taken);
    let id = created_id(created?)?;
    warnings.extend(taken);
    let service = ServiceId::from_text(id.as_str());
    warnings.extend(port_warnings::of_closed_ports(&x.app, &service, &tables).await);
    let mut answer = json!({"ID": id});
    if !warnings.is_empty() {
        answer["Warnings"] = warnings.drain(..).collect();
    }
    reply::created(&answer)
}

pub(crate) async fn update(mut x: Exchange, id: &str) -> Answer {
    let document = x.document::<convert::ServiceBody>().await?;
    let version = x.query.version("service")?;
    let auth = credentials(x.request.headers());
    let registry_auth = registry_auth(&auth, x.query.get("registryAuthFrom"))?;
    let tables = x.app.tables().await?;
    let present = find(&tables, id)?;
    let id = present.id.clone();
    let (spec, mut warnings) = match x.query.get("rollback") {
        "" | "none" => {
            let mut warnings = service_warnings::of_request(document.unknown, &auth);
            let spec = read_spec(&x, document.value, &tables).await?;
            volume_names::check(&x.app.engine, &spec, &present.spec.task.container.mounts).await?;
            warnings.extend(warnings::of_service(&spec, &tables));
            warnings.extend(private_port_warning(&tables, Some(present), &spec)?);
            // A pushed tag is the same on all nodes, so dropping a digest needs no warning.
            if spec == present.spec || pushed_tag(&tables, &spec.task.container.image).is_none() {
                warnings.extend(service_warnings::of_missing_digest(&present.spec, &spec));
            }
            // A stored service may have such an interface name, and an update must remain possible.
            let unnamed = check_interface_names(&spec, &tables).err();
            warnings.extend(unnamed.map(|error| error.message().to_owned()));
            let before = Some(&present.spec.endpoint);
            let taken = port_warnings::of_taken_ports(&x.app, &spec.endpoint, before, &tables);
            warnings.extend(taken.await);
            (Some(Box::new(spec)), warnings)
        }
        "previous" => (None, Vec::new()),
        other => {
            return Err(ApiError::bad_request(format!("unrecognized rollback option {other}")));
        }
    };
    let next = spec.as_deref().or(present.previous_spec.as_ref());
    warnings.extend(
        next.into_iter().flat_map(|next| volume_warnings::of_update(&tables, present, next)),
    );
    let lost = next.into_iter().flat_map(|next| losses(&present.spec, next, &tables));
    warnings.extend(lost.map(|it| format!("this removes {it} of service {}", present.spec.name)));
    x.app.ask(Call::UpdateService { id, version, spec, registry_auth }).await?;
    warnings.extend(port_warnings::of_closed_ports(&x.app, &present.id, &tables).await);
    reply::ok(&json!({"Warnings": (!warnings.is_empty()).then_some(warnings)}))
}

/// Refuses the spec here already if a port cannot become private: an older leader would accept it, and open the port.
fn private_port_warning(
    tables: &Tables,
    present: Option<&Service>,
    spec: &ServiceSpec,
) -> Result<Option<String>, CallError> {
    Ok(private_ports::warning(spec, &private_ports::record(tables, present, spec)?))
}

pub(crate) async fn remove(x: Exchange, id: &str) -> Answer {
    let tables = x.app.tables().await?;
    let id = find(&tables, id)?.id.clone();
    x.app.ask(Call::RemoveService { id }).await?;
    reply::empty(StatusCode::OK)
}

/// Returns the service that a reference means; a service under removal is not found.
pub(crate) fn find<'a>(tables: &'a Tables, reference: &str) -> Result<&'a Service, CallError> {
    let named = present(tables)
        .map(|service| Named { id: service.id.as_str(), name: &service.spec.name, object: service })
        .collect();
    resolve("service", reference, named, same_only)
}

/// Finds a service for a `swarmnet` command, which also accepts the name without the stack.
pub(crate) fn find_by_short_name<'a>(
    tables: &'a Tables,
    reference: &str,
) -> Result<&'a Service, CallError> {
    find(tables, &short_name::expand(tables.kept_services(), reference)).map_err(|mut error| {
        error.message += &short_name::suggestion(tables.kept_services(), reference);
        error
    })
}

fn present(tables: &Tables) -> impl Iterator<Item = &Service> {
    tables.services.values().map(|service| &**service).filter(|service| !service.pending_delete)
}

fn fits(service: &Service, filters: &Filters) -> bool {
    let mode = match service.spec.mode {
        ServiceMode::Replicated { .. } => "replicated",
        ServiceMode::Global => "global",
        ServiceMode::ReplicatedJob { .. } => "replicated-job",
        ServiceMode::GlobalJob => "global-job",
    };
    filters.prefix("id", service.id.as_str())
        && filters.prefix("name", &service.spec.name)
        && filters.labels("label", &service.spec.labels)
        && filters.any("mode", |wanted| wanted == mode)
        && filters.any("runtime", |wanted| wanted == "container")
}

/// Converts a document to a spec: keys of the client's version, ids of networks, defaults filled
/// in.
pub(crate) async fn read_spec(
    x: &Exchange,
    mut document: Value,
    tables: &Tables,
) -> Result<ServiceSpec, ApiError> {
    gate(&mut document, x.version);
    // Typed before the first edit: the edits below rely on the type of every member.
    let body: convert::ServiceBody = typed(&document)?;
    let ids = network_ids(&x.app, &body.task.networks, tables).await?;
    set_network_ids(&mut document, &ids);
    complete(&mut document);
    let mut spec = convert::spec(&document)?;
    copy_node_networks(&mut spec.task, |id| Some(tables.node_networks.get(id)?.spec.clone()));
    Ok(spec)
}

async fn network_ids(
    app: &App,
    networks: &[NetworkBody],
    tables: &Tables,
) -> Result<BTreeMap<String, String>, ApiError> {
    let mut ids = BTreeMap::new();
    for network in networks {
        let target = &network.target;
        if let Some(predefined) = PredefinedNetwork::by_reference(target) {
            ids.insert(target.clone(), predefined.id().to_string());
            continue;
        }
        let mut of_nodes = tables.node_networks.values();
        let same = |of: &&Arc<NodeNetwork>| of.id.as_str() == target || of.spec.name == *target;
        if let Some(found) = of_nodes.find(same) {
            ids.insert(target.clone(), found.id.to_string());
            continue;
        }
        match find_swarm_network(tables, target) {
            Ok(found) if found.spec.ingress => {
                let name = &found.spec.name;
                let text = format!(
                    "Service cannot be explicitly attached to the ingress network {name:?}"
                );
                return Err(CallError::invalid(text).into());
            }
            Ok(found) => ids.insert(target.clone(), found.id.to_string()),
            Err(error) => return Err(explain_unusable_network(app, target, error).await),
        };
    }
    Ok(ids)
}

/// Returns the reason why a service cannot use a network that the swarm does not have.
async fn explain_unusable_network(app: &App, target: &str, not_found: CallError) -> ApiError {
    match app.engine.get::<EngineNetwork>(&format!("/networks/{}", encode(target))).await {
        Ok(network) if network.driver != PLUGIN_DRIVER => ApiError::forbidden(format!(
            "The network {target} cannot be used with services. Only networks scoped to the swarm \
             can be used, such as those created with the overlay driver."
        )),
        Ok(_) | Err(_) => not_found.into(),
    }
}

/// Refuses interface names on overlay networks. The engines' own drivers support interface names:
/// there, only a name that the kernel refuses is an error.
pub(crate) fn check_interface_names(spec: &ServiceSpec, tables: &Tables) -> Result<(), ApiError> {
    for wanted in &spec.task.node_networks {
        let name = wanted.driver_options.get(INTERFACE_NAME_OPTION);
        if let Some(name) = name.filter(|name| !name.is_empty() && !is_interface_name(name)) {
            let network = &wanted.spec.name;
            let text = format!("invalid interface name {name:?} on network {network}");
            return Err(ApiError::bad_request(text));
        }
    }
    spec.task.networks.iter().try_for_each(|wanted| {
        let network = tables.networks.get(&wanted.network_id);
        let name = network.map_or(wanted.network_id.as_str(), |network| &network.spec.name);
        check_interface_name(name, &wanted.driver_options)
    })
}

/// Returns whether the kernel accepts the name (`dev_valid_name` in net/core/dev.c).
fn is_interface_name(name: &str) -> bool {
    name.len() <= INTERFACE_NAME_LENGTH_MAX
        && !matches!(name, "." | "..")
        && !name.contains(|letter: char| matches!(letter, '/' | ':') || letter.is_whitespace())
}

fn generate_name(spec: &mut ServiceSpec, tables: &Tables) -> Result<(), ApiError> {
    spec.name = service_name::generate(|name| {
        tables.services.values().any(|service| service.spec.name == name)
    });
    let broken = |_| CallError::invalid("the service spec is not JSON");
    let mut document: Value = serde_json::from_str(&spec.document.0).map_err(broken)?;
    document["Name"] = json!(spec.name);
    spec.document.0 = document.to_string();
    Ok(())
}
