//! Pure: labels `swarmnet.*`, with which a service asks for features that Docker's API has no field for.
//!
//! Labels are checked when a spec is accepted, and read again wherever they count: no stored object
//! has a field for them. A wrong value that an older version has stored counts as absent; a job
//! with a wrong schedule does not run, and `swarmnet status` names it.
//! Labels for published ports are in [`crate::network::publish`], the update's deadline in [`crate::rules::update_rules`].

pub mod address;
pub mod container;
pub mod failover;
pub mod floating;
pub mod prefer;
pub mod schedule;
pub mod start_order;
mod value;

pub use value::{BadLabel, Labels};

use crate::cluster::tables::Tables;
use crate::feature::Feature;
use crate::network::endpoint::EndpointMode;
use crate::service::ServiceSpec;
use crate::task::Task;

/// Label of a service, or of the swarm for all services: `true` lets tasks move to emptier nodes.
pub const REBALANCE_LABEL: &str = "swarmnet.rebalance";
/// Label of a service, or of the swarm for all services: `true` lets every task wait for its local volumes,
/// `false` none.
pub const STICKY_VOLUMES_LABEL: &str = "swarmnet.volumes.sticky";
/// Label of the swarm: `true` lends the newest login of a registry to all services.
pub const SHARE_LOGINS_LABEL: &str = "swarmnet.registry.share-logins";

const PREFIX: &str = "swarmnet.";
const OTHER_LABELS: [&str; 8] = [
    failover::FAILOVER_LABEL,
    prefer::VIP_PREFER_LABEL,
    REBALANCE_LABEL,
    STICKY_VOLUMES_LABEL,
    schedule::SCHEDULE_LABEL,
    schedule::TIMEZONE_LABEL,
    start_order::AFTER_LABEL,
    start_order::TIMEOUT_LABEL,
];

/// Checks the labels of a service, without the rest of the cluster.
///
/// # Errors
/// `BadLabel` for the first fault.
pub fn check(spec: &ServiceSpec) -> Result<(), BadLabel> {
    container::ContainerOptions::read(&spec.labels)?;
    start_order::StartOrder::read(&spec.labels)?;
    schedule::check(spec)?;
    address::check(spec)?;
    prefer::check(spec)?;
    floating::check(spec)?;
    check_switches(&spec.labels)
}

/// Checks the labels of the swarm.
///
/// # Errors
/// `BadLabel` for the first wrong value.
pub fn check_swarm(labels: &Labels) -> Result<(), BadLabel> {
    value::switch(labels, SHARE_LOGINS_LABEL)?;
    check_switches(labels)
}

/// Checks the labels that the swarm may have, too.
fn check_switches(labels: &Labels) -> Result<(), BadLabel> {
    failover::read(labels)?;
    value::switch(labels, REBALANCE_LABEL)?;
    value::switch(labels, STICKY_VOLUMES_LABEL).map(drop)
}

/// Returns a switch of a service; without the label, the swarm's switch.
pub fn switch(label: &str, of_service: &Labels, tables: &Tables) -> Option<bool> {
    let read = |labels| value::switch(labels, label).ok().flatten();
    read(of_service).or_else(|| read(&tables.cluster.as_ref()?.spec.labels))
}

/// Returns the names of all labels that begin with `swarmnet.`.
pub fn names(labels: &Labels) -> impl Iterator<Item = &str> {
    value::with_prefix(labels, PREFIX).map(|(label, _)| label.as_str())
}

/// True for a label of this module.
pub fn is_known(label: &str) -> bool {
    container::LABELS.contains(&label)
        || OTHER_LABELS.contains(&label)
        || label.starts_with(address::ADDRESS_PREFIX)
}

/// Returns the feature that a label of this module needs. The labels for volumes and failover need none: users
/// set them before an upgrade, to keep the older version's behaviour.
pub fn feature(label: &str) -> Option<Feature> {
    match label {
        STICKY_VOLUMES_LABEL | failover::FAILOVER_LABEL => None,
        prefer::VIP_PREFER_LABEL => Some(Feature::Locality),
        _ if OTHER_LABELS.contains(&label) => Some(Feature::ServiceLabels),
        _ => is_known(label).then_some(Feature::ContainerOptions),
    }
}

/// Returns the labels that have gone into a task's container. A VIP changes without new containers.
fn of_container<'l>(
    labels: &'l Labels,
    task: &Task,
) -> impl Iterator<Item = (&'l String, &'l String)> {
    let has_own_address =
        task.endpoint_spec.mode == EndpointMode::Dnsrr || !task.spec.node_networks.is_empty();
    value::with_prefix(labels, PREFIX).filter(move |(label, _)| {
        container::LABELS.contains(&label.as_str())
            || has_own_address && label.starts_with(address::ADDRESS_PREFIX)
    })
}

/// True if the task's container would be the same with these labels.
pub fn is_same_container(task: &Task, labels: &Labels) -> bool {
    of_container(&task.service_labels, task).eq(of_container(labels, task))
}

/// True if labels have gone into the task's container.
pub fn has_container_options(task: &Task) -> bool {
    of_container(&task.service_labels, task).next().is_some()
}
