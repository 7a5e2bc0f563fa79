//! Sequences about a standalone container: create, connect, disconnect, start, stop and restart.

use rand::seq::IndexedRandom as _;

use super::facts::Facts;
use super::pair::{CREATE, Pair, SERVER};
use super::swarm::Swarm;

const NETWORKS: [&str; 5] = ["bridge", "front", "back", "closed", "local"];
const PUBLISHED_PORT: u16 = 18081;
const RANDOM_STEPS: usize = 6;
/// Steps of Terraform's provider, and the same change of a running container.
const FROM_BRIDGE_TO_OVERLAY: [&[&str]; 2] = [
    &["network disconnect bridge", "network connect front", "start"],
    &[
        "start",
        "network connect front",
        "network disconnect bridge",
        "restart",
        "network connect bridge",
    ],
];
/// Script that prints which peers a container reaches by name, and whether it has egress.
const REACH: &str = r#"
for network in front back closed local; do
    echo "peer on $network = $(timeout 2 wget -qO- "http://on-$network.:8080/hostname" | wc -l)" &
done
echo "egress = $(ping -c 1 -W 2 10.20.20.50 | grep -c ttl=)"; wait"#;

pub(super) fn run(pair: &mut Pair) {
    pair.prepare("docker network create -d overlay --attachable --internal closed");
    pair.prepare("docker network create local");
    pair.prepare(&format!("docker run -d --name on-local --network local {SERVER}"));
    for network in ["front", "back", "closed"] {
        let name = format!("on-{network}");
        pair.prepare(&format!(
            "{CREATE} --name {name} --network {network} --constraint node.hostname==node01 {SERVER}"
        ));
        pair.await_state(|swarm| {
            swarm.tasks(&name).iter().any(|it| it["Status"]["State"] == "running")
        });
    }
    let publish = format!("-p {PUBLISHED_PORT}:8080");
    for steps in FROM_BRIDGE_TO_OVERLAY {
        sequence(pair, &publish, steps);
    }
    for network in NETWORKS {
        for ports in [publish.as_str(), ""] {
            let steps = random_steps(pair, network);
            sequence(pair, &format!("--network {network} {ports}"), &steps);
        }
    }
    task_on_further_networks(pair);
}

fn random_steps(pair: &mut Pair, first: &str) -> Vec<String> {
    let (mut steps, mut connected) = (vec!["start".to_owned()], vec![first]);
    for _ in 0..RANDOM_STEPS {
        // Connected networks are named twice, so that the container often loses one.
        let choices = [&NETWORKS[..], &connected, &["restart", "stop"]].concat();
        steps.push(match *choices.choose(&mut pair.random).unwrap() {
            verb @ ("restart" | "stop") => verb.to_owned(),
            network if connected.contains(&network) => {
                connected.retain(|other| *other != network);
                format!("network disconnect {network}")
            }
            network => {
                connected.push(network);
                format!("network connect {network}")
            }
        });
    }
    steps.push("restart".to_owned());
    steps
}

fn sequence(pair: &mut Pair, options: &str, steps: &[impl AsRef<str>]) {
    pair.begin_sequence();
    assert!(
        pair.command(&format!("docker create --name app --stop-signal KILL {options} {SERVER}"))
    );
    for step in steps {
        if !pair.command(&format!("docker {} app", step.as_ref())) {
            break;
        }
        pair.compare(|swarm| observe(swarm, "app"));
    }
    pair.prepare("docker rm -f app");
}

/// Connects the container of a task by hand, as Dokploy does with its proxy.
fn task_on_further_networks(pair: &mut Pair) {
    const TASK: &str = "$(docker ps -q --filter name=proxy)";
    pair.begin_sequence();
    // Docker connects a task only to a network that its node has already.
    pair.prepare(&format!("docker run -d --network back {SERVER}"));
    pair.prepare(&format!(
        "{CREATE} --name proxy --network front --constraint node.role==manager {SERVER}"
    ));
    pair.await_state(|swarm| swarm.sh(&format!("docker exec {TASK} true")).ok());
    for step in ["connect local", "connect back", "disconnect back", "disconnect local"] {
        assert!(pair.command(&format!("docker network {step} {TASK}")), "{step}");
        pair.compare(|swarm| observe(swarm, TASK));
    }
}

fn observe(swarm: &Swarm, container: &str) -> Facts {
    let format = "state = {{.State.Status}}{{range $name, $_ := .NetworkSettings.Networks}}\nnetwork {{$name}}{{end}}";
    let shown =
        swarm.sh(&format!("docker inspect -f '{format}' {container}; docker port {container}"));
    Facts::default()
        .lines("standalone", &shown.stdout)
        .lines("standalone.port", &swarm.port(PUBLISHED_PORT))
        .lines("standalone.inside", &swarm.inside(container, REACH))
}
