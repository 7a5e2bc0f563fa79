//! Scenario files: a cluster, events, and the answers of planners, as text.
//!
//! ```text
//!   == title of the scenario            starts with an empty cluster
//!   + node n1                           adds a line of the world
//!   > report t1 failed                  an event
//!   > plan                              applies a plan; a second plan must be empty
//!   > plan once                         applies a plan; further plans may follow
//!   > run                               runs all loops and agents; shows live tasks and updates
//!   wish t1 shutdown                    the planner's answer
//! ```
//!
//! The answers are computed again from the rest of the file and compared with it; with
//! `UPDATE_EXPECT=1` the file is rewritten.

use expect_test::ExpectFile;
use swarmnet_model::{NodeId, NodeState, ServiceId};

use super::status::{service_lines, service_remedies};
use super::{Planner, World, long};
use crate::control::service::roll_back;
use crate::orchestrator::reaper;
use crate::store::Change;
use crate::{allocator, orchestrator, scheduler};

/// Runs every scenario of a file.
pub(crate) fn check(file: ExpectFile) {
    let text = file.data();
    assert!(text.contains("== "), "the file has scenarios");
    file.assert_eq(&replay(&text));
}

/// Returns the text with the planners' present answers.
fn replay(text: &str) -> String {
    let mut world = World::given("");
    let mut replayed = String::new();
    for line in text.lines() {
        if line.starts_with("== ") {
            world = World::given("");
        } else if let Some(given) = line.strip_prefix("+ ") {
            world.line(given);
        } else if !(line.is_empty() || line.starts_with('#') || line.starts_with("> ")) {
            continue; // an answer
        }
        replayed += line;
        replayed.push('\n');
        if let Some(command) = line.strip_prefix("> ") {
            replayed += &world.happen(command);
        }
    }
    replayed
}

impl World {
    fn happen(&mut self, command: &str) -> String {
        let words: Vec<_> = command.split_whitespace().collect();
        match words.as_slice() {
            ["plan"] => return self.settle(orchestrator::plan),
            ["plan", "once"] => return self.step(orchestrator::plan),
            ["rebalance"] => return self.settle(orchestrator::rebalance),
            ["reap"] => return self.settle(reaper::plan),
            ["allocate"] => return self.settle(allocator::plan),
            ["schedule"] => return self.settle(scheduler::plan),
            ["run"] => return self.run_to_rest(),
            ["status"] => return service_lines(&self.tables, self.now),
            ["remedies"] => return service_remedies(&self.tables, self.now),
            ["volume", rest @ ..] => return self.volume_event(rest),
            ["tasks"] => return self.tasks(),
            ["addresses"] => return self.addresses(),
            ["migrate"] => self.migrate(),
            ["wait", seconds] => self.wait(seconds.parse().unwrap()),
            ["clock", "back", seconds] => {
                self.now.0 -= seconds.parse::<i64>().unwrap() * 1_000_000_000
            }
            ["report", task, state] => self.report(task, state),
            ["place", task, node] => self.place(task, node),
            ["update", service, rest @ ..] => self.update(service, rest),
            ["rollback", service] => self.roll_back(service),
            ["crash", service] => self.crash(service),
            ["change", config] => self.change_config(config),
            ["remove", "node", id] => {
                self.write(vec![Change::RemoveNode { id: NodeId::from_text(*id) }]);
            }
            ["remove", "service", id] => {
                let id = ServiceId::from_text(*id);
                self.write(vec![Change::MarkServiceRemoved { id }]);
            }
            ["history", limit] => self.keep_history(limit.parse().unwrap()),
            ["node", id, "down"] => self.set_node(id, NodeState::Down),
            ["node", id, "unknown"] => self.set_node(id, NodeState::Unknown),
            ["node", id, "ready"] => self.set_node(id, NodeState::Ready),
            ["node", id, "drain"] => self.drain(id, true),
            ["node", id, "active"] => self.drain(id, false),
            _ => panic!("no such event: {command}"),
        }
        String::new()
    }

    fn run_to_rest(&mut self) -> String {
        self.wait(1);
        orchestrator::tests::simulation::run(self, |_| {});
        let tasks = self.tables.tasks.values().filter(|task| task.is_live()).map(|task| {
            let node = task.node_id.as_ref().map_or("-", NodeId::as_str);
            format!(
                "{} {node} {} {}\n",
                task.name(),
                task.status.state.as_str(),
                task.spec.container.image
            )
        });
        let updates = self.tables.services.values().filter_map(|service| {
            Some(format!(
                "{}: {}\n",
                service.id,
                service.update_status.as_ref()?.message.replace(&"0".repeat(24), "#")
            ))
        });
        let mut lines: Vec<_> = tasks.chain(updates).collect();
        lines.sort();
        lines.concat()
    }

    /// Lets all running tasks of a service fail.
    fn crash(&mut self, service: &str) {
        let tasks = self.tables.tasks.of(&ServiceId::from_text(service));
        let running = tasks.filter(|task| self.tables.serves(task));
        let ids: Vec<_> = running.map(|task| task.id.to_string()).collect();
        assert!(!ids.is_empty(), "no task of {service} runs");
        ids.iter().for_each(|id| self.report(id, "failed"));
    }

    fn addresses(&self) -> String {
        let live = self.tables.tasks.values().filter(|task| task.is_live());
        let lines = live.flat_map(|task| {
            task.attachments.iter().map(|it| format!("{} {}\n", task.name(), it.address))
        });
        String::from_iter(std::collections::BTreeSet::from_iter(lines))
    }

    /// Swaps a service's spec with the previous one, as `docker service rollback` does.
    pub(crate) fn roll_back(&mut self, id: &str) {
        let service = &self.tables.services[&ServiceId::from_text(id)];
        let decision = roll_back(&self.tables, &service.id, service.version, self.now);
        self.write(decision.expect("it was updated").changes);
    }

    /// Applies a plan, and panics if a second plan has changes.
    fn settle(&mut self, planner: Planner) -> String {
        let text = self.step(planner);
        let left = super::show(&self.plan(planner).changes);
        assert_eq!(left, "", "after\n{text}there is more to do:\n{}", self.tasks());
        text
    }

    /// Allocates and assigns a created task.
    fn place(&mut self, id: &str, node: &str) {
        let (id, node_id) = (long(id), NodeId::from_text(node));
        self.write(vec![
            Change::AllocateTask { id: id.clone(), attachments: Vec::new(), mesh: None },
            Change::AssignTask {
                id,
                node_id,
                message: String::new(),
                generic: Vec::new(),
                ports: Vec::new(),
            },
        ]);
    }

    pub(crate) fn keep_history(&mut self, limit: i64) {
        let mut cluster = super::cluster();
        cluster.spec.task_history_limit = limit;
        self.tables.cluster = Some(cluster.into());
    }
}
