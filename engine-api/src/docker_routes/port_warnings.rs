//! Warnings about published ports that programs of the nodes, or services, already use, or that firewalls close.

use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;
use std::time::Duration;

use futures::StreamExt;
use futures::stream::iter;
use swarmnet_model::diagnostics::closed_ports;
use swarmnet_model::diagnostics::query::Question;
use swarmnet_model::name::short_list;
use swarmnet_model::view::services;
use swarmnet_model::{EndpointSpec, NodePort, NodeState, PortOwner, ServiceId, Tables};
use tokio::time::{Instant, sleep};

use crate::app::App;
use crate::ask::ask;

/// Longest wait for the answers of the nodes. The slowest are those with something to report: they
/// search all processes for the listener.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(3);
const NODES_ASKED_AT_ONCE: usize = 32;
/// Longest wait for the number of a port that the allocator chooses, and the pause between two reads.
const ALLOCATION_TIMEOUT: Duration = Duration::from_secs(2);
const ALLOCATION_PAUSE: Duration = Duration::from_millis(20);

/// Returns warnings about programs on the ports that a service is about to publish, without ports
/// that the service published before.
pub(super) async fn of_taken_ports(
    app: &App,
    spec: &EndpointSpec,
    before: Option<&EndpointSpec>,
    tables: &Tables,
) -> Vec<String> {
    let named = |spec: &EndpointSpec| -> BTreeSet<NodePort> {
        let named = spec.ports.iter().filter(|port| port.published_port != 0);
        named.map(|port| NodePort { port: port.published_port, protocol: port.protocol }).collect()
    };
    let before = before.map(named).unwrap_or_default();
    let ports: Vec<_> = named(spec).difference(&before).copied().collect();
    if ports.is_empty() {
        return Vec::new();
    }
    let question = &Question::PortOwners(ports);
    let ready = tables.nodes.values().filter(|node| node.status.state == NodeState::Ready);
    let answers = ready.map(|node| async move {
        Some((node.hostname(), ask::<Vec<PortOwner>>(app, &node.id, question).await.ok()?))
    });
    let answers = iter(answers.collect::<Vec<_>>()).buffer_unordered(NODES_ASKED_AT_ONCE);
    let answers = answers.take_until(sleep(ANSWER_TIMEOUT)).filter_map(|answer| async { answer });
    texts(answers.collect().await)
}

/// Returns warnings about closed ports of a service that has just been written, unless `before` had the same.
pub(super) async fn of_closed_ports(app: &App, id: &ServiceId, before: &Tables) -> Vec<String> {
    if !closed_ports::are_reported(before) {
        return Vec::new();
    }
    let known = before.services.get(id).map(|service| closed_ports::findings(service, before));
    let known = known.unwrap_or_default();
    let deadline = Instant::now() + ALLOCATION_TIMEOUT;
    loop {
        // The write has succeeded, so the request must not fail now.
        let Ok(tables) = app.tables().await else { return Vec::new() };
        let Some(service) = tables.services.get(id) else { return Vec::new() };
        if Instant::now() >= deadline || !closed_ports::awaits_closed_port(service, &tables) {
            let mut findings = closed_ports::findings(service, &tables);
            findings.retain(|finding| {
                !known.contains(finding) && !tables.ignores(&service.spec, finding.code)
            });
            let texts =
                findings.iter().map(|finding| format!("{}: {}", finding.what, finding.remedy));
            return texts.collect();
        }
        sleep(ALLOCATION_PAUSE).await;
    }
}

/// Returns warnings about ports of a standalone container that services publish on every node.
pub(super) fn of_service_ports(app: &App, wanted: &BTreeSet<NodePort>) -> Vec<String> {
    if wanted.is_empty() {
        return Vec::new();
    }
    let view = app.control.local_networks().view;
    let published = services(&view).flat_map(|service| {
        let ports = service.ports.iter();
        ports.map(|port| {
            (NodePort { port: port.published_port, protocol: port.protocol }, &service.name)
        })
    });
    let text = |(port, service)| {
        format!("port {port} is published by service {service}: the container may fail to start")
    };
    published.filter(|(port, _)| wanted.contains(port)).map(text).collect()
}

/// Returns a warning for each port and program.
fn texts(answers: Vec<(&str, Vec<PortOwner>)>) -> Vec<String> {
    let mut places: BTreeMap<(NodePort, String, Option<Ipv4Addr>), BTreeSet<&str>> =
        BTreeMap::new();
    for (hostname, owners) in answers {
        for PortOwner { port, program, address } in owners {
            // The process id differs between nodes.
            let program = program.split(" (pid").next().unwrap_or_default().to_owned();
            places.entry((port, program, address)).or_default().insert(hostname);
        }
    }
    let text = |((port, program, address), nodes): (
        &(NodePort, String, Option<Ipv4Addr>),
        &BTreeSet<&str>,
    )| {
        let at = address.map_or_else(String::new, |address| format!(" at {address}"));
        format!(
            "port {port}{at} belongs to {program} on {}: there, clients reach that process instead of \
             the service",
            short_list(nodes)
        )
    };
    places.iter().map(text).collect()
}

#[cfg(test)]
mod tests {
    use swarmnet_model::Protocol;

    use super::*;

    #[test]
    fn an_owner_on_many_nodes_is_named_once() {
        let port = NodePort { port: 22, protocol: Protocol::Tcp };
        let owner =
            |pid: u32| PortOwner { port, program: format!("sshd (pid {pid})"), address: None };
        let nodes = ["node0", "node1", "node2", "node3", "node4", "node5", "node6"];
        let answers =
            nodes.into_iter().zip(0..).map(|(node, pid)| (node, vec![owner(pid)])).collect();
        assert_eq!(
            texts(answers),
            [
                "port 22/tcp belongs to sshd on node0, node1, node2, node3, node4 and 2 more: there, \
              clients reach that process instead of the service"
            ]
        );
    }
}
