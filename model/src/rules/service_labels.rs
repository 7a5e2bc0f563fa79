//! Pure: checks the labels of a service against the rest of its spec, and compares them with those of a task.

use super::{egress_source, fixed_address};
use crate::clock::Timestamp;
use crate::labels::schedule::Schedule;
use crate::labels::{
    ADDRESS, API, BANDWIDTH_RECEIVE, BANDWIDTH_SEND, BadLabel, EGRESS_SOURCE, FLOATING,
    FLOATING_CONSTRAINTS, Labels, OF_CONTAINER, PREFIX, SCHEDULE, ServiceLabels, VIP_PREFER,
    with_prefix,
};
use crate::network::endpoint::EndpointMode::Dnsrr;
use crate::network::port_addresses;
use crate::network::predefined::PredefinedNetwork;
use crate::service::ServiceMode::Replicated;
use crate::service::ServiceSpec;
use crate::task::Task;
use crate::task::container::Mount;

/// Checks that the options of a service fit the rest of its spec.
///
/// # Errors
/// `BadLabel` for the first fault.
pub fn check(spec: &ServiceSpec) -> Result<(), BadLabel> {
    egress_source::check(spec)?;
    let options = spec.options();
    Err(if options.schedule.is_some() && !spec.mode.is_job() {
        BadLabel::new(SCHEDULE, "only for the modes replicated-job and global-job")
    } else if options.schedule.as_ref().is_some_and(|schedule| *schedule != Schedule::Never)
        && options.next_run(Timestamp::UNSET).is_none()
    {
        BadLabel::new(SCHEDULE, "this date does not exist")
    } else if let Some(name) = fixed_address::keeping(&spec.labels).next()
        && !matches!(spec.mode, Replicated { .. })
    {
        fixed_address::fault(name, "only the slots of a replicated service can keep addresses")
    } else if let Some(name) = fixed_address::of_container(spec)
        && !matches!(spec.mode, Replicated { replicas: 0 | 1 })
    {
        let why =
            "without a virtual address on this network, the service can have only one replica";
        fixed_address::fault(name, why)
    } else if options.vip_prefer.is_some() && spec.endpoint.mode == Dnsrr {
        BadLabel::new(VIP_PREFER, "a service in endpoint mode dnsrr has no VIP")
    } else if options.floating_constraints.is_some() && !spec.labels.contains_key(FLOATING.name) {
        BadLabel::new(FLOATING_CONSTRAINTS, format!("needs the label {FLOATING}"))
    } else if options.floating.is_some() && spec.endpoint.ports.is_empty() {
        BadLabel::new(FLOATING, "the service publishes no port")
    } else if let Some(fault) =
        port_addresses::unpublished(&options.port_addresses, &spec.endpoint.ports)
    {
        fault
    } else if options.limits_bandwidth() && spec.task.has_foreign_interfaces() {
        let label =
            if options.bandwidth_send.is_some() { BANDWIDTH_SEND } else { BANDWIDTH_RECEIVE };
        BadLabel::new(label, "cannot limit a service on a host, macvlan or other network of a node")
    } else if options.api.is_some()
        && let Some(mount) = spec.task.container.mounts.iter().find(|it| has_docker_socket(it))
    {
        BadLabel::new(
            API,
            format!(
                "remove the mount at {}, which has the Docker socket or takes its place",
                mount.target
            ),
        )
    } else {
        return Ok(());
    })
}

/// True if the task belongs on the engine's bridge: it has neither networks nor ports, and no label needs more.
pub fn is_for_engine_bridge(task: &Task) -> bool {
    task.spec.predefined != Some(PredefinedNetwork::Host)
        && task.spec.networks.is_empty()
        && task.attachments.is_empty()
        && task.endpoint_spec.ports.is_empty()
        && !task.service_labels.options().needs_own_interfaces()
}

fn has_docker_socket(mount: &Mount) -> bool {
    [&mount.source, &mount.target].iter().any(|it| it.ends_with("/docker.sock"))
        || ["/run", "/var/run", "/run/swarmnet", "/var/run/swarmnet"]
            .contains(&mount.source.trim_end_matches('/'))
}

/// Returns the labels that have gone into a task's container, or have chosen its node. A VIP changes without new
/// containers.
fn of_container<'l>(
    all: &'l Labels,
    task: &Task,
) -> impl Iterator<Item = (&'l String, &'l String)> {
    let has_own_address = task.endpoint_spec.mode == Dnsrr || !task.spec.node_networks.is_empty();
    with_prefix(all, PREFIX).filter(move |(label, _)| {
        OF_CONTAINER.contains(&label.as_str())
            || *label == EGRESS_SOURCE.name
            || has_own_address && label.starts_with(ADDRESS.name)
    })
}

/// True if the task's container also serves for these labels. Their text is compared.
pub fn is_same_container(task: &Task, labels: &ServiceLabels) -> bool {
    let lacks_interfaces = labels.options().needs_own_interfaces() && is_for_engine_bridge(task);
    !lacks_interfaces && of_container(&task.service_labels, task).eq(of_container(labels, task))
}
