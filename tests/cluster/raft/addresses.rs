//! A manager's new address that does not directly replace the old one.

use crate::lab::{HOSTS, Lab, assert_contains, wait_for};

/// Runs commands on the manager's host, and gives it its default route again.
fn reconfigure(lab: &Lab, commands: &str) {
    let line = format!("set -e; {commands}; ip route replace default via 10.20.20.1");
    let ran = lab.sh("master", &line);
    assert!(ran.ok(), "{line}: {}", ran.text());
}

/// Waits until the workers have found the manager at an address, and reach its task.
fn await_manager_at(lab: &Lab, addr: &str) {
    let ask = "docker node inspect -f '{{.Status.Addr}} {{.ManagerStatus.Addr}}' master";
    let expected = format!("{addr} {addr}:2377");
    wait_for(&expected, || lab.sh("master", ask).stdout.trim() == expected);
    wait_for("three ready nodes", || lab.ready_nodes() == HOSTS.len());
    lab.await_page("client", "http://10.20.20.120:8095/");
}

pub(crate) fn are_followed_or_reported(lab: &Lab) {
    lab.form();
    lab.create("--name moved --constraint node.hostname==master --publish 8095:80 whoami");
    let tasks = lab.task_ids("moved");

    // The new address is added first.
    reconfigure(
        lab,
        "sysctl -q net.ipv4.conf.eth0.promote_secondaries=1; ip addr add 10.20.20.101/24 dev eth0",
    );
    wait_for("the daemon has seen both addresses", || {
        lab.sh("master", "grep -qF 10.20.20.101 /var/lib/swarmnet/node.json").ok()
    });
    reconfigure(lab, "ip addr del 10.20.20.100/24 dev eth0");
    await_manager_at(lab, "10.20.20.101");

    // The next one is on a new bridge.
    reconfigure(
        lab,
        "ip link add br9 type bridge; ip -4 addr flush dev eth0; ip link set eth0 master br9; \
         ip addr add 10.20.20.102/24 dev br9; ip link set br9 up",
    );
    await_manager_at(lab, "10.20.20.102");

    // The interface gets another name while the daemon is stopped.
    lab.lab_ok(&["stop", "master", "daemon"]);
    reconfigure(
        lab,
        "ip link del br9; ip link set eth0 down; ip link set eth0 name ens18; \
         ip addr add 10.20.20.103/24 dev ens18; ip link set ens18 up",
    );
    lab.lab_ok(&["start", "master", "daemon"]);
    await_manager_at(lab, "10.20.20.103");
    assert_eq!(lab.task_ids("moved"), tasks, "no task was touched");

    // Two addresses appear together, so the user has to choose.
    reconfigure(
        lab,
        "ip link set ens18 down; ip -4 addr flush dev ens18; ip link set ens18 name eth0; \
         ip addr add 10.20.20.100/24 dev eth0; ip addr add 10.20.20.104/24 dev eth0; \
         ip link set eth0 up",
    );
    let status = || lab.sh("master", "swarmnet status").text();
    let command = "swarmnet daemon --replace-addr 10.20.20.103 10.20.20.100";
    wait_for("the command in the status", || status().contains(command));
    assert_contains(&status(), "10.20.20.100 on eth0, 10.20.20.104 on eth0");
    let said = status();
    assert!(said.lines().next().is_some_and(|line| line.ends_with("[address-gone]")), "{said}");
    assert!(!said.contains("--force-new-cluster"), "{said}");
    reconfigure(lab, command);
    lab.lab_ok(&["stop", "master", "daemon"]);
    lab.lab_ok(&["start", "master", "daemon"]);
    await_manager_at(lab, "10.20.20.100");
    assert!(!status().contains("address-gone"));
}
