//! Pure: tasks of a Docker swarm.

use swarmnet_docker_client::objects::{Attachment, Task};
use swarmnet_model::migrate::ImportedTask;
use swarmnet_model::{NetworkId, NodeId, ServiceId, TaskId, TaskState, Vip};

use super::answers::time;

/// Returns the tasks that have a node, without tasks that are being stopped or removed.
pub fn tasks(listed: &[Task]) -> Vec<ImportedTask> {
    listed.iter().filter_map(task).collect()
}

fn task(old: &Task) -> Option<ImportedTask> {
    let state = TaskState::ALL.into_iter().find(|state| old.status.state == state.as_str())?;
    match old.desired_state.as_str() {
        "remove" => return None,
        "shutdown" if !state.is_terminal() => return None,
        _ => {}
    }
    Some(ImportedTask {
        id: TaskId::from_text(&old.id),
        created_at: time(&old.created_at),
        service_id: ServiceId::from_text(old.service_id.as_deref()?),
        slot: old.slot,
        node_id: NodeId::from_text(old.node_id.as_deref()?),
        job_iteration: old.job_iteration.as_ref().map(|version| version.index),
        state,
        err: old.status.err.clone(),
        addresses: old.networks_attachments.iter().filter_map(address).collect(),
    })
}

fn address(attachment: &Attachment) -> Option<Vip> {
    let address = attachment.addresses.iter().find_map(|address| address.parse().ok())?;
    Some(Vip { network_id: NetworkId::from_text(&attachment.network.id), address })
}
