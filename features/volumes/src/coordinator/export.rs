//! `swarmnet volume export`.
//!
//! ```text
//!   lock ─► check ─► stop ─► spool on the node ─► unlock ─► send the spooled archive ─► the tasks run
//!                       └─ without a spool: send ────┘
//!   without --stop: lock ─► check ─► read the change times ─► send ─► compare the change times ─► unlock
//! ```

use std::io;

use swarmnet_model::name::shell_word;
use swarmnet_model::reference::find_node_preferring_ready;
use swarmnet_model::rules::service_volumes::ServiceVolumes;
use swarmnet_model::volume_move::{
    END_OF_ARCHIVE, ExportRequest, VolumeCommand, VolumeFacts, VolumePass, size_text,
};
use swarmnet_model::{CallError, Code, NodeId, Tables, VolumeCall, VolumeMove};
use tar::Header;

use super::arrival::Arrival;
use super::backup::{Client, await_restart, check_name, next_data};
use super::error::MoveError;
use super::operation::{Facts, Operation, Outcome};
use super::plan::only_home;
use super::swarm::{ByteStream, Swarm};

const UNSPOOLED: &str = "so the tasks stay stopped until the whole archive has been read";
/// Name of the entry that ends an inconsistent archive.
const FAILURE_ENTRY: &str = "swarmnet-export-failed";

/// Checks a request, and returns the node to export from.
pub fn export_source(tables: &Tables, request: &ExportRequest) -> Result<NodeId, CallError> {
    if !request.force && tables.volume_records().is_in_doubt(&request.volume) {
        return Err(missing_data(&request.volume));
    }
    let source = match &request.from {
        Some(name) => find_node_preferring_ready(tables, name)?,
        None => only_home(&ServiceVolumes::of(tables), &request.volume)?,
    };
    check_name(&request.volume)?;
    Ok(source.id.clone())
}

fn missing_data(volume: &str) -> CallError {
    let message = format!(
        "the data of volume {volume} may be missing, so its archive must not replace a good backup: see `swarmnet status`. \
         If the volume is as you want it, run `swarmnet volume accept {}`. To export it as it is, add --force",
        shell_word(volume)
    );
    CallError::api(Code::FailedPrecondition, message)
}

pub async fn export(
    swarm: Swarm,
    request: ExportRequest,
    node: NodeId,
    stream: impl ByteStream,
) -> io::Result<()> {
    let (client, writing) = Client::new(stream);
    let operation = Operation::new(&swarm);
    let working = async move {
        // A command that had the volume first may have moved it.
        let locate = |tables: &Tables| Ok(export_source(tables, &request)?);
        let lock = match operation.lock_located(&request.volume, node, &client, locate).await {
            Ok(lock) => lock,
            Err(error) => return client.finish(Err(error)).await,
        };
        let export = Export { operation, request, node: lock.from.clone(), client };
        let outcome = export.run(&lock).await;
        export.client.finish(outcome).await;
    };
    tokio::join!(writing, working).0
}

struct Export<'s> {
    operation: Operation<'s>,
    request: ExportRequest,
    node: NodeId,
    client: Client,
}

/// Archive that is complete on the node's disk.
struct Spooled {
    beginning: Vec<u8>,
    rest: Box<dyn ByteStream>,
}

impl Export<'_> {
    async fn run(&self, lock: &VolumeMove) -> Outcome {
        let Self { operation, request, node, client } = self;
        let arrival = self
            .send_archive(lock)
            .await
            .map_err(|cause| MoveError::Incomplete(Box::new(cause)))?;
        let event = format!("volume {} exported from {}", request.volume, operation.host(node));
        operation.report(&request.volume, event).await;
        let Some(arrival) = arrival else { return Ok(()) };
        let restarted = await_restart(operation, &arrival, "the archive is complete").await;
        if restarted.is_err() {
            // The command ends the archive only after a success, and this may be the last good backup.
            client.send(END_OF_ARCHIVE.to_vec()).await?;
        }
        restarted
    }

    /// Returns the tasks that were stopped.
    async fn send_archive(&self, lock: &VolumeMove) -> Outcome<Option<Arrival>> {
        let Self { operation, request, client, .. } = self;
        if !request.stop {
            return operation.and_release(lock, self.read_running()).await.map(|()| None);
        }
        // No task must stop for a user who has left during the wait for the lock.
        let reading = client.while_attached(self.read_stopped(lock));
        let (arrival, spooled) = operation.and_release(lock, reading).await?;
        if let Some(Spooled { beginning, rest }) = spooled {
            client.send(beginning).await?;
            self.forward(rest).await?;
        }
        Ok(Some(arrival))
    }

    async fn read_running(&self) -> Outcome {
        if self.request.force {
            return self.read_unspooled().await;
        }
        self.check_nothing_is_hidden().await?;
        let before = self.inspect_files(true).await?;
        self.read_unspooled().await?;
        let after = self.inspect_files(false).await?;
        let Some(what) = changed_file(&before, &after) else { return Ok(()) };
        self.client.send(truncated_entry()?).await?;
        Err(MoveError::Changed { what })
    }

    async fn check_nothing_is_hidden(&self) -> Outcome {
        let Self { operation, request, node, .. } = self;
        let facts = operation.inspect(node, vec![request.volume.clone()], true).await?;
        let hidden = operation.find_hidden_data(node, &facts, &request.volume)?;
        hidden.map_or(Ok(()), |data| Err(MoveError::HiddenFromExport(data)))
    }

    async fn inspect_files(&self, flushes: bool) -> Outcome<VolumeFacts> {
        let volumes = vec![self.request.volume.clone()];
        let command = VolumeCommand::Inspect { volumes, skips_files: false, flushes };
        let facts: Facts = self.operation.command(&self.node, command).await?;
        facts.into_values().next().ok_or(MoveError::VolumeRemoved)
    }

    async fn read_unspooled(&self) -> Outcome {
        self.forward(self.begin(VolumePass::Export).await?).await
    }

    async fn read_stopped(&self, lock: &VolumeMove) -> Outcome<(Arrival, Option<Spooled>)> {
        let Self { operation, request, node, client } = self;
        if !request.force {
            self.check_nothing_is_hidden().await?;
        }
        let spools = !request.no_spool && self.has_room(lock).await?;
        let arrival = Arrival::after_lock(&*operation.known()?, lock, node);
        for warning in operation.stop_users(lock).await? {
            client.note(warning).await;
        }
        let spooled = if spools { self.spool().await? } else { None };
        if spooled.is_none() {
            self.read_unspooled().await?;
        }
        // This fails if the lease has had a gap, in which the writers may have run.
        operation.call(VolumeCall::Renew(lock.id.clone())).await?;
        operation.inspect_source(lock, true).await?;
        Ok((arrival, spooled))
    }

    /// Warns if the node cannot spool the archive.
    async fn has_room(&self, lock: &VolumeMove) -> Outcome<bool> {
        let facts = self.operation.inspect_source(lock, false).await?;
        let Some(volume) = facts.values().find(|volume| volume.bytes >= volume.spare_bytes) else {
            return Ok(true);
        };
        let host = self.operation.host(&self.node);
        let size = size_text(volume.bytes);
        self.client
            .note(format!("WARNING: {host} cannot store a temporary copy of {size}, {UNSPOOLED}"))
            .await;
        Ok(false)
    }

    /// Returns `None` if the disk has no room after all, for example because it compresses the volume's files.
    async fn spool(&self) -> Outcome<Option<Spooled>> {
        let mut rest = self.begin(VolumePass::Spool).await?;
        loop {
            match next_data(&mut rest).await {
                // Passing the empty frame on shows whether the command is still there.
                Ok(Some(data)) if data.is_empty() => self.client.send(data).await?,
                Ok(data) => return Ok(data.map(|beginning| Spooled { beginning, rest })),
                Err(MoveError::Pass { reason }) => {
                    self.client
                        .note(format!("WARNING: the temporary copy failed ({reason}), {UNSPOOLED}"))
                        .await;
                    return Ok(None);
                }
                Err(error) => return Err(error),
            }
        }
    }

    async fn begin(&self, pass: fn(String) -> VolumePass) -> Outcome<Box<dyn ByteStream>> {
        self.operation.begin_pass(&self.node, pass(self.request.volume.clone())).await
    }

    async fn forward(&self, mut source: Box<dyn ByteStream>) -> Outcome {
        while let Some(data) = next_data(&mut source).await? {
            self.client.send(data).await?;
        }
        Ok(())
    }
}

/// Returns the words for a file that has changed between two inspections.
fn changed_file(before: &VolumeFacts, after: &VolumeFacts) -> Option<String> {
    match &after.change_times {
        Some(times) => (before.change_times != after.change_times)
            .then(|| format!("\"{}\"", times.latest_path)),
        None => (before.fingerprint != after.fingerprint).then(|| "a file".to_owned()),
    }
}

/// Returns the header of a file whose content never follows. tar fails on that, but accepts an archive that merely
/// lacks its end.
fn truncated_entry() -> io::Result<Vec<u8>> {
    let mut header = Header::new_gnu();
    header.set_path(FAILURE_ENTRY)?;
    header.set_size(1);
    header.set_cksum();
    Ok(header.as_bytes().to_vec())
}
