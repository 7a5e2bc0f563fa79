//! Finds the interfaces towards other nodes that cannot segment TCP inside a tunnel.
//!
//! The kernel reports a change of that feature as a change of the device, so `host_changes` starts a pass
//! [`ASK_EVERY`] later.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;
use std::time::Instant;

use swarmnet_ebpf::offload::has_tunnel_segmentation;
use swarmnet_model::labels::network_modes::DirectRoutingMode;
use tokio::task::spawn_blocking;

use super::allowed::mode_of;
use crate::dataplane::inputs::Inputs;
use crate::dataplane::overlay::underlay::ASK_EVERY;

const DEVICES: &str = "/sys/class/net";

/// Tunnel offload of the interfaces towards other nodes, as last read.
#[derive(Debug, Default)]
pub struct TunnelOffloads {
    /// Names of these interfaces, by index.
    devices: BTreeMap<u32, String>,
    asked: Option<Instant>,
    lacking: Arc<BTreeSet<u32>>,
}

impl TunnelOffloads {
    /// Returns the indexes of the interfaces without tunnel offload; empty unless the mode is `auto`.
    pub fn lacking(&self) -> Arc<BTreeSet<u32>> {
        Arc::clone(&self.lacking)
    }

    /// Asks the kernel again if the interfaces have changed or [`ASK_EVERY`] has passed. Each request waits for
    /// the kernel's lock on network devices (RTNL).
    pub async fn follow(&mut self, inputs: &Inputs) {
        if mode_of(inputs) != DirectRoutingMode::Auto || inputs.ways.is_empty() {
            *self = Self::default();
            return;
        }
        let used: BTreeSet<_> = inputs.ways.values().map(|way| way.ifindex).collect();
        let links = inputs.snapshot.links.values().filter(|link| used.contains(&link.index));
        let devices: BTreeMap<_, _> = links.map(|link| (link.index, link.name.clone())).collect();
        if devices == self.devices && self.asked.is_some_and(|at| at.elapsed() < ASK_EVERY) {
            return;
        }
        self.devices = devices.clone();
        self.asked = Some(Instant::now());
        let lacking = devices.into_iter().filter(|(_, name)| lacks_offload(name));
        let ask = move || lacking.map(|(index, _)| index).collect::<BTreeSet<_>>();
        self.lacking = Arc::new(spawn_blocking(ask).await.unwrap_or_default());
    }
}

/// True if the processor segments the tunnel's packets on this interface. A bond or a bridge claims the feature
/// whatever its ports can do, so the NICs below an interface count, too.
fn lacks_offload(interface: &str) -> bool {
    let mut devices = nics_below(Path::new(DEVICES), interface);
    devices.push(interface.to_owned());
    devices.iter().any(|device| has_tunnel_segmentation(device).is_ok_and(|is_on| !is_on))
}

/// Returns the devices with hardware below an interface. The ports of containers and virtual machines have none.
fn nics_below(devices: &Path, interface: &str) -> Vec<String> {
    let mut nics = Vec::new();
    for entry in std::fs::read_dir(devices.join(interface)).into_iter().flatten().flatten() {
        let file = entry.file_name();
        let Some(lower) = file.to_str().and_then(|name| name.strip_prefix("lower_")) else {
            continue;
        };
        if devices.join(lower).join("device").exists() {
            nics.push(lower.to_owned());
        }
        nics.extend(nics_below(devices, lower));
    }
    nics
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nics_are_found_below_a_bridge_a_vlan_and_a_bond() {
        let devices = tempfile::tempdir().unwrap();
        for entry in [
            "br0/lower_tap0",
            "br0/lower_bond0.7",
            "bond0.7/lower_bond0",
            "bond0/lower_eth0",
            "bond0/lower_eth1",
            "eth0/device",
            "eth1/device",
            "eth2/device",
        ] {
            std::fs::create_dir_all(devices.path().join(entry)).unwrap();
        }
        let mut nics = nics_below(devices.path(), "br0");
        nics.sort();
        assert_eq!(nics, ["eth0", "eth1"]);
        assert!(nics_below(devices.path(), "eth2").is_empty());
    }
}
