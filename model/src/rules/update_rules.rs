//! Pure: rules for updates beyond the config: when start-first is not possible, and how long a task
//! may take until the task runs.

use std::fmt;
use std::time::Duration;

use crate::cluster::tables::Tables;
use crate::defaults::UPDATE_DEADLINE;
use crate::node::{Availability, Node, NodeState};
use crate::rules::databases::data_folder;
use crate::rules::fixed_address;
use crate::rules::local_volumes::{Affinity, service_affinity};
use crate::rules::unnamed_data;
use crate::service::{ServiceMode, ServiceSpec};
use crate::{Protocol, Task, UpdateConfig, UpdateOrder};

/// Reason why an update stops old tasks first although the service wants new tasks started first.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum StopsFirst {
    /// Two tasks cannot hold the same port of a node.
    HostPort { port: u16, protocol: Protocol },
    /// Two containers cannot have the same address.
    FixedAddress,
    /// The node with a task's local volume may have no room for one more task.
    LocalVolume { per_node: u64 },
    /// The nodes have no room for one more task.
    MaxReplicas { per_node: u64 },
    /// Two database processes in one folder destroy its data.
    Database { folder: String },
    /// The successor gets an anonymous volume with a database, which two tasks never share.
    AnonymousVolume,
}

impl fmt::Display for StopsFirst {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "stop-first instead of start-first: ")?;
        match self {
            Self::HostPort { port, protocol } => {
                write!(f, "two tasks cannot share host port {port}/{}", protocol.as_str())
            }
            Self::FixedAddress => write!(f, "two tasks cannot share a fixed address"),
            Self::LocalVolume { per_node } => {
                write!(f, "tasks stay with their local volumes, and a node takes only {per_node}")
            }
            Self::MaxReplicas { per_node } => {
                write!(f, "every node has its {per_node} replicas, there is no room for one more")
            }
            Self::Database { folder } => {
                write!(f, "two tasks would destroy the database in {folder}")
            }
            Self::AnonymousVolume => write!(f, "two tasks cannot share an anonymous volume"),
        }
    }
}

/// Returns why start-first is not possible; `None` if start-first is possible or not requested.
pub fn stops_first(
    spec: &ServiceSpec,
    config: &UpdateConfig,
    tables: &Tables,
) -> Option<StopsFirst> {
    if config.order != UpdateOrder::StartFirst {
        return None;
    }
    if let Some(port) = spec.endpoint.host_ports().next() {
        return Some(StopsFirst::HostPort { port: port.published_port, protocol: port.protocol });
    }
    if fixed_address::of_container(spec).or(fixed_address::keeping(&spec.labels).next()).is_some() {
        return Some(StopsFirst::FixedAddress);
    }
    let database =
        || Some(StopsFirst::Database { folder: data_folder(&spec.task.container)?.to_owned() });
    let anonymous = || passes_on_volume(spec, tables).then_some(StopsFirst::AnonymousVolume);
    lack_of_room(spec, tables).or_else(database).or_else(anonymous)
}

/// True if a node has reported an anonymous volume that an update passes on to the next task.
fn passes_on_volume(spec: &ServiceSpec, tables: &Tables) -> bool {
    let has_database = |task: &Task| {
        let node = tables.node_of(task).filter(|_| task.is_live());
        let data = node.and_then(|node| node.unnamed_data(&unnamed_data::anonymous_key(task)));
        data.is_some_and(|data| data.is_database)
    };
    let mut services = tables.services.values().filter(|service| service.spec.name == spec.name);
    spec.options().sticky_volumes != Some(false)
        && services.any(|service| tables.tasks.of(&service.id).any(has_database))
}

fn lack_of_room(spec: &ServiceSpec, tables: &Tables) -> Option<StopsFirst> {
    let per_node = spec.task.placement.max_replicas;
    let ServiceMode::Replicated { replicas } = spec.mode else { return None };
    let full = per_node > 0 && replicas >= per_node.saturating_mul(nodes(spec, tables));
    if full {
        return Some(StopsFirst::MaxReplicas { per_node });
    }
    ((1..=replicas).contains(&per_node) && service_affinity(spec, tables) == Affinity::Required)
        .then_some(StopsFirst::LocalVolume { per_node })
}

/// Counts the nodes that the service may use. Nodes of unknown state count: after a change of
/// leader, the state is unknown for a moment, but the nodes are not full.
fn nodes(spec: &ServiceSpec, tables: &Tables) -> u64 {
    let selector = spec.task.placement.selector();
    let takes = |node: &&std::sync::Arc<Node>| {
        node.status.state != NodeState::Down
            && node.spec.availability == Availability::Active
            && selector.matches(node)
    };
    u64::try_from(tables.nodes.values().filter(takes).count()).unwrap_or(u64::MAX)
}

/// Returns the time in which a task of the service's update must run; `None`: no limit.
///
/// The start period of the container's health check is added, unless the service itself has a
/// deadline.
pub fn deadline(spec: &ServiceSpec, tables: &Tables) -> Option<Duration> {
    if let Some(own) = spec.options().update_deadline {
        return (!own.is_zero()).then_some(own);
    }
    let general = tables.swarm_options().update_deadline.unwrap_or(UPDATE_DEADLINE);
    let health = spec.task.container.healthcheck.as_ref();
    let start_period = health.and_then(|check| check.start_period).unwrap_or_default();
    (!general.is_zero()).then(|| general.saturating_add(start_period))
}
