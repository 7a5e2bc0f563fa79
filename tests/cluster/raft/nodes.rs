//! Nodes: drain, promote and demote at run time, remove.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use crate::lab::{HOSTS, Lab, assert_contains, binaries, wait_for, within};
use crate::services::updates::assert_lost_nothing;
use crate::support::vip_client::Client;

fn on(lab: &Lab, host: &str, line: &str) -> String {
    let words: Vec<&str> = std::iter::once("docker").chain(line.split(' ')).collect();
    lab.ok(host, &words)
}

pub(crate) fn drain_without_a_lost_request(lab: &Lab) {
    lab.form();
    lab.create("--name moved --replicas 3 --update-order start-first --publish 8097:80 whoami");
    let client = Client::on_host(lab, "client", "drain", "--each 10.20.20.120 8097");
    wait_for("an answer", || !client.lines(lab).is_empty());
    for host in ["node01", "node02"] {
        lab.docker(&format!("node update --availability drain {host}"));
        wait_for("an empty node", || tasks_on(lab, host).is_empty());
        lab.await_replicas("moved", 3);
        lab.docker(&format!("node update --availability active {host}"));
    }
    assert_lost_nothing(lab, client);
    let on_node01 = || tasks_on(lab, "node01");
    let before = on_node01();
    lab.docker("node update --availability pause node01");
    lab.converge("service scale moved=6");
    assert_eq!(on_node01(), before, "a paused node keeps its tasks and gets no other");
    lab.docker("node update --availability active node01");
    lab.docker("node update --label-add disk=ssd node01");
    let pretty = lab.docker("node inspect --pretty node01");
    for part in ["disk=ssd", "Availability:\tActive".trim(), "Hostname:"] {
        assert_contains(&pretty.replace("  ", ""), part.split('\t').next().unwrap());
    }
    lab.docker("node update --label-rm disk node01");
    assert_eq!(lab.docker("node inspect node01 --format {{.Spec.Labels}}").trim(), "map[]");
}

pub(crate) fn stop_without_a_lost_request(lab: &Lab) {
    lab.create("--name web --mode global --restart-delay 1s --publish 8097:80 whoami");
    let client = Client::on_host(lab, "client", "stop", "--each 10.20.20.120 8097");
    wait_for("an answer", || !client.lines(lab).is_empty());
    for part in ["engine", "host"] {
        let before = lab.task_containers("node01");
        lab.lab_ok(&["stop", "node01", part]);
        lab.lab_ok(&["start", "node01", part]);
        wait_for("a new task", || {
            lab.task_containers("node01").iter().any(|id| !before.contains(id))
        });
        wait_for("a status without faults", || lab.sh("master", "swarmnet status").ok());
    }
    assert_lost_nothing(lab, client);

    lab.lab_ok(&["stop", "master", "daemon"]);
    lab.ok("node01", &["timeout", "8", "swarmnet", "port", "hand-over", "--shutdown"]);
}

pub(crate) fn hand_over_only_floating_addresses_by_hand(lab: &Lab) {
    let options = "--mode global --hostname {{.Node.Hostname}} whoami";
    lab.create(&format!("--name plain --publish 8097:80 {options}"));
    lab.ok("node02", &["swarmnet", "port", "hand-over"]);
    assert!(
        !lab.sh("master", "swarmnet status").text().contains("handed over"),
        "there is no address"
    );

    let floating = "--label swarmnet.publish.floating=10.20.20.200";
    lab.create(&format!("--name floating --publish 8098:80 {floating} {options}"));
    let serving = |address: &str| {
        let pages =
            lab.sh("client", &format!("for _ in $(seq 40); do curl -sm 2 {address}; done")).stdout;
        HOSTS.map(|host| pages.contains(&format!("Hostname: {host}")))
    };
    wait_for("answers of all tasks", || serving("10.20.20.200:8098") == [true; 3]);
    lab.ok("node01", &["swarmnet", "port", "hand-over"]);
    wait_for("answers of the other tasks", || serving("10.20.20.200:8098") == [true, false, true]);
    assert_eq!(serving("master:8097"), [true; 3], "other services keep their tasks");
    lab.create("--name new --constraint node.hostname==node01 whoami");
    lab.restart_daemon("node01");
    wait_for("answers of all tasks again", || serving("10.20.20.200:8098") == [true; 3]);
}

/// Returns the tasks of the service `moved` that should run on a host.
fn tasks_on(lab: &Lab, host: &str) -> BTreeSet<String> {
    let node = Some(lab.node(host).id);
    let tasks = lab.desired_tasks("moved").into_iter();
    tasks.filter(|task| task.node_id == node).map(|task| task.id).collect()
}

/// Returns what a host says of another's manager: `leader`, its reachability, or nothing.
fn manager_status(lab: &Lab, asked: &str, of: &str) -> String {
    match lab.nodes_at(asked).into_iter().find(|node| node.hostname() == of) {
        Some(node) if node.manager_status.leader => "leader".to_owned(),
        Some(node) => node.manager_status.reachability,
        None => String::new(),
    }
}

/// Returns how many tasks of the service `moved` run on other nodes than one, as a host lists them.
fn running_elsewhere(lab: &Lab, asked: &str, node_id: &str) -> usize {
    let tasks = lab.tasks_at(asked, "moved").unwrap_or_default();
    let running = tasks
        .iter()
        .filter(|task| task.desired_state == "running" && task.status.state == "running");
    running.filter(|task| task.node_id.as_deref() != Some(node_id)).count()
}

fn promote(lab: &Lab, asked: &str, host: &str) {
    wait_for("an accepted promotion", || lab.on(asked, &["docker", "node", "promote", host]).ok());
    wait_for("a manager that answers", || lab.manages(host));
    wait_for("a reachable manager", || {
        ["reachable", "leader"].contains(&manager_status(lab, host, host).as_str())
            && !manager_status(lab, asked, host).is_empty()
    });
}

fn demote(lab: &Lab, asked: &str, host: &str) {
    wait_for("an accepted demotion", || lab.on(asked, &["docker", "node", "demote", host]).ok());
    wait_for("a worker", || {
        let ran = lab.on(host, &["docker", "node", "ls"]);
        ran.stderr.contains("Worker nodes can't be used to view or modify cluster state")
    });
    wait_for("no manager in the list", || {
        let is_listed = lab.nodes_at(asked).iter().any(|node| node.hostname() == host);
        is_listed && manager_status(lab, asked, host).is_empty()
    });
}

pub(crate) fn change_their_role_in_place(lab: &Lab) {
    lab.form();
    lab.create("--name kept --replicas 3 --publish 8098:80 whoami");
    let tasks = lab.task_ids("kept");
    let client = Client::on_host(lab, "client", "roles", "--each 10.20.20.110 8098");
    wait_for("an answer", || !client.lines(lab).is_empty());
    let last = lab.refused("master", "node demote master");
    assert_contains(&last, "attempting to demote the last manager of the swarm");
    let told = lab.docker("node promote node01");
    assert_contains(&told, "Node node01 promoted to a manager in the swarm.");
    promote(lab, "master", "node01");
    promote(lab, "master", "node02");
    wait_for("one leader, two followers", || {
        manager_status(lab, "master", "master") == "leader"
            && ["node01", "node02"].iter().all(|h| manager_status(lab, "master", h) == "reachable")
    });
    let manager = lab.refused("master", "node rm --force node01");
    assert_contains(&manager, "It must be demoted to worker before removal");
    // The leader goes; the others elect one of them.
    demote(lab, "node01", "master");
    wait_for("another leader", || {
        ["node01", "node02"].iter().any(|host| manager_status(lab, "node01", host) == "leader")
    });
    on(lab, "node02", "service update --quiet --label-add written=yes kept");
    promote(lab, "node01", "master");
    demote(lab, "master", "node02");
    demote(lab, "master", "node01");
    wait_for("the first leads again", || manager_status(lab, "master", "master") == "leader");
    assert_eq!(lab.task_ids("kept"), tasks, "no task was touched");
    assert_lost_nothing(lab, client);
    let info = lab.ok("node01", &["docker", "info", "--format", "{{.Swarm.ControlAvailable}}"]);
    assert_eq!(info.trim(), "false");
}

pub(crate) fn are_removed(lab: &Lab) {
    lab.form();
    lab.create("--name left --replicas 3 whoami");
    let ready = lab.refused("master", "node rm node02");
    assert_contains(&ready, " is not down and can't be removed");
    let manager = lab.refused("master", "node rm --force master");
    assert_contains(&manager, "is a cluster manager and is a member of the raft cluster.");
    lab.docker("node promote node02");
    wait_for("a manager", || manager_status(lab, "master", "node02") == "reachable");
    lab.docker("node demote node02");
    // At once, though its manager has yet to leave.
    assert_contains(&lab.docker("node rm --force node02"), "node02");
    assert!(!lab.docker("node ls --format {{.Hostname}}").contains("node02"));
    wait_for("tasks elsewhere", || lab.docker("service ls --format {{.Replicas}}").trim() == "3/3");
    assert_contains(&lab.refused("master", "node inspect node02"), "node02");
    lab.ok("node02", &["docker", "swarm", "leave", "--force"]);
    lab.join("node02");
    wait_for("three ready nodes", || lab.ready_nodes() == HOSTS.len());
}

fn make_all_managers(lab: &Lab) {
    lab.form();
    let token = lab.docker("swarm join-token --quiet manager");
    let join = ["docker", "swarm", "join", "--token", token.trim(), "10.20.20.100:2377"];
    for host in &HOSTS[1..] {
        lab.ok(host, &["docker", "swarm", "leave"]);
        lab.ok(host, &join);
    }
}

/// Managers join, and at once one stops or leaves: the others go on.
pub(crate) fn that_manage_may_leave(lab: &Lab) {
    make_all_managers(lab);
    lab.lab_ok(&["kill", "master", "daemon"]);
    let stopped = Instant::now();
    wait_for("another leader", || lab.manages("node01"));
    assert!(stopped.elapsed() < Duration::from_secs(20), "{:?}", stopped.elapsed());
    lab.lab_ok(&["start", "master", "daemon"]);
    wait_for("three managers", || {
        HOSTS.iter().all(|host| !manager_status(lab, "master", host).is_empty())
            && lab.ready_nodes() == HOSTS.len()
    });
    for host in &HOSTS[1..] {
        lab.ok(host, &["docker", "swarm", "leave", "--force"]);
        let made = format!("service create --quiet --detach --name after-{host} whoami");
        assert!(!lab.docker(&made).is_empty(), "the others write at once");
        lab.join(host);
    }
    wait_for("three ready nodes", || lab.ready_nodes() == HOSTS.len());
    wait_for("the one manager left", || manager_status(lab, "master", "master") == "leader");
}

/// Two of three managers are not a majority if one of them has forgotten what it confirmed.
pub(crate) fn that_manage_may_lose_their_log(lab: &Lab) {
    make_all_managers(lab);
    lab.lab_ok(&["stop", "node02", "daemon"]);
    let create = "docker service create --quiet --detach --name late whoami";
    wait_for("a service that node02 does not know", || lab.sh("master", create).ok());
    lab.lab_ok(&["stop", "master", "daemon"]);
    lab.lab_ok(&["stop", "node01", "daemon"]);
    lab.ok("node01", &["rm", "-r", "/var/lib/swarmnet/raft"]);
    lab.lab_ok(&["start", "node01", "daemon"]);
    lab.lab_ok(&["start", "node02", "daemon"]);
    let told = || lab.on("node01", &["docker", "info", "-f", "{{.Swarm.Error}}"]).stdout;
    wait_for("a manager that says what it lacks", || told().contains("the Raft log is lost"));
    assert_contains(&lab.refused("node02", "node ls"), "does not have a leader");

    lab.lab_ok(&["start", "master", "daemon"]);
    let known = |asked: &&str| {
        let statuses = HOSTS.iter().map(|of| manager_status(lab, asked, of));
        statuses.filter(|status| status == "leader" || status == "reachable").count()
    };
    for host in HOSTS {
        wait_for("three managers, whoever is asked", || known(&host) == HOSTS.len());
        assert_contains(&on(lab, host, "service ls"), "late");
    }
    assert_comes_back_without_an_election(lab);
    assert_tasks_of_a_lost_leader_move(lab);
    for host in &HOSTS[1..] {
        on(lab, host, "swarm leave --force");
        lab.join(host);
    }
    wait_for("three ready nodes", || lab.ready_nodes() == HOSTS.len());
}

/// The next leader has never heard of its predecessor's node.
fn assert_tasks_of_a_lost_leader_move(lab: &Lab) {
    lab.create("--name moved --label swarmnet.failover.after=2s --replicas 3 whoami");
    let leads = HOSTS.iter().find(|host| manager_status(lab, "master", host) == "leader").unwrap();
    let others: Vec<_> = HOSTS.iter().filter(|host| *host != leads).collect();
    let lost = lab.node(leads).id;
    for host in &others {
        lab.lab_ok(&["cut", leads, host]);
    }
    let cut_at = Instant::now();
    wait_for("three tasks elsewhere", || running_elsewhere(lab, others[0], &lost) == 3);
    assert!(cut_at.elapsed() < NOTICED_WITHIN, "{:?}", cut_at.elapsed());
    lab.lab_ok(&["heal"]);
    wait_for("three ready nodes", || lab.ready_nodes() == HOSTS.len());
    on(lab, others[0], "service rm moved");
}

/// A follower that was cut off for longer than an election takes must not depose a healthy leader.
fn assert_comes_back_without_an_election(lab: &Lab) {
    let leader = |asked| HOSTS.iter().find(|host| manager_status(lab, asked, host) == "leader");
    let leads = *leader("master").unwrap();
    let cut_off = *HOSTS.iter().find(|host| **host != leads).unwrap();
    for host in HOSTS.iter().filter(|host| **host != cut_off) {
        lab.lab_ok(&["cut", cut_off, host]);
    }
    wait_for("a lost manager", || manager_status(lab, leads, cut_off) == "unreachable");
    lab.lab_ok(&["heal"]);
    wait_for("it is back", || manager_status(lab, leads, cut_off) != "unreachable");
    assert_eq!(manager_status(lab, leads, leads), "leader");
    assert_eq!(manager_status(lab, leads, cut_off), "reachable");
}

/// Docker Swarm needs 13 s to notice, and 20 s until the tasks run elsewhere.
const NOTICED_WITHIN: Duration = Duration::from_secs(8);

pub(crate) fn that_vanish_are_replaced(lab: &Lab) {
    lab.form();
    lab.create("--name moved --label swarmnet.failover.after=2s --replicas 3 whoami");
    let lost = lab.node("node02").id;
    let elsewhere = || running_elsewhere(lab, "master", &lost);
    lab.lab_ok(&["kill", "node02", "daemon"]);
    assert!(!within(NOTICED_WITHIN, || elsewhere() != 2), "a daemon that is away moves nothing");
    lab.lab_ok(&["start", "node02", "daemon"]);
    wait_for("three ready nodes", || lab.ready_nodes() == HOSTS.len());
    lab.lab_ok(&["cut", "node02", "master"]);
    let cut_at = Instant::now();
    wait_for("three tasks elsewhere", || elsewhere() == 3);
    assert!(cut_at.elapsed() < NOTICED_WITHIN, "{:?}", cut_at.elapsed());
    lab.lab_ok(&["heal"]);
    wait_for("three ready nodes", || lab.ready_nodes() == HOSTS.len());
    lab.docker("service rm moved");
}

pub(crate) fn that_manage_may_be_lost(lab: &Lab) {
    make_all_managers(lab);
    let healthy = lab.refused("node01", "swarm init --force-new-cluster");
    assert_contains(&healthy, "This swarm has a leader and needs no new cluster.");
    let place = "--constraint node.hostname==master --publish 8099:80";
    lab.create(&format!("--name kept --replicas 2 {place} whoami"));
    let tasks = lab.task_ids("kept");
    let client = Client::on_host(lab, "client", "alone", "--each 10.20.20.100 8099");
    wait_for("an answer", || !client.lines(lab).is_empty());
    for host in &HOSTS[1..] {
        lab.lab_ok(&["kill", host, "daemon"]);
    }
    wait_for("a lost majority", || {
        lab.on("master", &["docker", "node", "ls"]).stderr.contains("does not have a leader")
    });
    let told = lab.docker("swarm init --force-new-cluster");
    assert_contains(&told, "is now a manager.");
    assert_eq!(lab.task_ids("kept"), tasks, "no task was touched");
    lab.create("--name made --constraint node.hostname==master whoami");
    // The others are told that they are workers now.
    for host in &HOSTS[1..] {
        lab.lab_ok(&["start", host, "daemon"]);
    }
    wait_for("three ready nodes", || lab.ready_nodes() == HOSTS.len());
    for host in &HOSTS[1..] {
        let refused = || lab.on(host, &["docker", "node", "ls"]).stderr;
        wait_for("a worker", || refused().contains("Worker nodes can't be used"));
        assert_eq!(manager_status(lab, "master", host), "");
        let refused = lab.refused(host, "swarm init --force-new-cluster");
        assert_contains(&refused, "This node is not participating as a Swarm manager");
    }
    assert_lost_nothing(lab, client);
}

/// The only manager loses its disk. Its workers serve on, and belong to the restored swarm.
pub(crate) fn find_the_manager_of_a_backup(lab: &Lab) {
    lab.form();
    lab.create("--name kept --replicas 2 --constraint node.role==worker --publish 8096:80 whoami");
    assert!(lab.sh("master", "printf hidden | docker secret create word -").ok());
    let tasks = lab.task_ids("kept");
    let client = Client::on_host(lab, "client", "backup", "--each 10.20.20.110 8096");
    wait_for("an answer", || !client.lines(lab).is_empty());

    let (swarmnet, folder) = (binaries().join("swarmnet"), tempfile::tempdir().unwrap());
    let (swarmnet, file) = (swarmnet.display(), folder.path().join("swarm"));
    let file = file.display();
    let told = lab.sh("master", &format!("{swarmnet} backup {file}")).text();
    let key = told.split_whitespace().find(|word| word.starts_with("SWNKEY-")).expect(&told);
    lab.docker("swarm leave --force");
    let restore = |key: &str| lab.sh("master", &format!("echo {key} | {swarmnet} restore {file}"));
    let other = format!("SWNKEY-1-{}", "1".repeat(64));
    assert_contains(&restore(&other).text(), "the key belongs to another swarm");
    assert_contains(&restore(key).text(), "Swarm restored: 1 services, 1 networks, 1 secrets");
    assert_contains(&restore(key).text(), "This node is already part of a swarm.");

    wait_for("three ready nodes", || lab.ready_nodes() == HOSTS.len());
    wait_for("the lost manager is out of the list", || lab.nodes_at("master").len() == HOSTS.len());
    assert_eq!(lab.task_ids("kept"), tasks, "no task was touched");
    assert_contains(&lab.docker("secret ls"), "word");
    lab.docker("service scale kept=3");
    lab.docker("secret rm word");
    assert_lost_nothing(lab, client);
}

/// Gives a host another address, as DHCP does.
fn move_host(lab: &Lab, host: &str, from: &str, (to, net): (&str, &str)) {
    let line = format!(
        "ip addr del {from}/24 dev eth0 && ip addr add {to}/24 dev eth0 && \
         ip route replace default via {net}.1 dev eth0"
    );
    assert!(lab.sh(host, &line).ok());
}

/// Two of three managers get other addresses at once: the third has neither of them, and there is no leader who could
/// learn the new ones.
pub(crate) fn that_manage_may_move_together(lab: &Lab) {
    make_all_managers(lab);
    let net = "10.20.20";
    for numbers in [[(110, 111), (120, 121)], [(111, 110), (121, 120)]] {
        for (host, (from, to)) in HOSTS[1..].iter().zip(numbers) {
            move_host(lab, host, &format!("{net}.{from}"), (&format!("{net}.{to}"), net));
        }
        for (host, (_, to)) in HOSTS[1..].iter().zip(numbers) {
            let there = format!("{net}.{to}:2377");
            let ask = ["docker", "node", "inspect", "-f", "{{.ManagerStatus.Addr}}", host];
            wait_for(&there, || lab.on("master", &ask).stdout.trim() == there);
        }
        wait_for("three ready nodes", || lab.ready_nodes() == HOSTS.len());
    }
    for host in &HOSTS[1..] {
        on(lab, host, "swarm leave --force");
        lab.join(host);
    }
    wait_for("three ready nodes", || lab.ready_nodes() == HOSTS.len());
}

/// As by DHCP in another network; then they come home.
pub(crate) fn may_all_get_other_addresses(lab: &Lab) {
    lab.form();
    lab.create("--name moved --replicas 3 --publish 8098:80 whoami");
    let tasks = lab.task_ids("moved");
    let hosts = [("client", 50), ("master", 100), ("node01", 110), ("node02", 120)];
    for (from, to) in [("10.20.20", "10.20.30"), ("10.20.30", "10.20.20")] {
        for (host, number) in hosts {
            let there = format!("{to}.{number}");
            move_host(lab, host, &format!("{from}.{number}"), (&there, to));
        }
        for (host, number) in &hosts[1..] {
            let there = format!("{to}.{number} ready");
            let ask = format!(
                "docker node inspect -f '{{{{.Status.Addr}}}} {{{{.Status.State}}}}' {host}"
            );
            wait_for(&there, || lab.sh("master", &ask).stdout.trim() == there);
            let url = format!("http://{to}.{number}:8098/");
            wait_for("an answer", || lab.curl("client", &url).contains("Hostname: "));
        }
    }
    assert_eq!(lab.task_ids("moved"), tasks, "no task was touched");
}
