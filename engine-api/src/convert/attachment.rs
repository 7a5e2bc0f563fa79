//! Pure: standalone containers on swarm networks: the user's request → the engine's request.

use std::collections::BTreeMap;
use std::path::Path;
use std::str::FromStr;

use serde_json::{Value, json};
use swarmnet_model::defaults::{PORTS_BRIDGE, TASK_FILES};
use swarmnet_model::task::container::DnsConfig;
use swarmnet_model::{AttachedEndpoint, LocalNetworks, NodePort, TaskId, WantedAttachment};

use crate::error::ApiError;
use crate::json::{member, strip, typed, wire};

/// Endpoint option that names the attachment; set by the agent, hidden from users.
pub(crate) const ATTACHMENT_OPTION: &str = "swarmnet.task";
/// Endpoint option of containers from release 0.5, which have the default bridge in place of
/// [`PORTS_BRIDGE`]. Hidden from users together with the endpoint.
const EGRESS_OPTION: &str = "swarmnet.way-out";
/// Endpoint option for the interface name in the container, since API 1.49.
pub(crate) const INTERFACE_NAME_OPTION: &str = "com.docker.network.endpoint.ifname";
/// Path of the resolver settings in a container.
const RESOLV_CONF: &str = "/etc/resolv.conf";
/// Files that swarmnet mounts into containers, each with a part of the source path.
const ETC_FILES: [(&str, &str); 2] =
    [(RESOLV_CONF, "/agent/resolv/"), ("/etc/hosts", "/agent/hosts/")];
/// Prefix of the MAC addresses that engines generate from IP addresses.
const GENERATED_MAC_PREFIX: &str = "02:42:";
/// Prefix of all endpoint options that swarmnet sets.
const OPTION_PREFIX: &str = "swarmnet.";

wire! {
    CreateBody {
        "HostConfig" => host: HostBody,
        "NetworkingConfig" => networking: NetworkingBody,
        // MAC address for the first network, from clients of older versions.
        "MacAddress" => mac: String,
    }
}

wire! {
    HostBody {
        "NetworkMode" => network_mode: String,
        "PortBindings" => port_bindings: BTreeMap<String, Value>,
        "PublishAllPorts" => publish_all_ports: bool,
        "Binds" => binds: Vec<String>,
        "Mounts" => mounts: Vec<MountBody>,
        "Dns" => dns: Vec<String>,
        "DnsSearch" => dns_search: Vec<String>,
        "DnsOptions" => dns_options: Vec<String>,
    }
}

wire! { MountBody { "Target" => target: String, } }

wire! { NetworkingBody { "EndpointsConfig" => endpoints: BTreeMap<String, EndpointBody>, } }

wire! {
    EndpointBody {
        "IPAMConfig" => ipam: IpamBody,
        "Aliases" => aliases: Vec<String>,
        // `db:database`: the alias is for this container alone.
        "Links" => links: Vec<String>,
        "MacAddress" => mac: String,
        "DriverOpts" => driver_options: BTreeMap<String, String>,
    }
}

wire! { IpamBody { "IPv4Address" => ipv4: String, "IPv6Address" => ipv6: String, } }

wire! { ConnectBody { "Container" => container: String, "EndpointConfig" => endpoint: EndpointBody, } }

wire! { DisconnectBody { "Container" => container: String, "Force" => force: bool, } }

impl HostBody {
    pub(crate) fn publishes(&self) -> bool {
        !self.port_bindings.is_empty() || self.publish_all_ports
    }
}

/// True if a container with this `HostConfig` has NET_ADMIN. The engine takes a text for a list of one.
pub(crate) fn has_net_admin(host: &Value) -> bool {
    let [added, dropped] = ["CapAdd", "CapDrop"].map(|key| -> Vec<String> {
        let names = host[key].as_array().map_or(std::slice::from_ref(&host[key]), Vec::as_slice);
        names.iter().filter_map(Value::as_str).map(str::to_owned).collect()
    });
    host["Privileged"] == true || swarmnet_model::task::container::has_net_admin(&added, &dropped)
}

impl CreateBody {
    /// Returns the user-defined networks for the container, the network of `NetworkMode` first.
    pub(crate) fn networks(&self) -> Vec<String> {
        let mode = &self.host.network_mode;
        let of_mode = [mode].into_iter().filter(|mode| is_of_user(mode));
        let further = self.networking.endpoints.keys().filter(|name| *name != mode);
        of_mode.chain(further.filter(|name| is_of_user(name))).cloned().collect()
    }

    pub(crate) fn publishes(&self) -> bool {
        self.host.publishes()
    }

    /// Returns the ports of the host that the container asks for by number.
    pub(crate) fn host_ports(&self) -> impl Iterator<Item = NodePort> {
        self.host.port_bindings.iter().flat_map(|(inner, bindings)| {
            let protocol = inner.split_once('/').map_or("tcp", |(_, protocol)| protocol);
            let numbers =
                bindings.as_array().into_iter().flatten().filter_map(|b| b["HostPort"].as_str());
            numbers.filter_map(move |number| format!("{number}/{protocol}").parse().ok())
        })
    }

    pub(crate) fn dns(&self) -> DnsConfig {
        DnsConfig {
            nameservers: self.host.dns.clone(),
            search: self.host.dns_search.clone(),
            options: self.host.dns_options.clone(),
        }
    }

    /// True if the user mounts a resolv.conf.
    fn has_own_resolv_conf(&self) -> bool {
        let bound = |bind: &String| bind.split(':').nth(1) == Some(RESOLV_CONF);
        self.host.binds.iter().any(bound)
            || self.host.mounts.iter().any(|mount| mount.target == RESOLV_CONF)
    }

    /// Returns the request to the managers for an attachment to a network.
    pub(crate) fn wanted(&self, network: &str) -> Result<WantedAttachment, ApiError> {
        let mode = &self.host.network_mode;
        if mode == network || !is_of_user(mode) {
            check_mac(network, &self.mac)?;
        }
        wanted(network, self.networking.endpoints.get(network))
    }
}

/// Returns false for modes that never name a user-defined network.
fn is_of_user(mode: &str) -> bool {
    !matches!(mode, "" | "default" | "bridge" | "host" | "none") && !mode.starts_with("container:")
}

/// True for a MAC address that an engine generated from an IP address.
pub(crate) fn is_generated_mac(mac: &str) -> bool {
    mac.starts_with(GENERATED_MAC_PREFIX)
}

/// Refuses a MAC address of the user's choice: on a swarm network the MAC address follows from the
/// IP address, and packets from another MAC address are dropped. A generated address passes:
/// clients copy such addresses from an inspection.
fn check_mac(network: &str, mac: &str) -> Result<(), ApiError> {
    if mac.is_empty() || is_generated_mac(mac) {
        return Ok(());
    }
    let text = format!("Could not attach to network {network}: the MAC address {mac} is");
    Err(ApiError::unsupported(&text))
}

/// Refuses an interface name: engines append a number to the name from a network plugin.
pub(crate) fn check_interface_name(
    network: &str,
    options: &BTreeMap<String, String>,
) -> Result<(), ApiError> {
    match options.get(INTERFACE_NAME_OPTION) {
        None => Ok(()),
        Some(name) => Err(ApiError::unsupported(&format!(
            "Could not attach to network {network}: the interface name {name} \
             ({INTERFACE_NAME_OPTION}) is"
        ))),
    }
}

/// Returns the links that define an alias. Managers store links among the aliases; the resolver
/// recognises links by the colon.
fn links(links: Vec<String>) -> Result<Vec<String>, ApiError> {
    let mut renaming = Vec::new();
    for link in links {
        match link.split(':').collect::<Vec<_>>().as_slice() {
            [_] => {}
            [target, alias] if !target.is_empty() && !alias.is_empty() => renaming.push(link),
            _ => return Err(ApiError::bad_request(format!("bad format for links: {link}"))),
        }
    }
    Ok(renaming)
}

/// Returns the request to the managers for an endpoint.
///
/// # Errors
/// 400 for an invalid address, 501 for settings that swarm networks do not have.
pub(crate) fn wanted(
    network: &str,
    endpoint: Option<&EndpointBody>,
) -> Result<WantedAttachment, ApiError> {
    let endpoint = endpoint.cloned().unwrap_or_default();
    check_mac(network, &endpoint.mac)?;
    check_interface_name(network, &endpoint.driver_options)?;
    let address = asked_address(&endpoint.ipam.ipv4, "IPv4")?;
    let address6 = asked_address(&endpoint.ipam.ipv6, "IPv6")?;
    let mut aliases = endpoint.aliases;
    aliases.extend(links(endpoint.links)?);
    Ok(WantedAttachment { network: network.to_owned(), address, address6, aliases })
}

fn asked_address<T: FromStr>(text: &str, version: &str) -> Result<Option<T>, ApiError> {
    let bad = |_| ApiError::bad_request(format!("invalid {version} address: {text}"));
    (!text.is_empty()).then(|| text.parse().map_err(bad)).transpose()
}

/// Endpoint for the engine: the engine's name of the network, and the endpoint settings.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct EngineEndpoint {
    pub(crate) network: String,
    pub(crate) settings: Value,
}

impl EngineEndpoint {
    /// Combines the user's settings with the address from the managers.
    pub(crate) fn of(given: &AttachedEndpoint, mut settings: Value) -> Self {
        member(&mut settings, "IPAMConfig")["IPv4Address"] = json!(given.address.to_string());
        if let Some(address6) = given.address6 {
            member(&mut settings, "IPAMConfig")["IPv6Address"] = json!(address6.to_string());
        }
        let options = member(&mut settings, "DriverOpts");
        for (key, value) in &given.driver_options {
            options[key] = json!(value);
        }
        strip(&mut settings, "NetworkID");
        strip(&mut settings, "EndpointID");
        Self { network: given.engine_name.clone(), settings }
    }
}

/// Returns the endpoint by which a container with published ports leaves the node.
pub(crate) fn publishing_egress() -> EngineEndpoint {
    EngineEndpoint { network: PORTS_BRIDGE.to_owned(), settings: json!({}) }
}

/// True if the endpoint on this engine network serves only as the way out of the node.
pub(crate) fn is_egress(network: &str, endpoint: &Value) -> bool {
    network == PORTS_BRIDGE || !endpoint["DriverOpts"][EGRESS_OPTION].is_null()
}

/// Replaces all endpoints in a create request; `None` without endpoints.
///
/// The engine's own resolver knows only the containers of this node, by the addresses of the
/// gateway network or the bridge. So the container gets another resolv.conf.
pub(crate) fn create(
    document: &Value,
    endpoints: &[EngineEndpoint],
    resolv_conf: &str,
) -> Option<Value> {
    let first = endpoints.first()?;
    let mut body = document.clone();
    let host = member(&mut body, "HostConfig");
    host["NetworkMode"] = json!(first.network);
    let own = typed::<CreateBody>(document).is_ok_and(|body| body.has_own_resolv_conf());
    if !own && !resolv_conf.is_empty() {
        let mut binds = host["Binds"].as_array().cloned().unwrap_or_default();
        binds.push(json!(format!("{resolv_conf}:{RESOLV_CONF}")));
        host["Binds"] = json!(binds);
    }
    let networking = member(&mut body, "NetworkingConfig");
    let settings = endpoints.iter().map(|of| (of.network.clone(), of.settings.clone()));
    networking["EndpointsConfig"] = Value::Object(settings.collect());
    Some(body)
}

/// Keeps a single endpoint in a create request, if possible the endpoint of `NetworkMode`, and
/// returns the rest.
pub(crate) fn take_further(document: &mut Value) -> Vec<EngineEndpoint> {
    let mode = document["HostConfig"]["NetworkMode"].as_str().unwrap_or_default().to_owned();
    let endpoints = document.pointer_mut("/NetworkingConfig/EndpointsConfig");
    let Some(endpoints) = endpoints.and_then(Value::as_object_mut) else { return Vec::new() };
    let main = endpoints.keys().find(|name| **name == mode).or_else(|| endpoints.keys().next());
    let main = main.cloned().unwrap_or_default();
    let (first, further) =
        std::mem::take(endpoints).into_iter().partition(|(name, _)| *name == main);
    *endpoints = first;
    let endpoint = |(network, settings)| EngineEndpoint { network, settings };
    further.into_iter().map(endpoint).collect()
}

/// Returns the endpoint settings of a create request for a network, as the user wrote them.
pub(crate) fn settings(document: &Value, network: &str) -> Value {
    document["NetworkingConfig"]["EndpointsConfig"][network].clone()
}

/// Networks of a container, read from an inspection.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ContainerNetworks {
    pub(crate) id: String,
    pub(crate) name: String,
    pub(crate) is_running: bool,
    pub(crate) publishes: bool,
    /// Attachment id of a container on a swarm network.
    pub(crate) attachment: Option<TaskId>,
    /// Engine names of the container's swarm networks.
    pub(crate) swarm: Vec<String>,
    /// Engine network that serves only as the container's way out of the node.
    pub(crate) egress: Option<String>,
    /// True if this endpoint belongs to a task, and carries its published ports.
    is_egress_of_task: bool,
    /// True if the container is on a network of the engine's own.
    pub(crate) on_engine_network: bool,
    pub(crate) has_net_admin: bool,
    /// Name servers set by the user.
    pub(crate) nameservers: Vec<String>,
}

impl ContainerNetworks {
    /// Reads the inspection of a container.
    pub(crate) fn read(container: &Value, local: &LocalNetworks) -> Self {
        let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
        // An inspection has null for empty lists, which only `json::read` takes for absent.
        let host = crate::json::read_for_engine::<HostBody>(
            container["HostConfig"].to_string().as_bytes(),
        );
        let mut facts = Self {
            id: text(&container["Id"]),
            name: text(&container["Name"]).trim_start_matches('/').to_owned(),
            is_running: container["State"]["Running"] == true,
            publishes: host
                .and_then(|it| typed::<HostBody>(&it.value))
                .is_ok_and(|it| it.publishes()),
            attachment: None,
            swarm: Vec::new(),
            egress: None,
            is_egress_of_task: false,
            on_engine_network: false,
            has_net_admin: has_net_admin(&container["HostConfig"]),
            nameservers: Vec::new(),
        };
        let named = container["HostConfig"]["Dns"].as_array().into_iter().flatten();
        facts.nameservers = named.map(text).collect();
        let networks = container["NetworkSettings"]["Networks"].as_object();
        for (name, endpoint) in networks.into_iter().flatten() {
            let attachment = endpoint["DriverOpts"][ATTACHMENT_OPTION].as_str();
            // Networks that the user adds to a task have an attachment of their own.
            let is_of_task = attachment
                .is_some_and(|id| container["Config"]["Labels"]["com.docker.swarm.task.id"] == id);
            if let Some(id) = attachment.filter(|_| !is_of_task) {
                facts.attachment = Some(TaskId::from_text(id));
            }
            if local.is_gateway(name) || is_egress(name, endpoint) {
                facts.egress = Some(name.clone());
                facts.is_egress_of_task = is_of_task;
            } else if attachment.is_some() || local.by_engine(name).is_some() {
                facts.swarm.push(name.clone());
            } else {
                facts.on_engine_network = true;
            }
        }
        facts
    }

    /// Returns the way out of the node if a disconnection from `engine_name` has to remove the way
    /// out, too, because only internal networks are left.
    pub(crate) fn lost_egress(&self, engine_name: &str, local: &LocalNetworks) -> Option<&str> {
        let internal = |name: &String| local.by_engine(name).is_some_and(|left| left.internal);
        let shut_in = self.swarm.iter().filter(|name| *name != engine_name).all(internal);
        self.egress.as_deref().filter(|_| shut_in && !self.is_egress_of_task)
    }
}

/// Removes swarmnet's options from an endpoint, for users.
pub(crate) fn hide_options(endpoint: &mut Value) {
    let Some(member) = endpoint.get_mut("DriverOpts") else { return };
    let Some(options) = member.as_object_mut() else { return };
    options.retain(|key, _| !key.starts_with(OPTION_PREFIX));
    if options.is_empty() {
        *member = Value::Null;
    }
}

/// Removes the `/etc` files that swarmnet mounts from a container, for users.
pub(crate) fn hide_own_mounts(container: &mut Value) {
    let ours = |source: Option<&str>, target: Option<&str>| {
        let (source, target) = (source.unwrap_or_default(), target.unwrap_or_default());
        // Docker does not show the mounts of secrets and configs.
        Path::new(source).starts_with(TASK_FILES)
            || ETC_FILES
                .iter()
                .any(|(path, directory)| target == *path && source.contains(directory))
    };
    for (list, target) in [("/Mounts", "Destination"), ("/HostConfig/Mounts", "Target")] {
        if let Some(mounts) = container.pointer_mut(list).and_then(Value::as_array_mut) {
            mounts.retain(|mount| !ours(mount["Source"].as_str(), mount[target].as_str()));
        }
    }
    if let Some(host) = container.get_mut("HostConfig").and_then(Value::as_object_mut) {
        // Docker omits an empty list.
        host.retain(|key, value| key != "Mounts" || *value != json!([]));
    }
    let Some(binds) = container.pointer_mut("/HostConfig/Binds") else { return };
    let Some(list) = binds.as_array_mut() else { return };
    list.retain(|bind| {
        let mut parts = bind.as_str().unwrap_or_default().split(':');
        !ours(parts.next(), parts.next())
    });
    if list.is_empty() {
        *binds = Value::Null;
    }
}

/// Reads a create request; `None` for invalid JSON, which the engine refuses.
pub(crate) fn read_create(bytes: &[u8]) -> Option<(Value, CreateBody)> {
    let document = crate::json::read_for_engine::<CreateBody>(bytes).ok()?;
    let wanted = typed::<CreateBody>(&document.value).ok()?;
    Some((document.value, wanted))
}

#[cfg(test)]
mod tests {
    use swarmnet_model::{LocalNetwork, NetworkId};

    use super::*;

    fn given() -> AttachedEndpoint {
        AttachedEndpoint {
            network_id: None,
            engine_name: "n1.abc".to_owned(),
            address: [10, 0, 1, 7].into(),
            driver_options: [(ATTACHMENT_OPTION.to_owned(), "t1".to_owned())].into(),
            address6: None,
        }
    }

    #[test]
    fn a_creation_names_the_engines_network_and_the_managers_address() {
        let (document, body) = read_create(
            br#"{"Image":"alpine","hostConfig":{"NetworkMode":"n1","Binds":["/a:/b"]},
                "NetworkingConfig":{"EndpointsConfig":{"n1":{"Aliases":["db"],"X":1},"n2":{}}}}"#,
        )
        .unwrap();
        assert_eq!(body.networks(), ["n1", "n2"]);
        let wanted = body.wanted("n1").unwrap();
        assert_eq!((wanted.aliases, wanted.address), (vec!["db".to_owned()], None));
        let first = EngineEndpoint::of(&given(), settings(&document, "n1"));
        assert_eq!(
            create(&document, &[first], "/s/agent/resolv/containers/x").unwrap(),
            json!({
                "Image": "alpine",
                "HostConfig": {
                    "NetworkMode": "n1.abc",
                    "Binds": ["/a:/b", "/s/agent/resolv/containers/x:/etc/resolv.conf"],
                },
                "NetworkingConfig": {"EndpointsConfig": {"n1.abc": {
                    "Aliases": ["db"], "X": 1,
                    "IPAMConfig": {"IPv4Address": "10.0.1.7"},
                    "DriverOpts": {"swarmnet.task": "t1"},
                }}},
            })
        );
    }

    #[test]
    fn modes_that_are_no_network_are_not_asked_for() {
        let networks = |text: &str| read_create(text.as_bytes()).unwrap().1.networks();
        for mode in ["default", "bridge", "host", "none", "container:x", ""] {
            let body = json!({"HostConfig": {"NetworkMode": mode}}).to_string();
            assert!(networks(&body).is_empty(), "{mode}");
        }
        assert!(networks("{}").is_empty() && read_create(b"no JSON").is_none());
        let by_endpoint = r#"{"NetworkingConfig":{"EndpointsConfig":{"n1":{}}}}"#;
        assert_eq!(networks(by_endpoint), ["n1"]);
    }

    #[test]
    fn links_go_with_the_aliases_in_dockers_form() {
        let of = |links: &[&str]| {
            let links = links.iter().map(|link| (*link).to_owned()).collect();
            let endpoint = EndpointBody { links, ..EndpointBody::default() };
            wanted("n1", Some(&endpoint)).map(|wanted| wanted.aliases)
        };
        assert_eq!(of(&["db:database", "cache"]).unwrap(), ["db:database"]);
        for bad in ["a:b:c", ":b", "a:"] {
            assert_eq!(of(&[bad]).unwrap_err().message(), format!("bad format for links: {bad}"));
        }
    }

    #[test]
    fn an_address_that_is_none_is_refused_by_its_text() {
        let ipam = IpamBody { ipv4: "10.0.0".to_owned(), ..IpamBody::default() };
        let endpoint = EndpointBody { ipam, ..EndpointBody::default() };
        let error = wanted("n1", Some(&endpoint)).unwrap_err();
        assert_eq!(error.message(), "invalid IPv4 address: 10.0.0");
    }

    #[test]
    fn addresses_that_swarm_networks_do_not_have_are_refused_by_their_text() {
        let wanted = |text: &str| read_create(text.as_bytes()).unwrap().1.wanted("n1");
        for (body, text) in [
            (r#"{"MacAddress":"02:11:22:33:44:55"}"#, "the MAC address 02:11:22:33:44:55 is"),
            (
                r#"{"NetworkingConfig":{"EndpointsConfig":{"n1":{"MacAddress":"aa:b"}}}}"#,
                "the MAC address aa:b is",
            ),
            (
                r#"{"NetworkingConfig":{"EndpointsConfig":{"n1":{"DriverOpts":
                    {"com.docker.network.endpoint.ifname":"lan0"}}}}}"#,
                "the interface name lan0 (com.docker.network.endpoint.ifname) is",
            ),
        ] {
            let error = wanted(body).unwrap_err();
            let begin = format!("Could not attach to network n1: {text} not supported");
            assert!(error.message().starts_with(&begin), "{}", error.message());
        }
        let copied = r#"{"NetworkingConfig":{"EndpointsConfig":{"n1":
            {"MacAddress":"02:42:0a:00:01:07"}}}}"#;
        assert!(wanted(copied).is_ok());
    }

    #[test]
    fn the_egress_goes_with_the_last_network_that_is_not_internal() {
        let network = |name: &str, internal| LocalNetwork {
            id: NetworkId::from_text(name),
            name: name.to_owned(),
            internal,
            attachable: true,
            subnet: "10.0.1.0/24".parse().unwrap(),
            gateway: "10.0.1.1".parse().unwrap(),
            vni: 4097,
            engine_id: format!("id-{name}"),
            engine_name: format!("{name}.abc"),
        };
        let local = LocalNetworks {
            networks: vec![network("out", false), network("more", false), network("in", true)],
            gateway_engine_name: "gw".to_owned(),
            ..LocalNetworks::default()
        };
        let facts = |names: &[&str]| {
            let networks: serde_json::Map<_, _> =
                names.iter().map(|name| ((*name).to_owned(), json!({}))).collect();
            ContainerNetworks::read(&json!({"NetworkSettings": {"Networks": networks}}), &local)
        };
        for (names, leaves, goes) in [
            (&["out.abc", "gw"][..], "out.abc", true),
            (&["out.abc", "in.abc", "gw"], "out.abc", true),
            (&["out.abc", "in.abc", "gw"], "in.abc", false),
            (&["out.abc", "more.abc", "in.abc", "gw"], "out.abc", false),
            (&["in.abc"], "in.abc", false),
        ] {
            let lost = facts(names).lost_egress(leaves, &local).is_some();
            assert_eq!(lost, goes, "{names:?} {leaves}");
        }
    }

    #[test]
    fn a_containers_standing_is_read_from_its_inspection() {
        let local = LocalNetworks {
            gateway_engine_name: "swarmnet_gateway".to_owned(),
            ..LocalNetworks::default()
        };
        let container = json!({
            "Id": "c1", "Name": "/web", "Config": {"Labels": {}},
            "HostConfig": {"Dns": ["192.0.2.1"]},
            "NetworkSettings": {"Networks": {
                "n1.abc": {"DriverOpts": {"swarmnet.task": "t1"}},
                "swarmnet_gateway": {"DriverOpts": {"swarmnet.task": "t1"}},
            }},
        });
        let facts = ContainerNetworks::read(&container, &local);
        assert_eq!(
            (facts.name.as_str(), facts.attachment, facts.egress, facts.on_engine_network),
            ("web", Some(TaskId::from_text("t1")), Some("swarmnet_gateway".to_owned()), false)
        );
        assert_eq!(facts.swarm, ["n1.abc"]);
        assert_eq!(facts.nameservers, ["192.0.2.1"]);
        let plain = json!({"NetworkSettings": {"Networks": {"bridge": {"DriverOpts": null}}}});
        assert!(ContainerNetworks::read(&plain, &local).on_engine_network);
        let of_last_release = EngineEndpoint {
            network: "bridge".to_owned(),
            settings: json!({"DriverOpts": {"swarmnet.way-out": "bridge"}}),
        };
        for EngineEndpoint { network, settings } in [publishing_egress(), of_last_release] {
            let published = json!({
                "HostConfig": {"PortBindings": {"80/tcp": [{"HostPort": "8080"}]}},
                "NetworkSettings": {"Networks": {network.clone(): settings}},
            });
            let facts = ContainerNetworks::read(&published, &local);
            assert_eq!(facts.egress, Some(network));
            assert!(facts.publishes && !facts.on_engine_network);
        }
    }

    #[test]
    fn our_options_are_hidden_and_the_users_stay() {
        let mut endpoint = json!({"DriverOpts": {"swarmnet.task": "t", "mine": "1"}});
        hide_options(&mut endpoint);
        assert_eq!(endpoint, json!({"DriverOpts": {"mine": "1"}}));
        let mut endpoint = json!({"DriverOpts": {"swarmnet.task": "t"}});
        hide_options(&mut endpoint);
        assert_eq!(endpoint, json!({"DriverOpts": null}));
    }

    #[test]
    fn a_users_own_resolv_conf_stays_and_ours_is_not_shown() {
        let ours = "/s/agent/resolv/containers/x:/etc/resolv.conf";
        for own in [
            json!({"Binds": ["/mine:/etc/resolv.conf"]}),
            json!({"Mounts": [{"Target": "/etc/resolv.conf"}]}),
        ] {
            let (document, _) =
                read_create(json!({"HostConfig": own}).to_string().as_bytes()).unwrap();
            let first = EngineEndpoint::of(&given(), json!({}));
            let body = create(&document, &[first], "/s/agent/resolv/containers/x").unwrap();
            assert!(!body.to_string().contains(ours), "{body}");
        }
        let mut container = json!({
            "HostConfig": {
                "Binds": [ours],
                "Mounts": [{"Source": "/s/agent/hosts/tasks/x", "Target": "/etc/hosts"}],
            },
            "Mounts": [
                {"Source": "/s/agent/resolv/containers/x", "Destination": "/etc/resolv.conf"},
                {"Source": "/s/agent/hosts/tasks/x", "Destination": "/etc/hosts"},
                {"Source": "/a", "Destination": "/b"},
            ],
        });
        hide_own_mounts(&mut container);
        let shown = json!({
            "HostConfig": {"Binds": null},
            "Mounts": [{"Source": "/a", "Destination": "/b"}],
        });
        assert_eq!(container, shown);
    }
}
