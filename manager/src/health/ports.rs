//! Pure: reports running tasks that do not listen where their clients connect.

use std::net::SocketAddr;
use std::time::Duration;

use swarmnet_model::diagnostics::applications::ClosedPort;
use swarmnet_model::diagnostics::health::Alert;
use swarmnet_model::name::short_list;
use swarmnet_model::{PublishMode, Service, Task};

use super::evidence::Evidence;

/// Time for which a program without any socket counts as starting.
const START_TIME: Duration = Duration::from_secs(60);
/// Time for which a program may open its sockets one by one. Published ports have had it before the task ran.
const SETUP_TIME: Duration = Duration::from_secs(10);

/// Returns a serving task of the service with a closed port.
pub(super) fn closed_port<'t>(
    evidence: &Evidence<'t>,
    service: &'t Service,
) -> Option<(&'t Task, &'t ClosedPort)> {
    let mut serving =
        evidence.tables.tasks.of(&service.id).filter(|task| evidence.tables.serves(task));
    serving.find_map(|task| Some((task, *evidence.closed_ports.get(&task.id)?)))
}

pub(super) fn alert(evidence: &Evidence<'_>, service: &Service) -> Option<Alert> {
    let (task, closed) = closed_port(evidence, service)?;
    let age = evidence.now.since(task.updated_at);
    if closed.listeners.is_empty() && age < START_TIME
        || closed.caller.is_some() && age < SETUP_TIME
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
    let remedy = remedy(service, closed);
    Some(match &closed.caller {
        None => {
            let what =
                format!("service {name} publishes its port {port}, but listens on {listeners}");
            Alert::fault(host, what, "its clients are refused", &remedy)
        }
        Some(caller) => {
            let what = format!(
                "{caller} calls port {port} of service {name}, which listens on {listeners}"
            );
            Alert::risk(host, what, "these calls are refused", &remedy)
        }
    })
}

fn socket_text(socket: &SocketAddr) -> String {
    if socket.is_ipv6() {
        format!("port {} (IPv6 only)", socket.port())
    } else {
        socket.to_string()
    }
}

fn remedy(service: &Service, closed: &ClosedPort) -> String {
    let name = &service.spec.name;
    let port = closed.port;
    let has_wrong_address = closed.listeners.iter().any(|socket| socket.port() == port);
    let open =
        closed.listeners.iter().find(|socket| socket.is_ipv4() && !socket.ip().is_loopback());
    let Some(open) = open.filter(|_| !has_wrong_address).map(SocketAddr::port) else {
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
    format!(
        "docker service update --publish-rm target={port},{options} --publish-add published={},target={open},{options} {name}",
        published.published_port
    )
}
