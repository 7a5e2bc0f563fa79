//! Nodes of an earlier release and of this one choose one holder together.

use std::time::Duration;

use swarmnet_tests::harness::clients::Client;
use swarmnet_tests::harness::engine::Engine;
use swarmnet_tests::harness::floating::{holder, holders};

use super::{ADDRESS, LABEL, PORT, await_status, create, move_to, others, wait_until_healthy};
use crate::lab::{HOSTS, assert_contains, wait_for, within};
use crate::support::releases::{Installation, Release, current_program};

pub(crate) fn keeps_one_holder(engine: Engine, release: Release) {
    let installation = Installation::of(&release.program());
    let lab = &installation.start_swarm(engine, &release.lab_name("holders"), &[]);
    create(lab, ADDRESS, "--constraint node.hostname==master");
    move_to(lab, "node01", &[ADDRESS]);
    installation.replace(&current_program());

    let (client, upgrade) = (Client::outside(lab, PORT), |host| {
        lab.restart_daemon(host);
        wait_until_healthy(lab);
    });
    let load = client.load();
    ["master", "node01"].into_iter().for_each(upgrade);
    assert_eq!(holders(lab, &HOSTS, ADDRESS), ["node01"]);
    ["node02", "node01"].into_iter().for_each(|host| move_to(lab, host, &[ADDRESS]));
    load.assert_no_failure("upgrades, and handovers between both releases");
    if release == Release::Early0_3 {
        let in_host_mode = format!(
            "service create -p mode=host,published=81,target=80 --label {LABEL}={ADDRESS} whoami"
        );
        assert_contains(&lab.refused("master", &in_host_mode), "upgrade node02");
    }

    for failing in ["node01", "node02"] {
        move_to(lab, failing, &[ADDRESS]);
        let mut open = client.connect(10);
        // Early 0.3 copies connections five times a second.
        assert!(!within(Duration::from_secs(3), || holders(lab, &HOSTS, ADDRESS) != [failing]));
        lab.lab_ok(&["pause", failing, "host"]);
        let next = holder(lab, &others(failing), ADDRESS);
        open.iter_mut().for_each(|it| assert_eq!(it.request().unwrap(), "master"));
        lab.lab_ok(&["resume", failing, "host"]);
        wait_for("one holder", || holders(lab, &HOSTS, ADDRESS) == [next]);
        wait_until_healthy(lab);
    }
    upgrade("node02");
    move_to(lab, "node02", &[ADDRESS]);
    await_status(lab, "master, node01");
    lab.stop();
}
