//! Pure: the state of a service at one moment, and the facts about what a step has changed.

use std::collections::BTreeMap;

use serde_json::Value;

use super::scenario::{AFFECTED_NODE, Scenario};
use crate::differential::facts::Facts;

/// States that a task leaves without a further step.
const TRANSIENT_STATES: [&str; 5] = ["assigned", "accepted", "preparing", "ready", "starting"];

#[derive(Clone, PartialEq)]
pub(super) struct TaskState {
    pub(super) release: String,
    pub(super) desired: String,
    pub(super) state: String,
    pub(super) error: String,
    pub(super) host: String,
    pub(super) container: String,
    pub(super) pid: i32,
}

impl TaskState {
    pub(super) fn is_running(&self) -> bool {
        self.state == "running"
    }

    fn is_changing(&self) -> bool {
        let is_stopping = self.is_running() && ["shutdown", "remove"].contains(&&*self.desired);
        is_stopping || TRANSIENT_STATES.contains(&&*self.state)
    }

    fn summary(&self) -> String {
        let Self { release, desired, state, error, .. } = self;
        format!("{release} {desired}/{state} {error}").trim().to_owned()
    }
}

#[derive(Clone, Default, PartialEq)]
pub(super) struct ServiceState {
    /// Entry of the service list, with its status.
    pub(super) service: Value,
    pub(super) tasks: BTreeMap<String, TaskState>,
    /// A line for each start, written by the program itself.
    pub(super) starts: Vec<String>,
    pub(super) events: Vec<String>,
    /// Exit status of the last `docker service` command; `None` while the command waits.
    pub(super) exit_status: Option<i32>,
}

impl ServiceState {
    pub(super) fn is_changing(&self) -> bool {
        self.tasks.values().any(TaskState::is_changing)
    }

    pub(super) fn running_tasks(&self) -> impl Iterator<Item = &TaskState> {
        self.tasks.values().filter(|task| task.is_running())
    }

    /// Returns what the next step starts from. Two services that differ here cannot be compared any further.
    pub(super) fn outcome(&self) -> String {
        let running = counted(self.running_tasks().map(|task| task.release.clone()));
        let update = self.service["UpdateStatus"]["State"].as_str().unwrap_or("no update");
        let completed =
            self.service["ServiceStatus"]["CompletedTasks"].as_u64().unwrap_or_default();
        format!("{running} running; {completed} completed; {update}")
    }

    /// Returns the facts about a step that began in the state `before`.
    pub(super) fn facts_since(&self, before: &Self, scenario: &Scenario) -> Facts {
        let mut changed_tasks: BTreeMap<String, usize> = BTreeMap::new();
        for (id, task) in &self.tasks {
            let age = match before.tasks.get(id) {
                Some(earlier) if earlier.summary() == task.summary() => continue,
                Some(_) => "old",
                None => "new",
            };
            *changed_tasks.entry(format!("{age} task {}", task.summary())).or_default() += 1;
        }
        let mut facts = Facts::default();
        for (summary, count) in changed_tasks {
            facts = facts.text(&summary, &count.to_string());
        }
        let exit_status = self.exit_status.map_or("waits".to_owned(), |code| code.to_string());
        let mut events = self.events[before.events.len()..].to_vec();
        events.dedup();
        let service = &self.service;
        facts
            .text("starts", &counted(self.starts[before.starts.len()..].iter().cloned()))
            .text("spread", &self.spread(scenario))
            .text("events", &events.join(", "))
            .text("exit status", &exit_status)
            .text("Spec", &spec_summary(&service["Spec"]))
            .text("PreviousSpec", &spec_summary(&service["PreviousSpec"]))
            .json("UpdateStatus", &service["UpdateStatus"])
            .json("JobStatus", &service["JobStatus"])
            .json("ServiceStatus", &service["ServiceStatus"])
    }

    /// Returns the numbers of running tasks by node or zone, the largest first: a scheduler may choose among equals.
    fn spread(&self, scenario: &Scenario) -> String {
        if scenario.has_random_spread() {
            return "not compared".to_owned();
        }
        let mut tasks_by_place: BTreeMap<&str, usize> = BTreeMap::new();
        for task in self.running_tasks() {
            let place = if scenario.spreads_over_zones() { zone(&task.host) } else { &task.host };
            *tasks_by_place.entry(place).or_default() += 1;
        }
        let mut counts: Vec<usize> = tasks_by_place.into_values().collect();
        counts.sort_unstable();
        counts.iter().rev().map(usize::to_string).collect::<Vec<_>>().join("+")
    }
}

pub(super) fn zone(host: &str) -> &'static str {
    if host == AFFECTED_NODE { "b" } else { "a" }
}

/// Returns the release of a task template, such as `v2`.
pub(super) fn release(template: &Value) -> String {
    let mut variables = template["ContainerSpec"]["Env"].as_array().into_iter().flatten();
    let number = variables.find_map(|variable| variable.as_str()?.strip_prefix("RELEASE="));
    format!("v{}", number.unwrap())
}

fn spec_summary(spec: &Value) -> String {
    if spec.is_null() {
        return "none".to_owned();
    }
    let template = &spec["TaskTemplate"];
    format!("{} {} forced {}", release(template), spec["Mode"], template["ForceUpdate"])
}

/// Returns a text such as `2 v1, 1 v2`.
fn counted(items: impl Iterator<Item = String>) -> String {
    let mut counts: BTreeMap<String, usize> = BTreeMap::new();
    for item in items {
        *counts.entry(item).or_default() += 1;
    }
    let parts: Vec<String> = counts.iter().map(|(item, count)| format!("{count} {item}")).collect();
    if parts.is_empty() { "none".to_owned() } else { parts.join(", ") }
}
