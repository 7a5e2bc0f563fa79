//! Tasks on an overlay network, on different nodes.

use crate::lab::{Lab, SLEEPER, assert_contains, wait_for};

/// Runs a shell line in the container of a service's task on a node.
pub(crate) fn inside(lab: &Lab, node: &str, service: &str, line: &str) -> String {
    match &lab.containers_of(node, service)[..] {
        [container] => lab.exec(node, &container.id, &["sh", "-c", line]).text(),
        containers => format!("error: {} containers", containers.len()),
    }
}

fn pair(lab: &Lab) {
    lab.docker("network create --driver overlay back");
    lab.create("--name server --network back --constraint node.hostname==node01 whoami");
    lab.create(&format!(
        "--name caller --network back --constraint node.hostname==node02 {SLEEPER}"
    ));
}

pub(crate) fn address_of(lab: &Lab, service: &str) -> String {
    let [address] = lab.task_addresses(service).try_into().expect("one task");
    address
}

pub(crate) fn tasks_talk_over_an_overlay(lab: &Lab) {
    lab.form();
    pair(lab);
    let server = address_of(lab, "server");
    let caller = address_of(lab, "caller");
    let ping = inside(lab, "node02", "caller", &format!("ping -c 2 -W 2 {server}"));
    assert_contains(&ping, "2 packets received");
    let page = inside(lab, "node02", "caller", &format!("timeout 5 wget -q -O - http://{server}/"));
    assert_contains(&page, &caller);
    let shown = lab.docker("network inspect back --format {{.Driver}}:{{.Scope}}");
    assert_eq!(shown.trim(), "overlay:swarm");
    assert_contains(&lab.refused("master", "network rm back"), "is in use by service");
    remove(lab);
}

fn remove(lab: &Lab) {
    for service in ["server", "caller"] {
        lab.docker(&format!("service rm {service}"));
    }
    wait_for("the network can be removed", || {
        lab.on("master", &["docker", "network", "rm", "back"]).ok()
    });
}

/// Whether a page of the other node comes in by the VXLAN device, not from the uplink at once.
fn comes_by_device(lab: &Lab, server: &str) -> bool {
    takes_device(lab, server, "rx_packets")
}

/// True if a request to the other node changes a counter of the VXLAN device.
fn takes_device(lab: &Lab, server: &str, counter: &str) -> bool {
    let packets = || {
        lab.ok("node02", &["cat", &format!("/sys/class/net/swn-vx/statistics/{counter}")])
            .trim()
            .parse::<u64>()
            .unwrap()
    };
    let before = packets();
    let line = format!("timeout 5 wget -q -O - http://{server}/");
    assert_contains(&inside(lab, "node02", "caller", &line), "Hostname");
    // The probe of the other node always takes the device.
    packets() > before + 1
}

fn an_incoming_policy_selects_the_device(lab: &Lab, server: &str) {
    wait_for("frames from the uplink", || !comes_by_device(lab, server));
    // About others; but only the host's stack knows that.
    let policy =
        "ip xfrm policy add dir in src 192.0.2.1 dst 192.0.2.2 tmpl proto esp mode transport";
    assert!(lab.sh("node02", policy).ok());
    wait_for("frames by the device", || comes_by_device(lab, server));
    assert!(lab.sh("node02", "ip xfrm policy flush").ok());
    wait_for("frames from the uplink again", || !comes_by_device(lab, server));
    wait_for("frames to the uplink", || !takes_device(lab, server, "tx_packets"));
}

pub(crate) fn ipsec_policies_are_asked(lab: &Lab) {
    lab.form();
    pair(lab);
    let server = address_of(lab, "server");
    // The probes of direct routing would change the counters of the device.
    lab.with_direct_routing(false, || an_incoming_policy_selects_the_device(lab, &server));
    let policy = "ip xfrm policy add dir out dst 10.20.20.110 tmpl proto esp mode transport";
    assert!(lab.sh("node02", policy).ok());
    let answers = || lab.beside("node02", "caller", &["ping", "-c", "1", "-W", "2", &server]).ok();
    wait_for("no packet without a key", || !answers());
    assert!(lab.sh("node02", "ip xfrm policy flush").ok());
    wait_for("packets without the policy", answers);
    remove(lab);
}

pub(crate) fn tasks_reach_a_vip(lab: &Lab) {
    lab.form();
    pair(lab);
    let vip = lab.vip("server");
    let page = inside(lab, "node02", "caller", &format!("timeout 5 wget -q -O - http://{vip}/"));
    assert_contains(&page, "Hostname");
    let ping = inside(lab, "node02", "caller", &format!("ping -c 2 -W 2 {vip}"));
    assert_contains(&ping, "2 packets received");
}
