//! Task to task with network policy at both ends, against the same path without, and against the same rules in
//! nftables over a bridge with VXLAN; then once more with a thousand services of ten rules each.

use swarmnet_tests::harness::lab::Lab;
use swarmnet_tests::harness::place::Place;
use swarmnet_tests::harness::probe::Probe;

use crate::overlay::tasks;
use crate::path::{Path, compare_first};
use crate::peers::{run_nft, static_overlay};
use crate::report::Row;

const SERVICES: usize = 1_000;
const RULES: usize = 10;

pub(crate) fn measure(lab: &Lab) -> Vec<Row> {
    let (mut open, mut nft) = (tasks(lab), static_overlay(lab));
    (open.name, nft.name) = ("no policy", "nftables");
    let paths = [protected(lab), open, nft];
    load_nft(&paths[2], 0);
    let mut rows = compare_first(&paths, "1 rule");
    more_rules(lab);
    load_nft(&paths[2], SERVICES * RULES);
    rows.extend(compare_first(&paths, "10,000 rules"));
    rows
}

fn create(lab: &Lab, name: &str, host: &str, allow: &str) {
    lab.create(&format!("--name {name} --network bench --constraint node.hostname=={host} --label swarmnet.policy.allow={allow} whoami"));
}

fn protected(lab: &Lab) -> Path<'_> {
    create(lab, "caller", "node01", "none");
    create(lab, "callee", "node02", "caller:7000");
    let (client, server) =
        (Place::container(lab, "node01", "caller"), Place::container(lab, "node02", "callee"));
    let address = server.address("eth0");
    client.sh(&format!("curl -sv -m 5 {address} 2>&1 | grep refused"));
    Path::new("policy", client, server, &address)
}

/// Creates the services without tasks. A node has only the rules of its own tasks, so ten tasks bring as many
/// rules to the callee's node as if all services ran there.
fn more_rules(lab: &Lab) {
    let network = lab.docker("network inspect bench --format {{.Id}}");
    let callers: Vec<_> = (0..RULES).map(|n| format!("bench-vip-{n}:7000")).collect();
    let (count, label) =
        (SERVICES.to_string(), format!("swarmnet.policy.allow={}", callers.join(",")));
    let mut probe = Probe::start(lab, "master", &["create", &count, network.trim(), &label]);
    probe.go();
    assert_eq!(probe.finding().0, count);
    (0..RULES).for_each(|n| {
        create(lab, &format!("rules{n}"), "node02", &format!("bench-vip-{n}:1-{SERVICES}"))
    });
}

/// Filters the input of both ends statefully, with the allowed callers in a set.
fn load_nft(path: &Path<'_>, others: usize) {
    let others: String =
        (0..others).map(|n| format!(", 10.97.{}.{} . 7000", n / 250, n % 250)).collect();
    let script = format!(
        "table ip bench
delete table ip bench
table ip bench {{
    set callers {{ type ipv4_addr . inet_service; elements = {{ {} . 7000{others} }}; }}
    chain input {{ type filter hook input priority 0; policy drop;
        ct state established,related accept
        ip saddr . tcp dport @callers accept
    }}
}}
",
        path.client.address("eth0")
    );
    for end in [&path.client, &path.server] {
        run_nft(end, &script);
    }
}
