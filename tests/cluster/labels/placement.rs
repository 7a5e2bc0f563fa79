//! Tasks that move to emptier nodes, and tasks that stay with their volumes.

use super::example::{await_task, deploy, inside, node, nodes};
use crate::lab::{HOSTS, Lab, assert_contains, binaries, wait_for};

pub(crate) fn move_tasks_to_an_empty_node(lab: &Lab) {
    lab.form();
    lab.docker("node update --availability pause node02");
    deploy(lab, "rebalance.yml", &[]);
    lab.create("--name unlabelled --replicas 3 nginx");
    wait_for("three tasks", || nodes(lab, "shop_web").len() == 3);
    let before = nodes(lab, "unlabelled");
    lab.docker("node update --availability active node02");
    wait_for("a task on each node", || {
        let nodes = nodes(lab, "shop_web");
        assert!(nodes.len() >= 3, "a gap: {nodes:?}");
        nodes == HOSTS
    });
    assert_eq!(nodes(lab, "unlabelled"), before);
}

pub(crate) fn tasks_stay_with_their_volumes(lab: &Lab) {
    lab.form();
    let sleeping =
        [("image: postgres", "image: busybox\n    command: sleep 100000\n    stop_signal: KILL")];
    let data = "/var/lib/postgresql/data";
    let has_data = || inside(lab, "shop_db", &format!("ls {data}")).trim() == "orders";
    deploy(
        lab,
        "volumes.yml",
        &[
            sleeping[0],
            ("\"true\"", "\"true\"\n      placement: {constraints: [node.hostname==node02]}"),
        ],
    );
    assert_eq!(node(lab, "shop_db"), "node02");
    inside(lab, "shop_db", &format!("touch {data}/orders"));
    // A new service finds the volume of the old one, although other nodes are emptier.
    lab.create("--name ballast --constraint node.hostname==node02 nginx");
    lab.docker("stack rm shop");
    deploy(lab, "volumes.yml", &sleeping);
    assert_eq!(node(lab, "shop_db"), "node02");
    assert!(has_data());

    lab.lab_ok(&["kill", "node02", "host"]);
    await_task(lab, "shop_db", "local volume shop_data is on node02: not available for new tasks");
    let status = lab.on("node01", &[binaries().join("swarmnet").to_str().unwrap(), "status"]);
    assert_contains(&status.text(), "task shop_db.1 waits for its data");
    lab.lab_ok(&["start", "node02", "host"]);
    wait_for("the old data", || {
        lab.sh("master", &format!("docker exec shop_db.1 ls {data}/orders")).ok()
    });

    lab.docker("node update --availability drain node02");
    await_task(lab, "shop_db", "local volume shop_data is on node02");
    lab.docker("service update --detach --label-add swarmnet.volumes.sticky=false shop_db");
    assert_ne!(node(lab, "shop_db"), "node02");
    assert!(!has_data());
    lab.docker("node update --availability active node02");
    lab.remove_all_services();
    for host in HOSTS {
        lab.ok(host, &["docker", "volume", "rm", "--force", "shop_data"]);
    }
}
