//! Nodes of the last release and of this one choose one holder together.

use std::time::Duration;

use swarmnet_tests::harness::clients::Client;
use swarmnet_tests::harness::engine::Engine;
use swarmnet_tests::harness::floating::{holder, holders};

use super::{ADDRESS, PORT, await_status, create, move_to, others, wait_until_healthy};
use crate::lab::{HOSTS, wait_for, within};
use crate::support::releases::{Installation, current_program};

pub(crate) fn keeps_one_holder(engine: Engine) {
    let installation = Installation::of_last_release();
    let lab = &installation.start_swarm(engine, "holders", &[]);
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

    for failing in ["node01", "node02"] {
        move_to(lab, failing, &[ADDRESS]);
        let mut open = client.connect(10);
        // Meanwhile, the standbys get copies of the connections.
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
