//! Pure: tasks.

use serde_json::{Value, json};
use swarmnet_model::{
    AttachedContainer, Attachment, DesiredState, NodeNetworkAttachment, Tables, Task, TaskState,
    TaskStatus,
};

use crate::convert::endpoint;
use crate::convert::network::attached_network;
use crate::convert::predefined::attached;
use crate::convert::resources::render_generic;
use crate::convert::service::iteration;
use crate::convert::service_document::{show_revisions, task_view};

/// Renders a task.
pub(crate) fn task(task: &Task, tables: &Tables) -> Value {
    let Task {
        id,
        version,
        created_at,
        updated_at,
        service_id,
        slot,
        job_iteration,
        node_id,
        desired_state,
        status: current,
        attachments: held,
        mesh,
        assigned_generic,
        // Rendered by `spec`.
        spec: asked,
        document: _,
        revisions: _,
        // Fields that Docker's tasks do not have.
        service_name: _,
        service_labels: _,
        endpoint_spec: _,
        chosen_ports: _,
        default_log_driver: _,
        history: _,
        slot_facts: _,
        extensions: _,
    } = task;
    let mut value = json!({
        "ID": id,
        "Version": {"Index": version.0},
        "CreatedAt": created_at.to_string(),
        "UpdatedAt": updated_at.to_string(),
        "Labels": {},
        "Spec": spec(task),
        "ServiceID": service_id,
    });
    if *slot != 0 {
        value["Slot"] = json!(slot);
    }
    if let Some(node) = node_id {
        value["NodeID"] = json!(node);
    }
    value["Status"] = status(current);
    value["DesiredState"] = json!(desired_state.as_str());
    if let Some(index) = *job_iteration {
        value["JobIteration"] = iteration(index);
    }
    let predefined = asked.predefined.into_iter().map(|of| json!({"Network": attached(of)}));
    let of_nodes = asked.node_networks.iter().map(|of| json!({"Network": of_node(of)}));
    let attachments = held.iter().chain(mesh).map(|of| attachment(of, tables));
    let attachments: Vec<Value> = predefined.chain(of_nodes).chain(attachments).collect();
    if !attachments.is_empty() {
        value["NetworksAttachments"] = json!(attachments);
    }
    if !assigned_generic.is_empty() {
        value["GenericResources"] = render_generic(assigned_generic);
    }
    value
}

/// Renders a standalone container on swarm networks as a task; Docker has such a task for each network
/// of the container.
pub(crate) fn standalone_container(container: &AttachedContainer, tables: &Tables) -> Value {
    let networks = container.attachments.iter().map(|of| {
        // Aliases with a colon are links.
        let aliases: Vec<_> = of.aliases.iter().filter(|alias| !alias.contains(':')).collect();
        match aliases.as_slice() {
            [] => json!({"Target": of.network_id}),
            aliases => json!({"Target": of.network_id, "Aliases": aliases}),
        }
    });
    let attachments = container.attachments.iter().map(|of| attachment(of, tables));
    let (state, message) = match container.running {
        true => (TaskState::Running, "started"),
        false => (TaskState::Ready, "prepared"),
    };
    json!({
        "ID": container.id,
        "Version": {"Index": container.version.0},
        "CreatedAt": container.created_at.to_string(),
        "UpdatedAt": container.updated_at.to_string(),
        "Labels": {},
        "Spec": {
            "NetworkAttachmentSpec": {"ContainerID": container.container_id},
            "Networks": networks.collect::<Vec<_>>(),
            "ForceUpdate": 0,
            "Runtime": "attachment",
        },
        "NodeID": container.node_id,
        "Status": status(&TaskStatus::new(container.updated_at, state, message)),
        "DesiredState": DesiredState::Running.as_str(),
        "NetworksAttachments": attachments.collect::<Vec<_>>(),
    })
}

fn spec(task: &Task) -> Value {
    let mut view = task_view(&task.document.0);
    if view.as_object().is_some_and(|members| !members.is_empty()) {
        show_revisions(&mut view, &task.spec.container.files, &task.revisions);
        return view;
    }
    let image = &task.spec.container.image;
    json!({"ContainerSpec": {"Image": image}, "ForceUpdate": task.spec.force_update})
}

fn status(status: &TaskStatus) -> Value {
    let mut value = json!({
        "Timestamp": status.timestamp.to_string(),
        "State": status.state.as_str(),
        "Message": status.message,
    });
    if let Some(error) = &status.err {
        value["Err"] = json!(error);
    }
    if let Some(container) = &status.container {
        value["ContainerStatus"] = json!({
            "ContainerID": container.container_id,
            "PID": container.pid,
            "ExitCode": container.exit_code,
        });
    }
    value["PortStatus"] = json!({});
    if !status.ports.is_empty() {
        value["PortStatus"]["Ports"] = endpoint::ports(&status.ports);
    }
    value
}

/// Renders an attachment without an address: only the engine of the node knows the address.
fn of_node(of: &NodeNetworkAttachment) -> Value {
    json!({
        "ID": of.network_id,
        "Spec": {
            "Name": of.spec.name,
            "Labels": of.spec.labels,
            "DriverConfiguration": {"Name": of.spec.driver},
            "Scope": "swarm",
        },
        "DriverState": {"Name": of.spec.driver},
    })
}

fn attachment(of: &Attachment, tables: &Tables) -> Value {
    let Some(network) = tables.networks.get(&of.network_id) else {
        return json!({"Network": {"ID": of.network_id}, "Addresses": [of.address.to_string()]});
    };
    let both = network.subnet.dual_stack();
    let twin = both.map(|both| format!("{}/{}", both.ipv6_of(of.address.ip()), both.ipv6.prefix()));
    let addresses: Vec<_> = std::iter::once(of.address.to_string()).chain(twin).collect();
    json!({"Network": attached_network(network), "Addresses": addresses})
}

#[cfg(test)]
mod tests {
    use super::*;
    use swarmnet_model::{TaskState, Timestamp};

    #[test]
    fn every_state_is_shown_by_dockers_word_in_dockers_order() {
        let shown = TaskState::ALL.map(|state| status(&TaskStatus::new(Timestamp(0), state, "")));
        let words: Vec<&str> = shown.iter().filter_map(|status| status["State"].as_str()).collect();
        let expected = "new pending assigned accepted preparing ready starting running complete \
                        shutdown failed rejected remove orphaned";
        assert_eq!(words, expected.split(' ').collect::<Vec<_>>());
        assert!(TaskState::ALL.is_sorted(), "a task only moves on");
    }
}
