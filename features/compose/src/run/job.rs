//! Pure: derives the job of a one-off command from a deployed service.
//!
//! A job that writes a local volume gets no further constraint. The scheduler sends it to the current copy or holds
//! it back, whereas a constraint could count as the consent to leave that copy. Other jobs go to a replica's node,
//! which has the image and the bound directories.

use anyhow::ensure;
use serde_json::{Value, json};
use swarmnet_docker_client::objects::{Service, Task};
use swarmnet_model::labels;
use swarmnet_model::limits::NAME_LENGTH_MAX;

use super::words;
use crate::convert::document::{items, items_mut, push, take, text};
use crate::convert::proxies::{ROUTE_VARIABLE, is_route_label};
use crate::host::RunOptions;
use crate::observed::ONE_OFF_LABEL;

/// Size at which the log would rotate, and lose output that has not been shown yet.
const LOG_SIZE: &str = "1000g";

/// Returns the spec of the job; `suffix` makes its name unique.
pub(super) fn derive(
    service: &Service,
    tasks: &[Task],
    options: &RunOptions,
    suffix: &str,
) -> anyhow::Result<Value> {
    let deployed = service.spec.json();
    let name = &service.spec.name;
    let has_command = !options.command.is_empty() || options.entrypoint.is_some();
    let is_active = tasks.iter().any(|task| task.is_wanted() || is_running(task));
    ensure!(
        has_command || !is_active || written_mounts(deployed).next().is_none(),
        "service {name} is running and writes data, which a second copy could corrupt. Give a COMMAND, or stop the service first"
    );

    let mut template = deployed["TaskTemplate"].clone();
    template["RestartPolicy"] = json!({"Condition": "none"});
    // Unlike `json-file`, this driver preserves binary output.
    template["LogDriver"] = json!({"Name": "local", "Options": {"max-size": LOG_SIZE}});
    let mut names = Vec::new();
    for network in items_mut(&mut template, "Networks") {
        names.extend(items(&take(network, "Aliases").unwrap_or_default()).iter().map(text));
    }
    let container = &mut template["ContainerSpec"];
    remove_server_settings(container, &names);
    fill_placeholders(container, service);
    apply_options(container, options)?;

    let ending = format!("-run-{suffix}");
    let beginning: String = name.chars().take(NAME_LENGTH_MAX - ending.len()).collect();
    let mut job = json!({
        "Name": format!("{beginning}{ending}"),
        "Labels": deployed["Labels"],
        "TaskTemplate": template,
        "Mode": {"ReplicatedJob": {"MaxConcurrent": 1, "TotalCompletions": 1}},
        "EndpointSpec": {"Mode": "dnsrr"},
    });
    filter_labels(&mut job);
    job["Labels"][ONE_OFF_LABEL] = json!(options.service);
    job["Labels"][labels::STICKY_VOLUMES.name] = json!("true");
    place(&mut job, service, tasks);
    Ok(job)
}

fn place(job: &mut Value, service: &Service, tasks: &[Task]) {
    let deployed = service.spec.json();
    let Some(node) = replica_node(service, tasks) else { return };
    if ["Global", "GlobalJob"].iter().any(|mode| deployed["Mode"][mode].is_object()) {
        // Each node has its own data, and the swarm records no writer for a global job.
        job["Mode"] = json!({"GlobalJob": {}});
        take(&mut job["Labels"], labels::STICKY_VOLUMES.name);
    } else if written_mounts(deployed).any(is_local_volume) {
        return;
    }
    push(job, &["TaskTemplate", "Placement", "Constraints"], json!(format!("node.id=={node}")));
}

/// Returns the node of the first running replica, or else the node on which an ended one may have left data.
fn replica_node<'t>(service: &Service, tasks: &'t [Task]) -> Option<&'t String> {
    let template = &service.spec.task_template;
    let placed = tasks
        .iter()
        .filter(|task| task.node_id.is_some() && task.spec.placement == template.placement);
    let running = placed.clone().filter(|task| task.is_wanted() && is_running(task));
    let with_data = placed.filter(|task| {
        task.status.state != "rejected" && !template.container_spec.mounts.is_empty()
    });
    let first = running.min_by_key(|task| task.slot);
    first.or_else(|| with_data.max_by_key(|task| task.created_at.clone()))?.node_id.as_ref()
}

fn is_running(task: &Task) -> bool {
    ["starting", "running"].contains(&task.status.state.as_str())
}

fn written_mounts(spec: &Value) -> impl Iterator<Item = &Value> {
    let mounts = spec["TaskTemplate"]["ContainerSpec"]["Mounts"].as_array().into_iter().flatten();
    mounts.filter(|mount| mount["ReadOnly"] != true && !text(&mount["Source"]).is_empty())
}

/// True for a volume whose current copy the scheduler finds.
fn is_local_volume(mount: &Value) -> bool {
    let driver = &mount["VolumeOptions"]["DriverConfig"];
    mount["Type"] == "volume"
        && ["", "local"].contains(&text(&driver["Name"]).as_str())
        && driver["Options"].as_object().is_none_or(|options| options.is_empty())
        && !text(&mount["Source"]).contains(".Node.")
}

/// Removes the labels of proxies, and those of swarmnet except for privileges, policy, source address and bandwidth.
fn filter_labels(object: &mut Value) {
    const OF_TRAFFIC: [&str; 3] =
        [labels::EGRESS_SOURCE.name, labels::BANDWIDTH_SEND.name, labels::BANDWIDTH_RECEIVE.name];
    let Some(present) = object["Labels"].as_object_mut() else { return };
    present.retain(|name, _| {
        labels::OF_CONTAINER.contains(&name.as_str())
            || OF_TRAFFIC.contains(&name.as_str())
            || name.starts_with(labels::POLICY_PREFIX)
            || !(name.starts_with(labels::PREFIX) || is_route_label(name))
    });
}

fn remove_server_settings(container: &mut Value, names: &[String]) {
    container["Healthcheck"] = json!({"Test": ["NONE"]});
    take(container, "TTY");
    take(container, "OpenStdin");
    filter_labels(container);
    // By default, Traefik routes to every container.
    container["Labels"]["traefik.enable"] = json!("false");
    remove_variable(container, ROUTE_VARIABLE);
    // In `run db psql -h db`, the name must lead to the server.
    take(container, "Hostname");
    take(&mut container["Labels"], labels::compose::OWN_NAME);
    if let Some(hosts) = container.get_mut("Hosts").and_then(Value::as_array_mut) {
        hosts.retain(|host| names.iter().all(|name| *host != format!("127.0.0.1 {name}")));
    }
}

/// Replaces the fields that differ for the job by string literals with the values of the first replica.
fn fill_placeholders(container: &mut Value, service: &Service) {
    let mut fields =
        vec![(".Service.Name", service.spec.name.as_str()), (".Service.ID", service.id.as_str())];
    // In all other modes, the first slot is the same as that of the job.
    if service.spec.json()["Mode"]["Replicated"].is_object() {
        fields.push((".Task.Slot", "1"));
    }
    let fill = |template: &mut Value| {
        if text(template).contains("{{") {
            for &(field, value) in &fields {
                *template = json!(text(template).replace(field, &format!("\"{value}\"")));
            }
        }
    };
    items_mut(container, "Mounts").filter_map(|mount| mount.get_mut("Source")).for_each(fill);
    items_mut(container, "Env").for_each(fill);
}

fn apply_options(container: &mut Value, options: &RunOptions) -> anyhow::Result<()> {
    if let Some(entrypoint) = &options.entrypoint {
        let words = words::split(entrypoint)?;
        // For the engine, only an empty word clears the entry point of the image.
        container["Command"] = if words.is_empty() { json!([""]) } else { json!(words) };
        take(container, "Args");
    }
    if !options.command.is_empty() {
        container["Args"] = json!(options.command);
    }
    for (field, value) in [("User", &options.user), ("Dir", &options.workdir)] {
        if let Some(value) = value {
            container[field] = json!(value);
        }
    }
    for (name, value) in &options.environment {
        remove_variable(container, name);
        let literal = value.replace("{{", r#"{{"{{"}}"#);
        push(container, &["Env"], json!(format!("{name}={literal}")));
    }
    Ok(())
}

fn remove_variable(container: &mut Value, name: &str) {
    if let Some(variables) = container.get_mut("Env").and_then(Value::as_array_mut) {
        variables.retain(|variable| text(variable).split('=').next() != Some(name));
    }
}
