//! Health of the swarm, with the warnings that only the API can find: it alone knows Docker's fields.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use serde_json::Value;
use swarmnet_model::diagnostics::failed_update::FailedUpdate;
use swarmnet_model::diagnostics::health::{Finding, take_acknowledged};
use swarmnet_model::name::{shell_word, short_list};
use swarmnet_model::service::image_name::{BUILT_IMAGES, registry};
use swarmnet_model::service::stack_of;
use swarmnet_model::{CallError, Document, Health, Service, Tables, Timestamp, UpdateState};
use tokio::task::spawn_blocking;
use tokio::time::timeout;

use super::evidence;
use super::images::copies;
use crate::app::{App, Exchange};
use crate::convert::network_spec::NetworkBody;
use crate::convert::service::ServiceBody;
use crate::docker_routes::service::find_by_short_name;
use crate::docker_routes::swarm::bounded;
use crate::error::ApiError;
use crate::json::{self, Shape};
use crate::reply::{self, Answer};

/// Most objects that are named for their fields.
const OBJECTS_MAX: usize = 20;
const ENGINE_TIMEOUT: Duration = Duration::from_secs(1);

/// Answers `POST /swarm/health`. Each parameter `name` limits the answer to a stack or a service.
/// With `evidence`, it also describes their tasks.
/// With `waited`, it has the rollbacks that have completed within so many seconds.
pub(crate) async fn answer(x: Exchange) -> Answer {
    let waited = match x.query.get("waited") {
        "" => None,
        seconds => Some(Duration::from_secs(
            seconds.parse().map_err(|_| ApiError::bad_request("waited must be a number"))?,
        )),
    };
    // The check takes time, which the caller's `waited` does not include.
    let asked_at = x.app.control.now();
    let mut health = bounded(health(&x.app)).await?;
    // The tables are read after the check, so that they have at least the updates that it has seen.
    let tables = x.app.control.known_tables();
    if x.query.has("name") {
        let tables = match tables {
            Some(tables) => tables,
            // This explains to a worker's user that only managers know the services.
            None => x.app.tables().await?,
        };
        let services = named_services(&tables, x.query.all("name"))?;
        let failed_updates: Vec<_> =
            services.values().filter_map(|service| FailedUpdate::of(service, &tables)).collect();
        if !failed_updates.is_empty() {
            // The first check may be older than the failure, and so lack its cause.
            health = bounded(self::health(&x.app)).await?;
        }
        health.keep_services(&services, &tables);
        health.failed_updates = failed_updates;
        if x.query.is_on("evidence") {
            let services = Vec::from_iter(services.into_values());
            let (tasks, further) = evidence::collect(&x.app, &tables, &services).await;
            health.tasks = tasks;
            health.further_tasks = (further > 0).then_some(further);
        }
    } else if let Some((tables, waited)) = tables.zip(waited) {
        let rollbacks = recent_rollbacks(&tables, asked_at, waited);
        add_findings(&mut health, rollbacks, &tables);
    }
    reply::ok(&health)
}

pub(crate) async fn health(app: &App) -> Result<Health, CallError> {
    let mut health = app.control.health().await?;
    if !health.nodes.is_empty()
        && let Some(tables) = app.control.known_tables()
    {
        // A hanging engine has a finding of its own.
        let _late = timeout(ENGINE_TIMEOUT, recommend_pushes(app, &mut health.findings)).await;
        let mut findings = copies::findings(app, &tables).await;
        let snapshot = Arc::clone(&tables);
        findings.extend(
            spawn_blocking(move || fields_without_effect(&snapshot)).await.unwrap_or_default(),
        );
        add_findings(&mut health, findings, &tables);
    }
    Ok(health)
}

fn add_findings(health: &mut Health, mut findings: Vec<Finding>, tables: &Tables) {
    health.acknowledged.extend(take_acknowledged(&mut findings, tables));
    health.findings.extend(findings);
}

/// Returns the services of the stacks and the services with these names.
fn named_services<'t, 'n>(
    tables: &'t Tables,
    names: impl Iterator<Item = &'n str>,
) -> Result<BTreeMap<&'t String, &'t Service>, CallError> {
    let mut services = BTreeMap::new();
    for name in names {
        let is_named = |service: &&Service| {
            service.spec.name == name || stack_of(&service.spec.labels) == Some(name)
        };
        let mut found: Vec<_> = tables.kept_services().filter(is_named).collect();
        if found.is_empty() {
            found.push(find_by_short_name(tables, name)?);
        }
        services.extend(found.into_iter().map(|service| (&service.spec.name, service)));
    }
    Ok(services)
}

fn recent_rollbacks(tables: &Tables, asked_at: Timestamp, waited: Duration) -> Vec<Finding> {
    let is_recent = |service: &&Service| {
        service.update_status.as_ref().is_some_and(|status| {
            status.state == UpdateState::RollbackCompleted
                && status.completed_at.is_some_and(|end| asked_at.since(end) <= waited)
        })
    };
    let updates = tables
        .kept_services()
        .filter(is_recent)
        .filter_map(|service| FailedUpdate::of(service, tables));
    updates.map(|update| update.rollback_finding()).take(OBJECTS_MAX).collect()
}

/// Recommends `swarmnet image push` for the images that other nodes lack and this node has.
async fn recommend_pushes(app: &App, findings: &mut [Finding]) {
    for finding in findings {
        let Some(image) = finding.missing_image.as_ref().filter(|image| !image.contains('@'))
        else {
            continue;
        };
        let command = format!("swarmnet image push {}", shell_word(image));
        if app.engine.image(image).await.is_ok() {
            finding.remedy =
                format!("this manager has the image. Copy it to the other nodes: {command}");
        } else if registry(image) == BUILT_IMAGES {
            finding.remedy = format!("on the manager that has built the image: {command}");
        }
    }
}

fn fields_without_effect(tables: &Tables) -> Vec<Finding> {
    let services = tables.services.values().filter(|service| !service.pending_delete);
    let services =
        services.map(|it| ("service", &it.spec.name, unknown::<ServiceBody>(&it.spec.document)));
    let networks = tables
        .kept_networks()
        .map(|it| ("network", &it.spec.name, unknown::<NetworkBody>(&it.spec.document)));
    let finding = |(kind, name, paths): (&str, &String, Vec<String>)| {
        let text = format!("{} is stored but has no effect", short_list(&paths));
        let service = (kind == "service").then(|| name.clone());
        (!paths.is_empty()).then(|| Finding {
            service,
            ..Finding::ineffective_setting(&format!("{kind} {name}"), &text)
        })
    };
    services.chain(networks).filter_map(finding).take(OBJECTS_MAX).collect()
}

/// Returns the paths of unknown fields, and of the IPAM options of an overlay network.
fn unknown<T: Shape>(document: &Document) -> Vec<String> {
    let Ok(read) = json::read::<T>(document.0.as_bytes()) else { return Vec::new() };
    let options =
        read.value.pointer("/IPAM/Options").and_then(Value::as_object).into_iter().flatten();
    options.map(|(key, _)| format!("IPAM.Options.{key}")).chain(read.unknown).collect()
}
