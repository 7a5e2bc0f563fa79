//! The agent's part of direct routing, with which nodes on one Ethernet segment omit the VXLAN header.
//!
//! The agent only says which nodes and networks may try it (`allowed`, with the facts of `tunnel_offload`), removes
//! old entries (`expiry`) and announces a new MAC address (`new_mac`). The BPF programs prove each path and return
//! to the tunnel by themselves; see `ebpf/bpf/lib/direct`.

pub mod allowed;
pub mod expiry;
pub mod new_mac;
pub mod tunnel_offload;

use swarmnet_ebpf::abi::{NODE_ENCRYPTED, Node};
use swarmnet_ebpf::map::{MapError, Maps, Nodes};

/// Returns the nodes with which the programs may try direct routing, by index.
fn direct_nodes(maps: &Maps) -> Result<Vec<(u32, Node)>, MapError> {
    let mut nodes = Vec::new();
    for index in 0..NODE_ENCRYPTED {
        let node = maps.get::<Nodes>(&index)?.filter(|node| node.direct != 0);
        nodes.extend(node.map(|node| (index, node)));
    }
    Ok(nodes)
}
