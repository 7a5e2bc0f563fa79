//! Pure: reports calls between services that cannot work: unknown names, missing networks, denials by a policy.
//!
//! A failed call does not prove that the call is wanted, so no remedy here has a complete command that would allow it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use swarmnet_model::FindingCode;
use swarmnet_model::diagnostics::flows::Flow;
use swarmnet_model::diagnostics::health::Finding;
use swarmnet_model::labels::{ALLOW, EGRESS};
use swarmnet_model::name::{closest, short_list};
use swarmnet_model::rules::up_to_date::is_up_to_date;
use swarmnet_model::service::stack_of;
use swarmnet_model::{Service, ServiceId, ServiceMode, ServiceSpec, Tables, Task};

use super::evidence::Evidence;
use super::remedies::ignore_command;
use super::slots::DEPLOY_TIME;

/// Fewer failed lookups may be a probe, unless the name is similar to that of a service.
const LOOKUPS_MIN: u64 = 3;
/// Names that libraries try on their own.
const PROBED_NAMES: [&str; 4] = ["instance-data", "localhost", "metadata", "wpad"];
/// Most names that are compared with those of all services.
const NAMES_MAX: usize = 50;
/// Time in which a changed policy reaches the nodes, plus the age of their findings.
const POLICY_DELAY: Duration = Duration::from_secs(3);

pub(super) fn findings(evidence: &Evidence<'_>) -> Vec<Finding> {
    let tables = evidence.tables;
    let mut lookups: BTreeMap<(&ServiceId, &str), u64> = BTreeMap::new();
    for lookup in &evidence.failed_lookups {
        let Some(task) = tables.tasks.get(&lookup.task) else { continue };
        let is_settled = |service: &Arc<Service>| {
            !service.pending_delete
                && is_up_to_date(task, service, tables)
                && evidence.now.since(service.created_at) >= DEPLOY_TIME
        };
        if tables.services.get(&task.service_id).is_some_and(is_settled) {
            let count = lookups.entry((&task.service_id, &lookup.name)).or_default();
            *count = count.saturating_add(lookup.count);
        }
    }
    let mut findings = Vec::new();
    for ((caller, name), count) in lookups.into_iter().take(NAMES_MAX) {
        findings.extend(unknown_name(tables, &tables.services[caller].spec, name, count));
    }
    let by_name: BTreeMap<_, _> =
        tables.kept_services().map(|service| (&service.spec.name, service)).collect();
    let mut pairs = BTreeSet::new();
    for (node, flow) in &evidence.denied_calls {
        let Some(caller) = by_name.get(&flow.id.caller) else { continue };
        let callee = by_name.get(&flow.id.callee).copied();
        let owner = callee.unwrap_or(caller);
        let is_witness = tables.tasks.of(&owner.id).any(|task| task.node_id.as_ref() == Some(node));
        let is_of_present_policy = Duration::from_secs(flow.seconds_ago.into()) + POLICY_DELAY
            < evidence.now.since(owner.updated_at);
        // Names without a domain are reported as failed lookups.
        let is_short_name = flow.id.is_lookup() && !flow.id.destination().contains('.');
        if is_witness
            && is_of_present_policy
            && !is_short_name
            && pairs.insert((&caller.id, &owner.id))
        {
            findings.push(denial(flow, &caller.spec, callee.map(|callee| &callee.spec)));
        }
    }
    findings
}

fn dns_names(spec: &ServiceSpec) -> impl Iterator<Item = &str> {
    let aliases = spec.task.networks.iter().flat_map(|network| &network.aliases);
    aliases.chain([&spec.name]).map(String::as_str)
}

pub(super) fn shares_network(left: &ServiceSpec, right: &ServiceSpec) -> bool {
    left.task.networks.iter().any(|network| right.task.wants(&network.network_id))
}

fn unknown_name(tables: &Tables, caller: &ServiceSpec, name: &str, count: u64) -> Option<Finding> {
    let specs = || tables.kept_services().map(|service| &service.spec);
    let neighbours = specs().filter(|other| shares_network(caller, other));
    let reachable: Vec<_> = neighbours.flat_map(dns_names).collect();
    // A known name has no address while its service has no task, which is reported there.
    if reachable.iter().chain(&PROBED_NAMES).any(|known| known.eq_ignore_ascii_case(name)) {
        return None;
    }
    let owners = specs().filter(|other| {
        other.name != caller.name && dns_names(other).any(|known| known.eq_ignore_ascii_case(name))
    });
    if let Some(callee) =
        owners.max_by_key(|other| stack_of(&other.labels) == stack_of(&caller.labels))
    {
        let what = format!(
            "service {} looks up {name}, but shares no network with service {}",
            caller.name, callee.name
        );
        let remedy = format!(
            "if it should reach that service, attach both to one network: docker service update --network-add NETWORK {}",
            callee.name
        );
        let finding = Finding::warning(
            FindingCode::NoSharedNetwork,
            "swarm",
            what,
            "its calls fail",
            &remedy,
        );
        return Some(finding.about(&caller.name));
    }
    let hint = match closest(name, reachable.iter().copied()) {
        Some(meant) => format!("; did you mean {meant}?"),
        None if count >= LOOKUPS_MIN => String::new(),
        None => return None,
    };
    let what =
        format!("service {} looks up the name {name}, which does not exist{hint}", caller.name);
    let remedy = format!(
        "correct the name in its configuration. To see its arguments and variables: docker service inspect --pretty {}",
        caller.name
    );
    Some(
        Finding::warning(FindingCode::UnknownName, "swarm", what, "its calls fail", &remedy)
            .about(&caller.name),
    )
}

/// Returns the finding about a denied call; without a callee, the call is egress.
fn denial(flow: &Flow, caller: &ServiceSpec, callee: Option<&ServiceSpec>) -> Finding {
    let destination = flow.id.destination();
    let (owner, label, peer) = match callee {
        Some(callee) => (callee, ALLOW.name, caller.name.clone()),
        None if destination.contains(':') => (caller, EGRESS.name, format!("[{destination}]")),
        None => (caller, EGRESS.name, destination.to_owned()),
    };
    let port =
        if flow.id.is_lookup() { String::new() } else { format!(":{}", flow.id.port_text()) };
    let what = format!(
        "a network policy denies the calls of service {} to {destination}{port}",
        caller.name
    );
    let has_list =
        owner.labels.contains_key(label) && !owner.labels.lifted_policies().contains(&label);
    let to_allow = if has_list {
        format!("add {peer}{port} to the label {label} of service {}", owner.name)
    } else {
        "see which network isolates them: swarmnet policy ls".to_owned()
    };
    let remedy = format!(
        "if the calls are intended, {to_allow}. If they are denied on purpose: {}",
        ignore_command(caller, FindingCode::CallsDenied)
    );
    Finding::warning(FindingCode::CallsDenied, "swarm", what, "these calls fail", &remedy)
        .about(&caller.name)
}

/// True if another service has recently tried to reach this one while it had no task.
pub(super) fn is_called(evidence: &Evidence<'_>, service: &Service) -> bool {
    let is_vip = |caller: &Task, address| {
        let mut vips = service.endpoint.iter().flat_map(|endpoint| &endpoint.vips);
        vips.any(|vip| vip.address.ip() == address && caller.spec.wants(&vip.network_id))
    };
    let by_address = evidence
        .refusals
        .iter()
        .any(|(caller, refusal)| refusal.called.is_some_and(|address| is_vip(caller, address)));
    let is_neighbour = |caller: &Task| {
        let mut networks = service.spec.task.networks.iter();
        caller.service_id != service.id
            && networks.any(|network| caller.spec.wants(&network.network_id))
    };
    by_address
        || evidence.failed_lookups.iter().any(|lookup| {
            lookup.count >= LOOKUPS_MIN
                && dns_names(&service.spec).any(|name| name.eq_ignore_ascii_case(&lookup.name))
                && is_neighbour(&evidence.tables.tasks[&lookup.task])
        })
}

/// Explains refused packets in a swarm whose services all have their tasks.
pub(super) fn to_stopped_services(evidence: &Evidence<'_>) -> Option<Finding> {
    let stopped = evidence
        .tables
        .kept_services()
        .filter(|service| service.spec.mode == ServiceMode::Replicated { replicas: 0 });
    let names: Vec<_> = stopped.map(|service| &service.spec.name).collect();
    let first = names.first().filter(|_| evidence.unserved_packets > 0)?;
    let what = format!("clients call a service without tasks; scaled to 0: {}", short_list(&names));
    Some(Finding::warning(
        FindingCode::StoppedServiceCalled,
        "swarm",
        what,
        "the clients are refused",
        &format!("docker service scale {first}=1"),
    ))
}
