//! Pure: consequences of a move for single services of Docker Swarm.

use std::collections::BTreeSet;

use serde_json::{Value, json};
use swarmnet_model::NodeId;
use swarmnet_model::docker_swarm::ImportedTask;

use super::api::{elements, text};

/// Usual address of `docker_gwbridge`, by which containers of Docker Swarm reach their server.
const GATEWAY_BRIDGE: &str = "172.18.0.1";

/// Returns the notes that a user reads before the move.
pub(super) fn notes(service: &Value, tasks: &[ImportedTask], nodes: &[Value]) -> Vec<String> {
    let name = text(&service["Spec"]["Name"]);
    let mut notes = Vec::new();
    if let Some((volume, id)) = unpinned_volume(service, tasks) {
        let node = nodes.iter().find(|node| node["ID"] == id.as_str());
        let host = node.map_or(id.as_str(), hostname);
        notes.push(format!(
            "{name} keeps data in the volume {volume} on {host}, and starts there again. From now on it \
             waits if {host} fails, instead of starting elsewhere with an empty volume"
        ));
    }
    if is_job(service) && live(service, tasks).next().is_some() {
        notes.push(format!("the running tasks of the job {name} begin again"));
    }
    if mounts(service).any(|mount| mount["Type"] == "volume" && text(&mount["Source"]).is_empty()) {
        notes.push(format!("{name} gets new anonymous volumes; the old ones stay on the disk"));
    }
    let spec = service["Spec"].to_string();
    if spec.split(|it: char| !it.is_ascii_digit() && it != '.').any(|word| word == GATEWAY_BRIDGE) {
        notes.push(format!(
            "{name} names {GATEWAY_BRIDGE}; containers will reach their server at 169.254.1.1"
        ));
    }
    notes
}

/// True if the move has stopped tasks of a service that is no job.
pub(super) fn has_stopped_tasks(service: &Value, stopped: &[ImportedTask]) -> bool {
    !is_job(service) && live(service, stopped).next().is_some()
}

/// Returns a service changed so that Docker Swarm starts its stopped tasks again, beside their
/// volumes; `None` if no change is needed.
pub(super) fn for_restart(service: &Value, stopped: &[ImportedTask]) -> Option<Value> {
    if !has_stopped_tasks(service, stopped) {
        return None;
    }
    let mut changed = service.clone();
    let template = &mut changed["Spec"]["TaskTemplate"];
    if let Some((_, node)) = unpinned_volume(service, stopped) {
        let pin = json!(format!("node.id=={node}"));
        template["Placement"]["Constraints"] = constraints(service).cloned().chain([pin]).collect();
    }
    if matches!(
        text(&service["Spec"]["TaskTemplate"]["RestartPolicy"]["Condition"]),
        "none" | "on-failure"
    ) {
        template["ForceUpdate"] = json!(template["ForceUpdate"].as_u64().unwrap_or_default() + 1);
    }
    (changed != *service).then_some(changed)
}

/// True if Docker has replaced the tasks of a service that [`for_restart`] has changed.
pub(super) fn has_only_new_tasks(service: &Value, tasks: &[Value]) -> bool {
    let changed_part = |spec: &'_ Value| {
        (spec["Placement"]["Constraints"].clone(), spec["ForceUpdate"].as_u64().unwrap_or_default())
    };
    let is_wanted = |task: &&Value| {
        task["ServiceID"] == service["ID"]
            && matches!(text(&task["DesiredState"]), "ready" | "running")
    };
    let new = changed_part(&service["Spec"]["TaskTemplate"]);
    tasks.iter().filter(is_wanted).all(|task| changed_part(&task["Spec"]) == new)
}

pub(crate) fn hostname(node: &Value) -> &str {
    node["Description"]["Hostname"].as_str().unwrap_or(text(&node["ID"]))
}

/// Returns a local volume and its node, for a replicated service that runs on a single node without
/// a constraint that names a node.
fn unpinned_volume<'a>(
    service: &'a Value,
    tasks: &'a [ImportedTask],
) -> Option<(&'a str, &'a NodeId)> {
    let names_node = |constraint: &Value| {
        let key = text(constraint).split_once("==").map(|(key, _)| key.trim());
        matches!(key, Some("node.id" | "node.hostname"))
    };
    service["Spec"]["Mode"].get("Replicated").filter(|_| !constraints(service).any(names_node))?;
    let volume = mounts(service).find(|mount| is_local_volume(mount))?;
    let nodes: BTreeSet<_> = live(service, tasks).map(|task| &task.node_id).collect();
    Some((text(&volume["Source"]), nodes.first().filter(|_| nodes.len() == 1)?))
}

fn is_local_volume(mount: &Value) -> bool {
    let driver = &mount["VolumeOptions"]["DriverConfig"];
    let file_system = text(&driver["Options"]["type"]);
    mount["Type"] == "volume"
        && !text(&mount["Source"]).is_empty()
        && matches!(text(&driver["Name"]), "" | "local")
        && !["nfs", "cifs", "glusterfs", "ceph"]
            .iter()
            .any(|remote| file_system.starts_with(remote))
}

fn is_job(service: &Value) -> bool {
    service.get("JobStatus").is_some()
}

fn live<'a>(
    service: &'a Value,
    tasks: &'a [ImportedTask],
) -> impl Iterator<Item = &'a ImportedTask> {
    let id = text(&service["ID"]);
    tasks.iter().filter(move |task| !task.state.is_terminal() && task.service_id.as_str() == id)
}

fn mounts(service: &Value) -> impl Iterator<Item = &Value> {
    elements(&service["Spec"]["TaskTemplate"]["ContainerSpec"]["Mounts"])
}

fn constraints(service: &Value) -> impl Iterator<Item = &Value> {
    elements(&service["Spec"]["TaskTemplate"]["Placement"]["Constraints"])
}

#[cfg(test)]
mod tests {
    use super::*;

    fn running_on(nodes: &[&str]) -> Vec<ImportedTask> {
        let task = |node| json!({"ServiceID": "s", "NodeID": node, "Status": {"State": "running"}});
        swarmnet_engine_api::import::tasks(&nodes.iter().map(task).collect::<Vec<_>>())
    }

    fn service(template: &Value) -> Value {
        json!({"ID": "s", "Spec": {"Name": "db", "Mode": {"Replicated": {}}, "TaskTemplate": template}})
    }

    #[test]
    fn the_way_back_pins_only_services_whose_data_are_on_one_server() {
        let with_volume = |options: Value| {
            let driver = json!({"DriverConfig": {"Options": options}});
            let mount = json!({"Type": "volume", "Source": "data", "VolumeOptions": driver});
            service(&json!({"ContainerSpec": {"Mounts": [mount]}}))
        };
        let pinned = for_restart(&with_volume(json!({})), &running_on(&["n1"])).unwrap();
        assert_eq!(constraints(&pinned).collect::<Vec<_>>(), ["node.id==n1"]);
        assert_eq!(for_restart(&pinned, &running_on(&["n1"])), None);
        assert!(has_stopped_tasks(&pinned, &running_on(&["n1"])), "a repeated step waits, too");
        let task =
            |state, spec: &Value| json!({"ServiceID": "s", "DesiredState": state, "Spec": spec});
        let new = task("ready", &pinned["Spec"]["TaskTemplate"]);
        assert!(has_only_new_tasks(&pinned, &[new.clone(), task("shutdown", &json!({}))]));
        assert!(!has_only_new_tasks(&pinned, &[new, task("running", &json!({}))]));
        assert_eq!(for_restart(&with_volume(json!({})), &running_on(&["n1", "n2"])), None);
        assert_eq!(for_restart(&with_volume(json!({"type": "nfs4"})), &running_on(&["n1"])), None);
    }

    #[test]
    fn only_the_gateway_bridge_itself_is_noted() {
        let count =
            |arg| notes(&service(&json!({"ContainerSpec": {"Args": [arg]}})), &[], &[]).len();
        assert_eq!((count("--host=172.18.0.1:9323"), count("172.18.0.10")), (1, 0));
    }
}
