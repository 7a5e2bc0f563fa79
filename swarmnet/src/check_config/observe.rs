//! Collects facts about the machine for `check-config`.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{Ipv4Addr, TcpListener, UdpSocket};
use std::path::Path;

use ipnetwork::Ipv4Network;
use nix::sys::utsname::uname;
use swarmnet_agent::dataplane::kernel::support_check::{TrialError, try_firewall, try_kernel};
use swarmnet_agent::dataplane::{encryption, overlay};
use swarmnet_agent::debug::firewall::HostFirewall;
use swarmnet_agent::debug::tunnels::{self, Tunnel};
use swarmnet_agent::floating::hook_finding;
use swarmnet_agent::host_ports::socket_programs;
use swarmnet_agent::netlink::family::Family;
use swarmnet_agent::netlink::sock_diag::SockDiag;
use swarmnet_agent::netlink::{Netlink, sysctl};
use swarmnet_docker_client::Api;
use swarmnet_model::Protocol;
use swarmnet_model::defaults::{CONTROL_PORT, DATA_PATH_PORT};

use super::firewall::{Firewall, Peer};
use super::judge::{MachineFacts, Uplink, UsedPort};
use super::kernel_options;
use super::network_managers::NetworkManagers;
use crate::check_config::preflight;
use crate::config::Config;
use crate::config::firewall_mode;
use crate::docker_socket::DockerSocket;
use crate::engine;
use crate::engine::setup::EngineSetup;
use crate::network_managers::interface_patterns;

/// Files that exist while a time synchronisation program runs.
const TIME_KEEPERS: [&str; 5] = [
    "/run/systemd/timesync/synchronized",
    "/run/chrony",
    "/run/chronyd.pid",
    "/run/ntpd.pid",
    "/run/openntpd.pid",
];
/// Address outside the machine, for finding the default route; no packet is sent.
const OUTSIDE: Ipv4Addr = Ipv4Addr::new(192, 0, 2, 1);

pub(super) async fn observe(config: &Config) -> MachineFacts {
    let kernel = match preflight::check(&config.bpffs) {
        Ok(()) => try_kernel(&config.bpffs, config.attach_mode.into()).map_err(anyhow::Error::from),
        Err(error) => Err(error),
    };
    // The second name does not exist before the first start of a daemon or `swarmnet docker-socket`.
    let engine = [&config.engine, &config.docker_socket].into_iter().find(|path| path.exists());
    let engine_path = engine.unwrap_or(&config.docker_socket).clone();
    let (network, network_error) = match NetworkFacts::observe(&config.bpffs).await {
        Ok(network) => (network, None),
        Err(error) => (NetworkFacts::default(), Some(format!("{error:#}"))),
    };
    let linux = uname().map(|name| name.release().to_string_lossy().into_owned());
    let linux = linux.unwrap_or_default();
    let configuration = std::fs::read_to_string(format!("/boot/config-{linux}"));
    let encryption_port = config.node_rules.encryption_port();
    // A running daemon holds the ports itself.
    let mut taken = if network.has_swarmnet { Vec::new() } else { taken(network.vxlan) };
    if !network.encrypts && UdpSocket::bind((Ipv4Addr::UNSPECIFIED, encryption_port)).is_err() {
        let holder = port_holder(Protocol::Udp, encryption_port);
        taken.push(UsedPort { protocol: Protocol::Udp, port: encryption_port, holder });
    }
    let setup =
        EngineSetup::observe(&Api::new(&engine_path).within(engine::TIMEOUT), &config.socket).await;
    let mut option_findings = setup.as_ref().map(|setup| setup.findings("")).unwrap_or_default();
    let hook = config.node_rules.floating_hook.as_deref();
    option_findings.extend(hook.and_then(|hook| hook_finding(hook, "")));
    option_findings.extend(config.retired_options.iter().map(|option| option.finding("")));
    MachineFacts {
        has_wireguard: encryption::apply::has_wireguard().await,
        encryption_port,
        encrypts: network.encrypts,
        missing_options: configuration
            .map_or_else(|_| Vec::new(), |it| kernel_options::missing(&it)),
        linux,
        is_in_user_namespace: preflight::is_in_user_namespace(),
        nft_error: kernel
            .is_ok()
            .then(try_firewall)
            .and_then(Result::err)
            .map(|error| error.to_string()),
        is_refused_by_verifier: kernel
            .as_ref()
            .is_err_and(|error| error.downcast_ref().is_some_and(TrialError::is_from_verifier)),
        kernel: kernel.map_err(|error| format!("{error:#}")),
        network_error,
        lacks_nft: !has_program("nft"),
        lacks_gpu_toolkit: swarmnet_agent::devices::lacks_gpu_toolkit(Path::new("/")),
        tunnel_mtu: network.tunnel_mtu,
        other_source: network.other_source,
        engine: engine::ask(&engine_path).await,
        option_findings,
        setup_error: setup.err().map(|error| error.to_string()),
        tls_error: config
            .tcp_api
            .as_ref()
            .and_then(|it| it.acceptor().err())
            .map(|it| format!("{it:#}")),
        engine_path,
        lacks_forwarding: has_nftables_backend() && !sysctl::is_forwarding().unwrap_or(true),
        will_forward_ipv6: will_forward_ipv6(config, &network.firewall),
        taken,
        firewall: network.firewall,
        network_managers: NetworkManagers::observe(&network.own_interfaces),
        uplink: network.uplink,
        keeps_time: TIME_KEEPERS.iter().any(|path| Path::new(path).exists()),
        holder: DockerSocket::new(config).holder().ok().flatten(),
        networks: network.routes,
    }
}

fn will_forward_ipv6(config: &Config, firewall: &Firewall) -> bool {
    let filters = firewall_mode::of(config)
        .filters(!firewall.rules.foreign(Family::Ipv6).is_empty())
        && firewall.addresses.iter().any(|(address, _)| address.is_ipv6());
    (config.node_rules.ipv6_egress || filters) && !sysctl::is_forwarding6().unwrap_or(true)
}

async fn firewall(tunnels: &[Tunnel]) -> anyhow::Result<Firewall> {
    let (host, mut nodes) = (HostFirewall::observe().await?, Vec::new());
    for (own, peer) in tunnels.iter().filter_map(|tunnel| tunnel.ends) {
        let interface = host.interface_to(peer.into()).await.unwrap_or_default().to_owned();
        nodes.push(Peer { address: peer.into(), own: own.into(), interface });
    }
    Ok(Firewall { rules: host.rules, nodes, addresses: host.addresses })
}

fn has_program(name: &str) -> bool {
    let path = std::env::var_os("PATH").unwrap_or_default();
    std::env::split_paths(&path).any(|folder| folder.join(name).exists())
}

/// True if the engine's settings choose its nftables backend, which Docker Engine 29 brought.
fn has_nftables_backend() -> bool {
    engine::settings().firewall_backend.as_deref() == Some("nftables")
}

#[derive(Default)]
struct NetworkFacts {
    has_swarmnet: bool,
    /// Names of swarmnet's interfaces, by index.
    own_interfaces: BTreeMap<u32, String>,
    encrypts: bool,
    /// VXLAN device of another program that has our port.
    vxlan: Option<String>,
    uplink: Option<Uplink>,
    tunnel_mtu: Option<u32>,
    other_source: Option<(Ipv4Addr, Ipv4Addr)>,
    routes: BTreeSet<Ipv4Network>,
    firewall: Firewall,
}

impl NetworkFacts {
    async fn observe(bpffs: &Path) -> anyhow::Result<Self> {
        let tunnels = tunnels::pinned(bpffs)?;
        let netlink = Netlink::open()?;
        let (links, way) = (netlink.links().await?, netlink.way_to(OUTSIDE).await);
        // A host may have no default route.
        let way = way.ok().flatten();
        let device = way.and_then(|way| links.values().find(|link| link.index == way.ifindex));
        let own = links.values().filter(|link| interface_patterns::is_own(&link.name));
        Ok(Self {
            own_interfaces: own.map(|link| (link.index, link.name.clone())).collect(),
            has_swarmnet: links.contains_key(overlay::DEVICE),
            encrypts: links.contains_key(encryption::DEVICE),
            vxlan: overlay::other_vxlan(&links, DATA_PATH_PORT).map(str::to_owned),
            uplink: device.map(|link| Uplink { name: link.name.clone(), mtu: link.mtu }),
            tunnel_mtu: tunnels.iter().map(|tunnel| tunnel.mtu).min(),
            other_source: other_source(&netlink, &tunnels).await,
            firewall: firewall(&tunnels).await?,
            routes: netlink.routes().await?.networks,
        })
    }
}

/// Returns the ends of a tunnel whose route has another source address.
async fn other_source(netlink: &Netlink, tunnels: &[Tunnel]) -> Option<(Ipv4Addr, Ipv4Addr)> {
    for (own, peer) in tunnels.iter().filter_map(|tunnel| tunnel.ends) {
        if let Ok(Some(route)) = netlink.way_to(peer).await
            && route.source != Some(own)
        {
            return Some((own, peer));
        }
    }
    None
}

/// Returns a description of the program that has a port.
fn port_holder(protocol: Protocol, port: u16) -> Option<String> {
    let placeholders = SockDiag::open().and_then(|diag| diag.placeholders(protocol.number()));
    if placeholders.is_ok_and(|sockets| sockets.iter().any(|socket| socket.port == port)) {
        return Some("a service that publishes it".to_owned());
    }
    socket_programs::find(protocol, port)
}

/// Returns the ports of swarmnet that another program uses; `vxlan` is a device that has the data
/// port.
fn taken(vxlan: Option<String>) -> Vec<UsedPort> {
    let any = Ipv4Addr::UNSPECIFIED;
    let control =
        TcpListener::bind((any, CONTROL_PORT)).err().map(|_| (Protocol::Tcp, CONTROL_PORT));
    let data =
        UdpSocket::bind((any, DATA_PATH_PORT)).err().map(|_| (Protocol::Udp, DATA_PATH_PORT));
    let device = vxlan.map(|name| format!("the VXLAN device {name}"));
    let taken = |(protocol, port)| UsedPort {
        protocol,
        port,
        holder: port_holder(protocol, port)
            .or_else(|| device.clone().filter(|_| port == DATA_PATH_PORT)),
    };
    control.into_iter().chain(data).map(taken).collect()
}
