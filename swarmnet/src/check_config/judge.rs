//! Pure: facts about a machine → findings for the user.

use std::collections::BTreeSet;
use std::fmt;
use std::path::PathBuf;

use ipnetwork::Ipv4Network;
use swarmnet_model::Protocol;
use swarmnet_model::defaults::{ADDRESS_POOL, CONTROL_PORT, DATA_PATH_PORT};

use super::firewall::{Firewall, lacks_zone, lets_in};
use crate::docker_socket::SocketHolder;
use crate::engine::{self, EngineState};

/// Bytes that VXLAN adds to a packet.
const VXLAN_BYTES: u32 = 50;
/// Smallest MTU of an uplink without a warning: containers then get 1,280 bytes, the minimum of
/// IPv6, on which some programs rely.
const MTU_MIN: u32 = 1280 + VXLAN_BYTES;

/// Facts about a machine.
#[derive(Clone, Debug)]
pub(super) struct MachineFacts {
    pub(super) linux: String,
    /// Error of the kernel when loading the data plane, if any.
    pub(super) kernel: Result<(), String>,
    /// Needed options that the kernel is built without, as far as its configuration is known.
    pub(super) missing_options: Vec<&'static str>,
    pub(super) has_wireguard: bool,
    pub(super) encryption_port: u16,
    /// True if the encrypted tunnel is open.
    pub(super) encrypts: bool,
    pub(super) engine: EngineState,
    pub(super) engine_path: PathBuf,
    /// True if the engine will not start, because its nftables backend finds forwarding switched off.
    pub(super) lacks_forwarding: bool,
    /// True if the option `ipv6-egress` will switch IPv6 forwarding on.
    pub(super) will_forward_ipv6: bool,
    pub(super) taken: Vec<UsedPort>,
    /// Firewall rules as printed by `nft` and `iptables`.
    pub(super) rules: String,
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
pub(crate) struct Finding {
    pub(crate) mark: CheckMark,
    pub(crate) what: String,
    pub(crate) remedy: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum CheckMark {
    Good,
    /// Works, but may surprise the user.
    Look,
    /// Does not work.
    Bad,
}

impl fmt::Display for CheckMark {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Good => "✓",
            Self::Look => "!",
            Self::Bad => "✗",
        })
    }
}

impl Finding {
    fn good(what: impl Into<String>) -> Self {
        Self { mark: CheckMark::Good, what: what.into(), remedy: String::new() }
    }

    fn look(what: impl Into<String>, remedy: impl Into<String>) -> Self {
        Self { mark: CheckMark::Look, what: what.into(), remedy: remedy.into() }
    }

    fn bad(what: impl Into<String>, remedy: impl Into<String>) -> Self {
        Self { mark: CheckMark::Bad, what: what.into(), remedy: remedy.into() }
    }
}

/// Returns the findings of all checks, in the order in which users would fix them.
pub(super) fn judge(facts: &MachineFacts) -> Vec<Finding> {
    let mut findings = vec![kernel(facts)];
    findings.extend(engine(facts));
    findings.extend(facts.lacks_forwarding.then(forwarding));
    findings.extend(facts.will_forward_ipv6.then(forwarding6));
    for port in [(Protocol::Tcp, CONTROL_PORT), (Protocol::Udp, DATA_PATH_PORT)] {
        findings.extend(port_is_free(facts, port));
        findings.extend(port_is_open(facts, port));
    }
    findings.push(encryption(facts));
    if facts.encrypts {
        findings.extend(port_is_open(facts, (Protocol::Udp, facts.encryption_port)));
    }
    findings.extend(lacks_zone(&facts.rules).then(way_out));
    findings.extend(facts.uplink.as_ref().map(mtu));
    findings.push(clock(facts));
    findings.push(addresses(facts));
    findings.extend(facts.holder.map(docker_socket));
    findings
}

fn kernel(facts: &MachineFacts) -> Finding {
    let linux = &facts.linux;
    let missing = facts.missing_options.join(", CONFIG_");
    let wanted = format!("boot a kernel that has CONFIG_{missing}, as those of distributions have");
    match &facts.kernel {
        Ok(()) if !missing.is_empty() => {
            Finding::bad(format!("Linux {linux} is built without CONFIG_{missing}"), wanted)
        }
        Err(error) if !missing.is_empty() => {
            Finding::bad(format!("Linux {linux} lacks something: {error}"), wanted)
        }
        Ok(()) => Finding::good(format!("Linux {linux} loads all eBPF programs and has VXLAN")),
        Err(error) => Finding::bad(
            format!("Linux {linux} lacks something: {error}"),
            "swarmnet needs Linux 5.15 or newer, as Debian 12 and Ubuntu 22.04 have it, and root rights",
        ),
    }
}

/// Judges the readiness for encrypted networks. Most swarms have none, so nothing here is a fault.
fn encryption(facts: &MachineFacts) -> Finding {
    let port = facts.encryption_port;
    let taken = facts.taken.iter().find(|it| (it.protocol, it.port) == (Protocol::Udp, port));
    // The engine frees the port when it leaves its own swarm.
    let taken = taken.filter(|_| facts.engine != EngineState::InSwarm);
    match (facts.has_wireguard, taken) {
        (false, _) => Finding::look(
            "the kernel has no WireGuard, so containers of encrypted networks do not run here",
            "install the package with the kernel's modules, then: modprobe wireguard",
        ),
        (true, Some(UsedPort { holder, .. })) => Finding::look(
            format!(
                "port {port}/udp, which encrypted networks need, is in use by {}",
                holder.as_deref().unwrap_or("a network device")
            ),
            "set encryption-port in /etc/swarmnet/swarmnet.toml to a free port",
        ),
        (true, None) => {
            Finding::good(format!("encrypted networks can use WireGuard, at {port}/udp"))
        }
    }
}

fn engine(facts: &MachineFacts) -> Vec<Finding> {
    match &facts.engine {
        EngineState::Ready { version, live_restore } => {
            let restore = match live_restore {
                true => Finding::good("containers run on while the Docker Engine restarts"),
                false => Finding::look(
                    "when the Docker Engine restarts, its containers stop",
                    "write \"live-restore\": true into /etc/docker/daemon.json, then: systemctl reload docker",
                ),
            };
            vec![Finding::good(format!("Docker Engine {version} answers")), restore]
        }
        state @ (EngineState::InSwarm | EngineState::Away { .. }) => {
            let complaint = engine::complaint(state, &facts.engine_path).unwrap_or_default();
            let (what, remedy) = complaint.split_once(". ").unwrap_or((&complaint, ""));
            vec![Finding::bad(what, remedy)]
        }
    }
}

fn forwarding6() -> Finding {
    Finding::look(
        "ipv6-egress makes this machine forward IPv6; systemd-networkd then ignores its router",
        "if the router announces your addresses or routes, set IPv6AcceptRA=yes (netplan: accept-ra: true)",
    )
}

fn forwarding() -> Finding {
    Finding::bad(
        "the Docker Engine does not start with its nftables backend while the server forwards no packets",
        "swarmnet enable-forwarding   # the package runs this before each start of the engine",
    )
}

fn port_is_free(facts: &MachineFacts, (protocol, port): (Protocol, u16)) -> Option<Finding> {
    // The engine's own swarm holds these ports and frees them when the engine leaves that swarm.
    if facts.engine == EngineState::InSwarm {
        return None;
    }
    let taken = facts.taken.iter().find(|taken| (taken.protocol, taken.port) == (protocol, port));
    Some(match taken {
        None => Finding::good(format!("port {port}/{protocol} is free for swarmnet")),
        Some(UsedPort { holder: Some(holder), .. }) => Finding::bad(
            format!("port {port}/{protocol} is in use by {holder}"),
            match port == DATA_PATH_PORT {
                true => "docker swarm init --data-path-port 4790   # another port for the swarm",
                false => "give this program another port, or stop it",
            },
        ),
        Some(UsedPort { holder: None, .. }) => Finding::bad(
            format!("port {port}/{protocol} is in use by a network device"),
            "ip -details link   # lists them",
        ),
    })
}

fn port_is_open(facts: &MachineFacts, (protocol, port): (Protocol, u16)) -> Option<Finding> {
    let firewall = Firewall::of(&facts.rules)?;
    Some(match lets_in(&facts.rules, protocol, port) {
        true => Finding::good(format!("the firewall has a rule that accepts {port}/{protocol}")),
        false => Finding::look(
            format!(
                "no rule of the firewall names {port}/{protocol}, which the other servers must reach"
            ),
            firewall.remedy(protocol, port),
        ),
    })
}

fn way_out() -> Finding {
    Finding::look(
        "firewalld may refuse the packets of containers to the outside",
        "install the package, which has a zone for them, then: firewall-cmd --reload",
    )
}

fn mtu(uplink: &Uplink) -> Finding {
    let Uplink { name, mtu } = uplink;
    let inside = mtu.saturating_sub(VXLAN_BYTES);
    let what = format!("{name} carries packets of {mtu} bytes, so containers get {inside}");
    match *mtu >= MTU_MIN {
        true => Finding::good(what),
        false => Finding::look(
            what,
            format!("raise it, if your network carries more: ip link set {name} mtu BYTES"),
        ),
    }
}

fn clock(facts: &MachineFacts) -> Finding {
    match facts.keeps_time {
        true => Finding::good("a program keeps the clock right"),
        false => Finding::look(
            "no program is known to keep the clock right, and certificates depend on it",
            "apt install systemd-timesyncd, if nothing else sets the clock",
        ),
    }
}

fn addresses(facts: &MachineFacts) -> Finding {
    let pool: Ipv4Network = ADDRESS_POOL.parse().expect("it is a prefix");
    let wider = |network: &&Ipv4Network| network.prefix() > 0 && pool.is_subnet_of(**network);
    match facts.networks.iter().find(wider) {
        None => Finding::good(format!("{pool} has room for the networks of containers")),
        Some(network) => Finding::look(
            format!(
                "this machine has a route to {network}, from which networks of containers get their addresses"
            ),
            "choose another range for them: docker swarm init --default-addr-pool 172.20.0.0/14",
        ),
    }
}

fn docker_socket(holder: SocketHolder) -> Finding {
    match holder {
        SocketHolder::Swarmnet => Finding::good("docker commands reach the swarm"),
        SocketHolder::Engine => Finding::look(
            "docker commands reach the Docker Engine, not the swarm",
            "swarmnet docker-socket take, or set DOCKER_HOST=unix:///run/swarmnet/docker.sock for commands about it",
        ),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn facts() -> MachineFacts {
        MachineFacts {
            linux: "6.1.0".to_owned(),
            kernel: Ok(()),
            missing_options: Vec::new(),
            has_wireguard: true,
            encryption_port: 7946,
            encrypts: false,
            engine: EngineState::Ready { version: "26.1".to_owned(), live_restore: true },
            engine_path: "/run/docker.sock".into(),
            lacks_forwarding: false,
            will_forward_ipv6: false,
            taken: Vec::new(),
            rules: String::new(),
            uplink: Some(Uplink { name: "eth0".to_owned(), mtu: 1500 }),
            keeps_time: true,
            holder: Some(SocketHolder::Swarmnet),
            networks: ["10.1.2.0/24", "0.0.0.0/0"].map(|text| text.parse().unwrap()).into(),
        }
    }

    /// The findings that are not good, one in each line.
    fn told(facts: &MachineFacts) -> String {
        let findings = judge(facts).into_iter().filter(|finding| finding.mark != CheckMark::Good);
        findings
            .map(|found| format!("{} {} | {}\n", found.mark, found.what, found.remedy))
            .collect()
    }

    #[test]
    fn nothing_is_said_against_a_good_machine() {
        assert_eq!(told(&facts()), "");
    }

    #[test]
    fn everything_in_the_way_is_told_with_its_remedy() {
        let taken = |port, protocol, holder: Option<&str>| UsedPort {
            protocol,
            port,
            holder: holder.map(str::to_owned),
        };
        let facts = MachineFacts {
            kernel: Err("no VXLAN".to_owned()),
            holder: Some(SocketHolder::Engine),
            taken: vec![
                taken(2377, Protocol::Tcp, Some("nginx (pid 7)")),
                taken(4789, Protocol::Udp, Some("the VXLAN device flannel.1")),
            ],
            rules: "-P INPUT DROP\n-N ufw-user-input\n".to_owned(),
            uplink: Some(Uplink { name: "wg0".to_owned(), mtu: 1300 }),
            keeps_time: false,
            networks: ["10.0.0.0/8".parse().unwrap()].into(),
            ..facts()
        };
        expect_test::expect![[r#"
            ✗ Linux 6.1.0 lacks something: no VXLAN | swarmnet needs Linux 5.15 or newer, as Debian 12 and Ubuntu 22.04 have it, and root rights
            ✗ port 2377/tcp is in use by nginx (pid 7) | give this program another port, or stop it
            ! no rule of the firewall names 2377/tcp, which the other servers must reach | ufw allow proto tcp from 10.0.0.0/24 to any port 2377   # the range of your servers
            ✗ port 4789/udp is in use by the VXLAN device flannel.1 | docker swarm init --data-path-port 4790   # another port for the swarm
            ! no rule of the firewall names 4789/udp, which the other servers must reach | ufw allow proto udp from 10.0.0.0/24 to any port 4789   # the range of your servers
            ! wg0 carries packets of 1300 bytes, so containers get 1250 | raise it, if your network carries more: ip link set wg0 mtu BYTES
            ! no program is known to keep the clock right, and certificates depend on it | apt install systemd-timesyncd, if nothing else sets the clock
            ! this machine has a route to 10.0.0.0/8, from which networks of containers get their addresses | choose another range for them: docker swarm init --default-addr-pool 172.20.0.0/14
            ! docker commands reach the Docker Engine, not the swarm | swarmnet docker-socket take, or set DOCKER_HOST=unix:///run/swarmnet/docker.sock for commands about it
        "#]].assert_eq(&told(&facts));
    }

    #[test]
    fn obstacles_to_encryption_are_worth_a_look() {
        let without = told(&MachineFacts { has_wireguard: false, ..facts() });
        assert!(without.starts_with("! the kernel has no WireGuard"), "{without}");
        let holder = Some("consul (pid 7)".to_owned());
        let taken = vec![UsedPort { protocol: Protocol::Udp, port: 7946, holder }];
        let used = told(&MachineFacts { taken, ..facts() });
        assert!(used.contains("in use by consul (pid 7) | set encryption-port"), "{used}");
        let rules = "-P INPUT DROP\n".to_owned();
        assert!(
            told(&MachineFacts { encrypts: true, rules, ..facts() }).contains("names 7946/udp")
        );
    }

    #[test]
    fn forwarding_of_ipv6_is_explained_before_it_begins() {
        let told = told(&MachineFacts { will_forward_ipv6: true, ..facts() });
        assert!(told.contains("IPv6AcceptRA=yes"), "{told}");
    }

    #[test]
    fn the_nftables_backend_of_the_engine_needs_forwarding() {
        let told = told(&MachineFacts { lacks_forwarding: true, ..facts() });
        assert!(told.contains("nftables backend") && told.contains("ip_forward=1"), "{told}");
    }

    #[test]
    fn firewalld_needs_the_zone_of_the_package() {
        let told = |rules: &str| {
            let open = "tcp dport 2377 accept\nudp dport 4789 accept\n";
            told(&MachineFacts {
                rules: format!("table inet firewalld {{\n{open}{rules}"),
                ..facts()
            })
        };
        assert!(told("").starts_with("! firewalld may refuse"), "{}", told(""));
        let own = "\t\tiifname \"swg*\" ip daddr 169.254.1.1 dnat to 10.0.0.1\n";
        assert!(told(own).starts_with("! firewalld may refuse"), "{}", told(own));
        assert_eq!(told("\t\tiifname \"swg*\" goto filter_FWD_swarmnet\n"), "");
    }

    #[test]
    fn options_that_the_kernel_is_built_without_are_named() {
        let missing = MachineFacts { missing_options: vec!["VXLAN", "NFT_NAT"], ..facts() };
        let without = "✗ Linux 6.1.0 is built without CONFIG_VXLAN, CONFIG_NFT_NAT | boot a kernel";
        assert!(told(&missing).starts_with(without), "{}", told(&missing));
        let refused = MachineFacts { kernel: Err("no VXLAN".to_owned()), ..missing };
        assert!(told(&refused).contains("no VXLAN | boot a kernel that has CONFIG_VXLAN, CONFIG"));
    }

    #[test]
    fn an_engine_in_a_swarm_is_not_blamed_for_its_ports() {
        let holder = Some("dockerd (pid 7)".to_owned());
        let taken = vec![UsedPort { protocol: Protocol::Tcp, port: 2377, holder }];
        let told = told(&MachineFacts { engine: EngineState::InSwarm, taken, ..facts() });
        assert!(told.contains("swarm leave --force") && !told.contains("2377"), "{told}");
    }

    #[test]
    fn an_engine_that_stops_its_containers_is_worth_a_look() {
        let engine = EngineState::Ready { version: "26.1".to_owned(), live_restore: false };
        assert!(
            told(&MachineFacts { engine, ..facts() })
                .starts_with("! when the Docker Engine restarts")
        );
    }
}
