//! Settings of a new swarm, and servers that leave: in a swarm of its own, which ends with the case.

use super::listener::Listener;
use super::{beside, docker, leave_all, reaches};
use crate::lab::{Lab, SLEEPER, address, assert_contains, wait_for};

pub(crate) fn shows_its_settings(lab: &Lab) {
    leave_all(lab);
    wrong_settings_start_none(lab);
    zeros_stand_for_the_defaults(lab);
    another_ingress_network_has_its_own_subnet(lab);
    lab.docker("swarm leave --force");
    lab.docker(
        "swarm init --advertise-addr eth0 --default-addr-pool-mask-length 26 --data-path-port 4790",
    );
    assert_eq!(settings(lab), "4790/26", "kept without a pool, too");
    nothing_of_a_join_is_readable(lab);
    packets_take_the_chosen_port(lab);
    who_leaves_keeps_containers_and_local_networks(lab);
    docker(lab, "master", "rm -f m1");
    lab.docker("swarm leave --force");
}

fn state(lab: &Lab, host: &str) -> String {
    docker(lab, host, "info -f {{.Swarm.LocalNodeState}}")
}

fn settings(lab: &Lab) -> String {
    docker(lab, "master", "info -f {{.Swarm.Cluster.DataPathPort}}/{{.Swarm.Cluster.SubnetSize}}")
}

fn wrong_settings_start_none(lab: &Lab) {
    let low = lab.refused("master", "swarm init --data-path-port 80");
    assert_contains(&low, "is not in valid range (1024-49151) : 80");
    let pool = r#""DefaultAddrPool": ["10.50.0.0/16"]"#;
    for setting in [r#""DataPathPort": 80"#, &format!(r#"{pool}, "SubnetSize": 30"#)] {
        let body = format!(r#"{{"ListenAddr": "0.0.0.0:2377", {setting}}}"#);
        let (status, text) = lab.api("master", "POST /swarm/init", &body);
        assert_eq!(status, 400, "{setting}: {text}");
    }
    assert_eq!(state(lab, "master"), "inactive");
}

fn zeros_stand_for_the_defaults(lab: &Lab) {
    let zeros = "--data-path-port 0 --default-addr-pool-mask-length 0";
    lab.docker(&format!(
        "swarm init --advertise-addr eth0 --default-addr-pool 10.50.0.0/16 {zeros}"
    ));
    assert_eq!(settings(lab), "4789/24");
    assert_contains(&lab.docker("info"), "Data Path Port: 4789");
    assert_contains(&lab.docker("network inspect ingress"), "\"10.50.0.0/24\"");
}

fn another_ingress_network_has_its_own_subnet(lab: &Lab) {
    assert!(lab.sh("master", "echo y | docker network rm ingress").ok());
    let service = r#"{"Name": "w", "TaskTemplate": {"ContainerSpec": {"Image": "whoami"}},
                      "EndpointSpec": {"Ports": [{"TargetPort": 80}]}}"#;
    let (status, text) = lab.api("master", "POST /services/create", service);
    assert_eq!(status, 400, "{text}");
    assert_contains(&text, "no ingress network is present");
    let subnet = "--subnet 10.69.0.0/24 --gateway 10.69.0.9";
    lab.docker(&format!("network create --ingress -d overlay {subnet} own"));
    let shown = lab.docker("network inspect own");
    assert_contains(&shown, "\"Subnet\": \"10.69.0.0/24\"");
    assert_contains(&shown, "\"Gateway\": \"10.69.0.9\"");
}

fn nothing_of_a_join_is_readable(lab: &Lab) {
    let token = lab.docker("swarm join-token --quiet worker");
    let join = format!("swarm join --token {} {}", token.trim(), address("master"));
    let other = lab.refused("node01", &join.replace("join ", "join --data-path-addr fd00::1 "));
    assert_contains(&other, "data path address must be");
    assert_eq!(state(lab, "node01"), "inactive");
    let listener = Listener::start(lab, "master", "2377", "node01");
    docker(lab, "node01", &join);
    wait_for("two ready nodes", || lab.ready_nodes() == 2);
    docker(lab, "node01", "swarm leave");
    wait_for("one ready node", || lab.ready_nodes() == 1);
    let (heard, clear) = listener.heard();
    assert!(heard > 10 && clear == 0, "{clear} of {heard} frames name the node");
    docker(lab, "node01", &join);
    let info = docker(lab, "node01", "info");
    assert_contains(&info, "Swarm: active");
    assert!(!info.contains("Data Path Port") && !info.contains("Address Pool"), "{info}");
}

fn packets_take_the_chosen_port(lab: &Lab) {
    let count = |port: &str| format!("udp dport {port} counter comment \"{port}\";");
    let rules = [count("4789"), count("4790")].concat();
    let chain =
        format!("chain out {{ type filter hook ingress device node01 priority filter; {rules} }};");
    lab.switch_nft(&format!("table netdev watch {{ {chain} }}"));
    lab.docker("network create -d overlay --attachable common");
    docker(lab, "master", &format!("run -d --name m1 --network common {SLEEPER}"));
    docker(lab, "node01", "network create --attachable home");
    for name in ["l1", "l2"] {
        docker(lab, "node01", &format!("run -d --name {name} --network home {SLEEPER}"));
    }
    docker(lab, "node01", "network connect common l1");
    reaches(lab, "node01", "l1", "m1");
    let counters = lab.switch_nft("list table netdev watch");
    lab.switch_nft("delete table netdev watch");
    let line = |port: &str| {
        let end = format!("comment \"{port}\"");
        counters.lines().find(|line| line.contains(&end)).unwrap().to_owned()
    };
    assert_contains(&line("4789"), "packets 0 ");
    assert!(!line("4790").contains("packets 0 "), "{counters}");
}

fn who_leaves_keeps_containers_and_local_networks(lab: &Lab) {
    live_restore_can_be_turned_on(lab);
    docker(lab, "node01", "swarm leave");
    assert_eq!(state(lab, "node01"), "inactive");
    let listed = docker(lab, "node01", "network ls --format {{.Name}}:{{.Scope}}");
    assert!(!listed.contains(":swarm") && listed.contains("home:local"), "{listed}");
    wait_for("the container is off the swarm's network", || {
        !beside(lab, "node01", "l1", &["ip", "addr"]).stdout.contains("inet 10.0.")
    });
    reaches(lab, "node01", "l1", "l2");
    docker(lab, "node01", "rm -f l1 l2");
    docker(lab, "node01", "network rm home");
}

fn live_restore_can_be_turned_on(lab: &Lab) {
    let reload = "kill -HUP $(cat /run/docker.pid)";
    let turn_on = "sed -i '1s/{/{\"live-restore\": true,/' /etc/docker/daemon.json";
    let is_on = || docker(lab, "node01", "info -f {{.LiveRestoreEnabled}}") == "true";
    assert!(lab.sh("node01", &format!("{turn_on} && {reload}")).ok());
    wait_for("live-restore", is_on);
    assert_eq!(state(lab, "node01"), "active");
    // The engine keeps a setting that the file no longer has.
    let turn_off =
        "sed -i 's/\"live-restore\": true/\"live-restore\": false/' /etc/docker/daemon.json";
    assert!(lab.sh("node01", &format!("{turn_off} && {reload}")).ok());
    wait_for("no live-restore", || !is_on());
    lab.ok("node01", &["sed", "-i", "s/\"live-restore\": false,//", "/etc/docker/daemon.json"]);
}
