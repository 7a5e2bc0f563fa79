//! Pure: selects the secrets and configs that a node gets for a task.
//!
//! A node gets the data only for its own live tasks. Its certificate identifies it.

use swarmnet_model::{FileData, FileReference, NodeId, Tables, TaskId, TaskState};

/// Reason why a node gets no files for a task.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum FilesError {
    #[error("task {task} is not on this node")]
    NotThere { task: TaskId },
    #[error("{kind} not found: {name}")]
    Removed { kind: &'static str, name: String },
}

/// Returns the secrets and configs that the task reads, in the order of the task's spec. The data
/// are of the revisions with which the task was created.
pub(super) fn files_of(
    tables: &Tables,
    node: &NodeId,
    task: &TaskId,
) -> Result<Vec<(FileReference, FileData)>, FilesError> {
    let placed = tables.tasks.get(task).filter(|task| {
        let state = task.status.state;
        task.node_id.as_ref() == Some(node) && state >= TaskState::Assigned && !state.is_terminal()
    });
    let found = placed.ok_or_else(|| FilesError::NotThere { task: task.clone() })?;
    let data = |file: &FileReference| {
        let revision = found.revisions.get(&file.object_id)?;
        tables.file_objects.get(&file.object_id)?.revisions.get(revision).cloned()
    };
    let read = found.spec.container.files.iter().filter(|file| file.target.is_some());
    let with_data = read.map(|file| match data(file) {
        Some(data) => Ok((file.clone(), data)),
        None => Err(FilesError::Removed { kind: file.kind.as_str(), name: file.name.clone() }),
    });
    with_data.collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::world::World;

    #[test]
    fn a_node_gets_the_data_of_its_own_tasks_as_they_were_when_these_were_made() {
        let mut world = World::given(
            "node n1
             config app
             service web config=app
             task web.1 t1 n1 running
             task web.1 t2 n1 failed",
        );
        world.change_config("app");
        let ask = |world: &World, node: &str, task: &str| {
            let files = files_of(&world.tables, &NodeId::from_text(node), &TaskId::from_text(task));
            files.map(|files| files[0].1.bytes.expose().to_vec())
        };
        assert_eq!(ask(&world, "n1", "t1").unwrap(), b"1");
        let not_there = |task: &str| Err(FilesError::NotThere { task: TaskId::from_text(task) });
        assert_eq!(ask(&world, "n2", "t1"), not_there("t1"), "another node's task");
        assert_eq!(ask(&world, "n1", "t2"), not_there("t2"), "it has ended");
        assert_eq!(ask(&world, "n1", "t3"), not_there("t3"));
        world.tables.file_objects = Default::default();
        assert_eq!(ask(&world, "n1", "t1").unwrap_err().to_string(), "config not found: app");
    }
}
