//! Applies planned changes to the encrypted tunnel.

use std::fs::File;
use std::io;
use std::os::fd::AsFd as _;

use swarmnet_ebpf::program::Hook;

use super::plan::Action;
use super::{DEVICE, Tunnel, observe};
use crate::dataplane::kernel::{ApplyError, Kernel};
use crate::netlink::addr::Address;
use crate::netlink::tunnel_namespace::{
    INNER_PORT, OWN_NAMESPACE, TunnelContents, TunnelNamespace, WIREGUARD,
};
use crate::netlink::wireguard::Wireguard;
use crate::netlink::{NetlinkError, sysctl};

/// Applies an action.
///
/// # Errors
/// The kernel refused the change; the next pass plans again from the kernel's state.
pub async fn apply(kernel: &Kernel, action: &Action) -> Result<(), ApplyError> {
    let namespace = || TunnelNamespace::existing().map_err(NetlinkError::Namespace);
    match *action {
        Action::Tunnel(tunnel) => shape(kernel, tunnel).await,
        Action::SetPeer(key, endpoint) => {
            Ok(namespace()?.wireguard(move |wg| wg.set_peer(WIREGUARD, key, endpoint)).await?)
        }
        Action::RemovePeer(key) => {
            Ok(namespace()?.wireguard(move |wg| wg.remove_peer(WIREGUARD, key)).await?)
        }
        Action::Close => {
            remove_vxlan(kernel).await?;
            Ok(remove_namespace().await?)
        }
    }
}

/// True if the kernel has WireGuard; loads its module.
pub async fn has_wireguard() -> bool {
    let opened = tokio::task::spawn_blocking(|| Wireguard::open().map(drop)).await;
    !matches!(opened, Ok(Err(error)) if error.kind() == io::ErrorKind::NotFound)
}

/// Removes the WireGuard device, and the namespace unless another program uses it.
///
/// # Errors
/// The kernel refused.
pub async fn remove_namespace() -> Result<(), NetlinkError> {
    if let Some(namespace) = TunnelNamespace::open().map_err(NetlinkError::Namespace)? {
        let inside = namespace.contents().await?;
        if let Some((link, _)) = inside.wireguard {
            namespace.netlink()?.delete_link(link.index).await?;
        }
        if inside.foreign.is_some() {
            return Ok(());
        }
    }
    TunnelNamespace::remove().map_err(NetlinkError::Namespace)
}

/// Makes or repairs the tunnel. After every step, packets are either encrypted or dropped.
async fn shape(kernel: &Kernel, tunnel: Tunnel) -> Result<(), ApplyError> {
    let found = kernel.snapshot.tunnel.as_ref();
    let inside = found.cloned().unwrap_or_default();
    // A VXLAN device without the namespace leads to one that has lost its name.
    let is_usable = inside.wireguard.is_some() && inside.foreign.is_none();
    let keeps_vxlan = is_usable && observe::vxlan(&kernel.snapshot).is_some();
    if !keeps_vxlan {
        remove_vxlan(kernel).await?;
    }
    if let Some(device) = inside.foreign {
        return Err(ApplyError::ForeignDevice { device });
    }
    if let Some(reason) = inside.unreadable {
        return Err(ApplyError::UnreadableTunnel { reason });
    }
    if !has_wireguard().await {
        return Err(ApplyError::NoWireguard);
    }
    let namespace =
        if found.is_some() { TunnelNamespace::existing() } else { TunnelNamespace::create() };
    let namespace = namespace.map_err(NetlinkError::Namespace)?;
    shape_wireguard(kernel, &namespace, &inside, tunnel).await.map_err(|error| {
        match error.is_port_taken() {
            true => ApplyError::EncryptionPort { port: tunnel.port },
            false => error.into(),
        }
    })?;
    if !keeps_vxlan {
        let host = File::open(OWN_NAMESPACE).map_err(NetlinkError::Namespace)?;
        namespace.netlink()?.add_vxlan_into(host.as_fd(), DEVICE, INNER_PORT).await?;
    }
    let link = kernel.netlink.link(DEVICE).await?;
    sysctl::disable_ipv6(DEVICE).map_err(ApplyError::Sysctl)?;
    kernel.plane.attach(Hook::Tunnel, DEVICE, link.index)?;
    Ok(kernel.netlink.set_up(link.index).await?)
}

async fn shape_wireguard(
    kernel: &Kernel,
    namespace: &TunnelNamespace,
    inside: &TunnelContents,
    tunnel: Tunnel,
) -> Result<(), NetlinkError> {
    let device = inside.wireguard.as_ref().map(|(_, device)| device);
    if device.is_none() {
        kernel.netlink.add_wireguard_into(namespace.file.as_fd(), WIREGUARD).await?;
    }
    if device.is_none_or(|device| device.public_key.is_none() || device.port != tunnel.port) {
        namespace.wireguard(move |wg| wg.set_new_key(WIREGUARD, tunnel.port)).await?;
    }
    let netlink = namespace.netlink()?;
    let ifindex = netlink.link(WIREGUARD).await?.index;
    netlink.set_mtu(ifindex, tunnel.mtu).await?;
    let wanted = tunnel.addr.map(|addr| Address { ifindex, addr, prefix: 32 });
    for address in inside.addresses.iter().filter(|address| Some(**address) != wanted) {
        netlink.delete_address(*address).await?;
    }
    if let Some(address) = wanted {
        netlink.add_address(address).await?;
    }
    netlink.set_up(ifindex).await?;
    netlink.set_default_route(ifindex).await
}

async fn remove_vxlan(kernel: &Kernel) -> Result<(), ApplyError> {
    let Some(link) = kernel.snapshot.links.get(DEVICE) else { return Ok(()) };
    kernel.plane.detach(Hook::Tunnel, DEVICE, link.index)?;
    Ok(kernel.netlink.delete_link(link.index).await?)
}
