//! `swarmnet volume export` and `import`: carries an archive between the command and a node.
//!
//! The command's last frame comes from this manager, and reports success only after all steps.

use std::io;

use swarmnet_model::limits::CALL_TIMEOUT;
use swarmnet_model::reference::find_node;
use swarmnet_model::rules::local_volumes::is_valid_name;
use swarmnet_model::rules::service_volumes::ServiceVolumes;
use swarmnet_model::volume_move::{
    CopyReference, ExportRequest, IncomingCopy, Purpose, VolumeCommand, VolumePass,
};
use swarmnet_model::{CallError, Feature, NodeId, Tables, VolumeCall, VolumeMove};
use tokio::io::{AsyncRead, AsyncWrite, copy, sink, split};
use tokio::sync::mpsc;
use tokio::time::timeout;

use super::error::{MoveError, invalid_request};
use super::frames::Frame;
use super::operation::{Operation, Outcome};
use super::pass::STALL;
use super::plan::only_home;
use super::swarm::{ByteStream, Swarm};

/// Checks a request, and returns the node to export from.
pub fn export_source(tables: &Tables, request: &ExportRequest) -> Result<NodeId, CallError> {
    tables.require(Feature::VolumeMaintenance)?;
    let source = match &request.from {
        Some(name) => find_node(tables, name)?,
        None => only_home(&ServiceVolumes::of(tables), &request.volume)?,
    };
    check_name(&request.volume)?;
    Ok(source.id.clone())
}

/// Checks a request, and returns the node to import to.
pub fn import_target(tables: &Tables, request: &CopyReference) -> Result<NodeId, CallError> {
    tables.require(Feature::VolumeMaintenance)?;
    check_name(&request.volume)?;
    Ok(find_node(tables, &request.node)?.id.clone())
}

fn check_name(volume: &str) -> Result<(), CallError> {
    if is_valid_name(volume) {
        Ok(())
    } else {
        Err(invalid_request(format!("invalid Volume {volume:?}: use letters, digits, _, . and -")))
    }
}

pub fn check_no_writer(tables: &Tables, volume: &str, node: &NodeId) -> Outcome {
    let node = find_node(tables, node.as_str()).map_err(MoveError::Refused)?;
    ServiceVolumes::of(tables)
        .replaced_by(volume, node)
        .map(drop)
        .map_err(|reason| MoveError::InUse { reason })
}

pub async fn export(
    swarm: Swarm,
    request: ExportRequest,
    node: NodeId,
    mut client: impl ByteStream,
) -> io::Result<()> {
    // The export may be cancelled at any point, but only whole frames must reach the command.
    let (frames, mut queue) = mpsc::channel::<Frame>(1);
    let writing = async move {
        while let Some(frame) = queue.recv().await {
            // A reader that hangs must not keep the writers stopped.
            timeout(STALL, frame.write(&mut client)).await??;
        }
        Ok(())
    };
    let reading = async move {
        let exported = export_locked(&Operation::new(&swarm), &request, &node, &frames).await;
        let _has_left = frames.send(last_frame(exported)).await;
    };
    tokio::join!(writing, reading).0
}

async fn export_locked(
    operation: &Operation<'_>,
    request: &ExportRequest,
    node: &NodeId,
    frames: &mpsc::Sender<Frame>,
) -> Outcome {
    let lock = operation.lock(&request.volume, node).await?;
    operation.and_release(&lock, read_archive(operation, request, &lock, frames)).await
}

async fn read_archive(
    operation: &Operation<'_>,
    request: &ExportRequest,
    lock: &VolumeMove,
    frames: &mpsc::Sender<Frame>,
) -> Outcome {
    if request.stop {
        operation.inspect_source(lock, true).await?;
        operation.stop_users(lock).await?;
    }
    let mut source =
        operation.begin_pass(&lock.from, VolumePass::Export(request.volume.clone())).await?;
    while let Some(data) = next_data(&mut source).await? {
        frames.send(Frame::Data(data)).await.map_err(|_| MoveError::ClientLeft)?;
    }
    if request.stop {
        // This fails if the lease has had a gap, in which the writers may have run.
        operation.call(VolumeCall::Renew(lock.id.clone())).await?;
        operation.inspect_source(lock, true).await?;
    }
    Ok(())
}

pub async fn import(
    swarm: Swarm,
    volume: String,
    node: NodeId,
    mut client: impl ByteStream,
) -> io::Result<()> {
    let imported = import_locked(&Operation::new(&swarm), volume, &node, &mut client).await;
    last_frame(imported).write(&mut client).await?;
    // Closing a socket with unread data would discard the outcome.
    timeout(CALL_TIMEOUT, copy(&mut client, &mut sink())).await?.map(drop)
}

async fn import_locked(
    operation: &Operation<'_>,
    volume: String,
    node: &NodeId,
    client: &mut impl ByteStream,
) -> Outcome {
    let lock = operation.lock(&volume, node).await?;
    let copy = IncomingCopy { volume, id: lock.id.clone(), purpose: Purpose::Import };
    let imported =
        operation.and_release(&lock, write_archive(operation, &copy, &lock, client)).await;
    if imported.is_err() {
        operation.clean_up(node, VolumeCommand::Discard { copy }).await;
    }
    imported
}

async fn write_archive(
    operation: &Operation<'_>,
    copy: &IncomingCopy,
    lock: &VolumeMove,
    client: &mut impl ByteStream,
) -> Outcome {
    let node = &lock.to;
    operation.command::<()>(node, VolumeCommand::Prepare { copy: copy.clone(), bytes: 0 }).await?;
    let (mut from_node, to_node) =
        split(operation.begin_pass(node, VolumePass::Import(copy.clone())).await?);
    let answer = tokio::select! {
        biased;
        answer = Frame::read(&mut from_node) => answer?,
        Err(error) = forward(client, to_node) => return Err(error),
    };
    let Frame::Last(outcome) = answer else {
        return Err(io::Error::from(io::ErrorKind::InvalidData).into());
    };
    outcome.map_err(|reason| MoveError::Pass { reason })?;

    // Only a complete copy gets the volume's name. A writer may have started meanwhile.
    check_no_writer(&*operation.swarm.tables().await?, &copy.volume, node)?;
    let activate = VolumeCommand::Activate { copy: copy.clone(), labels: Default::default() };
    operation.command::<Option<String>>(node, activate).await?;
    operation.await_report(lock).await?;
    operation
        .call(VolumeCall::Choose { volume: copy.volume.clone(), node: node.clone() })
        .await
        .map(drop)
}

async fn forward(client: &mut impl ByteStream, mut node: impl AsyncWrite + Unpin) -> Outcome {
    while let Some(data) = next_data(client).await? {
        Frame::Data(data).write(&mut node).await?;
    }
    Ok(Frame::Last(Ok(())).write(&mut node).await?)
}

/// Returns `None` at the successful end of a stream.
async fn next_data(input: &mut (impl AsyncRead + Unpin)) -> Outcome<Option<Vec<u8>>> {
    match timeout(STALL, Frame::read(input)).await.map_err(io::Error::from)?? {
        Frame::Data(data) => Ok(Some(data)),
        Frame::Last(outcome) => outcome.map(|()| None).map_err(|reason| MoveError::Pass { reason }),
    }
}

fn last_frame(outcome: Outcome) -> Frame {
    Frame::Last(outcome.map_err(|error| error.to_string()))
}
