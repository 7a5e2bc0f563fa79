//! The manager's service for the API sockets of tasks: checks the right of the task, and keeps it to its share.

use std::collections::BTreeMap;
use std::future::ready;
use std::sync::{Arc, Mutex, PoisonError, Weak};
use std::time::Instant;

use futures::stream::{BoxStream, iter, try_unfold};
use futures::{StreamExt as _, TryStreamExt as _};
use swarmnet_engine_api::task_api::{self, Body, Context, JsonParts};
use swarmnet_engine_api::{RaftView, SwarmEvents};
use swarmnet_manager::Manager;
use swarmnet_manager::raft::Reachability;
use swarmnet_model::limits::API_CONNECTIONS_PER_TASK_MAX;
use swarmnet_model::{Clock as _, NodeId, Role, Tables, TaskId};
use swarmnet_proto::transport::TlsContext;
use swarmnet_proto::v1::task_api_server::{TaskApi, TaskApiServer};
use swarmnet_proto::v1::{TaskApiPiece, TaskApiRequest};
use tokio::sync::{Mutex as AsyncMutex, Semaphore, oneshot};
use tokio::task::spawn_blocking;
use tonic::{Request, Response, Status};

use crate::clock::SystemClock;
use crate::version::VERSION;

/// Size from which a body goes in several pieces. The node repeats a request only before the first one.
const PIECE_BYTES: usize = 256 << 10;
/// Open answers for all tasks together; a node tries another manager beyond that.
const ANSWERS_MAX: usize = 2_048;
/// Pause of a task after work for it, as a multiple of that work: a task gets a quarter of a processor.
const PAUSE_FACTOR: u32 = 3;

/// Owner of a share. All requests of a node for tasks without the right have one together.
type Caller = (NodeId, Option<TaskId>);
type Pieces = BoxStream<'static, Result<TaskApiPiece, Status>>;

pub(super) struct Service {
    manager: Arc<Manager>,
    tls: TlsContext,
    shares: Mutex<BTreeMap<Caller, Weak<Share>>>,
    answers: Arc<Semaphore>,
    processor: Arc<AsyncMutex<()>>,
}

/// Share of a task, which each of its open answers holds, and its last work during the pause.
struct Share {
    turn: Arc<AsyncMutex<()>>,
    /// Lock of all tasks, so that together they take one processor.
    processor: Arc<AsyncMutex<()>>,
}

pub(super) fn service(manager: &Arc<Manager>, tls: TlsContext) -> TaskApiServer<Service> {
    let (shares, processor) = Default::default();
    TaskApiServer::new(Service {
        manager: Arc::clone(manager),
        tls,
        shares,
        answers: Arc::new(Semaphore::new(ANSWERS_MAX)),
        processor,
    })
}

/// Returns the leader, and the managers that answer it.
pub(crate) async fn raft_view(manager: &Manager) -> RaftView {
    let view = manager.managers().await;
    let known = view.managers.into_iter().filter_map(|(id, is)| match is {
        Reachability::Unknown => None,
        Reachability::Reachable => Some((id, true)),
        Reachability::Unreachable => Some((id, false)),
    });
    RaftView { leader: view.leader, reachable: known.collect() }
}

fn may_read(tables: &Tables, node: &NodeId, task: &TaskId) -> bool {
    tables.tasks.get(task).is_some_and(|task| {
        task.node_id.as_ref() == Some(node)
            && !task.status.state.is_terminal()
            && task.service_labels.options().api.is_some()
    })
}

#[tonic::async_trait]
impl TaskApi for Service {
    type GetStream = Pieces;

    async fn get(&self, request: Request<TaskApiRequest>) -> Result<Response<Pieces>, Status> {
        // A manager that has just started may not know the node yet, so the node tries again.
        let caller = self.tls.require(&request, &[Role::Worker, Role::Manager]);
        let node = caller.map_err(|error| Status::unauthenticated(error.message()))?.node_id;
        let TaskApiRequest { task_id, target } = request.into_inner();
        let task = TaskId::from_text(task_id);
        let place = Arc::clone(&self.answers).try_acquire_owned().ok();
        let (share, place) = self
            .share_of(&node, &task)
            .zip(place)
            .ok_or_else(|| Status::resource_exhausted("too many requests"))?;
        let context = {
            // Each context costs calls to the leader.
            let _turn = share.turn.lock().await;
            self.context(&node, &task, &target).await?
        };
        let task_api::Answer { status, headers, body } =
            share.run(move || task_api::answer(&target, &context)).await?;
        let pieces = match body {
            Body::Json(parts) => json_pieces(share, parts),
            Body::Events(lines) => {
                let store = self.manager.store().clone();
                let lines = lines.take_while(move |_| {
                    let _held = &share;
                    ready(may_read(&store.snapshot(), &node, &task))
                });
                iter([Vec::new()])
                    .chain(lines)
                    .map(|body| Ok(TaskApiPiece { body, ..TaskApiPiece::default() }))
                    .boxed()
            }
        };
        let mut head = TaskApiPiece { status: status.into(), headers, ..TaskApiPiece::default() };
        let with_head = move |TaskApiPiece { body, is_last, .. }| {
            let _held = &place;
            TaskApiPiece { body, is_last, ..std::mem::take(&mut head) }
        };
        Ok(Response::new(pieces.map_ok(with_head).boxed()))
    }
}

impl Service {
    fn share_of(&self, node: &NodeId, task: &TaskId) -> Option<Arc<Share>> {
        let caller = (
            node.clone(),
            may_read(&self.manager.store().snapshot(), node, task).then(|| task.clone()),
        );
        let mut shares = self.shares.lock().unwrap_or_else(PoisonError::into_inner);
        shares.retain(|_, share| share.strong_count() > 0);
        let new =
            || Arc::new(Share { turn: Arc::default(), processor: Arc::clone(&self.processor) });
        let share = shares.get(&caller).and_then(Weak::upgrade).unwrap_or_else(new);
        shares.insert(caller, Arc::downgrade(&share));
        (Arc::strong_count(&share) <= API_CONNECTIONS_PER_TASK_MAX).then_some(share)
    }

    async fn context(&self, node: &NodeId, task: &TaskId, target: &str) -> Result<Context, Status> {
        let tables =
            self.manager.read().await.map_err(|error| Status::unavailable(error.message))?;
        if !may_read(&tables, node, task) {
            return Err(Status::permission_denied(
                "this node has no such task with access to the API",
            ));
        }
        let manager = Arc::clone(&self.manager);
        let raft = if task_api::shows_managers(target) {
            raft_view(&manager).await
        } else {
            RaftView::default()
        };
        let events = Box::new(move |since| {
            let (past, next) = manager.events(since);
            SwarmEvents { past, next }
        });
        Ok(Context {
            tables,
            raft,
            node: node.clone(),
            now: SystemClock.now(),
            swarmnet_version: VERSION,
            events,
        })
    }
}

impl Share {
    /// Works in the task's turn. The thread holds the locks, so that a client that leaves skips no pause.
    async fn run<T: Send + 'static>(
        self: &Arc<Self>,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, Status> {
        let turn = (Arc::clone(&self.turn).lock_owned().await, Arc::clone(self));
        let processor = Arc::clone(&self.processor).lock_owned().await;
        let (result_tx, result_rx) = oneshot::channel();
        spawn_blocking(move || {
            let _turn = turn;
            let began = Instant::now();
            let _client_has_left = result_tx.send(work());
            // The pause holds up only this share: others get the processor first.
            drop(processor);
            std::thread::sleep(began.elapsed() * PAUSE_FACTOR);
        });
        result_rx.await.map_err(|_| Status::internal("the response could not be rendered"))
    }
}

/// Renders a body piece by piece, as fast as the task reads it.
fn json_pieces(share: Arc<Share>, parts: JsonParts) -> Pieces {
    let next = move |(share, parts): (Arc<Share>, Option<JsonParts>)| async move {
        let Some(parts) = parts else { return Ok(None) };
        let (piece, rest) = share.run(move || render_piece(parts)).await?;
        Ok(Some((piece, (share, rest))))
    };
    try_unfold((share, Some(parts)), next).boxed()
}

/// Returns the next piece, and the parts that remain.
fn render_piece(mut parts: JsonParts) -> (TaskApiPiece, Option<JsonParts>) {
    let mut body = Vec::new();
    while body.len() < PIECE_BYTES
        && let Some(part) = parts.next()
    {
        body.extend(part);
    }
    let is_last = body.len() < PIECE_BYTES;
    (TaskApiPiece { body, is_last, ..TaskApiPiece::default() }, (!is_last).then_some(parts))
}

#[cfg(test)]
mod tests {
    use swarmnet_model::testing::{edit_task, labels, task};
    use swarmnet_model::{Task, TaskState};

    use super::*;

    #[test]
    fn only_the_node_of_a_living_task_with_the_label_may_read() {
        let allowed = |edit: fn(&mut Task)| {
            let mut tables = Tables::default();
            let node = NodeId::from_text("n1");
            let stored = Task {
                node_id: Some(node.clone()),
                service_labels: labels(&[("swarmnet.api", "read")]),
                ..task("t", "s")
            };
            tables.tasks.insert(stored);
            edit_task(&mut tables, "t", edit);
            may_read(&tables, &node, &TaskId::from_text("t"))
        };
        assert!(allowed(|_| {}));
        assert!(!allowed(|task| task.node_id = Some(NodeId::from_text("n2"))));
        assert!(!allowed(|task| task.status.state = TaskState::Shutdown));
        assert!(!allowed(|task| task.service_labels = labels(&[])));
        assert!(!allowed(|task| task.service_labels = labels(&[("swarmnet.api", "write")])));
    }

    #[tokio::test]
    async fn a_long_list_comes_whole_in_bounded_pieces() {
        let share = Arc::new(Share { turn: Arc::default(), processor: Arc::default() });
        let parts = Box::new(std::iter::repeat_n(vec![0; PIECE_BYTES / 4], 9));
        let pieces: Vec<_> = json_pieces(share, parts)
            .map_ok(|piece| (piece.body.len(), piece.is_last))
            .try_collect()
            .await
            .unwrap();
        assert_eq!(pieces, [(PIECE_BYTES, false), (PIECE_BYTES, false), (PIECE_BYTES / 4, true)]);
    }
}
