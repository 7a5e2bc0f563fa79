//! Pure: facts about a machine → results for the user.

use std::collections::BTreeSet;
use std::fmt;
use std::net::Ipv4Addr;
use std::path::PathBuf;

use ipnetwork::Ipv4Network;
use swarmnet_agent::dataplane::kernel::support_check::TunnelSource;
use swarmnet_agent::firewall::read::evaluate::Verdict;
use swarmnet_model::Protocol;
use swarmnet_model::defaults::{ADDRESS_POOL, CONTROL_PORT, DATA_PATH_PORT};
use swarmnet_model::diagnostics::health::{Finding, Severity};
use swarmnet_model::network::dual_stack::IPV6_MTU_MIN;

use super::firewall::{Firewall, Judgement};
use super::network_managers::NetworkManagers;
use crate::check_config::preflight::{USER_NAMESPACE, USER_NAMESPACE_REMEDY};
use crate::docker_socket::SocketHolder;
use crate::engine::{self, EngineState};

/// Bytes that VXLAN adds to a packet.
const VXLAN_BYTES: u32 = 50;
/// Smallest MTU of containers without a warning: the minimum of IPv6, on which some programs rely.
const MTU_MIN: u32 = IPV6_MTU_MIN;

/// Facts about a machine.
#[derive(Clone, Debug)]
pub(super) struct MachineFacts {
    pub(super) linux: String,
    /// Error of the kernel when loading the data plane, if any.
    pub(super) kernel: Result<TunnelSource, String>,
    /// True if the error in `kernel` is the verifier's refusal of a program.
    pub(super) is_refused_by_verifier: bool,
    pub(super) is_in_user_namespace: bool,
    /// Reason why swarmnet's nft table cannot be written.
    pub(super) nft_error: Option<String>,
    /// True if the program `nft` is not installed.
    pub(super) lacks_nft: bool,
    /// Reason why interfaces, routes and tunnels are unknown.
    pub(super) network_error: Option<String>,
    /// MTU of containers by the routes to the other nodes, in a swarm.
    pub(super) tunnel_mtu: Option<u32>,
    /// Address of this node, and of a node to which the route has another source address.
    pub(super) other_source: Option<(Ipv4Addr, Ipv4Addr)>,
    pub(super) lacks_gpu_toolkit: bool,
    /// Needed options that the kernel is built without, as far as its configuration is known.
    pub(super) missing_options: Vec<&'static str>,
    pub(super) has_wireguard: bool,
    pub(super) encryption_port: u16,
    /// True if the encrypted tunnel is open.
    pub(super) encrypts: bool,
    pub(super) engine: EngineState,
    pub(super) engine_path: PathBuf,
    pub(super) option_findings: Vec<Finding>,
    /// Reason why the settings of the engine are unknown.
    pub(super) setup_error: Option<String>,
    /// Reason why the files for `tls-addr` cannot be used.
    pub(super) tls_error: Option<String>,
    /// True if the engine will not start, because its nftables backend finds forwarding switched off.
    pub(super) lacks_forwarding: bool,
    /// True if the option `ipv6-egress` or the firewall will switch IPv6 forwarding on.
    pub(super) will_forward_ipv6: bool,
    pub(super) taken: Vec<UsedPort>,
    pub(super) firewall: Firewall,
    pub(super) network_managers: NetworkManagers,
    /// Device of the default route.
    pub(super) uplink: Option<Uplink>,
    pub(super) keeps_time: bool,
    /// Program that answers `docker` commands; `None` without swarmnet.
    pub(super) holder: Option<SocketHolder>,
    /// Networks that the machine has routes to.
    pub(super) networks: BTreeSet<Ipv4Network>,
}

/// Port of swarmnet that another program uses.
#[derive(Clone, Debug)]
pub(super) struct UsedPort {
    pub(super) protocol: Protocol,
    pub(super) port: u16,
    pub(super) holder: Option<String>,
}

#[derive(Clone, Debug)]
pub(super) struct Uplink {
    pub(super) name: String,
    pub(super) mtu: u32,
}

/// Result of a check, with a remedy.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct CheckResult {
    pub(crate) mark: CheckMark,
    pub(crate) what: String,
    pub(crate) remedy: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum CheckMark {
    Good,
    /// Works, but may surprise the user.
    Warning,
    /// Does not work.
    Bad,
}

impl fmt::Display for CheckMark {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Good => "✓",
            Self::Warning => "!",
            Self::Bad => "✗",
        })
    }
}

impl CheckResult {
    fn of_finding(Finding { severity, what, effect, remedy, .. }: &Finding) -> Self {
        let mark = if *severity == Severity::Fault { CheckMark::Bad } else { CheckMark::Warning };
        Self { mark, what: format!("{what}: {effect}"), remedy: remedy.clone() }
    }

    pub(super) fn good(what: impl Into<String>) -> Self {
        Self { mark: CheckMark::Good, what: what.into(), remedy: String::new() }
    }

    pub(super) fn warning(what: impl Into<String>, remedy: impl Into<String>) -> Self {
        Self { mark: CheckMark::Warning, what: what.into(), remedy: remedy.into() }
    }

    pub(super) fn bad(what: impl Into<String>, remedy: impl Into<String>) -> Self {
        Self { mark: CheckMark::Bad, what: what.into(), remedy: remedy.into() }
    }
}

/// Returns the results of all checks, in the order in which users would fix them.
pub(super) fn judge(facts: &MachineFacts) -> Vec<CheckResult> {
    let mut results = vec![kernel(facts)];
    results.extend(
        facts.other_source.filter(|_| facts.kernel == Ok(TunnelSource::Route)).map(source_address),
    );
    results.extend(facts.nft_error.as_deref().map(nft));
    results.extend(engine(facts));
    results.extend(unchecked_engine(facts));
    results.extend(facts.option_findings.iter().map(CheckResult::of_finding));
    results.extend(facts.tls_error.iter().map(|error| {
        CheckResult::bad(format!("tls-addr: {error}"), "specify the files that dockerd used")
    }));
    results.extend(facts.lacks_forwarding.then(forwarding));
    results.extend(facts.will_forward_ipv6.then(forwarding6));
    for port in [(Protocol::Tcp, CONTROL_PORT), (Protocol::Udp, DATA_PATH_PORT)] {
        results.extend(port_is_free(facts, port));
        results.extend(port_is_open(facts, port));
    }
    results.push(encryption(facts));
    if facts.encrypts {
        results.extend(port_is_open(facts, (Protocol::Udp, facts.encryption_port)));
    }
    results.extend(facts.firewall.lacks_zone().then(remedy));
    results.extend(facts.network_managers.results());
    results.extend(mtu(facts));
    results.extend(facts.lacks_gpu_toolkit.then(gpu_toolkit));
    results.push(clock(facts));
    results.push(addresses(facts));
    results.extend(facts.holder.map(docker_socket));
    results
}

/// Returns the results, with warnings in place of the faults whose remedy needs the installation.
pub(super) fn before_install(facts: &MachineFacts) -> Vec<CheckResult> {
    let mut later = vec![forwarding()];
    later.extend(facts.nft_error.as_deref().filter(|_| facts.lacks_nft).map(nft));
    if facts.engine == EngineState::InSwarm {
        later.extend(engine(facts));
    }
    let mut results = judge(facts);
    results
        .iter_mut()
        .filter(|result| later.contains(result))
        .for_each(|result| result.mark = CheckMark::Warning);
    results
}

fn kernel(facts: &MachineFacts) -> CheckResult {
    let linux = &facts.linux;
    let missing = facts.missing_options.join(", CONFIG_");
    let wanted =
        format!("boot a kernel with CONFIG_{missing}, such as a standard distribution kernel");
    let works = format!("Linux {linux} loads all eBPF programs and carries VXLAN packets");
    match facts.kernel.as_ref().map_err(|error| shortened(error)) {
        Err(_) if facts.is_in_user_namespace => {
            CheckResult::bad(USER_NAMESPACE, USER_NAMESPACE_REMEDY)
        }
        Ok(_) if !missing.is_empty() => {
            CheckResult::bad(format!("Linux {linux} is built without CONFIG_{missing}"), wanted)
        }
        Err(error) if !missing.is_empty() => {
            CheckResult::bad(format!("Linux {linux} lacks a required feature: {error}"), wanted)
        }
        Ok(TunnelSource::Programs) => CheckResult::good(works),
        Ok(TunnelSource::Route) => {
            CheckResult::good(format!("{works}, from the source address of the route"))
        }
        Err(error) if facts.is_refused_by_verifier => CheckResult::bad(
            format!("on Linux {linux}, {error}"),
            "report this line; a build with another compiler may load: CLANG=clang-19 cargo build --release",
        ),
        Err(error) => CheckResult::bad(
            format!("Linux {linux} lacks a required feature: {error}"),
            "run as root, on a kernel with the eBPF features of Linux 5.15; this check decides, not the version number",
        ),
    }
}

/// Returns the first and the last lines of an error: a log of the verifier has thousands.
fn shortened(error: &str) -> String {
    match error.trim().lines().collect::<Vec<_>>().as_slice() {
        [first, _, .., a, b, c, d, e] => [*first, "…", a, b, c, d, e].join("\n    "),
        lines => lines.join("\n    "),
    }
}

fn source_address((own, peer): (Ipv4Addr, Ipv4Addr)) -> CheckResult {
    CheckResult::bad(
        format!(
            "the route to node {peer} has a source address other than {own}, so that node drops VXLAN packets"
        ),
        format!("add \"src {own}\" to the route, or boot Linux 5.19 or newer"),
    )
}

fn nft(error: &str) -> CheckResult {
    CheckResult::bad(
        format!("the egress rules for containers cannot be written: {}", shortened(error)),
        "install nftables, and the package with the kernel's modules",
    )
}

/// Judges the readiness for encryption. Most swarms need none, and a fault would block an upgrade or a migration, so
/// nothing here is one. A join that needs encryption checks it again.
fn encryption(facts: &MachineFacts) -> CheckResult {
    let port = facts.encryption_port;
    let taken = facts.taken.iter().find(|it| (it.protocol, it.port) == (Protocol::Udp, port));
    // The engine frees the port when it leaves its own swarm.
    let taken = taken.filter(|_| facts.engine != EngineState::InSwarm);
    match (facts.has_wireguard, taken) {
        (false, _) => CheckResult::warning(
            "the kernel has no WireGuard, which encrypted networks and swarms with public addresses need",
            "install the package with the kernel's modules, then: modprobe wireguard",
        ),
        (true, Some(UsedPort { holder, .. })) => CheckResult::warning(
            format!(
                "port {port}/udp, which encrypted networks and swarms with public addresses need, is in use by {}",
                holder.as_deref().unwrap_or("a network device")
            ),
            "set encryption-port in /etc/swarmnet/swarmnet.toml to a free port",
        ),
        (true, None) => CheckResult::good(format!(
            "encrypted networks and swarms with public addresses can use WireGuard, at {port}/udp"
        )),
    }
}

fn engine(facts: &MachineFacts) -> Vec<CheckResult> {
    match &facts.engine {
        EngineState::Ready { version, live_restore } => {
            let restore = match live_restore {
                true => {
                    CheckResult::good("containers keep running while the Docker Engine restarts")
                }
                false => CheckResult::warning(
                    "when the Docker Engine restarts, its containers stop",
                    "set \"live-restore\": true in /etc/docker/daemon.json, then: systemctl reload docker",
                ),
            };
            vec![CheckResult::good(format!("Docker Engine {version} is running")), restore]
        }
        state @ (EngineState::InSwarm | EngineState::Away { .. }) => {
            let complaint = engine::complaint(state, &facts.engine_path).unwrap_or_default();
            let (what, remedy) = complaint.split_once(". ").unwrap_or((&complaint, ""));
            vec![CheckResult::bad(what, remedy)]
        }
    }
}

/// Some settings of the engine prevent tasks from starting, so unknown settings are no success.
fn unchecked_engine(facts: &MachineFacts) -> Option<CheckResult> {
    let is_reported = matches!(facts.engine, EngineState::Away { .. });
    let error = facts.setup_error.as_ref().filter(|_| !is_reported)?;
    Some(CheckResult::bad(
        format!("the settings of the Docker Engine are not checked: {error}"),
        "run this command again when \"docker ps\" answers promptly",
    ))
}

fn forwarding6() -> CheckResult {
    CheckResult::warning(
        "this machine will forward IPv6, for ipv6-egress or for its firewall rules; systemd-networkd then ignores its router",
        "if the router announces your addresses or routes, set IPv6AcceptRA=yes (netplan: accept-ra: true)",
    )
}

fn forwarding() -> CheckResult {
    CheckResult::bad(
        "the Docker Engine does not start with its nftables backend while IP forwarding is disabled",
        "swarmnet enable-forwarding   # the package runs this before each start of the engine",
    )
}

fn port_is_free(facts: &MachineFacts, (protocol, port): (Protocol, u16)) -> Option<CheckResult> {
    // The engine's own swarm holds these ports and frees them when the engine leaves that swarm.
    if facts.engine == EngineState::InSwarm {
        return None;
    }
    let taken = facts.taken.iter().find(|taken| (taken.protocol, taken.port) == (protocol, port));
    Some(match taken {
        None => CheckResult::good(format!("port {port}/{protocol} is free for swarmnet")),
        Some(UsedPort { holder: Some(holder), .. }) => CheckResult::bad(
            format!("port {port}/{protocol} is in use by {holder}"),
            match port == DATA_PATH_PORT {
                true => "docker swarm init --data-path-port 4790   # another port for the swarm",
                false => "move this process to another port, or stop it",
            },
        ),
        Some(UsedPort { holder: None, .. }) => CheckResult::bad(
            format!("port {port}/{protocol} is in use by a network device"),
            "ip -details link   # lists them",
        ),
    })
}

fn port_is_open(facts: &MachineFacts, (protocol, port): (Protocol, u16)) -> Option<CheckResult> {
    let Judgement { verdict, from, remedy } = facts.firewall.judge(protocol, port)?;
    Some(match verdict {
        Verdict::Accept => {
            CheckResult::good(format!("the firewall accepts {port}/{protocol} from {from}"))
        }
        Verdict::Unknown(chain) => CheckResult::warning(
            format!(
                "it is unknown whether the firewall accepts {port}/{protocol} from {from}: see {chain}"
            ),
            remedy,
        ),
        Verdict::Drop(chain) => CheckResult::warning(
            format!("the firewall drops {port}/{protocol} from {from}, in {chain}"),
            remedy,
        ),
    })
}

fn gpu_toolkit() -> CheckResult {
    CheckResult::warning(
        "NVIDIA's driver is installed without its Container Toolkit, so tasks with swarmnet.gpus are not scheduled here",
        "install nvidia-container-toolkit, then restart the Docker Engine",
    )
}

fn remedy() -> CheckResult {
    CheckResult::warning(
        "firewalld may block outgoing packets from containers",
        "install the package, which has a zone for them, then: firewall-cmd --reload",
    )
}

fn mtu(facts: &MachineFacts) -> Option<CheckResult> {
    let (name, inside, what) = match (facts.tunnel_mtu, &facts.uplink) {
        (Some(inside), _) => {
            ("INTERFACE", inside, "the routes to the other nodes set the MTU".to_owned())
        }
        (None, Some(Uplink { name, mtu })) => (
            name.as_str(),
            mtu.saturating_sub(VXLAN_BYTES),
            format!("{name} carries packets of {mtu} bytes"),
        ),
        (None, None) => return None,
    };
    let what = format!("{what}, so containers get {inside}");
    let remedy =
        format!("raise it if your network supports a larger MTU: ip link set {name} mtu BYTES");
    Some(match inside {
        MTU_MIN.. => CheckResult::good(what),
        _ => CheckResult::warning(what, remedy),
    })
}

fn clock(facts: &MachineFacts) -> CheckResult {
    match facts.keeps_time {
        true => CheckResult::good("a time synchronization service is running"),
        false => CheckResult::warning(
            "no time synchronization detected; certificates need an accurate clock",
            "apt install systemd-timesyncd, if nothing else sets the clock",
        ),
    }
}

fn addresses(facts: &MachineFacts) -> CheckResult {
    if let Some(error) = &facts.network_error {
        return CheckResult::warning(
            format!("interfaces and routes are not checked: {error}"),
            "try again as root",
        );
    }
    let pool: Ipv4Network = ADDRESS_POOL.parse().expect("it is a prefix");
    let wider = |network: &&Ipv4Network| network.prefix() > 0 && pool.is_subnet_of(**network);
    match facts.networks.iter().find(wider) {
        None => CheckResult::good(format!("{pool} has room for container networks")),
        Some(network) => CheckResult::warning(
            format!(
                "this machine has a route to {network}, from which container networks get their addresses"
            ),
            "choose another range for them: docker swarm init --default-addr-pool 172.20.0.0/14",
        ),
    }
}

fn docker_socket(holder: SocketHolder) -> CheckResult {
    match holder {
        SocketHolder::Swarmnet => CheckResult::good("docker commands reach the swarm"),
        SocketHolder::Engine => CheckResult::warning(
            "docker commands reach the Docker Engine, not the swarm",
            "swarmnet docker-socket take, or set DOCKER_HOST=unix:///run/swarmnet/docker.sock for swarm commands",
        ),
    }
}

#[cfg(test)]
#[path = "judge_tests.rs"]
mod tests;
