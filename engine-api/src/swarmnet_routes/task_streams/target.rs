//! Pure: the tasks that a name on the command line means.

use swarmnet_model::diagnostics::task_stream::{CapturePeer, TaskSelector};
use swarmnet_model::service::{short_name, stack_of};
use swarmnet_model::{CallError, Tables, Task};

use crate::docker_routes::service;

/// Reads `web` or `web.2`.
pub(super) fn find(tables: &Tables, name: &str) -> Result<TaskSelector, CallError> {
    let name = &*short_name::expand(tables.kept_services(), name);
    let service =
        service::find_by_short_name(tables, name.split('.').next().unwrap_or(name))?.id.clone();
    let found = TaskSelector { service, task: name.contains('.').then(|| name.to_owned()) };
    let exists = found.task.is_none() || tasks(tables, &found).next().is_some();
    exists.then_some(found).ok_or_else(|| CallError::not_found("task", name))
}

pub(super) fn tasks<'t>(
    tables: &'t Tables,
    selector: &'t TaskSelector,
) -> impl Iterator<Item = &'t Task> {
    tables.tasks.of(&selector.service).filter(|task| selector.selects(task))
}

/// Reads an address, a prefix, or a name; as in DNS, a service of the target's stack needs no stack in its name.
pub(super) fn peer(
    tables: &Tables,
    target: &TaskSelector,
    text: &str,
) -> Result<CapturePeer, CallError> {
    let spec = |of: &TaskSelector| &tables.services[&of.service].spec;
    let in_stack = stack_of(&spec(target).labels)
        .and_then(|stack| find(tables, &format!("{stack}_{text}")).ok());
    match in_stack.map_or_else(|| find(tables, text), Ok) {
        // An address may begin like the id of a service, but no task has such a name.
        Err(error) => text
            .parse()
            .map(CapturePeer::Prefix)
            .map_err(|_| CallError { message: format!("peer: {}", error.message), ..error }),
        Ok(found) => {
            Ok(CapturePeer::Name(found.task.clone().unwrap_or_else(|| spec(&found).name.clone())))
        }
    }
}
