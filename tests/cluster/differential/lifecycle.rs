//! Sequences about the life of services: starts, jobs, restarts, drains and failing updates.

use rand::seq::IndexedRandom as _;
use serde_json::Value;

use super::facts::Facts;
use super::pair::{CREATE, Pair, SERVER};
use super::swarm::Swarm;

const UPDATE: &str = "docker service update --detach --no-resolve-image";
/// Script that looks for a peer at once, and for its own service before it listens.
const LOOKUPS: &str = "found() { nslookup -type=a $1. | grep -q ^Name:; }; found peer && echo peer; \
    for try in 1 2 3 4 5 6; do found tasks.app && break; sleep 1; done; \
    for name in tasks.app app $(hostname); do found $name && echo $name; done; \
    echo end; exec httpd -f -p 8080 -h /etc";

pub(super) fn run(pair: &mut Pair) {
    first_lookups(pair);
    // Scripts pass filters to curl without percent-encoding.
    let filtered = |swarm: &Swarm| swarm.get(r#"/services?filters={"name":["peer"]}"#);
    pair.compare(|swarm| {
        Facts::default().json("unencoded filter", &filtered(swarm)[0]["Spec"]["Name"])
    });
    port_of_an_installer(pair);
    for (options, code, tasks) in [
        ("--mode replicated-job --replicas 4 --max-concurrent 2", 0, 4),
        ("--mode global-job", 0, 3),
        ("--mode replicated-job --restart-condition none", 3, 1),
        ("--restart-condition on-failure", 0, 1),
        ("--restart-condition none", 0, 1),
        ("--restart-condition none", 3, 1),
    ] {
        short_tasks(pair, options, code, tasks);
    }
    for order in ["stop-first", "start-first"] {
        for (action, end) in
            [("pause", "paused"), ("continue", "completed"), ("rollback", "rollback_completed")]
        {
            failing_update(
                pair,
                &format!("--update-order {order} --update-failure-action {action}"),
                end,
            );
        }
    }
    for mode in ["--mode global", "--replicas 3 --replicas-max-per-node 1"] {
        drains(pair, mode);
    }
}

fn create(pair: &mut Pair, options: &str) {
    pair.begin_sequence();
    pair.both(|swarm| swarm.sh("docker service rm app"));
    assert!(pair.command(&format!("{CREATE} --name app --restart-delay 1s {options}")));
}

fn await_tasks(pair: &Pair, service: &str, count: usize, state: &str) {
    pair.await_state(|swarm| {
        swarm.tasks(service).iter().filter(|task| task["Status"]["State"] == state).count() == count
    });
}

fn first_lookups(pair: &mut Pair) {
    let here = "--network front --constraint node.role==manager";
    pair.prepare(&format!("{CREATE} --name peer {here} {SERVER}"));
    await_tasks(pair, "peer", 1, "running");
    for ports in ["", "--publish mode=host,published=18082,target=8080"] {
        create(pair, &format!("{here} {ports} busybox sh -c '{LOOKUPS}'"));
        let log = |swarm: &Swarm| swarm.sh("timeout 10 docker service logs --raw app").stdout;
        pair.await_state(|swarm| log(swarm).contains("end"));
        pair.compare(|swarm| Facts::default().lines("first lookup", &log(swarm)));
    }
}

/// Hands a port from a standalone container to a service, as CapRover's installer does.
fn port_of_an_installer(pair: &mut Pair) {
    for (port, end) in [(18083, "rm -f"), (18084, "kill")] {
        pair.prepare(&format!("docker run -d --name installer -p {port}:8080 {SERVER}"));
        create(
            pair,
            &format!(
                "--constraint node.role==manager --publish mode=host,published={port},target=8080 {SERVER}"
            ),
        );
        pair.await_state(|swarm| {
            swarm.tasks("app").iter().any(|it| it["Status"]["Err"].is_string())
        });
        pair.command(&format!("docker {end} installer"));
        await_tasks(pair, "app", 1, "running");
        pair.compare(|swarm| Facts::default().lines("port", &swarm.port(port)));
    }
}

fn short_tasks(pair: &mut Pair, options: &str, code: u8, tasks: usize) {
    let end = if code == 0 { "complete" } else { "failed" };
    create(pair, &format!("{options} busybox sh -c 'sleep 2; exit {code}'"));
    await_tasks(pair, "app", tasks, end);
    pair.compare(|swarm| observe(swarm, "short", |_| true));
    pair.command(&format!("{UPDATE} --force app"));
    pair.await_state(|swarm| {
        let has_ended =
            |task: &&Value| task["Spec"]["ForceUpdate"] == 1 && task["Status"]["State"] == end;
        swarm.tasks("app").iter().filter(has_ended).count() == tasks
    });
    pair.compare(|swarm| {
        observe(swarm, &format!("{options} {end}"), |task| task["Spec"]["ForceUpdate"] == 1)
    });
}

fn failing_update(pair: &mut Pair, options: &str, end: &str) {
    create(
        pair,
        &format!("--replicas 2 --update-delay 2s --rollback-monitor 1s {options} {SERVER}"),
    );
    await_tasks(pair, "app", 2, "running");
    pair.command(&format!("{UPDATE} --entrypoint /absent app"));
    pair.await_docker(|swarm| swarm.get("/services/app")["UpdateStatus"]["State"] == end);
    pair.compare(|swarm| observe(swarm, options, |task| task["Status"]["State"] == "running"));
}

fn drains(pair: &mut Pair, mode: &str) {
    create(pair, &format!("{mode} --network front {SERVER}"));
    await_tasks(pair, "app", 3, "running");
    let node = ["node01", "node02"].choose(&mut pair.random).unwrap();
    for (availability, running) in [("pause", 3), ("drain", 2), ("active", 3)] {
        pair.command(&format!("docker node update --availability {availability} {node}"));
        await_tasks(pair, "app", running, "running");
        pair.compare(|swarm| {
            let lookup = "nslookup -type=a tasks.app. | grep -c ^Name:";
            let addresses = swarm.inside("$(docker ps -q --filter name=peer)", lookup);
            observe(swarm, availability, |_| true).text("addresses of tasks", &addresses)
        });
    }
}

/// Returns the state of the service and of some tasks, without their slots and nodes: schedulers may choose.
fn observe(swarm: &Swarm, subject: &str, counts: impl Fn(&Value) -> bool) -> Facts {
    let service = swarm.get("/services/app");
    let state = |task: Value| {
        let (desired, status) = (&task["DesiredState"], &task["Status"]);
        format!("{desired} {} {} {}", status["State"], status["Message"], status["Err"])
            .replace('"', "")
    };
    let mut states: Vec<String> =
        swarm.tasks("app").into_iter().filter(counts).map(state).collect();
    states.sort();
    let replicas = swarm.sh("docker service ls --filter name=app --format '{{.Replicas}}'").stdout;
    Facts::default()
        .json(&format!("{subject}.UpdateStatus"), &service["UpdateStatus"])
        .json(&format!("{subject}.JobStatus"), &service["JobStatus"])
        .text(&format!("{subject}.tasks"), &states.join(", "))
        .text(&format!("{subject}.replicas"), &replicas)
}
