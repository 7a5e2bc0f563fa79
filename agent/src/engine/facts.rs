//! Pure: engine facts → description of the node for the managers.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use bollard::models::{GenericResourcesInner, SystemInfo};
use ipnetwork::Ipv4Network;
use serde::Deserialize;
use swarmnet_model::feature::Level;
use swarmnet_model::labels::egress_source::SourceAddresses;
use swarmnet_model::network::encryption::NodeEncryption;
use swarmnet_model::node::host_network::HostNetwork;
use swarmnet_model::{Extensions, GenericResource, NodeCertificate, NodeDescription, NodeVolumes};

const DEFAULT_LOG_DRIVER: &str = "json-file";

/// Facts about the engine and its machine, for the managers.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct EngineFacts {
    pub version: String,
    pub os: String,
    pub architecture: String,
    pub cpus: i64,
    pub memory_bytes: i64,
    pub labels: BTreeMap<String, String>,
    /// Plugins as (type, name), sorted.
    pub plugins: Vec<(String, String)>,
    /// Generic resources, sorted.
    pub generic: Vec<GenericResource>,
    /// False if the engine runs without a bridge (`--bridge=none`).
    pub has_bridge: bool,
    /// True if containers continue while the engine restarts.
    pub has_live_restore: bool,
    /// True if nobody has configured the engine's logging, so that the logs of its containers grow without limit.
    pub has_default_logging: bool,
    /// User and group id of root in the engine's containers.
    pub root: (u32, u32),
    /// Folder of images, containers and volumes.
    pub data_folder: String,
    /// Named volumes in this folder, which the watcher of the engine adds.
    pub volumes: NodeVolumes,
}

/// Engine facts from other sources than `GET /info`.
#[derive(Default)]
pub struct ExtraFacts {
    pub has_bridge: bool,
    /// True if the engine's command line and `daemon.json` say nothing about logging.
    pub has_default_logging: bool,
    /// Plugins from `GET /plugins`.
    pub managed: Vec<ManagedPlugin>,
    /// Names of plugins with their own socket, which the engine may not have used yet.
    pub sockets: Vec<String>,
}

/// Entry of `GET /plugins`, reduced to the fields in use.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct ManagedPlugin {
    name: String,
    enabled: bool,
    config: PluginConfig,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "PascalCase")]
struct PluginConfig {
    interface: PluginInterface,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "PascalCase")]
struct PluginInterface {
    /// Interface types such as `docker.volumedriver/1.0`.
    types: Option<Vec<String>>,
}

/// Combines `GET /info` and the extra facts.
pub fn engine_facts(info: &SystemInfo, extra: &ExtraFacts) -> EngineFacts {
    let labels = info.labels.iter().flatten().map(|label| match label.split_once('=') {
        Some((key, value)) => (key.to_owned(), value.to_owned()),
        None => (label.clone(), String::new()),
    });
    EngineFacts {
        version: info.server_version.clone().unwrap_or_default(),
        os: info.os_type.clone().unwrap_or_default(),
        architecture: info.architecture.clone().unwrap_or_default(),
        cpus: info.ncpu.unwrap_or_default(),
        memory_bytes: info.mem_total.unwrap_or_default(),
        labels: labels.collect(),
        plugins: plugins(info, extra),
        generic: generic(info),
        has_bridge: extra.has_bridge,
        has_live_restore: info.live_restore_enabled.unwrap_or_default(),
        has_default_logging: extra.has_default_logging
            && info.logging_driver.as_deref() == Some(DEFAULT_LOG_DRIVER),
        root: remapped_root(info.docker_root_dir.as_deref().unwrap_or_default()),
        data_folder: info.docker_root_dir.clone().unwrap_or_default(),
        volumes: NodeVolumes::default(),
    }
}

/// Returns user and group id of root in containers. An engine with `userns-remap` names its data
/// folder after these ids: `/var/lib/docker/100000.100000`.
fn remapped_root(data_folder: &str) -> (u32, u32) {
    let name = data_folder.rsplit('/').next().unwrap_or_default();
    let ids = name.split_once('.').map(|(uid, gid)| (uid.parse(), gid.parse()));
    match ids {
        Some((Ok(uid), Ok(gid))) => (uid, gid),
        _ => (0, 0),
    }
}

fn generic(info: &SystemInfo) -> Vec<GenericResource> {
    let read = |resource: &GenericResourcesInner| {
        let discrete = resource.discrete_resource_spec.clone();
        let named = resource.named_resource_spec.clone();
        let counted = discrete
            .and_then(|of| Some(GenericResource::Discrete { kind: of.kind?, value: of.value? }));
        counted.or_else(|| {
            let of = named?;
            Some(GenericResource::Named { kind: of.kind?, value: of.value? })
        })
    };
    let mut all: Vec<_> = info.generic_resources.iter().flatten().filter_map(read).collect();
    all.sort();
    all
}

/// Returns all plugins; swarmnet's own network driver is reported as `overlay`, the name that
/// managers and users know.
fn plugins(info: &SystemInfo, extra: &ExtraFacts) -> Vec<(String, String)> {
    let Some(plugins) = &info.plugins else { return Vec::new() };
    let kinds = [("Log", &plugins.log), ("Network", &plugins.network), ("Volume", &plugins.volume)];
    let mut found = BTreeSet::new();
    for (kind, names) in kinds {
        found.extend(names.iter().flatten().map(|name| (kind.to_owned(), name.clone())));
    }
    found.remove(&("Network".to_owned(), "swarmnet".to_owned()));
    found.extend(extra.managed.iter().filter(|plugin| plugin.enabled).flat_map(kinds_of));
    // Only a call would reveal the type of such a plugin. A plugin that is no volume driver fails
    // when used.
    let sockets = extra.sockets.iter().filter(|name| *name != "swarmnet");
    found.extend(sockets.map(|name| ("Volume".to_owned(), name.clone())));
    found.insert(("Network".to_owned(), "overlay".to_owned()));
    found.into_iter().collect()
}

/// Returns types and name of a managed plugin, in the words of `GET /info`.
fn kinds_of(plugin: &ManagedPlugin) -> impl Iterator<Item = (String, String)> {
    plugin.config.interface.types.iter().flatten().filter_map(|kind| {
        let kind = match kind.split_once('/').map_or(&**kind, |(kind, _)| kind) {
            "docker.volumedriver" => "Volume",
            "docker.logdriver" => "Log",
            _ => return None,
        };
        Some((kind.to_owned(), plugin.name.clone()))
    })
}

/// Facts that the daemon knows without the engine.
#[derive(Clone, Debug)]
pub struct DaemonFacts {
    /// Host name of the system.
    pub hostname: String,
    /// Version of swarmnet.
    pub version: String,
    /// Address that the user has chosen for VXLAN packets to this node.
    pub data_path_addr: Option<IpAddr>,
}

/// Facts about the node that change while the daemon runs, and do not come from the engine.
#[derive(Clone, Debug)]
pub struct NodeFacts {
    pub routes: Vec<Ipv4Network>,
    pub certificate: NodeCertificate,
    pub encryption: Option<NodeEncryption>,
    pub devices: BTreeMap<String, bool>,
    pub egress_sources: SourceAddresses,
    pub host_network: HostNetwork,
}

/// Returns the node's description.
///
/// Without facts, because the engine has not answered yet, the engine version and the plugins are
/// empty; the facts about the machine are kept from `previous`.
pub fn describe(
    daemon: &DaemonFacts,
    facts: Option<&EngineFacts>,
    NodeFacts { routes, certificate, encryption, devices, egress_sources, host_network }: NodeFacts,
    previous: &NodeDescription,
) -> NodeDescription {
    let certificate = Some(certificate);
    let DaemonFacts { hostname, version, data_path_addr } = daemon.clone();
    let Some(facts) = facts else {
        return NodeDescription {
            hostname,
            swarmnet_version: version,
            level: Some(Level::current()),
            data_path_addr,
            routes,
            certificate,
            encryption,
            devices,
            egress_sources,
            host_network: Some(host_network),
            ..NodeDescription::default()
        }
        .with_engine_facts_of(previous);
    };
    NodeDescription {
        hostname,
        os: facts.os.clone(),
        architecture: facts.architecture.clone(),
        nano_cpus: facts.cpus.saturating_mul(1_000_000_000),
        memory_bytes: facts.memory_bytes,
        swarmnet_version: version,
        level: Some(Level::current()),
        engine_version: Some(facts.version.clone()),
        engine_labels: facts.labels.clone(),
        plugins: facts.plugins.clone(),
        generic: facts.generic.clone(),
        routes,
        certificate,
        data_path_addr,
        encryption,
        volumes: facts.volumes.clone(),
        devices,
        egress_sources,
        closed_ranges: Vec::new(),
        encrypted_peers: Default::default(),
        host_network: Some(host_network),
        extensions: Extensions::new(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn info() -> SystemInfo {
        serde_json::from_value(serde_json::json!({
            "NCPU": 2, "MemTotal": 4096, "OSType": "linux", "Architecture": "x86_64",
            "ServerVersion": "20.10.24", "Labels": ["zone=a", "ssd"],
            "Plugins": {"Volume": ["local"], "Network": ["swarmnet", "bridge", "host"],
                        "Authorization": null, "Log": ["json-file"]},
            "GenericResources": [
                {"NamedResourceSpec": {"Kind": "GPU", "Value": "uuid1"}},
                {"DiscreteResourceSpec": {"Kind": "SSD", "Value": 3}}
            ]
        }))
        .unwrap()
    }

    fn extra() -> ExtraFacts {
        let plugin = |name: &str, enabled: bool, kind: &str| {
            serde_json::json!({
                "Name": name, "Enabled": enabled, "Settings": {"Env": []},
                "Config": {
                    "Env": [{"Name": "WITHOUT_A_VALUE", "Value": null}],
                    "Interface": {"Types": [kind], "Socket": "p.sock"}
                }
            })
        };
        let managed = serde_json::json!([
            plugin("trajano/nfs-volume-plugin:latest", true, "docker.volumedriver/1.0"),
            plugin("loki:latest", true, "docker.logdriver/1.0"),
            plugin("off:latest", false, "docker.volumedriver/1.0"),
        ]);
        ExtraFacts {
            has_default_logging: false,
            has_bridge: true,
            managed: serde_json::from_value(managed).unwrap(),
            sockets: vec!["swarmnet".to_owned(), "rexray".to_owned()],
        }
    }

    fn own() -> NodeFacts {
        let issued_at = swarmnet_model::Version(7);
        let certificate = NodeCertificate { issued_at, root_digest: "root".to_owned() };
        NodeFacts {
            routes: Vec::new(),
            certificate,
            encryption: None,
            devices: BTreeMap::new(),
            egress_sources: SourceAddresses::new(),
            host_network: HostNetwork::default(),
        }
    }

    fn daemon() -> DaemonFacts {
        let (hostname, version) = ("node01".to_owned(), "0.1.0".to_owned());
        DaemonFacts { hostname, version, data_path_addr: None }
    }

    fn with_engine() -> NodeDescription {
        let facts = engine_facts(&info(), &extra());
        describe(&daemon(), Some(&facts), own(), &Default::default())
    }

    #[test]
    #[expect(clippy::too_many_lines, reason = "the expected text has a line for each field")]
    fn the_description_shows_the_plugin_as_overlay() {
        let description = NodeDescription { certificate: None, level: None, ..with_engine() };
        expect_test::expect![[r#"
            NodeDescription {
                hostname: "node01",
                os: "linux",
                architecture: "x86_64",
                nano_cpus: 2000000000,
                memory_bytes: 4096,
                swarmnet_version: "0.1.0",
                level: None,
                engine_version: Some(
                    "20.10.24",
                ),
                engine_labels: {
                    "ssd": "",
                    "zone": "a",
                },
                plugins: [
                    (
                        "Log",
                        "json-file",
                    ),
                    (
                        "Log",
                        "loki:latest",
                    ),
                    (
                        "Network",
                        "bridge",
                    ),
                    (
                        "Network",
                        "host",
                    ),
                    (
                        "Network",
                        "overlay",
                    ),
                    (
                        "Volume",
                        "local",
                    ),
                    (
                        "Volume",
                        "rexray",
                    ),
                    (
                        "Volume",
                        "trajano/nfs-volume-plugin:latest",
                    ),
                ],
                generic: [
                    Discrete {
                        kind: "SSD",
                        value: 3,
                    },
                    Named {
                        kind: "GPU",
                        value: "uuid1",
                    },
                ],
                routes: [],
                certificate: None,
                data_path_addr: None,
                encryption: None,
                encrypted_peers: {},
                volumes: NodeVolumes {
                    local: {},
                    empty: {},
                    empty_after_stop: {},
                    shared: {},
                    unnamed: {},
                },
                devices: {},
                egress_sources: {},
                closed_ranges: [],
                host_network: Some(
                    HostNetwork {
                        addresses: [],
                        has_hook: false,
                        is_stopping: false,
                        has_handed_over: false,
                    },
                ),
                extensions: {},
            }
        "#]]
        .assert_debug_eq(&description);
    }

    #[test]
    fn the_root_of_remapped_containers_is_seen() {
        assert_eq!(remapped_root("/var/lib/docker/100000.165536"), (100_000, 165_536));
        assert_eq!(remapped_root("/var/lib/docker"), (0, 0));
        assert_eq!(remapped_root("/srv/docker.d"), (0, 0));
    }

    #[test]
    fn without_an_engine_the_machine_is_still_described() {
        let known = with_engine();
        let away = describe(&daemon(), None, own(), &known);
        assert_eq!((away.engine_version.as_deref(), away.plugins.len()), (None, 0));
        assert_eq!((away.nano_cpus, away.hostname.as_str()), (2_000_000_000, "node01"));
    }
}
