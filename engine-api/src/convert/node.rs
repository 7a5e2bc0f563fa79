//! Pure: nodes.

use std::collections::BTreeMap;

use serde_json::{Value, json};
use swarmnet_model::node::NodeDescription;
use swarmnet_model::{Node, NodeSpec};

use crate::control_plane::RaftView;
use crate::convert::availability::{availability, role};
use crate::convert::resources::render_generic;
use crate::error::ApiError;
use crate::json::wire;
use crate::tls_info::TlsInfo;

wire! {
    NodeBody {
        "Name" => name: String,
        "Labels" => labels: BTreeMap<String, String>,
        "Role" => role: String,
        "Availability" => availability: String,
    }
}

/// Reads a node's spec, which is always complete.
///
/// # Errors
/// `invalid Role: "x"`, `invalid Availability: "x"`.
pub(crate) fn spec(body: NodeBody) -> Result<NodeSpec, ApiError> {
    Ok(NodeSpec {
        name: Some(body.name).filter(|name| !name.is_empty()),
        labels: body.labels,
        role: role(&body.role)?,
        availability: availability(&body.availability)?,
    })
}

/// Renders a node.
pub(crate) fn node(node: &Node, raft: &RaftView, tls: &TlsInfo) -> Value {
    let Node {
        id,
        version,
        created_at,
        updated_at,
        spec,
        description: described,
        status,
        manager,
        // Fields that clients do not see.
        spec_version: _,
        role: _,
        keys: _,
        volume_uses: _,
        lost_labels: _,
        extensions: _,
    } = node;
    let mut value = json!({
        "ID": id,
        "Version": {"Index": version.0},
        "CreatedAt": created_at.to_string(),
        "UpdatedAt": updated_at.to_string(),
        "Spec": {
            "Labels": spec.labels,
            "Role": spec.role.as_str(),
            "Availability": spec.availability.as_str(),
        },
        "Description": description(described.as_ref(), tls),
        "Status": {"State": status.state.as_str()},
    });
    if let Some(name) = &spec.name {
        value["Spec"]["Name"] = json!(name);
    }
    if !status.message.is_empty() {
        value["Status"]["Message"] = json!(status.message);
    }
    value["Status"]["Addr"] = json!(status.addr.to_string());
    if let Some(member) = manager {
        value["ManagerStatus"] = json!({});
        if raft.leader.as_ref() == Some(id) {
            value["ManagerStatus"]["Leader"] = json!(true);
        }
        value["ManagerStatus"]["Reachability"] = json!(reachability(node, raft));
        value["ManagerStatus"]["Addr"] = json!(member.addr);
    }
    value
}

fn reachability(node: &Node, raft: &RaftView) -> &'static str {
    match raft.reachable.get(&node.id) {
        Some(true) => "reachable",
        Some(false) => "unreachable",
        None => "unknown",
    }
}

fn description(description: Option<&NodeDescription>, tls: &TlsInfo) -> Value {
    let Some(known) = description else {
        return json!({"Platform": {}, "Resources": {}, "Engine": {}, "TLSInfo": tls});
    };
    let NodeDescription {
        hostname,
        os,
        architecture,
        nano_cpus,
        memory_bytes,
        swarmnet_version: _, // Docker has no place for it.
        engine_version,
        engine_labels,
        plugins: _, // `plugins` reads them.
        generic,
        routes: _,         // Managers choose subnets by them.
        certificate: _,    // `tls` tells of it.
        data_path_addr: _, // Docker has no place for it.
        encryption: _,     // Nor for these.
        encrypted_peers: _,
        volumes: _,
        devices: _,
        egress_sources: _,
        closed_ranges: _,
        host_network: _,
        level: _,
        extensions: _,
    } = known;
    let engine_version = engine_version.as_deref().unwrap_or_default();
    let mut engine = json!({"EngineVersion": engine_version, "Plugins": plugins(known)});
    if !engine_labels.is_empty() {
        engine["Labels"] = json!(engine_labels);
    }
    let mut resources = json!({"NanoCPUs": nano_cpus, "MemoryBytes": memory_bytes});
    if !generic.is_empty() {
        resources["GenericResources"] = render_generic(generic);
    }
    json!({
        "Hostname": hostname,
        "Platform": {"Architecture": architecture, "OS": os},
        "Resources": resources,
        "Engine": engine,
        "TLSInfo": tls,
    })
}

/// Lists the engine's plugins, with `overlay` in place of the name of swarmnet's network plugin.
fn plugins(known: &NodeDescription) -> Vec<Value> {
    let overlay = ("Network".to_owned(), "overlay".to_owned());
    let mut all: Vec<&(String, String)> = known
        .plugins
        .iter()
        .filter(|(kind, name)| !(kind == "Network" && name == crate::network_name::PLUGIN_DRIVER))
        .collect();
    if !all.contains(&&overlay) {
        all.push(&overlay);
    }
    all.sort();
    all.dedup();
    all.iter().map(|(kind, name)| json!({"Type": kind, "Name": name})).collect()
}
