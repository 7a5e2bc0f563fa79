//! Networks after a killed daemon, a missing tunnel, a cut between servers and an upgrade.

use std::time::Duration;

use swarmnet_tests::harness::engine::Engine;
use swarmnet_tests::harness::variant::last_release;

use super::{all_paths_work, create_all, create_on_every_server, remove_networks};
use crate::lab::{HOSTS, Lab, SLEEPER, assert_contains, wait_for};
use crate::services::updates::assert_lost_nothing;
use crate::support::releases::{Installation, await_takeover, current_program};
use crate::support::vip_client::{Client, call, container};

/// Longer than the 300 s after which a bridge of Linux forgets an address.
const SILENCE: Duration = Duration::from_secs(310);

pub(crate) fn after_faults(lab: &Lab) {
    create_on_every_server(lab);
    a_vni_is_used_again(lab);
    a_server_without_a_tunnel_takes_no_task_and_recovers(lab);
}

/// A network is replaced by another with the same VNI while the daemon of node02 is dead.
pub(super) fn a_vni_is_used_again(lab: &Lab) {
    let create = |name: &str| {
        let vni = "-o com.docker.network.driver.overlay.vxlanid_list=7810";
        wait_for("a free VNI", || {
            lab.sh("master", &format!("docker network create -d overlay {vni} {name}")).ok()
        });
        create_all(lab, &[&format!("--name {name} --mode global --network {name} whoami")]);
    };
    create("before");
    lab.lab_ok(&["kill", "node02", "daemon"]);
    lab.docker("service rm before");
    remove_networks(lab, "before");
    lab.lab_ok(&["start", "node02", "daemon"]);
    wait_for("three ready nodes", || lab.ready_nodes() == 3);
    create("after");
    let to = format!("{} 80", lab.address_in("node02", "after", "eth0"));
    wait_for("an answer", || {
        call(lab, "node01", "after", &to) == container(lab, "node02", "after")
    });
    lab.docker("service rm after");
    remove_networks(lab, "after");
}

/// Another VXLAN device has the port, so the kernel refuses the tunnel, as a kernel without VXLAN does.
fn a_server_without_a_tunnel_takes_no_task_and_recovers(lab: &Lab) {
    lab.lab_ok(&["stop", "node02", "daemon"]);
    let rival = "ip link del swn-vx && ip link add rival up type vxlan external dstport 4789";
    lab.ok("node02", &["sh", "-c", rival]);
    lab.lab_ok(&["start", "node02", "daemon"]);
    wait_for("three ready nodes", || lab.ready_nodes() == 3);
    create_all(lab, &["--name late --network all --constraint node.hostname==node01 whoami"]);
    let server = container(lab, "node01", "late");
    let place = "--constraint node.hostname==node02";
    lab.docker(&format!("service create -dq --name deaf --network all {place} {SLEEPER}"));
    wait_for("an error that names the tunnel", || lab.task_errors("deaf").contains("swn-vx"));
    assert_eq!(lab.replicas("deaf"), (0, 1));
    lab.ok("node02", &["ip", "link", "del", "rival"]);
    let vip = format!("{} 80", lab.vip("late"));
    wait_for("the same task by its VIP", || call(lab, "node02", "every", &vip) == server);
    all_paths_work(lab);
}

/// Takes six minutes.
pub(crate) fn silence_after_a_cut(lab: &Lab) {
    create_on_every_server(lab);
    let to = lab.address_in("node02", "every", "eth0").to_string();
    let answers = |from| lab.beside(from, "every", &["ping", "-c", "1", "-W", "2", &to]).ok();
    lab.lab_ok(&["cut", "node01", "node02"]);
    assert!(!answers("node01"));
    lab.lab_ok(&["heal"]);
    wait_for("an answer after the cut", || answers("node01"));
    std::thread::sleep(SILENCE);
    assert!(answers("node01") && answers("master"), "the first packets after the silence");
}

/// Upgrades three managers one after the other, and downgrades one. No request may fail meanwhile.
pub(crate) fn mixed_versions(engine: Engine) {
    let old = last_release();
    let new = current_program();
    let installation = Installation::of_last_release();
    let lab = installation.start_swarm(engine, "upgrade", &["--managers", "3"]);
    create_on_every_server(&lab);
    lab.create("--name front --replicas 3 --publish 8094:80 --label swarmnet.shm-size=1g whoami");
    lab.create("--name sticky --replicas 3 --publish 8095:80 --label swarmnet.publish.sticky=client whoami");
    lab.ok(
        "client",
        &["sh", "-c", "for n in $(seq 130 141); do ip addr add 10.20.20.$n/32 dev eth0; done"],
    );
    lab.create(&format!("--name db --mount source=rows,target=/data {SLEEPER}"));
    let containers = HOSTS.map(|host| lab.task_containers(host));
    let client = Client::on_host(&lab, "client", "load", "--each 10.20.20.110 8094");
    // These clients keep their connections, which live in the flow tables of two nodes.
    let open = HOSTS.map(|host| {
        Client::on_host(&lab, "client", host, &format!("{} 8094", crate::lab::address(host)))
    });
    for (step, (host, version)) in
        [("node01", &new), ("master", &new), ("node02", &new), ("master", &old)]
            .into_iter()
            .enumerate()
    {
        installation.replace(version);
        lab.restart_daemon(host);
        wait_for("three ready nodes", || lab.ready_nodes() == 3);
        await_takeover(&lab, host);
        all_paths_work(&lab);
        wait_for("the same task for a client through every node", || nodes_agree(&lab));
        lab.docker(&format!("service update --detach --label-add step={step} front"));
        for reader in HOSTS {
            let label = lab.ok(
                reader,
                &["docker", "service", "inspect", "-f", "{{.Spec.Labels.step}}", "front"],
            );
            assert_eq!(label.trim(), step.to_string(), "{reader} follows the log");
        }
    }
    assert_contains(&lab.post("/swarm/backup", "").1, "rows@");
    assert_eq!(HOSTS.map(|host| lab.task_containers(host)), containers);
    open.into_iter().chain([client]).for_each(|client| assert_lost_nothing(&lab, client));
    lab.stop();
}

fn nodes_agree(lab: &Lab) -> bool {
    let tasks = HOSTS.map(|host| {
        let calls = format!("for n in $(seq 130 141); do curl -sm5 --interface 10.20.20.$n {host}:8095; done | grep Hostname");
        lab.sh("client", &calls).stdout
    });
    tasks.iter().all(|it| it.lines().count() == 12 && *it == tasks[0])
}
