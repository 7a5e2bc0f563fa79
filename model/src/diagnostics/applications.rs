//! Pure: what a node observes about the programs in its tasks. The leader draws the conclusions.

use std::collections::BTreeSet;
use std::net::{Ipv4Addr, SocketAddr};
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::flows::Flow;
use super::task_ports::{EjectedPort, PortFigures};
use crate::{NodePort, TaskId};

/// Longest list of each kind from one node.
pub const FACTS_MAX: usize = 30;
/// Most ports of tasks from one node.
const PORTS_MAX: usize = 200;
/// Time for which a failed call or lookup counts as a present problem.
pub const RECENT: Duration = Duration::from_secs(30);
/// The same for a refused client of a private port. Its owner often needs some minutes to notice.
pub const RECENT_FOR_CLIENTS: Duration = Duration::from_secs(600);
const TEXT_LENGTH_MAX: usize = 200;

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ApplicationFacts {
    pub closed_ports: Vec<ClosedPort>,
    pub outputs: Vec<TaskOutput>,
    pub failed_lookups: Vec<FailedLookup>,
    /// Recent calls that a policy has denied, or that have met a closed port.
    pub failed_calls: Vec<Flow>,
    pub refusals: Vec<Refusal>,
    /// Private ports that have recently refused a client.
    pub refusing_ports: BTreeSet<NodePort>,
    /// Packets for services without a running task, during the check.
    pub unserved_packets: u64,
    /// TCP ports of the node's tasks, those with the most connections first.
    pub ports: Vec<(TaskId, PortFigures)>,
    /// Ports that the node has ejected, of tasks on any node.
    pub ejections: Vec<EjectedPort>,
}

/// Port of a running task that clients need, and cannot reach.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClosedPort {
    pub task: TaskId,
    pub port: u16,
    /// Service that has called the port; `None` for the target of a published port.
    pub caller: Option<String>,
    /// Sockets of the task with the same protocol.
    pub listeners: Vec<SocketAddr>,
}

/// Connections of a task that were refused, the last of them recently.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Refusal {
    pub task: TaskId,
    /// Overlay address that the task has called, and that has no running task. `None` if the task
    /// itself has refused clients of a published port.
    pub called: Option<Ipv4Addr>,
    pub count: u32,
}

/// Evidence from the container of a task that has ended, or does not become healthy.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TaskOutput {
    pub task: TaskId,
    pub is_oom_killed: bool,
    /// Output of the last health check, if it has failed.
    pub health_check: Option<String>,
    pub last_log_line: Option<String>,
}

/// Name without a domain for which a task has received no address.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FailedLookup {
    pub task: TaskId,
    pub name: String,
    pub count: u64,
}

impl ApplicationFacts {
    /// Limits all lists, and the texts that programs have written.
    pub fn limit(&mut self) {
        self.closed_ports.truncate(FACTS_MAX);
        self.outputs.truncate(FACTS_MAX);
        self.failed_lookups.truncate(FACTS_MAX);
        self.refusals.truncate(FACTS_MAX);
        self.ports.retain(|(_, figures)| figures.is_in_use());
        self.ports.truncate(PORTS_MAX);
        self.ejections.truncate(FACTS_MAX);
        self.refusing_ports = self.refusing_ports.iter().copied().take(FACTS_MAX).collect();
        self.failed_calls.retain(|flow| flow.id.is_printable());
        self.failed_calls.truncate(FACTS_MAX);
        for closed in &mut self.closed_ports {
            closed.listeners.truncate(FACTS_MAX);
            closed.caller.iter_mut().for_each(shorten);
        }
        for output in &mut self.outputs {
            output.health_check.iter_mut().chain(&mut output.last_log_line).for_each(shorten);
        }
        for lookup in &mut self.failed_lookups {
            shorten(&mut lookup.name);
        }
    }
}

fn shorten(text: &mut String) {
    *text = text.trim().chars().take(TEXT_LENGTH_MAX).collect();
}
