//! Pure: swarm networks as JSON.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;

use serde_json::{Value, json};
use swarmnet_model::view::NetworkItem;
use swarmnet_model::{
    AttachedContainer, Network, NodeNetwork, NodeNetworkSpec, Subnet, Tables, Timestamp, Vni,
};

use crate::convert::network_view::{add_standalone, service_shown, task_shown};
use crate::version::ApiVersion;

/// Driver option that carries the VNI.
pub(crate) const VNI_OPTION: &str = "com.docker.network.driver.overlay.vxlanid_list";

/// Renders a stored network, as a manager shows a network without containers on the manager's node.
pub(crate) fn network(network: &Network, version: ApiVersion) -> Value {
    let spec = &network.spec;
    let fields = OverlayFields {
        name: &spec.name,
        id: network.id.as_str(),
        created: network.created_at,
        subnet: &network.subnet,
        auxiliary: network.auxiliary().map(|(name, addr)| (name.clone(), *addr)).collect(),
        internal: spec.internal,
        attachable: spec.attachable,
        ingress: spec.ingress,
        options: spec.options.clone(),
        vni: network.vni,
    };
    let mut value = fields.render(version);
    let written: Value = serde_json::from_str(&spec.document.0).unwrap_or_default();
    let options = written["IPAM"]["Options"].as_object().filter(|options| !options.is_empty());
    value["IPAM"]["Options"] = json!(options);
    value["Labels"] = if spec.labels.is_empty() { Value::Null } else { json!(spec.labels) };
    value
}

/// Renders a network that the engine of each node creates, with the values of the user's request.
/// With `on_node`, the inspection of the engine's network, addresses and options are those of this
/// node: a configuration network may give each node its own.
pub(crate) fn node_network(
    of: &NodeNetwork,
    on_node: Option<&Value>,
    version: ApiVersion,
) -> Value {
    let NodeNetworkSpec { name, driver, labels, document } = &of.spec;
    let written: Value = serde_json::from_str(&document.0).unwrap_or_default();
    let given = |key: &str, default: Value| {
        let value = Some(&written[key]).filter(|value| !value.is_null());
        value.cloned().unwrap_or(default)
    };
    let mut value = json!({
        "Name": name,
        "Id": of.id,
        "Created": of.created_at.to_string(),
        "Scope": "swarm",
        "Driver": driver,
        "EnableIPv6": given("EnableIPv6", json!(false)),
        "IPAM": given("IPAM", json!({"Driver": "default", "Options": null, "Config": []})),
        "Internal": given("Internal", json!(false)),
        "Attachable": false,
        "Ingress": false,
        "ConfigFrom": given("ConfigFrom", json!({"Network": ""})),
        "ConfigOnly": false,
        "Containers": null,
        "Options": given("Options", Value::Null),
        "Labels": (!labels.is_empty()).then_some(labels),
    });
    if version >= ApiVersion::new(1, 48) {
        value["EnableIPv4"] = given("EnableIPv4", json!(true));
    }
    for key in ["IPAM", "Options", "Containers"] {
        if let Some(present) = on_node.and_then(|network| network.get(key)) {
            value[key] = present.clone();
        }
    }
    value
}

/// Renders a network from the view of this node, for workers.
pub(crate) fn local_network(of: &NetworkItem, ingress: bool, version: ApiVersion) -> Value {
    let fields = OverlayFields {
        name: &of.name,
        id: of.id.as_str(),
        created: of.shown.created_at,
        subnet: &of.subnet,
        auxiliary: of.shown.auxiliary.clone(),
        internal: of.internal,
        attachable: of.attachable,
        ingress,
        options: of.shown.options.clone(),
        vni: of.vni,
    };
    let mut value = fields.render(version);
    value["Containers"] = json!({});
    value["Labels"] = json!(of.shown.labels);
    value
}

/// Fields that are shown of every overlay network.
struct OverlayFields<'a> {
    name: &'a str,
    id: &'a str,
    created: Timestamp,
    subnet: &'a Subnet,
    auxiliary: BTreeMap<String, Ipv4Addr>,
    internal: bool,
    attachable: bool,
    ingress: bool,
    options: BTreeMap<String, String>,
    vni: Vni,
}

impl OverlayFields<'_> {
    fn render(mut self, version: ApiVersion) -> Value {
        self.options.insert(VNI_OPTION.to_owned(), self.vni.to_string());
        let mut configs = ipam_configs(self.subnet);
        if !self.auxiliary.is_empty() {
            configs[0]["AuxiliaryAddresses"] = json!(self.auxiliary);
        }
        let mut value = json!({
            "Name": self.name,
            "Id": self.id,
            "Created": self.created.to_string(),
            "Scope": "swarm",
            "Driver": "overlay",
            "EnableIPv6": self.subnet.ipv6.is_some(),
            "IPAM": {"Driver": "default", "Options": null, "Config": configs},
            "Internal": self.internal,
            "Attachable": self.attachable,
            "Ingress": self.ingress,
            "ConfigFrom": {"Network": ""},
            "ConfigOnly": false,
            "Containers": null,
            "Options": self.options,
            "Labels": {},
        });
        if version >= ApiVersion::new(1, 48) {
            value["EnableIPv4"] = json!(true);
        }
        value
    }
}

/// Renders the IPv4 subnet and, after it, the IPv6 subnet.
fn ipam_configs(of: &Subnet) -> Vec<Value> {
    let mut config = json!({"Subnet": of.subnet.to_string(), "Gateway": of.gateway.to_string()});
    if let Some(range) = of.range {
        config["IPRange"] = json!(range.to_string());
    }
    let config6 = of.dual_stack().map(|both| {
        json!({"Subnet": both.ipv6.to_string(), "Gateway": both.ipv6_of(of.gateway).to_string()})
    });
    std::iter::once(config).chain(config6).collect()
}

/// Renders a network inside a task's attachment.
pub(crate) fn attached_network(network: &Network) -> Value {
    let spec = &network.spec;
    let mut shown = json!({
        "Name": spec.name,
        "Labels": spec.labels,
        "DriverConfiguration": {},
        "IPAMOptions": {"Driver": {}},
        "Scope": "swarm",
    });
    if !spec.ingress {
        shown["DriverConfiguration"]["Name"] = json!("overlay");
        shown["IPAMOptions"]["Driver"]["Name"] = json!("default");
    }
    for (name, present) in [
        ("Ingress", spec.ingress),
        ("Internal", spec.internal),
        ("Attachable", spec.attachable),
        ("IPv6Enabled", spec.ipv6.is_some()),
    ] {
        if present {
            shown[name] = json!(true);
        }
    }
    json!({
        "ID": network.id,
        "Version": {"Index": network.version.0},
        "CreatedAt": network.created_at.to_string(),
        "UpdatedAt": network.updated_at.to_string(),
        "Spec": shown,
        "DriverState": {"Name": "overlay", "Options": {VNI_OPTION: network.vni.to_string()}},
        "IPAMOptions": {
            "Driver": {"Name": "default"},
            "Configs": ipam_configs(&network.subnet),
        },
    })
}

/// Renders the services of a network and their tasks on all nodes (`verbose=true`).
pub(crate) fn services(of: &Network, tables: &Tables) -> Value {
    let mut all = serde_json::Map::new();
    for service in tables.services.values().filter(|service| !service.pending_delete) {
        if !service.spec.task.networks.iter().any(|network| network.network_id == of.id) {
            continue;
        }
        let vips = service.endpoint.iter().flat_map(|endpoint| &endpoint.vips);
        let vip = vips.filter(|vip| vip.network_id == of.id).map(|vip| vip.address.ip()).next();
        let tasks: Vec<Value> =
            tables.tasks.of(&service.id).filter_map(|task| task_on(of, task, tables)).collect();
        let shown = service_shown(vip.map(|vip| vip.to_string()).unwrap_or_default(), tasks);
        all.insert(service.spec.name.clone(), shown);
    }
    let running = tables.attached.values().filter(|container| container.running);
    add_standalone(
        &mut all,
        running.filter_map(|standalone| standalone_on(of, standalone, tables)).collect(),
    );
    Value::Object(all)
}

fn standalone_on(of: &Network, standalone: &AttachedContainer, tables: &Tables) -> Option<Value> {
    let attachment =
        standalone.attachments.iter().find(|attachment| attachment.network_id == of.id)?;
    let node = tables.nodes.get(&standalone.node_id)?;
    let address = attachment.address.ip().to_string();
    Some(task_shown(&standalone.name, address, node.status.addr.to_string()))
}

fn task_on(of: &Network, task: &swarmnet_model::Task, tables: &Tables) -> Option<Value> {
    if !task.is_live() {
        return None;
    }
    let attachment = task.attachments.iter().find(|attachment| attachment.network_id == of.id)?;
    let node = tables.nodes.get(task.node_id.as_ref()?)?;
    let address = attachment.address.ip().to_string();
    Some(task_shown(&task.container_name(), address, node.status.addr.to_string()))
}
