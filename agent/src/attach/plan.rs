//! Pure: compares the view's attachments of this node with the engine's containers → calls to the
//! managers.

use std::collections::BTreeSet;
use std::net::Ipv4Addr;

use swarmnet_model::view::{Backend, BackendState, NodeView, network};
use swarmnet_model::{AttachCall, Attachment, NodeId, TaskId};

use crate::engine::StandaloneContainer;
use crate::wiring::task_networks::{engine_name, standalone_containers};

/// Length of the container ids in views.
const SHORT_ID: usize = 12;

/// Result of the comparison for an attachment.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Action {
    Tell(AttachCall),
    /// No container with this attachment was seen yet: the engine may still be creating a container
    /// whose API request was cancelled.
    Unseen(TaskId),
}

/// Compares attachments with containers; skips attachments with a lease (`held`).
pub(crate) fn plan(
    view: &NodeView,
    node: &NodeId,
    containers: &[StandaloneContainer],
    held: &BTreeSet<TaskId>,
) -> Vec<Action> {
    let mut actions = Vec::new();
    for backend in
        standalone_containers(view, node).filter(|backend| !held.contains(&backend.task_id))
    {
        let has = |container: &StandaloneContainer, attachment: &Attachment| {
            let place = place(view, attachment);
            place.is_some_and(|place| container.endpoints.contains(&place))
        };
        let found = containers.iter().find(|c| backend.attachments.iter().any(|a| has(c, a)));
        let Some(container) = found else {
            actions.push(gone(backend));
            continue;
        };
        let off = backend.attachments.iter().filter(|attachment| !has(container, attachment));
        actions.extend(off.map(|attachment| {
            let from = Some((attachment.network_id.clone(), attachment.address.ip()));
            Action::Tell(AttachCall::Detach { id: backend.task_id.clone(), from })
        }));
        actions.extend(news(backend, container).map(Action::Tell));
    }
    actions
}

fn place(view: &NodeView, attachment: &Attachment) -> Option<(String, Ipv4Addr)> {
    let network = network(view, &attachment.network_id)?;
    Some((engine_name(network), attachment.address.ip()))
}

fn gone(backend: &Backend) -> Action {
    let id = backend.task_id.clone();
    // Once reported, an attachment has the container's short id as last alias. So the container
    // existed, and was removed or disconnected from all its networks.
    let is_short_id =
        |alias: &String| alias.len() == SHORT_ID && alias.chars().all(|c| c.is_ascii_hexdigit());
    let reported = |a: &Attachment| a.aliases.last().is_some_and(is_short_id);
    if backend.attachments.iter().any(reported) {
        Action::Tell(AttachCall::Detach { id, from: None })
    } else {
        Action::Unseen(id)
    }
}

fn news(backend: &Backend, container: &StandaloneContainer) -> Option<AttachCall> {
    let short = container.id.get(..SHORT_ID).unwrap_or(&container.id);
    let known = |a: &Attachment| a.aliases.last().is_some_and(|alias| alias == short);
    // Backends of a node that is down count as not running, but this node is up.
    let running = backend.state == BackendState::Active;
    let same = backend.task_name == container.name
        && backend.attachments.iter().all(known)
        && running == container.running;
    (!same).then(|| AttachCall::Report {
        id: backend.task_id.clone(),
        name: container.name.clone(),
        container_id: container.id.clone(),
        running: container.running,
    })
}

#[cfg(test)]
#[path = "plan_tests.rs"]
mod tests;
