//! VIPs and published ports that prefer near tasks.

use std::collections::BTreeSet;

use swarmnet_tests::harness::clients::Client;

use crate::lab::{Lab, SLEEPER, address, wait_for};

#[track_caller]
fn reaches(client: &Client, nodes: &str) {
    wait_for(nodes, || {
        let tasks: BTreeSet<_> = client.connect(40).into_iter().map(|it| it.task).collect();
        tasks.iter().eq(nodes.split(' '))
    });
}

pub(crate) fn prefers_near_tasks_while_there_are_some(lab: &Lab) {
    let update = |options: &str| lab.docker(&format!("service update --detach {options} web"));
    lab.docker("network create -d overlay near");
    lab.create(&format!("--name caller --network near --mode global {SLEEPER}"));
    lab.create(
        "--name web --network near -p 8080:80 --mode global --hostname {{.Node.Hostname}} \
         --constraint node.labels.web!=no --label swarmnet.vip.prefer=local whoami",
    );
    let [without_zone, caller] = ["master", "node01"]
        .map(|host| Client::in_task(lab, host, "caller", &format!("{}:80", lab.vip("web"))));
    let outside = Client::outside(lab, &format!("{}:8080", address("node01")));
    reaches(&caller, "node01");
    let datagram =
        format!("exec 3<>/dev/udp/{}/80; echo >&3; timeout 10 head -n 1 <&3", lab.vip("web"));
    (0..8).for_each(|_| {
        assert_eq!(
            lab.beside("node01", "caller", &["bash", "-c", &datagram]).stdout,
            "Hostname: node01\n"
        )
    });
    reaches(&outside, "master node01 node02");
    let loads = [caller.load(), outside.load()];
    lab.docker("service update --force --update-monitor 1s web");
    lab.docker("node update --label-add zone=a node01");
    update(
        "--label-add swarmnet.vip.prefer=node.labels.zone --label-add swarmnet.publish.prefer=node.labels.zone",
    );
    reaches(&without_zone, "master node01 node02");
    for (change, nodes) in [
        ("add zone=b node02", "node01"),
        ("add zone=a node02", "node01 node02"),
        ("add web=no node01", "node02"),
        ("add web=no node02", "master"),
        ("rm web node02", "node02"),
    ] {
        lab.docker(&format!("node update --label-{change}"));
        [&caller, &outside].iter().for_each(|client| reaches(client, nodes));
    }
    loads
        .into_iter()
        .for_each(|load| load.assert_no_failure("updates, and the end of the near tasks"));
    // The managers still hear the zone's only task.
    lab.lab_ok(&["cut", "node01", "node02"]);
    reaches(&outside, "master");
    lab.lab_ok(&["heal"]);
    lab.docker("node update --label-rm zone --label-rm web node01");
    lab.docker("node update --label-rm zone node02");
}
