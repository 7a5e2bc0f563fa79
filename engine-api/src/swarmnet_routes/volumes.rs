//! Routes of `swarmnet volume`, for the command line and between nodes. `features/volumes` does the work.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use futures::stream::unfold;
use hyper_util::rt::TokioIo;
use serde_json::Value;
use swarmnet_model::limits::VOLUME_WAIT_MAX;
use swarmnet_model::reference::find_node_preferring_ready;
use swarmnet_model::rules::volume_warnings;
use swarmnet_model::volume_move::{
    Acceptance, CopyReference, MoveProgress, MoveRequest, VolumeCommand, VolumePass,
};
use swarmnet_model::{
    Call, CallError, NodeId, RelayShare, Reply, SecretText, Service, Tables, VolumeCall,
};
use swarmnet_volumes::coordinator::{
    self, BUFFER_BYTES, ByteStream, Manager, NodeError, Nodes, Swarm,
};
use tokio::io::copy_bidirectional_with_sizes;
use tokio::sync::mpsc;
use tokio::time::{Instant, timeout};

use crate::app::{App, Exchange};
use crate::other_node;
use crate::remote_access::RemoteAccess;
use crate::reply::{self, Answer};
use crate::stream::upgraded;

/// Lines that wait for a slow client; further ones are dropped, except for the last.
const LINES_QUEUED_MAX: usize = 256;
/// Longest time without a line.
const SILENCE_MAX: Duration = Duration::from_secs(4);

pub(crate) async fn list(x: Exchange) -> Answer {
    let tables = x.app.tables().await?;
    if x.query.get("sizes") == "false" {
        return reply::ok(&coordinator::listed(&tables));
    }
    let swarm = swarm(&x);
    reply::ok(&coordinator::list(&swarm, &tables).await)
}

/// Moves volumes, and answers with a line of JSON for each step. A client that leaves ends the move.
pub(crate) async fn move_volumes(mut x: Exchange) -> Answer {
    let request: MoveRequest = x.typed_body().await?;
    let tables = x.app.tables().await?;
    RemoteAccess::of_request(&x).check_remote_files()?;
    let plan = coordinator::plan(&tables, request)?;
    let (lines_tx, lines_rx) = mpsc::channel(LINES_QUEUED_MAX);
    x.app.tracker.spawn(coordinator::move_volumes(swarm(&x), plan, lines_tx));
    let began = Instant::now();
    reply::lines(unfold(lines_rx, move |lines| next_line(lines, began)))
}

async fn next_line(
    mut lines: mpsc::Receiver<MoveProgress>,
    began: Instant,
) -> Option<(MoveProgress, mpsc::Receiver<MoveProgress>)> {
    let line = match timeout(SILENCE_MAX, lines.recv()).await {
        Ok(line) => line?,
        Err(_) => {
            MoveProgress::Step(format!("  still working, after {} s", began.elapsed().as_secs()))
        }
    };
    Some((line, lines))
}

/// Makes the copy of a node the current one.
pub(crate) async fn choose(mut x: Exchange) -> Answer {
    let CopyReference { volume, node } = x.typed_body().await?;
    let tables = x.app.tables().await?;
    let node = find_node_preferring_ready(&tables, &node)?.id.clone();
    coordinator::choose(&swarm_as_asked(&x), volume.clone(), node).await?;
    acceptance(&x.app, &tables, &volume).await
}

/// Ends the fault about a volume that was lost or left behind, or the wait for it. The body is the volume's name.
pub(crate) async fn accept_loss(mut x: Exchange) -> Answer {
    let volume: String = x.typed_body().await?;
    let tables = x.app.tables().await?;
    x.app.ask(Call::Volume(VolumeCall::AcceptLoss { volume: volume.clone() })).await?;
    acceptance(&x.app, &tables, &volume).await
}

async fn acceptance(app: &App, before: &Tables, volume: &str) -> Answer {
    let after = app.tables().await?;
    reply::ok(&Acceptance { warnings: volume_warnings::of_acceptance(before, &after, volume) })
}

pub(crate) async fn export(mut x: Exchange) -> Answer {
    let request = x.typed_body().await?;
    let node = coordinator::export_source(&*x.app.tables().await?, &request)?;
    RemoteAccess::of_request(&x).check_files(&x.app, &node)?;
    let swarm = swarm(&x);
    upgraded(x, move |client| coordinator::export(swarm, request, node, TokioIo::new(client)))
}

pub(crate) async fn import(mut x: Exchange) -> Answer {
    let request = x.typed_body().await?;
    let tables = x.app.tables().await?;
    let node = coordinator::import_target(&tables, &request)?;
    RemoteAccess::of_request(&x).check_files(&x.app, &node)?;
    let plan = coordinator::plan_import(&tables, &request, &node)?;
    let swarm = swarm(&x);
    upgraded(x, move |client| coordinator::import(swarm, request, plan, TokioIo::new(client)))
}

pub(crate) async fn list_stale(x: Exchange) -> Answer {
    let tables = x.app.tables().await?;
    reply::ok(&coordinator::list_stale(&tables))
}

/// Removes one copy, and answers with its size.
pub(crate) async fn prune(mut x: Exchange) -> Answer {
    let CopyReference { volume, node } = x.typed_body().await?;
    let tables = x.app.tables().await?;
    let node = find_node_preferring_ready(&tables, &node)?;
    RemoteAccess::of_request(&x).check_files(&x.app, &node.id)?;
    reply::ok(&coordinator::prune(&swarm_as_asked(&x), &tables, &volume, node).await?)
}

pub(crate) async fn answer_command(mut x: Exchange) -> Answer {
    let command = x.typed_body().await?;
    reply::ok(&x.app.control.volume_command(command).await?)
}

pub(crate) async fn answer_pass(mut x: Exchange) -> Answer {
    let pass = x.typed_body().await?;
    let mut own = x.app.control.volume_pass(pass).await?;
    upgraded(x, |manager| async move {
        let mut manager = TokioIo::new(manager);
        copy_bidirectional_with_sizes(&mut manager, &mut own, BUFFER_BYTES, BUFFER_BYTES)
            .await
            .map(drop)
    })
}

fn swarm(x: &Exchange) -> Swarm {
    Swarm {
        manager: x.app.clone(),
        nodes: Arc::new(RequestNodes { app: x.app.clone(), access: RemoteAccess::of_request(x) }),
        cancel: x.app.cancel.clone(),
        wait_limit: VOLUME_WAIT_MAX,
    }
}

/// A route with a single answer cannot say that it waits. With `wait=false`, it answers 409 instead, so that the client
/// can tell its user, and ask again.
fn swarm_as_asked(x: &Exchange) -> Swarm {
    let waits = !x.query.has("wait") || x.query.is_on("wait");
    let wait_limit = if waits { VOLUME_WAIT_MAX } else { Duration::ZERO };
    Swarm { wait_limit, ..swarm(x) }
}

#[async_trait]
impl Manager for App {
    async fn read(&self) -> Result<Arc<Tables>, CallError> {
        self.control.read().await
    }

    fn known_tables(&self) -> Option<Arc<Tables>> {
        self.control.known_tables()
    }

    async fn call(&self, call: VolumeCall) -> Result<Reply, CallError> {
        self.control.call(Call::Volume(call)).await
    }

    fn registry_logins(&self, tables: &Tables, service: &Service) -> [Option<SecretText>; 2] {
        self.control.registry_logins(tables, service)
    }
}

/// The nodes, as far as one request may reach them.
struct RequestNodes {
    app: Arc<App>,
    access: RemoteAccess,
}

#[async_trait]
impl Nodes for RequestNodes {
    async fn command(&self, node: &NodeId, command: VolumeCommand) -> Result<Value, NodeError> {
        if other_node::is_other(&self.app, node) {
            other_node::post(&self.app, node, "/swarm/volumes/order", &command)
                .await
                .map_err(node_error)
        } else {
            self.app.control.volume_command(command).await.map_err(node_error)
        }
    }

    async fn begin_pass(
        &self,
        node: &NodeId,
        pass: VolumePass,
    ) -> Result<Box<dyn ByteStream>, NodeError> {
        // An export that has waited for a move reads from another node than its route has checked.
        self.access.check_files(&self.app, node).map_err(node_error)?;
        if other_node::is_other(&self.app, node) {
            let upgrade = other_node::upgrade(
                &self.app,
                node,
                RelayShare::Commands,
                "/swarm/volumes/pass",
                &pass,
            );
            Ok(Box::new(upgrade.await.map_err(node_error)?))
        } else {
            Ok(Box::new(self.app.control.volume_pass(pass).await.map_err(node_error)?))
        }
    }
}

fn node_error(error: impl ToString) -> NodeError {
    NodeError(error.to_string())
}
