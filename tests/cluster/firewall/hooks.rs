//! Hooks on the way of the host's own packets, which a node has only in the states that need them.

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

use swarmnet_tests::harness::engine::Engine;

use super::run;
use crate::lab::{Lab, address, assert_contains, wait_for};

/// Returns the filter chains of swarmnet that see the host's own packets, and the word `egress` for the program there.
fn hooks(lab: &Lab) -> String {
    let chains = "nft list table ip swarmnet | sed -n 's/.*type filter hook \\([a-z]*\\).*/\\1/p' | grep -v forward";
    let program = "(ls /sys/fs/bpf/swarmnet/*/links/egress; tc filter show dev eth0 egress) | grep -q uplink && echo egress";
    lab.sh("node01", &format!("({chains}; {program}) | xargs")).stdout.trim().to_owned()
}

/// Runs a check in a new swarm. A shared lab may have the egress program, which stays attached
/// after an earlier case has removed its UDP ports or firewall rules.
fn in_new_lab(engine: Engine, name: &str, check: fn(&Lab)) {
    let lab = Lab::on_engine(engine, name, &[]);
    lab.form();
    check(&lab);
    lab.stop();
}

pub(crate) fn follow_the_state_of_the_node(engine: Engine) {
    in_new_lab(engine, "hooks", check_each_state);
}

fn check_each_state(lab: &Lab) {
    let after = |line: &str, wanted: &str| {
        lab.ok("node01", &["bash", "-ec", line]);
        wait_for(&format!("the hooks {wanted:?} after {line}"), || hooks(lab) == wanted);
        lab.await_page("client", "http://node01:8080/");
    };
    lab.create("--name who --constraint node.hostname==node01 -p 8080:80 whoami");
    after("nft list table ip swarmnet", "");
    after("docker run -d --name guest whoami", "input");
    after("docker rm -f guest", "");
    let fill = "sysctl -w net.netfilter.nf_conntrack_udp_timeout=600
        ip link add fill up arp off type veth peer fill-peer
        ip link set fill-peer up
        ip address add 198.51.100.1/24 dev fill
        iptables -t nat -A POSTROUTING -o fill -j MASQUERADE
        for n in $(seq $(($(sysctl -n net.netfilter.nf_conntrack_max) * 3 / 10))); do echo > /dev/udp/198.51.100.2/$((n % 5000 + 10000)); done";
    after(fill, "input prerouting output");
    lab.docker("service update --detach --publish-add 8080:80/udp who");
    // Masqueraded entries leave conntrack with their interface.
    after("ip link delete fill", "egress");
    after(
        "iptables -I DOCKER-USER -s 192.0.2.1 -j DROP",
        "postrouting input prerouting output egress",
    );
}

pub(crate) fn keep_the_source_of_the_tunnel(engine: Engine) {
    in_new_lab(engine, "snat", check_source_of_the_tunnel);
}

/// Other nodes would drop the frames of a node whose masquerading has given them another source.
fn check_source_of_the_tunnel(lab: &Lab) {
    const OTHER: &str = "10.20.20.111";
    run(lab, "node01", &format!("ip address add {OTHER}/24 dev eth0"));
    run(
        lab,
        "node01",
        &format!(
            "iptables -t nat -A POSTROUTING -p udp -s {} -j SNAT --to {OTHER}",
            address("node01")
        ),
    );
    lab.form();
    lab.set_options("node01", "encapsulation = \"kernel\"");
    lab.create("--name who --constraint node.hostname==node02 -p 8080:80 whoami");
    lab.await_page("client", "http://node01:8080/");
    assert_eq!(hooks(lab), "");
    (0..20).for_each(|_| assert_contains(&lab.curl("client", "http://node01:8080/"), "Hostname"));
    lab.ok("master", &["swarmnet", "status", "--wait", "20"]);
}

pub(crate) fn guard_the_tunnel_before_a_bridge_port_is_seen(engine: Engine) {
    in_new_lab(engine, "guard", check_guard_of_the_tunnel);
}

/// A bridge gets its first port while the daemon hangs, so there is no chain `input`.
fn check_guard_of_the_tunnel(lab: &Lab) {
    const GUEST: &str = "ip netns add guest
        ip link add guest up master docker0 type veth peer eth0 netns guest
        ip -n guest link set eth0 up
        ip -n guest address add 172.17.0.99/16 dev eth0
        ip -n guest neighbour add 172.17.0.1 lladdr ff:ff:ff:ff:ff:ff dev eth0
        nft 'table ip seen { chain seen { type filter hook input priority 9;
            iifname docker0 udp dport 4789 counter; iifname docker0 udp dport 4790 counter; }; }'";
    const SEND: &str = "ip netns exec guest bash -c 'for port in 4789 4790; do echo > /dev/udp/172.17.0.1/$port; done'";
    wait_for("the table", || lab.sh("node01", "nft list table ip swarmnet").ok());
    let daemon = Pid::from_raw(lab.daemon_pid("node01").try_into().unwrap());
    kill(daemon, Signal::SIGSTOP).unwrap();
    lab.ok("node01", &["sh", "-ec", GUEST]);
    let seen = || lab.ok("node01", &["sh", "-ec", &format!("{SEND}; nft list table ip seen")]);
    wait_for("a datagram to another port", || !seen().contains("4790 counter packets 0"));
    assert_eq!(hooks(lab), "");
    assert_contains(&seen(), "4789 counter packets 0");
    kill(daemon, Signal::SIGCONT).unwrap();
}
