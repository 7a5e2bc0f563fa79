//! Source addresses without a daemon, without firewall rules, and after a reboot.

use swarmnet_tests::harness::firewall::Flushed;

use super::outside::{Caller, Outside, url};
use super::{Address, FIRST, LABEL, OPTION, SECOND, create_caller, has_task, run};
use crate::lab::{CLIENT, Lab, address, wait_for};

/// Rules of an operator who masquerades everything, before all usual NAT chains.
const MASQUERADE_ALL: &str = "nft 'add table ip own
    add chain ip own out { type nat hook postrouting priority -150; }
    add rule ip own out oifname eth0 masquerade'";

pub(crate) fn outlasts_the_daemon_and_a_reboot(lab: &Lab) {
    lab.form();
    let outside = Outside::start(lab);
    let _address = Address::add(lab, "node01", FIRST, "eth0");
    run(lab, "node01", MASQUERADE_ALL);
    create_caller(lab, &format!("--name mail --label {LABEL}={FIRST}"));
    let mail = Caller { lab, host: "node01", service: "mail" };
    let flow = mail.open_flow();

    lab.lab_ok(&["kill", "node01", "daemon"]);
    assert_eq!(mail.seen().as_deref(), Some(FIRST));
    assert_eq!(flow.seen().as_deref(), Some(FIRST));
    outside.assert_sources(&[FIRST]);

    // As `systemctl reload nftables` does.
    let flushed = Flushed::new(lab, "node01");
    run(lab, "node01", MASQUERADE_ALL);
    assert_eq!((mail.seen(), flow.seen()), (None, None));
    outside.assert_sources(&[]);
    drop(flushed);

    // Without a manager, the daemon has only its own files.
    lab.lab_ok(&["cut", "node01", "master"]);
    lab.lab_ok(&["start", "node01", "daemon"]);
    mail.await_source(CLIENT, FIRST);
    flow.await_source(FIRST);
    outside.assert_sources(&[FIRST]);
    lab.lab_ok(&["heal"]);
    drop(flow);
    no_packet_precedes_the_address_after_a_reboot(lab, &outside);
}

fn no_packet_precedes_the_address_after_a_reboot(lab: &Lab, outside: &Outside<'_>) {
    lab.docker(&format!(
        "network create --driver overlay --attachable --opt {OPTION}={SECOND} out"
    ));
    let _lost_at_boot = Address::add(lab, "node01", SECOND, "eth0");
    let calls = format!("while :; do timeout 1 wget -qO- {}; sleep 0.2; done", url(CLIENT));
    let container =
        format!("docker run -d --name app --restart always --network out busybox sh -c '{calls}'");
    wait_for("a standalone container", || lab.sh("node01", &container).ok());
    wait_for("its calls", || outside.take_sources().contains(SECOND));
    // The stored view lags behind.
    wait_for("its item in the stored view", || {
        lab.sh("node01", r#"grep -q '"task_name":"app"' /var/lib/swarmnet/agent/view.json"#).ok()
    });

    lab.lab_ok(&["stop", "node01", "host"]);
    lab.lab_ok(&["stop", "master", "daemon"]);
    lab.lab_ok(&["start", "node01", "host"]);
    let ping = format!("docker exec app ping -c 1 -W 1 {}", address("node01"));
    wait_for("the container after the boot", || lab.sh("node01", &ping).ok());
    outside
        .take_sources()
        .iter()
        .for_each(|source| assert!([FIRST, SECOND].contains(&&**source), "{source}"));
    let _second = Address::add(lab, "node01", SECOND, "eth0");
    wait_for("its calls after the boot", || {
        let sources = outside.take_sources();
        assert!(sources.iter().all(|source| source == SECOND), "{sources:?}");
        !sources.is_empty()
    });
    run(lab, "node01", "docker kill app");

    lab.lab_ok(&["start", "master", "daemon"]);
    let _first = Address::add(lab, "node01", FIRST, "eth0");
    wait_for("a new task", || has_task(lab, "node01", "mail"));
    Caller { lab, host: "node01", service: "mail" }.await_source(CLIENT, FIRST);
    let sources = outside.take_sources();
    assert!(sources.iter().all(|source| [FIRST, SECOND].contains(&&**source)), "{sources:?}");
}
