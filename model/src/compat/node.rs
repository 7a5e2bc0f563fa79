//! Pure: the stored forms of a node and its description.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::labels::{put_json, read, read_json, take_extensions};
use crate::clock::Timestamp;
use crate::extensions::Extensions;
use crate::feature::Level;
use crate::node::host_network::HostNetwork;
use crate::node::{Node, NodeDescription};

// Types of plugins.
const VOLUME: &str = "LocalVolume";
const DEVICE: &str = "Device";
const ABSENT_DEVICE: &str = "AbsentDevice";
const EXTENSION: &str = "Extension";

// Names of extensions.
const LEVEL: &str = "level";
const HOST_NETWORK: &str = "host-network";
const HANDED_OVER: &str = "handed-over";
const EGRESS_SOURCES: &str = "egress-sources";
const CLOSED_RANGES: &str = "closed-ranges";
const ENCRYPTED_PEERS: &str = "encrypted-peers";
const SHARED_VOLUMES: &str = "shared-volumes";
const EMPTY_VOLUMES: &str = "empty-volumes";
const VOLUMES_EMPTY_AFTER_STOP: &str = "volumes-empty-after-stop";
const UNNAMED_DATA: &str = "unnamed-data";
const VOLUME_USES: &str = "volume-uses";
const LOST_LABELS: &str = "lost-labels";

/// Separator in a list of volumes, which are folders and so have no slash in their names.
const SEPARATOR: &str = "/";

impl Serialize for Node {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut stored = self.clone();
        let uses = self.volume_uses.iter().map(|(name, at)| format!("{name}@{}", at.0));
        put_list(&mut stored.extensions, VOLUME_USES, uses);
        put_json(&mut stored.extensions, LOST_LABELS, &self.lost_labels)?;
        Self::serialize(&stored, serializer)
    }
}

impl<'de> Deserialize<'de> for Node {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let mut node = Self::deserialize(deserializer)?;
        node.extensions.extend(take_extensions(&mut node.spec.labels));
        read(&mut node.extensions, VOLUME_USES, &mut node.volume_uses, parse_uses);
        read_json(&mut node.extensions, LOST_LABELS, &mut node.lost_labels);
        Ok(node)
    }
}

impl Serialize for NodeDescription {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut stored = self.clone();
        let extensions = &mut stored.extensions;
        extensions.extend(self.level.map(|level| (LEVEL.to_owned(), level.0.to_string())));
        let host_network = self.host_network.as_ref().map(host_network_text);
        extensions.extend(host_network.map(|text| (HOST_NETWORK.to_owned(), text)));
        if self.host_network.as_ref().is_some_and(|host| host.has_handed_over) {
            extensions.insert(HANDED_OVER.to_owned(), true.to_string());
        }
        put_json(extensions, EGRESS_SOURCES, &self.egress_sources)?;
        put_json(extensions, CLOSED_RANGES, &self.closed_ranges)?;
        put_json(extensions, ENCRYPTED_PEERS, &self.encrypted_peers)?;
        put_json(extensions, UNNAMED_DATA, &self.volumes.unnamed)?;
        put_list(extensions, SHARED_VOLUMES, self.volumes.shared.iter().cloned());
        put_list(extensions, EMPTY_VOLUMES, self.volumes.empty.iter().cloned());
        put_list(
            extensions,
            VOLUMES_EMPTY_AFTER_STOP,
            self.volumes.empty_after_stop.iter().cloned(),
        );
        let volumes = self.volumes.local.iter().map(|name| (VOLUME, name.clone()));
        let kind = |is_there: bool| if is_there { DEVICE } else { ABSENT_DEVICE };
        let devices = self.devices.iter().map(|(path, is_there)| (kind(*is_there), path.clone()));
        let plugins = volumes.chain(devices);
        stored.plugins.extend(plugins.map(|(kind, name)| (kind.to_owned(), name)));
        Self::serialize(&stored, serializer)
    }
}

impl<'de> Deserialize<'de> for NodeDescription {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let mut description = Self::deserialize(deserializer)?;
        description.engine_version.take_if(|version| version.is_empty());
        let Self {
            plugins,
            volumes,
            devices,
            extensions,
            level,
            host_network,
            egress_sources,
            closed_ranges,
            encrypted_peers,
            ..
        } = &mut description;
        for (kind, name) in std::mem::take(plugins) {
            match (kind.as_str(), name.split_once('=')) {
                (VOLUME, _) => volumes.local.extend([name]),
                (DEVICE | ABSENT_DEVICE, _) => devices.extend([(name, kind == DEVICE)]),
                (EXTENSION, Some((name, value))) => {
                    extensions.extend([(name.into(), value.into())])
                }
                _ => plugins.push((kind, name)),
            }
        }
        read(extensions, LEVEL, level, |text| Some(Some(Level(text.parse().ok()?))));
        read(extensions, HOST_NETWORK, host_network, |text| parse_host_network(text).map(Some));
        if let Some(host) = host_network {
            read_json(extensions, HANDED_OVER, &mut host.has_handed_over);
        }
        read(extensions, SHARED_VOLUMES, &mut volumes.shared, parse_names);
        read(extensions, EMPTY_VOLUMES, &mut volumes.empty, parse_names);
        read(extensions, VOLUMES_EMPTY_AFTER_STOP, &mut volumes.empty_after_stop, parse_names);
        read_json(extensions, UNNAMED_DATA, &mut volumes.unnamed);
        read_json(extensions, EGRESS_SOURCES, egress_sources);
        read_json(extensions, CLOSED_RANGES, closed_ranges);
        read_json(extensions, ENCRYPTED_PEERS, encrypted_peers);
        Ok(description)
    }
}

fn put_list(extensions: &mut Extensions, name: &str, entries: impl Iterator<Item = String>) {
    let entries: Vec<_> = entries.collect();
    if !entries.is_empty() {
        extensions.insert(name.to_owned(), entries.join(SEPARATOR));
    }
}

fn host_network_text(host: &HostNetwork) -> String {
    let addresses: String = host.addresses.iter().map(|address| format!(",{address}")).collect();
    format!("{},{}{addresses}", host.has_hook, host.is_stopping)
}

fn parse_host_network(text: &str) -> Option<HostNetwork> {
    let mut words = text.split(',');
    Some(HostNetwork {
        has_hook: words.next()?.parse().ok()?,
        is_stopping: words.next()?.parse().ok()?,
        has_handed_over: false,
        addresses: words.map(|word| word.parse().ok()).collect::<Option<_>>()?,
    })
}

fn parse_names(text: &str) -> Option<BTreeSet<String>> {
    Some(text.split(SEPARATOR).map(str::to_owned).collect())
}

fn parse_uses(text: &str) -> Option<BTreeMap<String, Timestamp>> {
    let parse = |entry: &str| {
        let (name, at) = entry.rsplit_once('@')?;
        Some((name.to_owned(), Timestamp(at.parse().ok()?)))
    };
    text.split(SEPARATOR).map(parse).collect()
}
