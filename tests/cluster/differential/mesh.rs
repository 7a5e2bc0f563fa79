//! Sequences about VIPs and ingress ports. Docker Swarm needs IPVS for them.

use super::facts::Facts;
use super::pair::{Pair, SERVER};
use super::swarm::Swarm;

const CREATE: &str =
    "docker service create --detach --no-resolve-image --stop-signal KILL --network front";
const UPDATE: &str = "docker service update --detach --no-resolve-image";
const PORTS: [u16; 2] = [18080, 18081];
/// Shell function that counts the tasks that answer at an address, until a request fails.
const TASKS_AT: &str = "tasks_at() { for try in $(seq 16); do busybox timeout 3 busybox wget -qO- http://$1/hostname || break; \
    done 2>/dev/null | sort -u | wc -l; }";
/// Script about the service, for a task of its network.
const FROM_TASK: &str = "addresses() { nslookup -type=a $1. | grep -c ^Name:; }; \
    echo addresses of the name = $(addresses app); echo addresses of tasks = $(addresses tasks.app); \
    echo tasks at the VIP = $(tasks_at app:8080); echo tasks at its node = $(tasks_at 10.20.20.100:18080); \
    echo ping = $(ping -c 1 -W 2 app >/dev/null 2>&1; echo $?); \
    echo closed port = $(timeout 3 wget -qO- http://app:81 2>&1)";

pub(super) fn run(pair: &mut Pair) {
    pair.prepare(&format!("{CREATE} --name peer --constraint node.role==manager {SERVER}"));
    pair.await_state(|swarm| running(swarm, "peer") == 1);
    pair.begin_sequence();
    let place = "--constraint node.role==worker --replicas-max-per-node 1";
    take_step(
        pair,
        "created",
        &format!("{CREATE} --name app --replicas 2 {place} --publish 18080:8080 {SERVER}"),
        2,
    );
    take_step(pair, "drained", "docker node update --availability drain node02", 1);
    take_step(pair, "no tasks", &format!("{UPDATE} --replicas 0 app"), 0);
    take_step(
        pair,
        "new port",
        &format!("{UPDATE} --publish-rm 8080 --publish-add 18081:8080 --replicas 1 app"),
        1,
    );
    assert!(pair.command(&format!("{UPDATE} --publish-rm 8080 --publish-add 8080 app")));
    pair.compare(|swarm| endpoint(swarm, "any port"));
    take_step(pair, "removed", "docker service rm app", 0);
}

/// Runs a command, and compares the facts under the name `step` once so many tasks run.
fn take_step(pair: &mut Pair, step: &str, line: &str, tasks: usize) {
    println!("{line}");
    assert!(pair.command(line));
    pair.await_state(|swarm| running(swarm, "app") == tasks);
    pair.compare(|swarm| observe(swarm, step));
}

fn endpoint(swarm: &Swarm, step: &str) -> Facts {
    Facts::default().json(&format!("mesh.{step}.Endpoint"), &swarm.get("/services/app")["Endpoint"])
}

fn running(swarm: &Swarm, service: &str) -> usize {
    swarm.tasks(service).iter().filter(|task| task["Status"]["State"] == "running").count()
}

fn observe(swarm: &Swarm, step: &str) -> Facts {
    let inside =
        swarm.inside("$(docker ps -q --filter name=peer)", &format!("{TASKS_AT}; {FROM_TASK}"));
    let mut facts = endpoint(swarm, step).lines(&format!("mesh.{step}.vip"), &inside);
    for port in PORTS {
        let ask = format!(
            "{TASKS_AT}; for node in master node02; do echo tasks at $node = $(tasks_at $node:{port}); done"
        );
        let name = format!("mesh.{step}.{port}");
        facts =
            facts.lines(&name, &swarm.0.sh("client", &ask).stdout).lines(&name, &swarm.port(port));
    }
    facts
}
