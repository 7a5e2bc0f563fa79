//! MariaDB on each kind of storage, through a migration and back.

use std::time::Duration;

use swarmnet_tests::harness::engine::Engine;
use swarmnet_tests::harness::lab::within;

use super::docker_swarm::{DockerSwarm, QUICK};
use super::standalone;
use crate::lab::{HOSTS, assert_contains, wait_for};

/// Tasks with their nodes and mounts. `/etc/docker` is a folder that the hosts of a lab do not share.
const DATABASES: [(&str, &str, &str); 7] = [
    ("named.1", "node01", "source=rows"),
    ("slots.1", "node02", "source=slot-{{.Task.Slot}}"),
    ("slots.2", "node01", ""),
    ("bind.1", "node02", "type=bind,source=/etc/docker/bind"),
    (
        "device.1",
        "node01",
        "source=device,volume-opt=type=none,volume-opt=o=bind,volume-opt=device=/etc/docker/device",
    ),
    ("anonymous.1", "master", "type=volume"),
    // The image has a VOLUME.
    ("image.1", "node02", ""),
];

pub(crate) fn keeps_every_row(engine: Engine) {
    let swarm = &DockerSwarm::start(engine, "move-data", &[]);
    swarm.get_ready(&["node01", "node02"]);
    create_databases(swarm);
    standalone::create(swarm);
    each(
        swarm,
        "CREATE TABLE orders (text TEXT); INSERT INTO orders VALUES ('TASK in Docker')",
        "",
    );

    let said = swarm.line("master", "swarmnet migrate --yes");
    assert_contains(&said, "anonymous keeps data in an anonymous volume at /var/lib/mysql. From");
    assert_contains(&said, "bind keeps data in /etc/docker/bind on node02");
    assert_contains(&said, "device keeps data in /etc/docker/device on node01");
    each(
        swarm,
        "SELECT * FROM orders; INSERT INTO orders VALUES ('TASK in swarmnet')",
        "TASK in Docker\n",
    );
    standalone::after_migration(swarm, &said);
    change_services(swarm);

    let said = swarm.go_back_on("master");
    assert_contains(&said, "slots has data on node01, node02: it is held");
    assert_contains(&said, "db has data on node02: it gets a constraint");
    let has_tasks = || !swarm.line("master", "docker ps -qf is-task=true").is_empty();
    assert!(
        !within(Duration::from_secs(25), has_tasks),
        "no task starts before the workers are back"
    );
    assert_contains(
        &swarm.go_back_on("node01"),
        "container later was created on a network of swarmnet",
    );
    swarm.go_back_on("node02");
    swarm.await_docker_swarm();
    each(swarm, "SELECT * FROM orders", "TASK in Docker\nTASK in swarmnet\n");
    swarm.await_database("node02");
    standalone::after_way_back(swarm);
    for host in HOSTS {
        assert_contains(&swarm.line(host, "swarmnet migrate --back"), "✓");
        assert_eq!(swarm.line(host, "docker ps -aqf label=swarmnet.move.keeps-volumes"), "");
    }
    swarm.0.stop();
}

fn create_databases(swarm: &DockerSwarm) {
    swarm.0.lab_ok(&["mysql"]);
    swarm.create_database("node01");
    // Docker then removes a container, with its anonymous volumes, as soon as it has stopped.
    swarm.line("master", "docker swarm update --task-history-limit 0");
    for host in HOSTS {
        swarm.line(host, "mkdir /etc/docker/bind /etc/docker/device");
    }
    for (task, host, mount) in DATABASES {
        let (name, slot) = task.split_once('.').unwrap();
        let mount = if mount.is_empty() {
            String::new()
        } else {
            format!("--mount 'target=/var/lib/mysql,{mount}'")
        };
        let create = format!(
            "docker service create {QUICK} --stop-signal TERM --name {name} {mount} -e MYSQL_ROOT_PASSWORD=secret \
             -e MYSQL_DATABASE=shop mysql:5.7"
        );
        swarm.activate(&[host]);
        swarm.line(
            "master",
            &if slot == "1" { create } else { format!("docker service scale -d {name}={slot}") },
        );
        swarm.await_services(&[&format!("{name} {slot}/{slot}")]);
    }
    swarm.activate(&HOSTS);
    swarm.line(
        "master",
        "docker run --rm --network none -v rows:/data busybox touch /data/outdated",
    );
}

/// Stops a database that has an outdated copy on master, and takes `db` to another node with its data.
fn change_services(swarm: &DockerSwarm) {
    swarm.line("master", "docker service scale -d named=0");
    wait_for("no task", || swarm.line("master", "docker service ps -q named").is_empty());
    swarm.line("master", "docker service scale -d named=1");
    swarm.line(
        "node02",
        "docker run --rm --network none -v data:/data busybox sh -c 'echo kept >/data/row'",
    );
    swarm.line("master", "docker service update -d --constraint-add node.hostname==node02 db");
    wait_for("the release", || swarm.try_line("master", "swarmnet volume accept data").ok());
    swarm.await_database("node02");
    each(swarm, "SELECT COUNT(*) FROM orders", "2\n");
}

/// Runs statements in each database, on the node where it began. `TASK` stands for the task's name.
fn each(swarm: &DockerSwarm, statements: &str, expected: &str) {
    for (task, host, _) in DATABASES {
        let line = |sql: &str| {
            format!("docker exec $(docker ps -qf name=^{task}) mysql -psecret -N shop -e \"{sql}\"")
        };
        wait_for(&format!("{task} answers on {host}"), || {
            swarm.try_line(host, &line("SELECT 1")).ok()
        });
        assert_eq!(
            swarm.line(host, &line(&statements.replace("TASK", task))),
            expected.replace("TASK", task)
        );
    }
}
