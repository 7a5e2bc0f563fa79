//! Checks that the kernel supports the data plane, without disturbing a running daemon.

use std::io;
use std::net::Ipv4Addr;
use std::path::Path;
use std::time::Duration;

use nix::mount::{MsFlags, mount};
use nix::sched::{CloneFlags, unshare};
use swarmnet_ebpf::abi::{Be32, ConfValue, Node, PROBE_WHOLE, Peer, Probe, VMAC};
use swarmnet_ebpf::map::{Conf, MapError, Maps, Nodes, Peers, Probes};
use swarmnet_ebpf::program::{Dataplane, DataplaneError, Hook, Options, SOCKET_PROGRAM};
use swarmnet_ebpf::{drops, netns, sizes};
use swarmnet_model::defaults::DATA_PATH_PORT;
use tokio::net::UdpSocket;
use tokio::time::{Instant, sleep};

use super::loader::Attach;
use crate::dataplane::config::find_cgroup2;
use crate::firewall::program::FirewallError;
use crate::firewall::write::nft;
use crate::firewall::write::nft_rules::TableSpec;
use crate::netlink::family::Family;
use crate::netlink::link::VethEnd;
use crate::netlink::{Netlink, NetlinkError};
use crate::probe::frame::datagram;

const CGROUP_PREFIX: &str = "swarmnet-check";
const ETHERNET_MTU: u32 = 1500;
const VXLAN: &str = "check";
const VETH: &str = "near";
/// Address of the node that the check plays, and source address of the tunnel to this node.
const PEER: Ipv4Addr = Ipv4Addr::new(127, 0, 0, 3);
const SOURCE: Ipv4Addr = Ipv4Addr::new(127, 0, 0, 2);
const ANSWER_TIME: Duration = Duration::from_secs(3);

/// Part of the check that the kernel refused.
#[derive(Debug, thiserror::Error)]
pub enum TrialError {
    #[error(transparent)]
    Programs(#[from] DataplaneError),
    #[error("working in a new network namespace")]
    Namespace(#[from] io::Error),
    #[error("mounting a temporary BPF file system")]
    Mount(#[source] nix::Error),
    #[error(transparent)]
    Device(#[from] NetlinkError),
    #[error(transparent)]
    Map(#[from] MapError),
    #[error(transparent)]
    Firewall(#[from] FirewallError),
    #[error("the eBPF programs load, but no VXLAN packet passes them (drops: {0})")]
    Packets(String),
    #[error("the kernel accepts the attachment of program {0}, but does not list it")]
    NotListed(&'static str),
}

impl TrialError {
    /// True if the kernel's verifier has refused a program.
    pub fn is_from_verifier(&self) -> bool {
        matches!(self, Self::Programs(DataplaneError::Refused(_)))
    }
}

/// Chooser of the source address of packets from the VXLAN device.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TunnelSource {
    Programs,
    /// Before Linux 5.19.
    Route,
}

/// Loads every program, reads attachments back, and sends packets through a VXLAN device in a new
/// network namespace; all is removed again. Blocks.
///
/// # Errors
/// Part of the check that the kernel refused.
pub fn try_kernel(bpffs: &Path, attach: Attach) -> Result<TunnelSource, TrialError> {
    let sizes = sizes::for_memory(sizes::memory_bytes());
    let options =
        Options { bpffs: bpffs.to_owned(), mode: attach.mode(), sizes, ..Options::default() };
    in_new_namespace(async || {
        mount_own_bpffs(bpffs).map_err(TrialError::Mount)?;
        let plane = Dataplane::load(&options)?;
        make_tunnel(&plane).await?;
        try_device_programs(&plane).await?;
        try_socket_programs(&plane)?;
        send_packets(&plane.maps()).await
    })
}

/// Gives this thread an empty BPF file system. No daemon or other check sees its pins, and they end with
/// the thread, also if the process is killed.
fn mount_own_bpffs(path: &Path) -> nix::Result<()> {
    const NONE: Option<&str> = None;
    unshare(CloneFlags::CLONE_NEWNS)?;
    // Otherwise, the next mount would appear on the host, too.
    mount(NONE, "/", NONE, MsFlags::MS_REC | MsFlags::MS_PRIVATE, NONE)?;
    mount(Some("bpf"), path, Some("bpf"), MsFlags::empty(), NONE)
}

/// Writes swarmnet's nft table in a new network namespace. Blocks.
///
/// # Errors
/// `nft` is missing, or the kernel lacks a module for a rule.
pub fn try_firewall() -> Result<(), TrialError> {
    let spec = TableSpec {
        pool: SOURCE.into(),
        host: Some(PEER),
        vxlan_port: DATA_PATH_PORT,
        published: Default::default(),
        filtered: Default::default(),
        input_families: vec![Family::Ipv4],
        stand_ins_for_floating: Default::default(),
        outer_bridges: Default::default(),
        node_bridges: Default::default(),
        has_bridge_ports: true,
        is_conntrack_busy: true,
        has_foreign_dnat: false,
        protected: false,
        forwards_ipv6: false,
        ipv6_underlay: false,
        has_endpoints: true,
        sources: Default::default(),
        guest_bridges: Default::default(),
    };
    in_new_namespace(async || Ok(nft::ensure_table(&spec).await.map(drop)?))
}

fn in_new_namespace<T: Send>(
    work: impl AsyncFnOnce() -> Result<T, TrialError> + Send,
) -> Result<T, TrialError> {
    netns::inside_new(|| {
        Ok(tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(work()))
    })?
}

async fn make_tunnel(plane: &Dataplane) -> Result<(), TrialError> {
    let netlink = Netlink::open()?;
    netlink.add_vxlan(VXLAN, DATA_PATH_PORT).await?;
    let end = |name: &str| VethEnd { name: name.to_owned(), mac: VMAC, index: None };
    netlink.add_veth(&end(VETH), &end("far"), ETHERNET_MTU).await?;
    let vx_if = netlink.link(VXLAN).await?.index;
    netlink.set_up(netlink.link("lo").await?.index).await?;
    netlink.set_up(vx_if).await?;
    plane.attach(Hook::Tunnel, VXLAN, vx_if)?;
    let maps = plane.maps();
    maps.set::<Conf>(&0, &ConfValue { vx_if, ..ConfValue::default() })?;
    maps.set::<Nodes>(
        &1,
        &Node { addr: Be32::new(PEER), src: Be32::new(SOURCE), ..Node::default() },
    )?;
    Ok(maps.set::<Peers>(&Be32::new(PEER), &Peer { node: 1, ipv6: 0 })?)
}

/// Attaches a program to each side of a device.
async fn try_device_programs(plane: &Dataplane) -> Result<(), TrialError> {
    let ifindex = Netlink::open()?.link(VETH).await?.index;
    for hook in [Hook::Task, Hook::UplinkEgress] {
        plane.attach(hook, VETH, ifindex)?;
        read_back(plane, hook.program(), ifindex)?;
    }
    Ok(())
}

/// Attaches the socket programs, if possible to an empty cgroup.
fn try_socket_programs(plane: &Dataplane) -> Result<(), TrialError> {
    // Without cgroup2, the daemon works without these programs.
    let Some(root) = find_cgroup2(None) else { return Ok(()) };
    // Containers may share the tree of cgroups, and no other check has this network namespace.
    let own = root.join(format!("{CGROUP_PREFIX}-{}", netns::current_cookie()?));
    // The daemon needs no writable tree. On its root, these programs do nothing: their maps name no namespace.
    let cgroup = if std::fs::create_dir(&own).is_ok() { &own } else { &root };
    let attached = plane.attach_cgroup(cgroup).map_err(TrialError::from);
    let result = attached.and_then(|()| read_back(plane, SOCKET_PROGRAM, 0));
    let _not_created = std::fs::remove_dir(&own);
    result
}

/// Looks for an attachment as each round of the daemon does. The index of a cgroup program is 0.
fn read_back(plane: &Dataplane, program: &'static str, ifindex: u32) -> Result<(), TrialError> {
    let is_listed = plane
        .attached()?
        .iter()
        .any(|attachment| attachment.program == program && attachment.ifindex == ifindex);
    if is_listed { Ok(()) } else { Err(TrialError::NotListed(program)) }
}

/// Sends frames of the connectivity test. The programs answer through the VXLAN device, and receive
/// their own answer. Each possible source address of the answer counts as a node.
async fn send_packets(maps: &Maps) -> Result<TunnelSource, TrialError> {
    let sources =
        [(2, SOURCE, TunnelSource::Programs), (3, Ipv4Addr::LOCALHOST, TunnelSource::Route)];
    let socket = UdpSocket::bind((PEER, 0)).await?;
    for (node, address, _) in sources {
        maps.set::<Peers>(&Be32::new(address), &Peer { node, ipv6: 0 })?;
        maps.set::<Probes>(&node.into(), &Probe { node, ..Probe::default() })?;
        socket
            .send_to(&datagram(PROBE_WHOLE, 1, node.into(), 1400), (SOURCE, DATA_PATH_PORT))
            .await?;
    }
    let deadline = Instant::now() + ANSWER_TIME;
    while Instant::now() < deadline {
        sleep(Duration::from_millis(5)).await;
        for (node, _, source) in sources {
            if maps.get::<Probes>(&node.into())?.is_some_and(|probe| probe.answered_ns != 0) {
                return Ok(source);
            }
        }
    }
    let counted = drops::counts(maps)?;
    let reasons: Vec<_> =
        counted.iter().filter(|it| it.count.packets > 0).map(|it| it.reason.name).collect();
    Err(TrialError::Packets(reasons.join(", ")))
}
