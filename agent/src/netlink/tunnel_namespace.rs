//! Network namespace of the encrypted tunnel: its only way out is a WireGuard device.
//!
//! The namespace is a mount like those of `ip netns`, so it outlives the daemon. No caller keeps it
//! open for long: a namespace that was deleted must end, because it holds the tunnel's UDP port.

use std::fs::{self, File, Permissions};
use std::io;
use std::net::{Ipv4Addr, UdpSocket};
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;

use nix::errno::Errno;
use nix::mount::{MntFlags, MsFlags, mount, umount2};
use nix::sys::statfs::{NSFS_MAGIC, fstatfs};
use swarmnet_ebpf::netns;

use super::addr::Address;
use super::link::Link;
use super::wireguard::{Wireguard, WireguardDevice};
use super::{Netlink, NetlinkError};
use crate::error::chain;

const DIRECTORY: &str = "/run/netns";
const PATH: &str = "/run/netns/swarmnet";
/// Network namespace of the calling thread.
pub const OWN_NAMESPACE: &str = "/proc/thread-self/ns/net";
/// The WireGuard device inside the namespace.
pub const WIREGUARD: &str = "swn-wg";
/// VXLAN port inside the namespace, whatever the swarm's data path port is.
pub const INNER_PORT: u16 = 4789;
/// Address for finding the default route; no packet is sent.
const ANY_PEER: Ipv4Addr = Ipv4Addr::new(192, 0, 2, 1);
const NOTHING: Option<&str> = None;

/// Open namespace of the encrypted tunnel.
#[derive(Debug)]
pub struct TunnelNamespace {
    pub file: File,
}

/// Contents of the namespace.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TunnelContents {
    pub wireguard: Option<(Link, WireguardDevice)>,
    pub addresses: Vec<Address>,
    pub has_default_route: bool,
    /// Name of a device that is up and not ours: another way out.
    pub foreign: Option<String>,
    /// Reason why the namespace cannot be read; the other fields are empty then.
    pub unreadable: Option<String>,
}

impl TunnelContents {
    /// Reads the namespace, if it exists. A failure is part of the result, because it must not hold
    /// up clear networks.
    pub async fn read() -> Option<Self> {
        let attempt = async || match TunnelNamespace::open().map_err(NetlinkError::Namespace)? {
            Some(namespace) => namespace.contents().await.map(Some),
            None => Ok(None),
        };
        // A device that vanishes between two dumps spoils only one attempt.
        if let Ok(contents) = attempt().await {
            return contents;
        }
        let failed = |error| Some(Self { unreadable: Some(chain(&error)), ..Self::default() });
        attempt().await.unwrap_or_else(failed)
    }
}

impl TunnelNamespace {
    /// Opens the namespace; `None` if it does not exist.
    ///
    /// # Errors
    /// Its file cannot be opened.
    pub fn open() -> io::Result<Option<Self>> {
        let file = match File::open(PATH) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            file => file?,
        };
        // A daemon that has ended in `create` leaves an empty file.
        Ok((fstatfs(&file)?.filesystem_type() == NSFS_MAGIC).then_some(Self { file }))
    }

    /// Opens the namespace, which must exist.
    ///
    /// # Errors
    /// `NotFound` if it does not.
    pub fn existing() -> io::Result<Self> {
        Self::open()?.ok_or_else(|| io::ErrorKind::NotFound.into())
    }

    /// Makes the namespace.
    ///
    /// # Errors
    /// The process may not make namespaces or mounts.
    pub fn create() -> io::Result<Self> {
        share_directory()?;
        File::create(PATH)?;
        netns::inside_new(|| {
            Ok(mount(Some(OWN_NAMESPACE), PATH, NOTHING, MsFlags::MS_BIND, NOTHING)?)
        })?;
        Self::existing()
    }

    /// Removes the name of the namespace; a missing name is no error.
    ///
    /// # Errors
    /// The kernel refused.
    pub fn remove() -> io::Result<()> {
        match umount2(PATH, MntFlags::MNT_DETACH) {
            Err(Errno::ENOENT) => Ok(()),
            Ok(()) | Err(Errno::EINVAL) => fs::remove_file(PATH),
            Err(errno) => Err(errno.into()),
        }
    }

    /// Opens rtnetlink inside the namespace.
    ///
    /// # Errors
    /// `Socket` if the process may not enter it.
    pub fn netlink(&self) -> Result<Netlink, NetlinkError> {
        Netlink::open_inside(&self.file)
    }

    /// Opens a socket whose datagrams go through WireGuard; it does not block.
    ///
    /// # Errors
    /// The process may not enter the namespace.
    pub fn udp_socket(&self) -> io::Result<UdpSocket> {
        let socket = netns::inside(&self.file, || UdpSocket::bind((Ipv4Addr::UNSPECIFIED, 0)))?;
        socket.set_nonblocking(true)?;
        Ok(socket)
    }

    /// Returns the settings of the WireGuard device; blocks.
    ///
    /// # Errors
    /// The device does not exist.
    pub fn wireguard_device(&self) -> io::Result<WireguardDevice> {
        netns::inside(&self.file, || Wireguard::open()?.device(WIREGUARD))
    }

    /// Calls WireGuard inside the namespace, on a blocking thread.
    ///
    /// # Errors
    /// `Wireguard` with the error of the call.
    pub async fn wireguard<T: Send + 'static>(
        &self,
        call: impl FnOnce(&Wireguard) -> io::Result<T> + Send + 'static,
    ) -> Result<T, NetlinkError> {
        let file = self.file.try_clone().map_err(NetlinkError::Namespace)?;
        let inside = move || netns::inside(&file, || call(&Wireguard::open()?));
        let called = tokio::task::spawn_blocking(inside).await.map_err(io::Error::other);
        called.flatten().map_err(NetlinkError::Wireguard)
    }

    /// Reads devices, addresses, route and peers.
    ///
    /// # Errors
    /// The kernel refused a dump.
    pub async fn contents(&self) -> Result<TunnelContents, NetlinkError> {
        let netlink = self.netlink()?;
        let mut links = netlink.links().await?;
        let wireguard = match links.remove(WIREGUARD) {
            Some(link) => Some((link, self.wireguard(|wg| wg.device(WIREGUARD)).await?)),
            None => None,
        };
        let index = wireguard.as_ref().map(|(link, _)| link.index);
        let mut addresses = netlink.addresses().await?;
        addresses.retain(|address| Some(address.ifindex) == index);
        Ok(TunnelContents {
            wireguard,
            addresses,
            has_default_route: netlink.way_to(ANY_PEER).await.is_ok(),
            foreign: links.into_values().find(|link| link.up && link.name != "lo").map(|l| l.name),
            unreadable: None,
        })
    }
}

/// Makes the directory a shared mount, as `ip netns add` does. If that command did so later, it
/// would cover our mount with a copy, and the file could not be removed any more.
fn share_directory() -> io::Result<()> {
    if !Path::new(DIRECTORY).exists() {
        fs::create_dir(DIRECTORY)?;
        fs::set_permissions(DIRECTORY, Permissions::from_mode(0o755))?;
    }
    let share =
        || mount(NOTHING, DIRECTORY, NOTHING, MsFlags::MS_SHARED | MsFlags::MS_REC, NOTHING);
    if share() == Err(Errno::EINVAL) {
        mount(Some(DIRECTORY), DIRECTORY, NOTHING, MsFlags::MS_BIND | MsFlags::MS_REC, NOTHING)?;
        share()?;
    }
    Ok(())
}
