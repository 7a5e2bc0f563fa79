//! Pure: history of a task for users: when the task reached each state, and why nodes refuse it.

use swarmnet_model::diagnostics::query::TaskHistory;
use swarmnet_model::{Tables, Task, TaskState};

use crate::scheduler::Scheduler;

/// Returns the history of the task with this id, id prefix or name; if several tasks have the name, of the newest.
pub fn history(tables: &Tables, reference: &str) -> Option<TaskHistory> {
    let is_named = |task: &&Task| {
        task.id.as_str() == reference
            || task.container_name() == reference
            || task.name() == reference
            || task.service_name == reference
            || reference.len() >= ID_PREFIX_MIN && task.id.as_str().starts_with(reference)
    };
    let tasks = tables.tasks.values().map(|task| &**task);
    let task = tasks.filter(is_named).max_by_key(|task| task.logical_time())?;
    let node = task.node_id.as_ref().and_then(|id| tables.nodes.get(id));
    let mut states = task.history.clone();
    states.push((task.status.state, task.status.timestamp));
    let waits = task.is_live() && task.status.state == TaskState::Pending;
    let opinions = if waits { Scheduler::opinions(tables, task) } else { Vec::new() };
    Some(TaskHistory {
        id: task.id.to_string(),
        name: task.name(),
        node: node.map(|node| node.hostname().to_owned()),
        states,
        message: task.status.message.clone(),
        error: task.status.err.clone().unwrap_or_default(),
        refused_by: opinions.into_iter().filter_map(|(node, why)| Some((node, why?))).collect(),
    })
}

/// Shortest accepted prefix of a task id. `docker service ps` shows twelve characters; shorter prefixes could match
/// many tasks.
const ID_PREFIX_MIN: usize = 6;

#[cfg(test)]
mod tests {
    use super::*;
    use crate::world::World;

    #[test]
    fn a_waiting_task_names_what_each_node_lacks() {
        let world = World::given(
            "node a cpus=1\nnode b cpus=1\nservice web constraint=node.hostname==c\ntask web.1 t1 - pending",
        );
        let history = history(&world.tables, "web.1").unwrap();
        assert_eq!(history.states.last().unwrap().0, TaskState::Pending);
        let lacks = "scheduling constraints not satisfied".to_owned();
        assert_eq!(history.refused_by, [("a".to_owned(), lacks.clone()), ("b".to_owned(), lacks)]);
    }
}
