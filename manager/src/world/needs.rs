//! Parses resources of nodes and requirements of tasks from test texts.

use std::time::Duration;

use swarmnet_model::feature::Level;
use swarmnet_model::network::encryption::{ENCRYPTION_PORT, NodeEncryption, PublicKey, TunnelKey};
use swarmnet_model::node::placement::Platform;
use swarmnet_model::task::container::{Healthcheck, LogDriver, Mount, MountKind};
use swarmnet_model::{GenericResource, Node, TaskSpec};

const CPU: i64 = 1_000_000_000;
const MIB: i64 = 1 << 20;

/// Parses `gpu=2` or `gpu=a,b`.
pub(super) fn generic(kind: &str, value: &str) -> Vec<GenericResource> {
    let kind = kind.to_owned();
    match value.parse() {
        Ok(value) => vec![GenericResource::Discrete { kind, value }],
        Err(_) => value
            .split(',')
            .map(|name| GenericResource::Named { kind: kind.clone(), value: name.to_owned() })
            .collect(),
    }
}

/// Parses `key=7` or `key=unable`.
fn encryption(value: &str) -> NodeEncryption {
    let key = |byte| TunnelKey { public_key: PublicKey([byte; 32]), port: ENCRYPTION_PORT };
    match value.parse() {
        Ok(byte) => NodeEncryption::Ready(key(byte)),
        Err(_) => NodeEncryption::Unable { reason: "its kernel has no WireGuard".to_owned() },
    }
}

pub(super) fn node_word(node: &mut Node, key: &str, value: &str) {
    let description = node.description.as_mut().unwrap();
    let text = || value.to_owned();
    if let Some(name) = key.strip_prefix("label.") {
        node.spec.labels.insert(name.to_owned(), text());
    } else if let Some(name) = key.strip_prefix("engine.") {
        description.engine_labels.insert(name.to_owned(), text());
    } else {
        match key {
            "cpus" => description.nano_cpus = value.parse::<i64>().unwrap() * CPU,
            "memory" => description.memory_bytes = value.parse::<i64>().unwrap() * MIB,
            "version" => (description.swarmnet_version, description.level) = (text(), None),
            "level" => description.level = Some(Level(value.parse().unwrap())),
            "data-path" => description.data_path_addr = Some(value.parse().unwrap()),
            "key" => description.encryption = Some(encryption(value)),
            "volume" => description.volumes.local.extend([text()]),
            "empty" => description.volumes.empty.extend([text()]),
            "left-empty" => {
                description.volumes.local.insert(text());
                description.volumes.empty.insert(text());
                description.volumes.empty_after_stop.insert(text());
            }
            "shared" => description.volumes.shared.extend([text()]),
            "wrote" => node.volume_uses.extend([(text(), super::clock::START)]),
            "device" | "no-device" => description.devices.extend([(text(), key == "device")]),
            "source" | "no-source" => {
                let prefix: ipnetwork::IpNetwork = value.parse().unwrap();
                description.egress_sources.insert(prefix, (key == "source").then(|| prefix.ip()));
            }
            "Volume" | "Log" => description.plugins.push((key.to_owned(), text())),
            _ => description.generic.extend(generic(key, value)),
        }
    }
}

/// Applies one `key=value` to a task's spec; false if the key is unknown.
pub(super) fn service_word(spec: &mut TaskSpec, key: &str, value: &str) -> bool {
    let placement = &mut spec.placement;
    match key {
        "constraint" => placement.constraints.push(value.to_owned()),
        "spread" => placement.spread.push(value.to_owned()),
        "max-per-node" => placement.max_replicas = value.parse().unwrap(),
        "arch" => placement
            .platforms
            .push(Platform { architecture: value.to_owned(), os: "linux".to_owned() }),
        "reserve-cpus" => spec.resources.reserve_nano_cpus = value.parse::<i64>().unwrap() * CPU,
        "reserve-memory" => {
            spec.resources.reserve_memory_bytes = value.parse::<i64>().unwrap() * MIB;
        }
        "grace" => {
            let seconds = Duration::from_secs(value.parse().unwrap());
            spec.container.stop_grace_period = Some(seconds);
        }
        "start-period" => {
            let seconds = Duration::from_secs(value.parse().unwrap());
            let check = Healthcheck { start_period: Some(seconds), ..Healthcheck::default() };
            spec.container.healthcheck = Some(check);
        }
        "log-driver" => {
            spec.log_driver = Some(LogDriver { name: value.to_owned(), ..LogDriver::default() });
        }
        "volume-driver" => {
            let driver = LogDriver { name: value.to_owned(), ..LogDriver::default() };
            spec.container.mounts.push(volume("", Some(driver)));
        }
        "read-only" => spec.container.mounts.push(Mount { read_only: true, ..volume(value, None) }),
        "volume" => spec.container.mounts.push(volume(value, None)),
        "directory" => {
            let kind = MountKind::Bind {
                propagation: None,
                non_recursive: false,
                create_mountpoint: false,
                read_only_non_recursive: false,
                read_only_force_recursive: false,
            };
            spec.container.mounts.push(Mount { kind, source: value.to_owned(), ..mount("/files") });
        }
        _ => {
            let Some(kind) = key.strip_prefix("reserve-") else { return false };
            spec.resources.reserve_generic.extend(generic(kind, value));
        }
    }
    true
}

fn volume(name: &str, driver: Option<LogDriver>) -> Mount {
    let kind =
        MountKind::Volume { no_copy: false, labels: Default::default(), driver, subpath: None };
    Mount { kind, source: name.to_owned(), ..mount("/data") }
}

/// Returns a tmpfs mount at `target`.
pub fn mount(target: &str) -> Mount {
    Mount {
        kind: MountKind::Tmpfs { size_bytes: None, mode: None, options: Vec::new() },
        source: String::new(),
        target: target.to_owned(),
        read_only: false,
        consistency: None,
    }
}
