//! Finds the interfaces towards other nodes that cannot segment TCP inside a tunnel.
//!
//! The kernel reports a change of that feature as a change of the device, so `host_changes` starts a pass
//! in which `underlay` asks again.

use std::collections::BTreeSet;
use std::path::Path;

use swarmnet_ebpf::offload::has_tunnel_segmentation;
use tokio::task::spawn_blocking;

use crate::netlink::link::Link;

const DEVICES: &str = "/sys/class/net";

/// Returns the indexes of the interfaces without tunnel offload. Each request waits for the kernel's lock on network
/// devices (RTNL).
pub(crate) async fn lacking(links: Vec<Link>) -> BTreeSet<u32> {
    let lacking = links.into_iter().filter(|link| lacks_offload(&link.name));
    spawn_blocking(move || lacking.map(|link| link.index).collect()).await.unwrap_or_default()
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
