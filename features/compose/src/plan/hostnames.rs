//! Pure: gives a single replica a lasting host name. Compose restarts the same container, but each task would get a new
//! name, and programs such as RabbitMQ name their files after it.
//!
//! These names depend on what exists, so they are assigned after the digests, which do not cover them.

use std::collections::BTreeMap;

use serde_json::{Value, json};
use swarmnet_model::labels::compose;

use super::changes::Change;
use crate::convert::anonymous_volumes::PER_REPLICA;
use crate::convert::document::entry;
use crate::convert::schema::{Project, Service};
use crate::observed::Observed;

/// Length of the engine's default host name, which is the beginning of the container's id.
const SHORT_ID_LENGTH: usize = 12;
/// Leaves room for the rest of a host name, which has at most 63 characters.
const PREFIX_LENGTH_MAX: usize = 48;

/// Sets the host names in the stack. Returns those that the record must keep for a deploy after `docker stack rm`.
pub(crate) fn assign(
    stack: &mut Value,
    project: &Project,
    observed: &Observed,
    changes: &mut BTreeMap<String, Change>,
) -> BTreeMap<String, String> {
    let mut recorded = observed.record.hostnames.clone();
    recorded.retain(|key, _| observed.declared_services.contains(key));
    for (key, given) in project.services.iter().filter(|(_, given)| may_get_name(given)) {
        let service = entry(stack, &["services", key]);
        let has_mounts = !service["volumes"].is_null();
        let for_check = service["hostname"].as_str().map(str::to_owned);
        let per_slot = name_per_slot(&project.name, key);
        let deployed = observed.deployed(key).map(|deployed| &deployed.container().hostname);
        let is_replaced =
            matches!(changes.get(key), Some(Change::Restart | Change::Run | Change::Unknown));
        let default = for_check.clone().unwrap_or_else(|| per_slot.clone());
        let name = match deployed {
            Some(name) if *name == per_slot => per_slot,
            Some(name) if given.has_replicas() && !name.is_empty() => {
                changes.insert(key.clone(), Change::Restart);
                continue;
            }
            _ if given.has_replicas() => continue,
            // Any other name has come from the file.
            Some(name) if name == key || is_short_id(name) => name.clone(),
            // A name must not be the only reason for a restart.
            Some(name) if name.is_empty() && !is_replaced => continue,
            Some(name) if name.is_empty() && has_mounts => {
                of_task(key, observed).unwrap_or(default)
            }
            Some(_) => default,
            None => of_predecessor(key, observed).unwrap_or(default),
        };
        if let Some(called) = for_check.filter(|called| *called != name) {
            *entry(service, &["labels", compose::OWN_NAME]) = json!(called);
        }
        *entry(service, &["hostname"]) = json!(name);
        if has_mounts && is_short_id(&name) {
            recorded.insert(key.clone(), name);
        }
    }
    recorded
}

/// On the host's network, a container has the name of the host.
fn may_get_name(service: &Service) -> bool {
    service.hostname.is_none()
        && !service.is_on_host_network()
        && !service.is_global()
        && !service.is_job()
}

/// Returns a name that stays unique after `docker service scale`.
fn name_per_slot(project: &str, key: &str) -> String {
    let whole = format!("{project}-{key}").replace(['_', '.'], "-");
    let prefix: String = whole.chars().take(PREFIX_LENGTH_MAX).collect();
    format!("{prefix}-replica-{PER_REPLICA}")
}

fn is_short_id(name: &str) -> bool {
    name.len() == SHORT_ID_LENGTH && name.bytes().all(|byte| byte.is_ascii_hexdigit())
}

/// Returns the host name of the only task of a service that was deployed without one.
fn of_task(key: &str, observed: &Observed) -> Option<String> {
    let containers = observed.containers_of(observed.deployed(key)?);
    let [(_, only)] = containers.as_slice() else { return None };
    only.id.get(..SHORT_ID_LENGTH).map(str::to_owned)
}

/// Returns the host name of the container of Docker Compose, or of a stack that has been removed.
fn of_predecessor(key: &str, observed: &Observed) -> Option<String> {
    match observed.predecessors(key).as_slice() {
        [(_, only)] if is_short_id(&only.hostname) => Some(only.hostname.clone()),
        _ => observed.record.hostnames.get(key).cloned(),
    }
}
