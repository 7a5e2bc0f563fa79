//! Pure: the tables together with the nodes' observations about applications.

use std::collections::{BTreeMap, BTreeSet};

use swarmnet_model::diagnostics::applications::{ClosedPort, FailedLookup, Refusal, TaskOutput};
use swarmnet_model::diagnostics::flows::Flow;
use swarmnet_model::diagnostics::task_ports::{EjectedPort, PortFigures};
use swarmnet_model::{Node, NodeId, NodePort, ProbeReport, Tables, Task, TaskId, Timestamp};

pub(super) struct Evidence<'a> {
    pub(super) tables: &'a Tables,
    pub(super) now: Timestamp,
    pub(super) closed_ports: BTreeMap<&'a TaskId, &'a ClosedPort>,
    pub(super) outputs: BTreeMap<&'a TaskId, &'a TaskOutput>,
    pub(super) failed_lookups: Vec<&'a FailedLookup>,
    pub(super) denied_calls: Vec<(&'a NodeId, &'a Flow)>,
    /// Refusals, each with its task.
    pub(super) refusals: Vec<(&'a Task, &'a Refusal)>,
    pub(super) refusing_ports: BTreeSet<NodePort>,
    pub(super) unserved_packets: u64,
    /// Ports of serving tasks that are in use.
    pub(super) ports: Vec<(&'a Task, &'a PortFigures)>,
    /// Ejections, each with the node that has decided it.
    pub(super) ejections: Vec<(&'a NodeId, &'a EjectedPort)>,
}

/// How well the output of a task explains its failure, from worst to best. In a crash loop, a task has often failed
/// after its node has read the outputs, so its output is missing or cannot show an OOM kill.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum OutputRank {
    Missing,
    Text,
    OomKill,
}

impl<'a> Evidence<'a> {
    /// Collects what each node reports about its own tasks.
    pub(super) fn new(
        tables: &'a Tables,
        now: Timestamp,
        found: &'a BTreeMap<NodeId, ProbeReport>,
    ) -> Self {
        let mut evidence = Self {
            tables,
            now,
            closed_ports: BTreeMap::new(),
            outputs: BTreeMap::new(),
            failed_lookups: Vec::new(),
            denied_calls: Vec::new(),
            refusals: Vec::new(),
            refusing_ports: BTreeSet::new(),
            unserved_packets: 0,
            ports: Vec::new(),
            ejections: Vec::new(),
        };
        for (node, report) in found {
            let facts = &report.applications;
            let is_own = |id: &TaskId| {
                tables.tasks.get(id).is_some_and(|task| task.node_id.as_ref() == Some(node))
            };
            for closed in facts.closed_ports.iter().filter(|closed| is_own(&closed.task)) {
                evidence.closed_ports.insert(&closed.task, closed);
            }
            for output in facts.outputs.iter().filter(|output| is_own(&output.task)) {
                if explains_failure(output) {
                    evidence.outputs.insert(&output.task, output);
                }
            }
            evidence
                .failed_lookups
                .extend(facts.failed_lookups.iter().filter(|lookup| is_own(&lookup.task)));
            for refusal in facts.refusals.iter().filter(|refusal| is_own(&refusal.task)) {
                let task = &tables.tasks[&refusal.task];
                if task.is_live() {
                    evidence.refusals.push((task, refusal));
                }
            }
            for (id, figures) in facts.ports.iter().filter(|(id, _)| is_own(id)) {
                let task = &tables.tasks[id];
                if tables.serves(task) {
                    evidence.ports.push((task, figures));
                }
            }
            evidence.ejections.extend(facts.ejections.iter().map(|ejected| (node, ejected)));
            evidence.refusing_ports.extend(&facts.refusing_ports);
            evidence.denied_calls.extend(facts.failed_calls.iter().map(|flow| (node, flow)));
            evidence.unserved_packets =
                evidence.unserved_packets.saturating_add(facts.unserved_packets);
        }
        evidence
    }

    /// Returns the host for a finding about a task.
    pub(super) fn host_of(&self, task: &Task) -> &'a str {
        self.tables.node_of(task).map_or("swarm", Node::hostname)
    }

    /// Ranks the output of a task, for a choice among failures with the same error.
    pub(super) fn output_rank(&self, task: &Task) -> OutputRank {
        match self.outputs.get(&task.id) {
            None => OutputRank::Missing,
            Some(output) if output.is_oom_killed => OutputRank::OomKill,
            Some(_) => OutputRank::Text,
        }
    }
}

/// Says whether an output has any content. That of a task which has just started has none.
fn explains_failure(output: &TaskOutput) -> bool {
    output.is_oom_killed || output.health_check.is_some() || output.last_log_line.is_some()
}
