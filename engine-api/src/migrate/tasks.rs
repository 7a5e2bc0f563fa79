//! Pure: tasks of a Docker swarm.

use serde_json::Value;
use swarmnet_model::migrate::ImportedTask;
use swarmnet_model::{NetworkId, NodeId, ServiceId, TaskId, TaskState, Vip};

use super::answers::{id, list, text, time};

/// Returns the tasks that have a node, without tasks that are being stopped or removed.
pub fn tasks(listed: &[Value]) -> Vec<ImportedTask> {
    listed.iter().filter_map(task).collect()
}

fn task(old: &Value) -> Option<ImportedTask> {
    let state =
        TaskState::ALL.into_iter().find(|state| old["Status"]["State"] == state.as_str())?;
    match text(&old["DesiredState"]) {
        "remove" => return None,
        "shutdown" if !state.is_terminal() => return None,
        _ => {}
    }
    Some(ImportedTask {
        id: TaskId::from_text(id(old)),
        created_at: time(&old["CreatedAt"]),
        service_id: ServiceId::from_text(old["ServiceID"].as_str()?),
        slot: old["Slot"].as_u64().unwrap_or_default(),
        node_id: NodeId::from_text(old["NodeID"].as_str()?),
        job_iteration: old.get("JobIteration").map(|it| it["Index"].as_u64().unwrap_or_default()),
        state,
        err: old["Status"]["Err"].as_str().map(str::to_owned),
        addresses: list(&old["NetworksAttachments"]).iter().filter_map(address).collect(),
    })
}

fn address(attachment: &Value) -> Option<Vip> {
    let address = list(&attachment["Addresses"]).iter().find_map(|it| text(it).parse().ok())?;
    Some(Vip { network_id: NetworkId::from_text(id(&attachment["Network"])), address })
}
