//! Pure: finds the common mistakes with Traefik. No other check knows its options.
//!
//! Only arguments and variables are visible here. With a configuration file, a check that would have to guess the
//! options stays silent.

use std::collections::BTreeMap;

use swarmnet_model::diagnostics::health::Finding;
use swarmnet_model::labels::API;
use swarmnet_model::labels::traefik::{has_route, is_port_label, names};
use swarmnet_model::task::container::ContainerSpec;
use swarmnet_model::{FindingCode, Role, Service, ServiceSpec, Tables};

use super::calls::shares_network;

const SWARM_NETWORK_LABEL: &str = "traefik.swarm.network";
/// The same label before Traefik 3.2.2.
const DOCKER_NETWORK_LABEL: &str = "traefik.docker.network";

type Labels = BTreeMap<String, String>;

struct Proxy<'t> {
    service: &'t Service,
    /// Values by names such as `providers.swarm.network`.
    options: BTreeMap<String, &'t str>,
}

impl Proxy<'_> {
    fn has(&self, option: &str) -> bool {
        let is_set = self.options.keys().any(|name| name.starts_with(option));
        is_set && self.options.get(option) != Some(&"false")
    }

    /// True for Traefik 1 and 2 in swarm mode.
    fn has_swarm_mode(&self) -> bool {
        self.has("providers.docker.swarmmode") || self.has("docker.swarmmode")
    }

    fn has_swarm_provider(&self) -> bool {
        self.has("providers.swarm") || self.has_swarm_mode()
    }

    fn has_docker_provider(&self) -> bool {
        self.has("providers.docker") && !self.has_swarm_mode()
    }

    fn uses_file(&self) -> bool {
        !self.has_swarm_provider() && !self.has("providers.")
    }

    fn default_network(&self) -> Option<&str> {
        let names = ["providers.swarm.network", "providers.docker.network", "docker.network"];
        names.iter().find_map(|name| self.options.get(*name).copied())
    }
}

pub(super) fn findings(tables: &Tables) -> Vec<Finding> {
    let proxies: Vec<_> = tables
        .kept_services()
        .filter(|service| is_traefik(&service.spec.task.container.image))
        .map(|service| Proxy { service, options: options(&service.spec.task.container) })
        .collect();
    let specs = || tables.kept_services().map(|service| &service.spec);
    let has_routes = specs().any(|spec| has_route(&spec.labels));
    let for_services: Vec<_> = proxies
        .iter()
        .filter(|proxy| proxy.has_swarm_provider() || proxy.uses_file() && has_routes)
        .collect();
    if for_services.is_empty() {
        return Vec::new();
    }
    let reads_containers = proxies.iter().any(Proxy::has_docker_provider);
    let mut findings: Vec<_> =
        for_services.iter().filter_map(|proxy| on_worker(tables, proxy)).collect();
    for spec in specs() {
        let finding = if has_route(&spec.labels) {
            missing_port(spec).or_else(|| unreachable(tables, spec, &for_services))
        } else if has_route(&spec.task.container.labels) && !reads_containers {
            Some(misplaced_labels(spec))
        } else {
            None
        };
        findings.extend(finding.map(|finding| finding.about(&spec.name)));
    }
    findings
}

fn is_traefik(image: &str) -> bool {
    let last_part = image.rsplit('/').next().unwrap_or(image);
    last_part.split([':', '@']).next() == Some("traefik")
}

fn options(container: &ContainerSpec) -> BTreeMap<String, &str> {
    let mut options = BTreeMap::new();
    for variable in container.env.iter().filter_map(|text| text.strip_prefix("TRAEFIK_")) {
        let (name, value) = variable.split_once('=').unwrap_or((variable, ""));
        options.insert(name.to_ascii_lowercase().replace('_', "."), value);
    }
    let mut words = container.command.iter().chain(&container.args).peekable();
    while let Some(word) = words.next() {
        let Some(option) = word.strip_prefix("--") else { continue };
        let (name, value) = option.split_once('=').unwrap_or_else(|| {
            (option, words.next_if(|next| !next.starts_with('-')).map_or("", String::as_str))
        });
        options.insert(name.to_ascii_lowercase(), value);
    }
    options
}

fn misplaced_labels(spec: &ServiceSpec) -> Finding {
    let what = format!("service {} has its Traefik labels on the container", spec.name);
    let effect = "Traefik reads only the labels of the service, and responds with 404";
    let remedy = "move them to `deploy: labels:` in the stack file, or use --label";
    Finding::warning(FindingCode::TraefikLabelsMisplaced, "swarm", what, effect, remedy)
}

fn missing_port(spec: &ServiceSpec) -> Option<Finding> {
    if names(&spec.labels).any(|name| is_port_label(&name)) {
        return None;
    }
    let name = &spec.name;
    let what = format!("service {name} has Traefik labels, but none with its port");
    let effect = "Traefik cannot detect the port of a service, and responds with 404";
    let has_router = |protocol: &&str| {
        names(&spec.labels).any(|label| label.starts_with(&format!("traefik.{protocol}.routers.")))
    };
    let label = match ["http", "tcp", "udp"].into_iter().find(has_router) {
        Some(protocol) => format!("traefik.{protocol}.services.{name}.loadbalancer.server.port"),
        None => "traefik.port".to_owned(),
    };
    let remedy = format!("docker service update --label-add {label}=PORT {name}");
    Some(Finding::warning(FindingCode::TraefikPortMissing, "swarm", what, effect, &remedy))
}

/// Returns a finding unless one of the proxies calls the service on a network that they share.
fn unreachable(tables: &Tables, spec: &ServiceSpec, proxies: &[&Proxy<'_>]) -> Option<Finding> {
    let problems: Option<Vec<_>> =
        proxies.iter().map(|proxy| network_problem(tables, spec, proxy)).collect();
    problems?.into_iter().next()
}

fn network_problem(tables: &Tables, spec: &ServiceSpec, proxy: &Proxy<'_>) -> Option<Finding> {
    let name = &spec.name;
    let proxy_spec = &proxy.service.spec;
    let finding = |what: String, remedy: String| {
        let effect = "the proxy responds with 502 or 504";
        Some(Finding::warning(FindingCode::TraefikNetwork, "swarm", what, effect, &remedy))
    };
    if proxy_spec.name == *name {
        return None;
    }
    let label = network_label(&spec.labels, proxy);
    let chosen = spec.labels.get(label).map(String::as_str).or_else(|| proxy.default_network());
    if !shares_network(proxy_spec, spec) {
        let what = format!(
            "service {name} has Traefik labels, but shares no network with service {}",
            proxy_spec.name
        );
        // Another network of the proxy may lead to the Docker API, so the operator has to choose.
        let remedy = format!(
            "attach it to the proxy's network for applications: docker service update --network-add NETWORK {name}"
        );
        return finding(what, remedy);
    }
    let networks = spec.task.networks.iter().filter_map(|own| tables.networks.get(&own.network_id));
    let (shared, others): (Vec<_>, Vec<_>) =
        networks.partition(|network| proxy_spec.task.wants(&network.id));
    let is_shared = shared.iter().any(|network| Some(network.spec.name.as_str()) == chosen);
    if others.is_empty() || is_shared || chosen.is_none() && proxy.uses_file() {
        return None;
    }
    let right = &shared.first()?.spec.name;
    let what = match chosen {
        Some(chosen) => format!(
            "Traefik is configured to call service {name} on network {chosen}, but they share {right}"
        ),
        None => {
            format!("service {name} has several networks, and Traefik reaches it only on {right}")
        }
    };
    finding(what, format!("docker service update --label-add {label}={right} {name}"))
}

/// Traefik 2 knows only the older label, and Traefik 3 skips a service that mixes both prefixes.
fn network_label(labels: &Labels, proxy: &Proxy<'_>) -> &'static str {
    let has_old_prefix = names(labels).any(|name| name.starts_with("traefik.docker."));
    if proxy.has_swarm_mode() || has_old_prefix {
        DOCKER_NETWORK_LABEL
    } else {
        SWARM_NETWORK_LABEL
    }
}

fn on_worker(tables: &Tables, proxy: &Proxy<'_>) -> Option<Finding> {
    let spec = &proxy.service.spec;
    let mut mounts = spec.task.container.mounts.iter();
    let has_socket = mounts.any(|mount| mount.source.ends_with("/docker.sock"));
    let is_remote = proxy
        .options
        .iter()
        .any(|(name, value)| name.ends_with(".endpoint") && !value.starts_with("unix:"));
    if !has_socket || is_remote || spec.options().api.is_some() {
        return None;
    }
    let serving = tables.tasks.of(&proxy.service.id).filter(|task| tables.serves(task));
    let worker = serving
        .filter_map(|task| tables.node_of(task))
        .find(|node| node.spec.role == Role::Worker)?;
    let what = format!("service {} runs Traefik with the Docker socket of a worker", spec.name);
    let effect = "a worker cannot list services, so Traefik responds with 404";
    let remedy = format!(
        "replace the mount of the socket with the label {}=read, which gives it a read-only API on any node",
        API.name
    );
    let finding =
        Finding::warning(FindingCode::TraefikOnWorker, worker.hostname(), what, effect, &remedy);
    Some(finding.about(&spec.name))
}
