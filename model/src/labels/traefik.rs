//! Pure: what the labels of a service ask of Traefik.

use super::label::Labels;

/// Labels with which Traefik calls the VIP: those of Traefik 3, 2 and 1.
const VIP_LABELS: [&str; 3] =
    ["traefik.swarm.lbswarm", "traefik.docker.lbswarm", "traefik.backend.loadbalancer.swarm"];

/// Returns the names of Traefik's labels in lower case, because Traefik ignores their case.
pub fn names(labels: &Labels) -> impl Iterator<Item = String> {
    labels.keys().map(|name| name.to_ascii_lowercase()).filter(|name| name.starts_with("traefik."))
}

pub fn is_port_label(name: &str) -> bool {
    // Traefik 1 has `traefik.port`.
    name.rsplit('.').next() == Some("port") || name.ends_with(".loadbalancer.server.url")
}

/// True if the labels ask Traefik to send requests to their service.
pub fn has_route(labels: &Labels) -> bool {
    !has_value(labels, "traefik.enable", ["false", "f", "0"])
        && names(labels).any(|name| {
            name.contains(".routers.") || name.contains(".frontend.") || is_port_label(&name)
        })
}

/// True if Traefik sends these requests to the addresses of the tasks.
pub fn calls_tasks(labels: &Labels) -> bool {
    has_route(labels) && !VIP_LABELS.iter().any(|name| has_value(labels, name, ["true", "t", "1"]))
}

fn has_value(labels: &Labels, wanted: &str, spellings: [&str; 3]) -> bool {
    labels.iter().any(|(name, value)| {
        name.eq_ignore_ascii_case(wanted)
            && spellings.iter().any(|spelling| value.eq_ignore_ascii_case(spelling))
    })
}
