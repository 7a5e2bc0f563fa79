//! Pure: reports running tasks that do not listen where their clients connect, and private ports that refuse clients.
//!
//! A closed port is a fault only if a client was refused: many programs listen late, or only on demand.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::time::Duration;

use swarmnet_model::diagnostics::applications::ClosedPort;
use swarmnet_model::diagnostics::health::Finding;
use swarmnet_model::labels::PUBLISH_ALLOW;
use swarmnet_model::name::short_list;
use swarmnet_model::network::private_ports::is_private;
use swarmnet_model::rules::private_ports;
use swarmnet_model::{FindingCode, NodePort, PublishMode, Service, Task};

use super::evidence::Evidence;
use super::remedies::ignore_command;
use super::replicas;

/// Time in which a program may open its published port.
const START_TIME: Duration = Duration::from_secs(60);
/// Time for which a program may open its sockets one by one. Published ports have had it before the task ran.
const SETUP_TIME: Duration = Duration::from_secs(10);

/// Returns a serving task of the service with a closed port.
fn closed_port<'t>(
    evidence: &Evidence<'t>,
    service: &'t Service,
) -> Option<(&'t Task, &'t ClosedPort)> {
    let mut serving =
        evidence.tables.tasks.of(&service.id).filter(|task| evidence.tables.serves(task));
    serving.find_map(|task| Some((task, *evidence.closed_ports.get(&task.id)?)))
}

/// Returns the port that a new task of the service will probably open soon.
pub(super) fn awaited_port(evidence: &Evidence<'_>, service: &Service) -> Option<u16> {
    let (task, closed) = closed_port(evidence, service)?;
    let is_called = closed.caller.is_some();
    let limit = if is_called && !closed.listeners.is_empty() { SETUP_TIME } else { START_TIME };
    let is_expected = is_called || !evidence.tables.ignores(&service.spec, FindingCode::PortClosed);
    let is_new = evidence.now.since(task.updated_at) < limit;
    (is_new && is_expected && !has_wrong_address(closed)).then_some(closed.port)
}

pub(super) fn finding(evidence: &Evidence<'_>, service: &Service) -> Option<Finding> {
    let (task, closed) = closed_port(evidence, service)?;
    let age = evidence.now.since(task.updated_at);
    if closed.listeners.is_empty() && age < START_TIME
        || closed.caller.is_some() && age < SETUP_TIME
        || replicas::is_reported(evidence, task, closed.port)
    {
        return None;
    }
    let name = &service.spec.name;
    let host = evidence.host_of(task);
    let port = closed.port;
    let listeners = if closed.listeners.is_empty() {
        "no port".to_owned()
    } else {
        short_list(closed.listeners.iter().map(socket_text))
    };
    let remedy = remedy(evidence, service, task, closed);
    // The other replicas may listen.
    let mut tasks = evidence.tables.tasks.of(&service.id);
    let has_replicas = tasks.any(|other| other.id != task.id && evidence.tables.serves(other));
    let (subject, clause) = if has_replicas {
        (format!("task {} ", task.name()), format!("whose task {}", task.name()))
    } else {
        (String::new(), "which".to_owned())
    };
    if let Some(caller) = &closed.caller {
        let what = format!(
            "{caller} calls port {port} of service {name}, {clause} listens on {listeners}"
        );
        return Some(Finding::warning(
            FindingCode::CallsRefused,
            host,
            what,
            "these calls are refused",
            &remedy,
        ));
    }
    let what =
        format!("service {name} publishes its port {port}, but {subject}listens on {listeners}");
    let has_refused_clients = evidence
        .refusals
        .iter()
        .any(|(task, refusal)| task.service_id == service.id && refusal.called.is_none());
    if has_refused_clients {
        return Some(Finding::fault(
            FindingCode::ClientsRefused,
            host,
            what,
            "its clients are refused",
            &remedy,
        ));
    }
    let remedy = format!(
        "{remedy}. If the port is closed on purpose: {}",
        ignore_command(&service.spec, FindingCode::PortClosed)
    );
    Some(Finding::warning(
        FindingCode::PortClosed,
        host,
        what,
        "a client would be refused",
        &remedy,
    ))
}

/// Returns a warning, because the refused clients may as well be scanners.
pub(super) fn refused_by_private_port(
    evidence: &Evidence<'_>,
    service: &Service,
) -> Option<Finding> {
    let private = private_ports::enforced(&service.spec, &service.private_ports);
    let tasks = evidence.tables.tasks.of(&service.id).filter(|task| task.is_live());
    let ports = service.endpoint.as_ref()?.ports.iter();
    let ports: BTreeSet<_> = ports
        .chain(tasks.flat_map(|task| task.host_ports()))
        .filter(|port| is_private(&private, port))
        .map(|port| NodePort { port: port.published_port, protocol: port.protocol })
        .filter(|port| evidence.refusing_ports.contains(port))
        .collect();
    if ports.is_empty() {
        return None;
    }
    let code = FindingCode::PrivatePortRefuses;
    let what =
        format!("port {} of service {} has refused clients", short_list(ports), service.spec.name);
    let effect = "a database port of a stack admits only private clients and the swarm's nodes";
    let remedy = format!(
        "if these clients are yours, list all clients in the label {PUBLISH_ALLOW}. Otherwise: {}",
        ignore_command(&service.spec, code)
    );
    Some(Finding::warning(code, "swarm", what, effect, &remedy))
}

fn socket_text(socket: &SocketAddr) -> String {
    if socket.is_ipv6() { format!("{socket} (IPv6 only)") } else { socket.to_string() }
}

fn has_wrong_address(closed: &ClosedPort) -> bool {
    closed.listeners.iter().any(|socket| socket.port() == closed.port)
}

fn remedy(evidence: &Evidence<'_>, service: &Service, task: &Task, closed: &ClosedPort) -> String {
    if replicas::has_serving_sibling(evidence, task, closed.port) {
        return replicas::remedy(task);
    }
    let name = &service.spec.name;
    let port = closed.port;
    let open =
        closed.listeners.iter().find(|socket| socket.is_ipv4() && !socket.ip().is_loopback());
    let Some(open) = open.filter(|_| !has_wrong_address(closed)).map(SocketAddr::port) else {
        return format!(
            "configure the application to listen on 0.0.0.0:{port}. To see its arguments and variables: docker service inspect --pretty {name}"
        );
    };
    let mut ports = service.endpoint.iter().flat_map(|endpoint| &endpoint.ports);
    let Some(published) =
        ports.find(|published| published.target_port == port && closed.caller.is_none())
    else {
        return format!(
            "configure the caller to use port {open}. To see all callers: swarmnet flows --to {name}"
        );
    };
    let mode = if published.mode == PublishMode::Host { ",mode=host" } else { "" };
    let options = format!("protocol={}{mode}", published.protocol.as_str());
    // The open port may be a private one, such as a management port, so the operator has to choose.
    format!(
        "if another port is meant for clients, publish it as PORT: docker service update --publish-rm target={port},{options} --publish-add published={},target=PORT,{options} {name}",
        published.published_port
    )
}
