//! Host profiles: who reaches whom, and with which source address, on a node with a firewall, NAT or a VPN.

use swarmnet_tests::harness::packages;

use super::facts::Facts;
use super::pair::{CREATE, Pair};
use super::swarm::Swarm;
use crate::firewall::start_whoami;

/// Functions that set the profiles up on the manager's host.
const SCRIPT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/cluster/differential/profiles.sh");
/// Commands of the script, each with a fact that shows its effect on Docker Swarm.
const PROFILES: [(&str, &str); 9] = [
    ("compose", "task to Compose's port = 172."),
    ("snat", "task to outside = 10.20.20.101"),
    ("vpn", "VPN client to service = 100.64.0.2"),
    ("nftables", "private client to service = none"),
    ("nftables_for_docker", "private client to service = 10.20.20.50"),
    ("fail2ban", "public client to service = none"),
    ("fail2ban_ends", "public client to service = 203.0.113.7"),
    ("ufw_docker", "public client to service = none"),
    ("ufw_allows", "public client to service = 203.0.113.7"),
];

pub(super) fn run(pair: &mut Pair) {
    let folders = [("bookworm", "ufw"), ("trixie", "fail2ban"), ("trixie", "docker-compose")]
        .map(|(release, package)| packages::unpacked(release, package));
    let script = format!("PACKAGES={} sh -e {SCRIPT}", folders[0].parent().unwrap().display());
    // Docker ignores the input rules.
    let [_, swarmnet] = &pair.swarms;
    swarmnet.0.set_options("master", "firewall = \"forward\"");
    pair.await_state(|swarm| swarm.sh("docker node ls").ok());
    let options =
        "--network front --constraint node.role==manager -p mode=host,published=8081,target=80";
    pair.prepare(&format!("{CREATE} --name web {options} whoami"));
    pair.await_state(|swarm| swarm.sh("curl -sfm 2 10.20.20.100:8081").ok());
    pair.both(|swarm| {
        for host in ["client", "master"] {
            start_whoami(&swarm.0, host, "", 8090);
            swarm.0.ok(host, &["sh", "-c", &format!("{script} prepare_{host}")]);
        }
    });
    let reach = |swarm: &Swarm| {
        let from = |host| swarm.0.sh(host, &format!("{script} calls_of_{host}")).stdout;
        from("client") + &from("master")
    };
    for (profile, effect) in PROFILES {
        pair.begin_sequence();
        pair.prepare(&format!("{script} {profile}"));
        pair.await_docker(|swarm| reach(swarm).contains(effect));
        pair.compare(|swarm| Facts::default().lines(profile, &reach(swarm)));
    }
}
