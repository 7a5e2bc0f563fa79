//! Every field of a container's inspection and list entry, for tasks and attached containers of an image
//! with `EXPOSE`.

use serde_json::Value;

use super::facts::Facts;
use super::pair::{CREATE, Pair, SERVER};
use super::swarm::Swarm;

const TASKS: [&str; 6] = [
    "",
    "--network front",
    "--network closed",
    "--network front --network closed",
    "--network front --publish mode=host,published=18080,target=8080",
    "--publish mode=host,published=18080,target=80",
];
const ATTACHED: [&str; 3] = [
    "--network front --expose 9000-9001/udp",
    "--network closed",
    "--network front --publish 18080:80",
];
const ATTACHED_WITH_BRIDGE: &str = "--network front --network local";
const FILTERS: [&str; 4] =
    ["expose=80", "expose=8000-9000/udp", "publish=18080", "expose=80 --filter publish=1"];

pub(super) fn run(pair: &mut Pair) {
    pair.prepare(
        "docker network create -d overlay --attachable --internal --subnet 10.77.3.0/24 closed",
    );
    pair.prepare("docker network create local");
    for options in TASKS {
        pair.begin_sequence();
        assert!(pair.command(&format!(
            "{CREATE} --name app --constraint node.role==manager {options} whoami"
        )));
        pair.await_state(|swarm| {
            swarm.tasks("app").iter().any(|task| task["Status"]["State"] == "running")
        });
        pair.compare(observe);
        pair.prepare("docker service rm app");
        pair.await_state(|swarm| swarm.sh("docker ps -aq").stdout.is_empty());
    }
    for options in ATTACHED {
        compare_attached(pair, options);
    }
    // Docker connects a container's networks in a random order. If it begins with the bridge, the start fails
    // unless the overlay is already on the node.
    pair.prepare(&format!("docker run --detach --network front {SERVER}"));
    compare_attached(pair, ATTACHED_WITH_BRIDGE);
}

/// Compares a container with these options in each of its states.
fn compare_attached(pair: &mut Pair, options: &str) {
    pair.begin_sequence();
    pair.prepare(&format!("docker create --name app {options} whoami"));
    for verb in ["start", "pause", "unpause", "stop"] {
        assert!(pair.command(&format!("docker {verb} app # {options}")));
        pair.compare(observe);
    }
    pair.prepare("docker rm app");
}

/// Returns the facts of the newest container.
fn observe(swarm: &Swarm) -> Facts {
    let mut listed = swarm.get("/containers/json?all=1")[0].clone();
    let inspected = swarm.get(&format!("/containers/{}/json", listed["Id"].as_str().unwrap()));
    // These values depend on the time.
    listed["Created"] = listed["Created"].is_u64().into();
    listed["Status"] = listed["Status"].as_str().and_then(|text| text.split(' ').next()).into();
    // Docker lists the ports in a random order.
    let ports = listed["Ports"].as_array_mut().map(std::mem::take).unwrap_or_default();
    let mut facts = Facts::default();
    for port in ports.iter().map(port_text) {
        facts = facts.lines("listed.Ports", &port);
    }
    for (name, document) in [("container", &inspected), ("listed", &listed)] {
        facts = facts.json(name, document).empty_values(name, document);
    }
    for filter in FILTERS {
        facts = facts.text(filter, &swarm.sh(&format!("docker ps -aq --filter {filter}")).text());
    }
    facts
}

fn port_text(port: &Value) -> String {
    let mut members: Vec<_> =
        port.as_object().unwrap().iter().map(|(key, value)| format!("{key}={value}")).collect();
    members.sort();
    members.join(" ")
}
