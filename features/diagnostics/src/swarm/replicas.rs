//! Pure: reports replicas that fail new connections at a port while their siblings serve, or answer much more slowly.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use swarmnet_model::diagnostics::health::{Finding, HOST_SEPARATOR};
use swarmnet_model::diagnostics::task_ports::{Failure, PortFigures, ResponseTimes};
use swarmnet_model::{FindingCode, NodeId, ServiceId, Task, TaskId};

use super::evidence::Evidence;
use crate::text::tasks::time_text;

/// Time in which a new task may open its ports.
const SETUP_TIME: Duration = Duration::from_secs(10);
/// Failures in a row, and seconds without a served connection, after which a task that is not ejected is failing.
const FAILURES_MIN: u32 = 3;
const UNSERVED_MIN_S: u32 = 3;
/// Replicas are compared by this percentile, because the handshakes of TLS and databases are fast on a slow one, too.
const PERCENTILE: u64 = 75;
const SAMPLES_MIN: u64 = 5;
/// Buckets by which a slow replica is behind its siblings: a factor of more than 4.
const SLOWER_BUCKETS: usize = 3;
/// Response time that is never worth a note.
const FAST: Duration = Duration::from_millis(64);

/// Task with the counters of one of its ports.
type Replica<'a> = (&'a Task, &'a PortFigures);

pub(super) fn findings(evidence: &Evidence<'_>) -> Vec<Finding> {
    let mut findings = Vec::new();
    let mut ejections: BTreeMap<(&TaskId, u16), (Failure, BTreeSet<&NodeId>)> = BTreeMap::new();
    for (node, ejected) in &evidence.ejections {
        let entry = ejections.entry((&ejected.task, ejected.port));
        let (_, nodes) = entry.or_insert_with(|| (ejected.reason, BTreeSet::new()));
        nodes.insert(*node);
    }
    for ((id, port), (reason, nodes)) in &ejections {
        let Some(task) = evidence.tables.tasks.get(*id) else { continue };
        // The task's node does not see ignored connections, so it cannot tell that they have ended.
        let is_over = *reason != Failure::Ignores && has_recovered(evidence, task, *port);
        if is_settled(evidence, task) && !is_over {
            findings.push(failing(evidence, task, *port, *reason, nodes));
        }
    }
    let mut ports: BTreeMap<(&ServiceId, u16), Vec<Replica<'_>>> = BTreeMap::new();
    for &(task, figures) in &evidence.ports {
        ports.entry((&task.service_id, figures.port)).or_default().push((task, figures));
    }
    for replicas in ports.values() {
        for &(task, figures) in failing_replicas(replicas) {
            let is_ejected = ejections.contains_key(&(&task.id, figures.port));
            if is_settled(evidence, task)
                && !is_ejected
                && !has_recovered(evidence, task, figures.port)
            {
                let resets = figures.reset > figures.refused;
                let reason = if resets { Failure::Resets } else { Failure::Refuses };
                findings.push(failing(evidence, task, figures.port, reason, &BTreeSet::new()));
            }
        }
        findings.extend(slow(evidence, replicas));
    }
    findings
}

/// True if another task of the service has recently served this port, so that the port is the right one.
pub(super) fn has_serving_sibling(evidence: &Evidence<'_>, task: &Task, port: u16) -> bool {
    evidence.ports.iter().any(|(sibling, figures)| {
        sibling.service_id == task.service_id
            && sibling.id != task.id
            && figures.port == port
            && figures.has_served_recently()
    })
}

/// True if [`findings`] reports this port of a task as failing.
pub(super) fn is_reported(evidence: &Evidence<'_>, task: &Task, port: u16) -> bool {
    let mut ejections = evidence.ejections.iter();
    let is_ejected = ejections.any(|(_, ejected)| ejected.task == task.id && ejected.port == port);
    let mut replicas = evidence.ports.clone();
    replicas.retain(|(other, figures)| other.service_id == task.service_id && figures.port == port);
    let is_failing = failing_replicas(&replicas).iter().any(|(other, _)| other.id == task.id);
    is_settled(evidence, task) && (is_ejected || is_failing) && !has_recovered(evidence, task, port)
}

pub(super) fn remedy(task: &Task) -> String {
    let name = task.name();
    format!(
        "read its log with `swarmnet status {}`, or restart it: docker restart {name}",
        task.service_name
    )
}

fn is_settled(evidence: &Evidence<'_>, task: &Task) -> bool {
    evidence.tables.serves(task) && evidence.now.since(task.updated_at) >= SETUP_TIME
}

/// True if a port has failed only while its task was starting, or has served since its last failure. An ejection
/// outlasts that if its node has no caller for a trial.
fn has_recovered(evidence: &Evidence<'_>, task: &Task, port: u16) -> bool {
    let age = evidence.now.since(task.updated_at);
    let is_in_setup = |seconds_ago: u32| age < SETUP_TIME + Duration::from_secs(seconds_ago.into());
    let own =
        evidence.ports.iter().find(|(other, figures)| other.id == task.id && figures.port == port);
    own.is_some_and(|(_, figures)| {
        figures.failed_seconds_ago.is_some_and(is_in_setup)
            || figures.failures_in_row == 0 && figures.has_served_recently()
    })
}

/// Returns the replicas that fail all new connections, unless those that serve also fail some.
fn failing_replicas<'r, 'a>(replicas: &'r [Replica<'a>]) -> Vec<&'r Replica<'a>> {
    let (failing, others): (Vec<&Replica<'a>>, Vec<_>) =
        replicas.iter().partition(|(_, figures)| {
            figures.has_failed_recently()
                && figures.failures_in_row >= FAILURES_MIN
                && figures.served_seconds_ago.is_none_or(|seconds| seconds >= UNSERVED_MIN_S)
            // A scanner can provoke resets from a replica that is busy with open connections.
            && (figures.refused >= figures.reset || figures.recent_response_times.samples() == 0)
        });
    let mixed = others.iter().filter(|(_, figures)| figures.has_failed_recently()).count();
    let serving = others
        .iter()
        .filter(|(_, figures)| figures.has_served_recently() && !figures.has_failed_recently());
    if serving.count() > mixed { failing } else { Vec::new() }
}

fn failing(
    evidence: &Evidence<'_>,
    task: &Task,
    port: u16,
    reason: Failure,
    ejected_on: &BTreeSet<&NodeId>,
) -> Finding {
    let what = format!(
        "task {} {} new connections at port {port}, which other replicas serve",
        task.name(),
        reason.as_str()
    );
    let nodes = ejected_on.iter().filter_map(|id| evidence.tables.nodes.get(*id));
    let hosts: Vec<_> = nodes.map(|node| node.hostname()).collect();
    let effect = if hosts.is_empty() {
        "it is not ejected, so its share of the connections fails".to_owned()
    } else {
        let hosts = hosts.join(HOST_SEPARATOR);
        format!("it is ejected on {hosts}: it gets only trial connections until it works again")
    };
    let mut remedy = remedy(task);
    if reason == Failure::Ignores {
        remedy = format!("check the network with `swarmnet connectivity test`; {remedy}");
    }
    Finding::fault(FindingCode::ReplicaFailing, evidence.host_of(task), what, &effect, &remedy)
        .about(&task.service_name)
}

/// Compares each replica with the median one; of two, that is the faster.
fn slow(evidence: &Evidence<'_>, replicas: &[Replica<'_>]) -> Vec<Finding> {
    let mut timed = Vec::new();
    for &(task, figures) in replicas {
        let times = &figures.recent_response_times;
        if let Some((bucket, mean)) = times.percentile(PERCENTILE).zip(times.mean())
            && times.samples() >= SAMPLES_MIN
        {
            timed.push((bucket, mean, task, figures.port));
        }
    }
    timed.sort_by_key(|(bucket, mean, ..)| (*bucket, *mean));
    let median = timed.get(timed.len().saturating_sub(1) / 2).copied();
    let Some((usual_bucket, usual_mean, ..)) = median else { return Vec::new() };
    timed.retain(|(bucket, _, task, _)| {
        *bucket >= usual_bucket + SLOWER_BUCKETS
            && ResponseTimes::bound(*bucket) > FAST
            && is_settled(evidence, task)
    });
    let mut findings = Vec::new();
    for (_, mean, task, port) in timed {
        let what = format!(
            "task {} answers at port {port} in {}, and other replicas in {}",
            task.name(),
            time_text(mean),
            time_text(usual_mean)
        );
        let effect = "its share of the requests is slow, unless it gets harder ones";
        let host = evidence.host_of(task);
        let finding = Finding::warning(FindingCode::ReplicaSlow, host, what, effect, &remedy(task));
        findings.push(finding.about(&task.service_name));
    }
    findings
}
