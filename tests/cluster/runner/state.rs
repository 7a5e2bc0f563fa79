//! The state of a lab that a case must restore, as lines of text.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::time::Duration;

use serde_json::Value;
use swarmnet_docker_client::objects::NodeStatus;
use swarmnet_docker_client::transport::escaped;

use crate::lab::{HOSTS, Lab, Socket, within};

/// Longest wait for a case's last removals to reach all nodes.
const SETTLES_WITHIN: Duration = Duration::from_secs(20);
const SCRIPT: &str = include_str!("state.sh");

pub(super) struct LabState(BTreeSet<String>);

impl LabState {
    pub(super) fn read(lab: &Lab) -> Self {
        let status = lab.lab_ok(&["status"]);
        let mut lines: BTreeSet<String> = status.lines().map(without_pids).collect();
        for host in HOSTS.into_iter().chain(["client"]) {
            let printed = lab.on(host, &["timeout", "30", "sh", "-c", SCRIPT, host]).text();
            lines.extend(printed.lines().map(|line| format!("{host}: {line}")));
        }
        for host in HOSTS {
            lines.extend(objects_of_engine(lab, host).iter().map(|line| format!("{host}: {line}")));
        }
        lines.extend(objects_of_swarm(lab).iter().map(|line| format!("master: {line}")));
        Self(lines)
    }

    /// Waits for the lab to have this state again; panics with the differences.
    pub(super) fn assert_restored(&self, lab: &Lab) {
        let mut differences = Vec::new();
        let is_restored = within(SETTLES_WITHIN, || {
            let Self(now) = Self::read(lab);
            let added = now.difference(&self.0).map(|line| format!("+ {line}"));
            let missing = self.0.difference(&now).map(|line| format!("- {line}"));
            differences = added.chain(missing).collect();
            if !differences.is_empty() {
                // A container that was removed a moment ago may have kept a network in use.
                lab.remove_unused_networks();
            }
            differences.is_empty()
        });
        assert!(is_restored, "the case has left state behind:\n{}", differences.join("\n"));
    }
}

fn objects_of_engine(lab: &Lab, host: &str) -> Vec<String> {
    let read = |path: &str| lab.get::<Value>(host, Socket::Engine, path);
    let mut lines = [
        names("container", read("/containers/json?all=1"), "/Names/0"),
        names("volume", read("/volumes").map(|list| list["Volumes"].clone()), "/Name"),
        names("engine network", read("/networks"), "/Name"),
    ]
    .concat();
    // swarmnet makes this network at its first use.
    lines.retain(|line| !line.contains("swarmnet_gateway"));
    lines
}

fn objects_of_swarm(lab: &Lab) -> Vec<String> {
    let read = |path: &str| lab.get::<Value>("master", Socket::Daemon, path);
    let swarm = read("/swarm").map(|mut swarm| {
        // An update stores the keys in the order of its client.
        swarm.sort_all_objects();
        format!("swarm {} {} {}", swarm["Spec"], swarm["DefaultAddrPool"], swarm["DataPathPort"])
    });
    let networks = format!("/networks?filters={}", escaped(r#"{"scope":{"swarm":true}}"#));
    [
        vec![swarm.unwrap_or_else(|error| error.to_string())],
        nodes(lab),
        names("service", read("/services"), "/Spec/Name"),
        names("network", read(&networks), "/Name"),
        names("secret", read("/secrets"), "/Spec/Name"),
        names("config", read("/configs"), "/Spec/Name"),
    ]
    .concat()
}

/// Equal nodes are counted, because a host that has joined again can be listed twice.
fn nodes(lab: &Lab) -> Vec<String> {
    let mut counts: BTreeMap<String, usize> = BTreeMap::new();
    for node in lab.nodes_at("master") {
        let NodeStatus { state, addr, .. } = &node.status;
        let line = format!("node {} {state} {addr} {}", node.hostname(), node.spec.json());
        *counts.entry(line).or_default() += 1;
    }
    counts.iter().map(|(line, count)| format!("{count} {line}")).collect()
}

/// Returns the kind and the name of each object of a list, or the error of the request.
fn names(kind: &str, list: io::Result<Value>, name_pointer: &str) -> Vec<String> {
    let line = |object: &Value| {
        // A container loses its name during its removal.
        let name = object.pointer(name_pointer).and_then(Value::as_str).unwrap_or_default();
        format!("{kind} {}", name.trim_start_matches('/'))
    };
    match list {
        Ok(list) => list.as_array().into_iter().flatten().map(line).collect(),
        Err(error) => vec![error.to_string()],
    }
}

/// Removes each `(pid 123)` from a line of `swarmnet-lab status`: a restart leaves no state.
fn without_pids(line: &str) -> String {
    let words = line.split_whitespace().filter(|word| *word != "(pid" && !word.ends_with(')'));
    words.collect::<Vec<_>>().join(" ")
}
