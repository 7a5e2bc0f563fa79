//! Pure: consequences of a move for single services of Docker Swarm.

use std::path::Path;

use serde_json::{Value, json};
use swarmnet_model::migrate::ImportedTask;

use super::replicas::{Replicas, Slot};
use crate::engine::api::{elements, text};

/// Usual address of `docker_gwbridge`, by which containers of Docker Swarm reach their node.
const GATEWAY_BRIDGE: &str = "172.18.0.1";

/// Returns the notes that a user reads before the move.
pub(super) fn notes(service: &Value, tasks: &[ImportedTask]) -> Vec<String> {
    let name = text(&service["Spec"]["Name"]);
    let mut notes = Vec::new();
    if is_job(service) && live(service, tasks).next().is_some() {
        notes.push(format!("the running tasks of the job {name} begin again"));
    }
    let spec = service["Spec"].to_string();
    if spec.split(|it: char| !it.is_ascii_digit() && it != '.').any(|word| word == GATEWAY_BRIDGE) {
        notes.push(format!(
            "{name} names {GATEWAY_BRIDGE}; containers will reach their node at 169.254.1.1"
        ));
    }
    notes
}

/// True if the move has stopped tasks of a service that is no job.
pub(super) fn has_stopped_tasks(service: &Value, stopped: &[ImportedTask]) -> bool {
    !is_job(service) && live(service, stopped).next().is_some()
}

/// Returns the running and the desired tasks of a service that was listed with its status.
pub(crate) fn task_counts(service: &Value) -> [u64; 2] {
    ["RunningTasks", "DesiredTasks"]
        .map(|key| service["ServiceStatus"][key].as_u64().unwrap_or_default())
}

pub(super) fn replica_count(service: &Value) -> u64 {
    service["Spec"]["Mode"]["Replicated"]["Replicas"].as_u64().unwrap_or_default()
}

pub(super) fn scaled(service: &Value, replicas: u64) -> Value {
    let mut changed = service.clone();
    changed["Spec"]["Mode"]["Replicated"]["Replicas"] = json!(replicas);
    changed
}

/// Returns a service changed so that Docker Swarm starts its stopped tasks again. With `data`, a single
/// replica is tied to its node, and several are held at 0.
pub(super) fn for_restart(service: &Value, data: Option<&Replicas>) -> Value {
    let mut changed = service.clone();
    let template = &mut changed["Spec"]["TaskTemplate"];
    match data.map(|it| (it, replica_count(service), it.slots.first())) {
        None | Some((_, 0, _)) => {}
        Some((data, 1, Some(slot))) => {
            pin(template, slot);
            data.anonymous.iter().for_each(|(target, name)| mount(template, target, name));
        }
        Some(_) => return scaled(service, 0),
    }
    if matches!(
        text(&service["Spec"]["TaskTemplate"]["RestartPolicy"]["Condition"]),
        "none" | "on-failure"
    ) {
        template["ForceUpdate"] = json!(template["ForceUpdate"].as_u64().unwrap_or_default() + 1);
    }
    changed
}

/// True if Docker has replaced the tasks of a service that [`for_restart`] has changed.
pub(super) fn has_only_new_tasks(service: &Value, tasks: &[Value]) -> bool {
    let changed_part = |spec: &'_ Value| {
        (
            spec["Placement"]["Constraints"].clone(),
            spec["ContainerSpec"]["Mounts"].clone(),
            spec["ForceUpdate"].as_u64().unwrap_or_default(),
        )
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

/// Gives a task template a constraint for the slot's node, in place of one for another node.
fn pin(template: &mut Value, slot: &Slot) {
    let named_node = |constraint: &Value| {
        let (key, value) = text(constraint).split_once("==")?;
        matches!(key.trim(), "node.id" | "node.hostname").then(|| value.trim().to_lowercase())
    };
    let constraints = || elements(&template["Placement"]["Constraints"]);
    if constraints()
        .filter_map(named_node)
        .any(|it| it == slot.node.as_str() || it == slot.host.to_lowercase())
    {
        return;
    }
    let others = constraints().filter(|it| named_node(it).is_none()).cloned();
    template["Placement"]["Constraints"] =
        others.chain([json!(format!("node.id=={}", slot.node))]).collect();
}

/// Mounts an anonymous volume by its name, unless the template has something else at the target.
fn mount(template: &mut Value, target: &str, name: &str) {
    let mut mounts: Vec<_> = elements(&template["ContainerSpec"]["Mounts"]).cloned().collect();
    match mounts.iter_mut().find(|it| Path::new(text(&it["Target"])) == Path::new(target)) {
        Some(own) if own["Type"] == "volume" && text(&own["Source"]).is_empty() => {
            own["Source"] = json!(name)
        }
        Some(_) => {}
        None => mounts.push(json!({"Type": "volume", "Source": name, "Target": target})),
    }
    template["ContainerSpec"]["Mounts"] = mounts.into();
}

pub(super) fn is_job(service: &Value) -> bool {
    service.get("JobStatus").is_some()
}

fn live<'a>(
    service: &'a Value,
    tasks: &'a [ImportedTask],
) -> impl Iterator<Item = &'a ImportedTask> {
    let id = text(&service["ID"]);
    tasks.iter().filter(move |task| !task.state.is_terminal() && task.service_id.as_str() == id)
}

#[cfg(test)]
mod tests {
    use swarmnet_model::NodeId;

    use super::*;

    fn running_on(nodes: &[&str]) -> Vec<ImportedTask> {
        let task = |node| json!({"ServiceID": "s", "NodeID": node, "Status": {"State": "running"}});
        swarmnet_engine_api::migrate::tasks(&nodes.iter().map(task).collect::<Vec<_>>())
    }

    fn service(template: &Value) -> Value {
        json!({"ID": "s", "Spec": {"Name": "db", "Mode": {"Replicated": {"Replicas": 1}}, "TaskTemplate": template}})
    }

    #[test]
    fn the_way_back_pins_only_services_whose_data_are_on_one_server() {
        let slot = Slot { number: 1, node: NodeId::from_text("n1"), host: "one".into() };
        let data = Replicas {
            slots: vec![slot],
            anonymous: [("/data".into(), "4f".into())].into(),
            ..Replicas::default()
        };
        let old = service(
            &json!({"Placement": {"Constraints": ["node.role==worker", "node.hostname == two"]}}),
        );
        let pinned = for_restart(&old, Some(&data));
        let template = &pinned["Spec"]["TaskTemplate"];
        assert_eq!(
            template["Placement"]["Constraints"],
            json!(["node.role==worker", "node.id==n1"])
        );
        assert_eq!(template["ContainerSpec"]["Mounts"][0]["Source"], "4f");
        assert_eq!(for_restart(&pinned, Some(&data)), pinned);
        assert!(has_stopped_tasks(&pinned, &running_on(&["n1"])), "a repeated step waits, too");
        let task =
            |state, spec: &Value| json!({"ServiceID": "s", "DesiredState": state, "Spec": spec});
        let new = task("ready", &pinned["Spec"]["TaskTemplate"]);
        assert!(has_only_new_tasks(&pinned, &[new.clone(), task("shutdown", &json!({}))]));
        assert!(!has_only_new_tasks(&pinned, &[new, task("running", &json!({}))]));
        assert_eq!(for_restart(&scaled(&old, 2), Some(&data)), scaled(&old, 0));
        assert_eq!(for_restart(&old, Some(&Replicas::default())), scaled(&old, 0));
        assert_eq!(for_restart(&old, None), old);
    }

    #[test]
    fn only_the_gateway_bridge_itself_is_noted() {
        let count = |arg| notes(&service(&json!({"ContainerSpec": {"Args": [arg]}})), &[]).len();
        assert_eq!((count("--host=172.18.0.1:9323"), count("172.18.0.10")), (1, 0));
    }
}
