//! Proposes the changes of a node, split until each Raft entry is small enough.

use crate::store::{Change, ProposeError, Store};

/// Writes the changes in a single entry, or in several if the entry would be too large. A thousand
/// tasks with long errors exceed an entry, and a refused node would send the same report again.
pub(super) async fn write(store: &Store, changes: Vec<Change>) -> Result<(), ProposeError> {
    let mut parts = vec![changes];
    while let Some(mut part) = parts.pop() {
        match store.propose(part.clone()).await {
            Err(ProposeError::TooLarge { .. }) if part.len() > 1 => {
                let rest = part.split_off(part.len() / 2);
                parts.extend([rest, part]);
            }
            written => drop(written?),
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use swarmnet_model::limits::CHANGES_PER_TRANSACTION;
    use swarmnet_model::{NodeId, TaskId, TaskState, TaskStatus, Timestamp};

    use super::*;
    use crate::world::StillClock;

    fn report(text: &str) -> Change {
        let (id, node_id) = (TaskId::from_text("t"), NodeId::from_text("n"));
        let status = Box::new(TaskStatus::new(Timestamp(1), TaskState::Running, text));
        Change::ReportTask { id, node_id, status }
    }

    /// Returns the number of entries written.
    async fn entries(changes: Vec<Change>) -> Result<u64, ProposeError> {
        let store = Store::for_tests(Arc::new(StillClock));
        write(&store, changes).await?;
        Ok(store.snapshot().version.0)
    }

    #[tokio::test]
    async fn an_oversized_write_is_split_into_several_entries() {
        assert_eq!(entries(vec![report("said"); CHANGES_PER_TRANSACTION]).await, Ok(1));
        let pages = report(&"x".repeat(2_048));
        assert_eq!(entries(vec![pages; CHANGES_PER_TRANSACTION]).await, Ok(2));
        let too_large = entries(vec![report(&"x".repeat(2 << 20))]).await;
        assert!(matches!(too_large, Err(ProposeError::TooLarge { .. })));
    }
}
