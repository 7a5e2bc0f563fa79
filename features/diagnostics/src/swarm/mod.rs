//! Pure: judges the health of the swarm from the leader's state and the reports of all nodes.
//!
//! A fault needs evidence of harm; a guess is a warning, and its remedy opens no access.
//!
//! Owns: the texts of findings, each with host, consequence and remedy. Does not own: asking the
//! nodes (`manager/src/dispatcher/health_checker.rs`), the findings of a node about itself (`node`).

mod addresses;
mod calls;
mod causes;
mod egress_source;
mod encryption;
mod evidence;
mod idle;
mod jobs;
mod labels;
mod nodes;
mod policy;
mod ports;
mod progress;
mod remedies;
mod replicas;
mod services;
mod sessions;
mod slots;
mod traefik;
mod volumes;

use std::collections::{BTreeMap, BTreeSet};

use swarmnet_manager::judge::{HealthInputs, Judge};
use swarmnet_model::FindingCode;
use swarmnet_model::diagnostics::connectivity::Problem;
use swarmnet_model::diagnostics::health::{
    Acknowledged, Finding, HOST_SEPARATOR, Health, NodeFacts, take_acknowledged,
};
use swarmnet_model::{Node, NodeId, NodeState, Role, Tables, TaskState, Timestamp};

use self::evidence::Evidence;
use crate::connectivity::assess;

/// Most findings in one answer.
const FINDINGS_MAX: usize = 100;

/// The functions with which a leader answers `swarmnet status` and `swarmnet connectivity test`.
pub const JUDGE: Judge = Judge { connectivity: assess, health: judge };

/// Returns findings, the worst first, and facts about all nodes, as a node in this role may see them.
fn judge(inputs: &HealthInputs<'_>, reader: Role) -> Health {
    let mut findings = sessions::clones(inputs.tables, inputs.clones);
    findings.extend(nodes::down_findings(inputs.tables));
    findings.extend(manager_finding(inputs));
    findings.extend(sessions::flapping(inputs.tables, inputs.lost_sessions, inputs.now));
    findings.extend(own_findings(inputs));
    findings.extend(encryption::findings(inputs.tables));
    findings.extend(path_findings(inputs));
    let evidence = Evidence::new(inputs.tables, inputs.now, inputs.found);
    let mut of_services = services::findings(&evidence);
    let mut acknowledged = take_acknowledged(&mut of_services, inputs.tables);
    let mut in_progress = progress::list(&evidence, &of_services, inputs.late_nodes);
    if in_progress.is_empty() && of_services.is_empty() {
        of_services.extend(calls::to_stopped_services(&evidence));
    }
    of_services.extend(replicas::findings(&evidence));
    of_services.extend(calls::findings(&evidence));
    of_services.extend(addresses::findings(&evidence));
    of_services.extend(traefik::findings(inputs.tables));
    of_services.extend(policy::findings(inputs.tables));
    of_services.extend(egress_source::findings(inputs.tables));
    acknowledged.extend(take_acknowledged(&mut of_services, inputs.tables));
    let mut omitted_services = BTreeSet::new();
    match reader {
        Role::Manager => {
            findings.extend(nodes::label_findings(inputs.tables));
            findings.extend(of_services);
            omitted_services = services::down_despite(&evidence, &acknowledged);
        }
        Role::Worker => {
            findings.iter_mut().for_each(Finding::hide_hook_output);
            findings.extend(summary_for_workers(&of_services));
            in_progress = Vec::from_iter(progress::summary_for_workers(&in_progress));
            for Acknowledged { service, .. } in &mut acknowledged {
                *service = None;
            }
        }
    }
    findings.extend(version_finding(inputs.tables));
    let mut findings = merge_hosts(findings);
    acknowledged.extend(take_acknowledged(&mut findings, inputs.tables));
    // The sort is stable: earlier findings explain later ones.
    findings.sort_by_key(|finding| finding.severity);
    let mut health = Health {
        findings,
        acknowledged,
        in_progress,
        omitted_services,
        nodes: nodes(inputs),
        ..Health::default()
    };
    limit(&mut health);
    health
}

fn nodes(inputs: &HealthInputs<'_>) -> Vec<NodeFacts> {
    let mut running: BTreeMap<&NodeId, usize> = BTreeMap::new();
    let tasks = inputs.tables.tasks.values().filter(|task| task.is_live());
    for task in tasks.filter(|task| task.status.state == TaskState::Running) {
        *running.entry(task.node_id.as_ref().unwrap_or(inputs.leader)).or_default() += 1;
    }
    let nodes = inputs.tables.nodes.values();
    let mut nodes: Vec<_> =
        nodes.map(|node| node_facts(inputs, node, running.get(&node.id).copied())).collect();
    nodes.sort_by(|a, b| a.hostname.cmp(&b.hostname));
    nodes
}

/// Findings about services quote specs and task errors, which may have passwords. A worker gets only their number.
fn summary_for_workers(findings: &[Finding]) -> Option<Finding> {
    let severity = findings.iter().map(|finding| finding.severity).min()?;
    let what = format!("problems with services or their networks: {}", findings.len());
    let effect = "only managers show the details";
    Some(Finding {
        severity,
        ..Finding::warning(
            FindingCode::ServiceProblems,
            "swarm",
            what,
            effect,
            "run `swarmnet status` on a manager",
        )
    })
}

/// Returns the findings about services that follow from the tables alone. The manager's scenarios and simulations
/// compare them with what the planners do.
pub fn service_findings(tables: &Tables, now: Timestamp) -> Vec<Finding> {
    services::findings(&Evidence::new(tables, now, &BTreeMap::new()))
}

/// Merges equal findings of several nodes.
fn merge_hosts(findings: Vec<Finding>) -> Vec<Finding> {
    let mut merged: Vec<Finding> = Vec::new();
    let mut known: BTreeMap<Finding, usize> = BTreeMap::new();
    for finding in findings {
        let key = Finding { host: String::new(), ..finding.clone() };
        match known.get(&key) {
            Some(at) => merged[*at].host.extend([HOST_SEPARATOR, &finding.host]),
            None => {
                known.insert(key, merged.len());
                merged.push(finding);
            }
        }
    }
    merged
}

/// Shortens the lists to a readable length, and counts the remaining findings.
fn limit(health: &mut Health) {
    let Health { findings, in_progress, omitted_services, .. } = health;
    // Jobs come last, because `status --wait` accepts a list that has nothing else.
    in_progress.sort_by_key(|operation| operation.is_running_job);
    let operations = in_progress.split_off(FINDINGS_MAX.min(in_progress.len()));
    omitted_services.extend(operations.into_iter().filter_map(|operation| operation.service));
    let more = findings.split_off(FINDINGS_MAX.min(findings.len()));
    if !more.is_empty() {
        let what = format!("{} more problems", more.len());
        let remedy = "fix those above first";
        findings.push(Finding::warning(
            FindingCode::TooManyFindings,
            "swarm",
            what,
            "they are not shown",
            remedy,
        ));
    }
    let blocking = more.into_iter().filter(Finding::blocks_rollout);
    omitted_services.extend(blocking.filter_map(|finding| finding.service));
}

fn node_facts(inputs: &HealthInputs<'_>, node: &Node, running: Option<usize>) -> NodeFacts {
    let described = node.description.as_ref();
    let role = if node.id == *inputs.leader { "leader" } else { node.spec.role.as_str() };
    NodeFacts {
        hostname: node.hostname().to_owned(),
        role: role.to_owned(),
        state: node.status.state.as_str().to_owned(),
        availability: Some(node.spec.availability),
        engine: described.and_then(|it| it.engine_version.clone()).unwrap_or_default(),
        swarmnet: described.map(|it| it.swarmnet_version.clone()).unwrap_or_default(),
        running: running.unwrap_or_default(),
    }
}

fn manager_finding(inputs: &HealthInputs<'_>) -> Option<Finding> {
    let all = inputs.tables.nodes.values().filter(|node| node.spec.role == Role::Manager);
    let all: Vec<&str> = all.map(|node| node.hostname()).collect();
    let lost = inputs.lost_managers.iter().filter_map(|id| inputs.tables.nodes.get(id));
    let lost: Vec<&str> = lost.map(|node| node.hostname()).collect();
    let majority = all.len() / 2 + 1;
    let spare = (all.len() - lost.len().min(all.len())).saturating_sub(majority);
    let effect = "if one more manager is lost, nothing can be changed until it is back";
    if !lost.is_empty() {
        let what = format!("{} of {} managers are unreachable", lost.len(), all.len());
        let remedy = "restart it, or promote another node: docker node promote";
        let made = if spare == 0 { Finding::fault } else { Finding::warning };
        let effect = if spare == 0 { effect } else { "the other managers take over" };
        return Some(made(
            FindingCode::ManagerUnreachable,
            &lost.join(HOST_SEPARATOR),
            what,
            effect,
            remedy,
        ));
    }
    (all.len() > 1 && spare == 0).then(|| {
        let what = format!("{} managers are no safer than one", all.len());
        Finding::warning(
            FindingCode::TwoManagers,
            "swarm",
            what,
            effect,
            "add a third manager: docker node promote NAME",
        )
    })
}

/// Returns the findings that nodes report. The host is set here, so that each node can report only
/// itself, and the services that it runs.
fn own_findings(inputs: &HealthInputs<'_>) -> Vec<Finding> {
    let said = inputs.found.iter().filter_map(|(id, report)| {
        let host = inputs.tables.nodes.get(id)?.hostname();
        let runs =
            move |name: &String| inputs.tables.tasks.on(id).any(|task| task.service_name == *name);
        Some(report.findings.iter().map(move |finding| Finding {
            host: host.to_owned(),
            service: finding.service.clone().filter(runs),
            output: None,
            missing_image: None,
            ..finding.clone()
        }))
    });
    said.flatten().collect()
}

/// Returns findings about connections between nodes, each once, however many paths are concerned.
fn path_findings(inputs: &HealthInputs<'_>) -> Vec<Finding> {
    let is_ready =
        |id| inputs.tables.nodes.get(id).is_some_and(|node| node.status.state == NodeState::Ready);
    let nodes = inputs.connectivity.nodes.iter().filter(|node| is_ready(&node.id));
    let nodes = nodes.filter(|node| !inputs.late_nodes.contains(&node.id));
    let mute = nodes.filter_map(|node| {
        let effect = "its existing tasks keep running, but this node receives no updates";
        Some((FindingCode::NodeUnresponsive, node.problem.as_ref()?, effect))
    });
    // Without an MTU, the node had no time to test all paths.
    let tested = inputs.connectivity.paths.iter().filter(|path| path.mtu > 0);
    let paths = tested.filter_map(|path| {
        let effect = "traffic between tasks on these two nodes is unreliable";
        Some((FindingCode::PathBroken, path.problem.as_ref()?, effect))
    });
    let mut merged = BTreeSet::new();
    let new =
        mute.chain(paths).filter(|(_, problem, _)| merged.insert((&problem.hop, &problem.what)));
    new.map(|(code, Problem { hop, what, fix }, effect)| {
        Finding::fault(code, hop, what, effect, fix)
    })
    .collect()
}

fn version_finding(tables: &Tables) -> Option<Finding> {
    let described = tables.nodes.values().filter_map(|node| node.description.as_ref());
    let versions: BTreeSet<&str> = described.map(|it| it.swarmnet_version.as_str()).collect();
    (versions.len() > 1).then(|| {
        let known =
            versions.iter().map(|version| if version.is_empty() { "older" } else { version });
        let what =
            format!("nodes have different versions: {}", known.collect::<Vec<_>>().join(", "));
        let effect = "consecutive versions are compatible, but finish the upgrade soon";
        Finding::warning(
            FindingCode::MixedVersions,
            "swarm",
            what,
            effect,
            "install the same version everywhere",
        )
    })
}

#[cfg(test)]
#[path = "tests.rs"]
mod tests;

#[cfg(test)]
#[path = "service_tests.rs"]
mod service_tests;

#[cfg(test)]
mod replica_tests;
