//! Tasks that move to emptier nodes, and tasks that stay with their volumes.

use super::example::{await_task, deploy, inside, node, nodes};
use crate::lab::{HOSTS, Lab, SLEEPER, assert_contains, binaries, wait_for};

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
    // A new service finds the volume of the old one, although other nodes are emptier, and one has an old copy.
    lab.create("--name ballast --constraint node.hostname==node02 nginx");
    lab.docker("run --rm --network none -v shop_data:/data busybox touch /data/outdated");
    lab.docker("stack rm shop");
    wait_for("the end of the task", || lab.task_containers("node02").len() == 1);
    deploy(lab, "volumes.yml", &sleeping);
    assert_eq!(node(lab, "shop_db"), "node02");
    assert!(has_data());

    lab.lab_ok(&["kill", "node02", "host"]);
    await_task(lab, "shop_db", "local volume shop_data is on node02: not available for new tasks");
    let status = lab.on("master", &[binaries().join("swarmnet").to_str().unwrap(), "status"]);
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

/// After a power cut, the daemon joins the managers before its engine answers.
pub(crate) fn tasks_wait_for_a_slow_engine(lab: &Lab) {
    // The CLI resolves the image, and so puts a platform into the placement.
    let pinned = "node.hostname==node02";
    lab.create(&format!(
        "--name db --constraint {pinned} --mount source=rows,target=/data {SLEEPER}"
    ));
    lab.docker(&format!("service update --detach --constraint-rm {pinned} db"));
    inside(lab, "db", "touch /data/orders");
    let platform = || lab.docker("node inspect --format {{.Description.Platform}} node02");
    let before = platform();

    lab.lab_ok(&["stop", "node02", "daemon"]);
    lab.lab_ok(&["stop", "node02", "engine"]);
    await_task(lab, "db", "local volume rows is on node02");
    lab.lab_ok(&["start", "node02", "daemon"]);
    wait_for("three ready nodes", || lab.ready_nodes() == 3);
    assert_eq!(platform(), before);
    lab.lab_ok(&["start", "node02", "engine"]);
    assert_eq!(node(lab, "db"), "node02");
    assert_eq!(inside(lab, "db", "ls /data").trim(), "orders");

    lab.remove_all_services();
    lab.ok("node02", &["docker", "volume", "rm", "rows"]);
}
