//! Labels that shape containers and their addresses.

use std::collections::BTreeSet;

use super::example::{await_task, deploy, inside, node, nodes, update};
use crate::lab::{HOSTS, Lab, SLEEPER, assert_contains, wait_for};

const SLEEPING: &str = "busybox\n    command: sleep 100000\n    stop_signal: KILL";

pub(crate) fn give_devices_and_privileges(lab: &Lab) {
    lab.form();
    // The hosts share `/dev`; only a mount below is a host's own.
    let stick = [("koenkk/zigbee2mqtt", SLEEPING), ("/dev/ttyACM0", "/dev/shm/stick:/dev/ttyACM0")];
    deploy(lab, "devices.yml", &stick);
    await_task(
        lab,
        "shop_zigbee",
        "missing device on 3 nodes): device /dev/shm/stick is not on master, node01, node02",
    );
    let global = "--name every --mode global --label swarmnet.devices=/dev/shm/stick:/dev/stick";
    lab.docker(&format!("service create --detach {global} {SLEEPER}"));
    lab.ok("node02", &["sh", "-c", "mount -t tmpfs stick /dev/shm && mknod /dev/shm/stick c 1 5"]);
    assert_eq!(node(lab, "shop_zigbee"), "node02");
    assert_eq!(node(lab, "every"), "node02");
    assert_eq!(lab.docker("service ls --filter name=every --format {{.Replicas}}").trim(), "1/1");
    assert_eq!(inside(lab, "shop_zigbee", "head -c 3 /dev/ttyACM0 | wc -c").trim(), "3");
    assert_contains(&inside(lab, "shop_zigbee", "grep /dev/shm /proc/mounts"), "size=1048576k");
    let mounts = "mount -t tmpfs none /etc 2>/dev/null && echo mounted; true";
    assert_eq!(inside(lab, "shop_zigbee", mounts), "");
    update(lab, "shop_zigbee", "--label-add swarmnet.privileged=true --label-rm swarmnet.devices");
    assert_eq!(inside(lab, "shop_zigbee", mounts).trim(), "mounted");
    lab.ok("node02", &["umount", "--lazy", "/dev/shm"]);
    wait_for("no task without its device", || nodes(lab, "every").is_empty());

    let typed = lab.refused("master", "service create --label swarmnet.gpu=all nginx");
    assert_contains(
        &typed,
        "label swarmnet.gpu: unknown on a service; did you mean swarmnet.gpus?",
    );
    let wrong = lab.refused("master", "service create --label swarmnet.shm-size=much nginx");
    assert_contains(&wrong, "label swarmnet.shm-size: \"much\" is not a size");
}

pub(crate) fn keep_clients_and_addresses(lab: &Lab) {
    lab.form();
    deploy(lab, "addresses.yml", &[("traefik/whoami", "whoami")]);
    wait_for("three tasks", || nodes(lab, "shop_app").len() == 3);
    let containers = || {
        let ask = |host: &&str| lab.curl("client", &format!("http://{host}:8150/"));
        let answers = HOSTS.iter().cycle().take(12).map(ask);
        answers
            .map(|text| text.lines().next().unwrap_or_default().to_owned())
            .collect::<BTreeSet<_>>()
    };
    let is_one = |names: BTreeSet<String>| {
        names.len() == 1 && names.iter().all(|it| it.contains("Hostname"))
    };
    wait_for("one container through all nodes", || is_one(containers()));
    assert!(is_one(containers()));
    lab.docker("service update --detach --label-rm swarmnet.publish.sticky shop_app");
    wait_for("several containers", || containers().len() > 1);

    lab.create(&format!(
        "--name asker --network shop_back --constraint node.hostname==master {SLEEPER}"
    ));
    let reaches = |address: &str| {
        let ask = format!("timeout 3 wget -qO- http://{address}/; true");
        wait_for(address, || inside(lab, "asker", &ask).contains("Hostname"));
    };
    assert_contains(&lab.vip("shop_app"), "10.0.95.200");
    reaches("10.0.95.200");
    lab.docker("service update --detach --label-add swarmnet.address.back=10.0.95.201 shop_app");
    reaches("10.0.95.201");

    let own =
        "--name own --network shop_back --endpoint-mode dnsrr --label swarmnet.address.shop_back";
    let taken = lab.refused("master", &format!("service create {own}=10.0.95.201 whoami"));
    assert_contains(&taken, "10.0.95.201 is in use by service shop_app");
    lab.create(&format!("{own}=10.0.95.202 --constraint node.hostname==node01 whoami"));
    reaches("10.0.95.202");
    update(
        lab,
        "own",
        "--constraint-rm node.hostname==node01 --constraint-add node.hostname==node02",
    );
    assert_eq!(lab.address_in("node02", "own", "eth0").to_string(), "10.0.95.202");
    reaches("10.0.95.202");
}
