//! Pure: the database ports that `docker stack deploy` must not open to the internet.
//!
//! The CLI drops the address of `127.0.0.1:5432:5432`, so no request tells whether a port was meant to be public. The
//! write that first publishes such a port records it in `Service::private_ports`. Ports without a record stay public.
//!
//! `docker service update` keeps the labels of a stack, so its request counts as a deploy, too.

use std::collections::BTreeSet;

use crate::labels::{PUBLISH_ALLOW, compose};
use crate::name::short_list;
use crate::network::private_ports::{PrivatePort, PrivatePorts};
use crate::network::publish::PublishRules;
use crate::service::STACK_IMAGE_LABEL;
use crate::{CallError, Feature, PortSpec, Service, ServiceSpec, Tables};

/// Ports that other programs seldom use. ClickHouse's 8123, for example, is also that of Home Assistant.
const DATABASE_PORTS: [u16; 14] = [
    1433,  // SQL Server
    1521,  // Oracle
    2379,  // etcd
    3306,  // MySQL, MariaDB
    5432,  // PostgreSQL
    5984,  // CouchDB
    6379,  // Redis, Valkey
    6432,  // PgBouncer
    7687,  // Neo4j
    9042,  // Cassandra, ScyllaDB
    9200,  // Elasticsearch, OpenSearch
    11211, // Memcached
    26257, // CockroachDB
    27017, // MongoDB
];

/// Returns the record of a service that gets the spec `next`.
///
/// # Errors
/// A port would become private, but a manager would open it as the leader.
pub fn record(
    tables: &Tables,
    present: Option<&Service>,
    next: &ServiceSpec,
) -> Result<PrivatePorts, CallError> {
    let mut recorded = present.map(|service| still_needed(tables, service)).unwrap_or_default();
    if next.labels.contains_key(STACK_IMAGE_LABEL) && !is_of_compose(next) {
        let is_new = |port: &&PortSpec| {
            DATABASE_PORTS.contains(&port.target_port)
                && !present.is_some_and(|service| already_publishes(service, port))
        };
        recorded.extend(next.endpoint.ports.iter().filter(is_new).map(PrivatePort::of));
    }
    let before = present.map(|service| enforced(&service.spec, &service.private_ports));
    if !enforced(next, &recorded).is_subset(&before.unwrap_or_default()) {
        tables.require(Feature::PrivatePorts).map_err(|mut error| {
            error.message += &format!(", or list the clients in the label {PUBLISH_ALLOW}");
            error
        })?;
    }
    Ok(recorded)
}

/// Returns the recorded ports for which the spec does not say who may reach them.
pub fn enforced(spec: &ServiceSpec, recorded: &PrivatePorts) -> PrivatePorts {
    let is_decided = |private: &PrivatePort| {
        spec.options().publish_allow.is_some()
            || is_of_compose(spec) && spec.endpoint.ports.iter().any(|port| private.covers(port))
    };
    recorded.iter().copied().filter(|private| !is_decided(private)).collect()
}

/// Returns the warning for the answer to a deploy.
pub fn warning(spec: &ServiceSpec, recorded: &PrivatePorts) -> Option<String> {
    let mut ports = enforced(spec, recorded);
    ports.retain(|private| spec.endpoint.ports.iter().any(|port| private.covers(port)));
    let targets: BTreeSet<_> = ports.iter().map(|port| port.target_port).collect();
    (!targets.is_empty()).then(|| {
        format!(
            "the database port {} of service {} admits only private clients and the swarm's nodes: to choose other clients, set the label {PUBLISH_ALLOW}",
            short_list(&targets),
            spec.name
        )
    })
}

/// `swarmnet compose deploy` runs `docker stack deploy`, too, but has turned the addresses into labels.
fn is_of_compose(spec: &ServiceSpec) -> bool {
    spec.labels.contains_key(compose::DIGEST)
}

/// False also for a port that `swarmnet compose deploy` has bound to an address: the CLI has now dropped that.
fn already_publishes(service: &Service, port: &PortSpec) -> bool {
    let spec = &service.spec;
    let is_bound =
        is_of_compose(spec) && !PublishRules::of(spec.options()).addresses_of(port).is_empty();
    let mut ports = spec.endpoint.ports.iter().chain(allocated_ports(service));
    !is_bound && ports.any(|known| PrivatePort::of(known) == PrivatePort::of(port))
}

/// Returns the recorded ports that nodes may still serve, or that a rollback would bring back.
fn still_needed(tables: &Tables, service: &Service) -> PrivatePorts {
    let is_needed = |private: &PrivatePort| {
        let specs = service.previous_spec.iter().chain([&service.spec]);
        let tasks = tables.tasks.of(&service.id).filter(|task| task.is_live());
        specs
            .flat_map(|spec| &spec.endpoint.ports)
            .chain(allocated_ports(service))
            .chain(tasks.flat_map(|task| &task.endpoint_spec.ports))
            .any(|port| private.covers(port))
    };
    service.private_ports.iter().copied().filter(is_needed).collect()
}

fn allocated_ports(service: &Service) -> impl Iterator<Item = &PortSpec> {
    service.endpoint.iter().flat_map(|endpoint| &endpoint.ports)
}
