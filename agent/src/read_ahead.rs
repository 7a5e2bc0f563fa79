//! Pure: fast reading of all backends of a view that is larger than the CPU's caches.
//!
//! A long loop waits for the memory of one backend after the other. In a short loop, the CPU loads many
//! at the same time. So a short loop reads each batch of backends before the caller works on it.

use std::hint::black_box;

use swarmnet_model::view::Backend;
use swarmnet_model::{Item, ItemKey, NodeView, TaskId};

/// Backends that fit into the fastest cache.
const BATCH_SIZE: usize = 48;

/// Calls `visit` for each batch of backends, in the order of the view.
pub(crate) fn visit_backends<'a>(view: &'a NodeView, mut visit: impl FnMut(&[&'a Backend])) {
    let first_id = TaskId::from_text("");
    let mut remaining = view.range(ItemKey::Backend(first_id.clone())..ItemKey::Task(first_id));
    let mut items = Vec::with_capacity(BATCH_SIZE);
    let mut backends = Vec::with_capacity(BATCH_SIZE);
    loop {
        items.extend(remaining.by_ref().take(BATCH_SIZE));
        let is_last = items.len() < BATCH_SIZE;
        for (_, item) in items.drain(..) {
            if let Item::Backend(backend) = item {
                load(backend);
                backends.push(backend);
            }
        }
        visit(&backends);
        backends.clear();
        if is_last {
            return;
        }
    }
}

/// Reads enough fields to bring a backend into the cache.
fn load(backend: &Backend) {
    black_box((backend.state, backend.service_id.is_some(), backend.stack.is_some()));
    black_box((backend.task_id.as_bytes().len(), backend.task_name.bytes().next()));
    if let Some(attachment) = backend.attachments.first() {
        black_box((attachment.address, attachment.aliases.len()));
    }
}

#[cfg(test)]
mod tests {
    use swarmnet_model::testing::{assigned, backend, service, task, view};
    use swarmnet_model::view::backends;

    use super::*;

    #[test]
    fn each_backend_is_visited_once_and_in_order() {
        for count in 0..=2 * BATCH_SIZE + 1 {
            let others =
                [Item::Service(service("web")), Item::Task(Box::new(assigned(task("own", "web"))))];
            let items =
                (0..count).map(|number| Item::Backend(backend(&format!("task{number}"), "node")));
            let view = view(items.chain(others));
            let mut visited = Vec::new();
            visit_backends(&view, |batch| visited.extend_from_slice(batch));
            assert_eq!(visited.len(), count);
            assert_eq!(visited, Vec::from_iter(backends(&view)));
        }
    }
}
