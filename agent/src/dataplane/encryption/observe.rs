//! Reads the encrypted tunnel from the snapshot of the host.

use std::net::{Ipv4Addr, SocketAddr};

use swarmnet_ebpf::program::Hook;
use swarmnet_model::network::encryption::TunnelKey;

use super::{DEVICE, State, Tunnel};
use crate::dataplane::kernel::Kernel;
use crate::netlink::link::{Link, LinkKind};
use crate::netlink::snapshot::Snapshot;
use crate::netlink::tunnel_namespace::INNER_PORT;

/// Returns the state of the encrypted tunnel in the kernel.
pub fn observe(kernel: &Kernel) -> State {
    let host = &kernel.snapshot;
    let inside = host.tunnel.as_ref();
    let Some((inside, (link, device))) = inside.and_then(|it| Some((it, it.wireguard.as_ref()?)))
    else {
        let rest = Tunnel { port: 0, addr: None, mtu: 0, complete: false };
        return State {
            tunnel: host.links.contains_key(DEVICE).then_some(rest),
            ..State::default()
        };
    };
    let has_program = vxlan(host).is_some_and(|link| kernel.has_program(Hook::Tunnel, link.index));
    let tunnel = Tunnel {
        port: device.port,
        addr: inside.addresses.first().filter(|_| inside.addresses.len() == 1).map(|a| a.addr),
        mtu: link.mtu,
        complete: own_key(host).is_some()
            && has_program
            && inside.has_default_route
            && inside.foreign.is_none(),
    };
    let peers = device.peers.iter().map(|(key, peer)| {
        let (addr, port) = peer.addr().zip(peer.port).unwrap_or((Ipv4Addr::UNSPECIFIED, 0));
        (*key, SocketAddr::new(addr.into(), port))
    });
    State { tunnel: Some(tunnel), peers: peers.collect() }
}

/// Returns key and port of this node, if both devices are up.
pub fn own_key(host: &Snapshot) -> Option<TunnelKey> {
    let (link, device) = host.tunnel.as_ref()?.wireguard.as_ref()?;
    let key = TunnelKey { public_key: device.public_key?, port: device.port };
    (link.up && vxlan(host)?.up).then_some(key)
}

/// Returns the tunnel's VXLAN device; `None` for another kind of device with its name.
pub fn vxlan(host: &Snapshot) -> Option<&Link> {
    let kind = LinkKind::Vxlan { port: INNER_PORT, external: true };
    host.links.get(DEVICE).filter(|link| link.kind == kind)
}
