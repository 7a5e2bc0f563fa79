//! Compares the node's view with the kernel and the containers.

use std::collections::{BTreeMap, BTreeSet};

use swarmnet_model::diagnostics::health::{Difference, Sources};
use swarmnet_model::view::tasks;
use swarmnet_model::{ItemKey, NodeView, TaskId, TaskState};
use tokio::time::sleep;

use super::{Checkup, RECHECK_DELAY};
use crate::error::chain;
use crate::managers::task_reports::Reporter;

impl Checkup {
    /// Returns the differences that last for a second; shorter ones are changes in progress.
    pub(crate) async fn differences(&self) -> Vec<Difference> {
        let before = self.compared().await;
        if before.is_empty() {
            return before;
        }
        sleep(RECHECK_DELAY).await;
        let mut now = self.compared().await;
        now.retain(|difference| before.contains(difference));
        now
    }

    async fn compared(&self) -> Vec<Difference> {
        let received = self.views.borrow().clone();
        let mut found = Vec::new();
        if let Some(problem) = self.problem.borrow().as_ref() {
            let what = format!("this node is using its last known configuration: {problem}");
            found.push(Difference::new(Sources::ManagersAndNode, what));
        }
        let state = self.wiring.inspect().await;
        let kernel = state.differences.into_iter();
        found.extend(kernel.map(|what| Difference::new(Sources::NodeAndKernel, what)));
        match self.engine.task_containers(&received.node_id).await {
            Ok(containers) => found.extend(compare(&received.view, &self.reporter, &containers)),
            Err(error) => found.push(Difference::new(Sources::NodeAndContainers, chain(&error))),
        }
        found
    }
}

/// Returns running tasks without a container, and containers without a task.
fn compare(
    view: &NodeView,
    reporter: &Reporter,
    containers: &BTreeMap<String, TaskId>,
) -> Vec<Difference> {
    let present: BTreeSet<&TaskId> = containers.values().collect();
    let runs =
        |id: &TaskId| reporter.status(id).is_some_and(|status| status.state == TaskState::Running);
    let without = tasks(view).filter(|assigned| {
        let task = &assigned.task;
        !task.desired_state.is_terminal() && runs(&task.id) && !present.contains(&task.id)
    });
    let missing = without.map(|assigned| format!("{} has no container", assigned.task.name()));
    let strange =
        containers.iter().filter(|(_, task)| !view.contains_key(&ItemKey::Task((*task).clone())));
    let left =
        strange.map(|(id, task)| format!("container {id:.12} is left over from task {task}"));
    missing.chain(left).map(|what| Difference::new(Sources::NodeAndContainers, what)).collect()
}

#[cfg(test)]
mod tests {
    use swarmnet_model::{DesiredState, TaskStatus, Timestamp};

    use super::*;
    use crate::task::fixture::assigned;

    #[test]
    fn tasks_and_containers_belong_together() {
        let task = assigned("web", 1, DesiredState::Running);
        let id = task.task.id.clone();
        let view: NodeView =
            [(ItemKey::Task(id.clone()), swarmnet_model::Item::Task(Box::new(task)))]
                .into_iter()
                .collect();
        let running = TaskStatus::new(Timestamp(1), TaskState::Running, "started");
        let reporter = Reporter::new([(id.clone(), running)].into());
        let texts = |containers: &[(&str, &TaskId)]| -> Vec<String> {
            let containers =
                containers.iter().map(|(id, task)| ((*id).to_owned(), (*task).clone()));
            let found = compare(&view, &reporter, &containers.collect());
            found.into_iter().map(|difference| difference.what).collect()
        };
        assert_eq!(texts(&[("c1", &id)]), [""; 0]);
        let old = TaskId::from_text("t0");
        assert_eq!(
            texts(&[("c0", &old)]),
            ["web.1 has no container", "container c0 is left over from task t0"]
        );
    }
}
