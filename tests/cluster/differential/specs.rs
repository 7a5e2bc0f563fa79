//! Sequences about the fields of a service spec: create, update and roll back.

use rand::seq::SliceRandom as _;
use serde_json::{Value, json};

use super::facts::Facts;
use super::pair::{CREATE, Pair, SERVER};
use super::swarm::Swarm;

/// Parts of `fields.txt` in a sequence: half of them at the creation, the rest in an update.
const PARTS: usize = 8;
/// Parts that let an update and a rollback end soon.
const QUICK: [&str; 2] = ["UpdateConfig.Monitor 1000000000", "RollbackConfig.Monitor 1000000000"];
const ON_OVERLAY: &str = r#"T.Networks [{"Target":"front"}]"#;
const PUBLISHED_PORT: u16 = 18080;

pub(super) fn run(pair: &mut Pair) {
    for kind in ["secret", "config"] {
        pair.prepare(&format!("printf '#!/bin/sh\\necho ran' | docker {kind} create script -"));
    }
    pair.prepare("docker run --rm -v filled:/v busybox mkdir /v/part");
    pair.prepare(&format!("{CREATE} --name peer --network front --mode global {SERVER}"));
    for base in [QUICK.to_vec(), [&QUICK[..], &[ON_OVERLAY]].concat()] {
        let mut fields = parts_of(include_str!("fields.txt"));
        fields.shuffle(&mut pair.random);
        fields.chunks(PARTS).for_each(|parts| create_update_roll_back(pair, &base, parts));
    }
    for part in parts_of(include_str!("odd_fields.txt")) {
        pair.begin_sequence();
        send(pair, "create", &[part, r#"T.RestartPolicy.Condition "none""#], 0);
        remove(pair);
    }
}

fn parts_of(file: &str) -> Vec<&str> {
    file.lines().filter(|line| !line.starts_with('#')).collect()
}

fn create_update_roll_back(pair: &mut Pair, base: &[&str], parts: &[&str]) {
    pair.begin_sequence();
    // No update may change the mode.
    let is_early = |index: usize, part: &str| index.is_multiple_of(2) || part.starts_with("Mode");
    let early = parts.iter().enumerate().filter(|(index, part)| is_early(*index, part));
    let first: Vec<&str> = base.iter().chain(early.map(|(_, part)| part)).copied().collect();
    let all = [base, parts, &["T.ForceUpdate 1"]].concat();
    let is_accepted = send(pair, "create", &first, 0)
        && send(pair, "app/update?version=", &all, 1)
        && send(pair, "app/update?rollback=previous&version=", &all, 2);
    assert!(is_accepted, "the parts do not fit together: {parts:?}");
    remove(pair);
}

/// Sends a spec, and compares the task that comes after `earlier` others; true if both swarms accept the spec.
fn send(pair: &mut Pair, request: &str, parts: &[&str], earlier: usize) -> bool {
    let is_accepted = pair.step(&format!("{request} {}", parts.join(" ")), |swarm| {
        let version = swarm.get("/services/app")["Version"]["Index"].as_u64();
        let version = version.map(|index| index.to_string()).unwrap_or_default();
        match swarm.post(&format!("/services/{request}{version}"), &spec(swarm, parts)) {
            (..300, _) => Ok(()),
            (_, refusal) => Err(refusal),
        }
    });
    if is_accepted {
        pair.await_state(|swarm| is_settled(swarm, earlier));
        let [docker, ours] = pair.both(|swarm| outcome(swarm) == "running");
        pair.compare(|swarm| {
            if docker == ours {
                observe(swarm)
            } else {
                Facts::default().text("outcome", &outcome(swarm))
            }
        });
    }
    is_accepted
}

fn is_settled(swarm: &Swarm, earlier: usize) -> bool {
    let has_result =
        |task: &Value| task["Status"]["State"] == "running" || task["Status"]["Err"].is_string();
    let update = swarm.get("/services/app")["UpdateStatus"]["State"].to_string();
    let has_ended = earlier == 0 || update.contains("completed") || update.contains("paused");
    has_ended && swarm.tasks("app").get(earlier).is_some_and(has_result)
}

/// Returns the error of the newest task, or its state.
fn outcome(swarm: &Swarm) -> String {
    let status = &swarm.tasks("app").pop().unwrap_or_default()["Status"];
    status["Err"].as_str().or(status["State"].as_str()).unwrap_or_default().to_owned()
}

fn remove(pair: &Pair) {
    pair.both(|swarm| swarm.sh("docker service rm app"));
    pair.await_state(|swarm| swarm.sh("docker ps -aq --filter name=app").stdout.is_empty());
}

fn spec(swarm: &Swarm, parts: &[&str]) -> Value {
    let container = json!({
        "Image": "busybox:latest", "Command": ["httpd"], "Args": ["-f", "-p", "8080", "-h", "/etc"],
        "StopSignal": "SIGKILL",
    });
    let placement = json!({"Constraints": ["node.hostname==master"]});
    let task = json!({"ContainerSpec": container, "Placement": placement});
    let mut spec = json!({"Name": "app", "TaskTemplate": task, "EndpointSpec": {"Mode": "dnsrr"}});
    for part in parts {
        let (path, value) = part.split_once(' ').unwrap();
        let mut value = value.to_owned();
        for (variable, object) in [("$SECRET", "/secrets/script"), ("$CONFIG", "/configs/script")] {
            if value.contains(variable) {
                value = value.replace(variable, swarm.get(object)["ID"].as_str().unwrap());
            }
        }
        let path = path.replace("C.", "T.ContainerSpec.").replace("T.", "TaskTemplate.");
        let place = path.split('.').fold(&mut spec, |place, key| &mut place[key]);
        merge(place, serde_json::from_str(&value).unwrap());
    }
    spec
}

fn merge(place: &mut Value, value: Value) {
    match (place, value) {
        (Value::Array(list), Value::Array(more)) => list.extend(more),
        (Value::Object(members), Value::Object(more)) => members.extend(more),
        (place, value) => *place = value,
    }
}

fn observe(swarm: &Swarm) -> Facts {
    let (service, mut task) =
        (swarm.get("/services/app"), swarm.tasks("app").pop().unwrap_or_default());
    // Docker lists the ports in a random order.
    if let Some(ports) = task.pointer_mut("/Status/PortStatus/Ports").and_then(Value::as_array_mut)
    {
        ports.sort_by_key(|port| port["Protocol"].to_string());
    }
    let mut facts = Facts::default().json("service", &service).json("task", &task);
    if task["Status"]["State"] != "running" {
        return facts;
    }
    let id = task["Status"]["ContainerStatus"]["ContainerID"].as_str().unwrap();
    let mut container = swarm.get(&format!("/containers/{id}/json"));
    // These lists grow with time.
    for list in ["/ExecIDs", "/State/Health/Log"] {
        container.pointer_mut(list).map(Value::take);
    }
    if service["Spec"]["EndpointSpec"]["Ports"].is_array() {
        facts = facts.lines("port", &swarm.port(PUBLISHED_PORT));
    }
    facts
        .json("container", &container)
        .lines("inside", &swarm.inside(id, include_str!("inside.sh")))
}
