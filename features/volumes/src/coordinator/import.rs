//! `swarmnet volume import`. Nothing stops before the whole archive has been extracted.
//!
//! ```text
//!   lock ─► check ─► extract into a new copy ─► stop ─► rename the copy ─► make it current ─► unlock ─► the tasks run
//! ```

use std::io;

use swarmnet_model::limits::CALL_TIMEOUT;
use swarmnet_model::rules::service_volumes::unfinished_writers;
use swarmnet_model::volume_move::{
    ImportPass, ImportRequest, IncomingCopy, Purpose, VolumeCommand, VolumePass,
};
use swarmnet_model::{Tables, VolumeCall, VolumeMove};
use tokio::io::{AsyncRead, AsyncWrite, copy, sink, split};
use tokio::time::timeout;

use super::arrival::Arrival;
use super::backup::{Client, await_restart, next_data};
use super::error::{Blocker, MoveError};
use super::frames::Frame;
use super::import_plan::{ImportPlan, plan_import, reason_to_stay_unused};
use super::operation::{Operation, Outcome, TASKS_TIMEOUT};
use super::swarm::{ByteStream, Swarm};
use super::users::transient_path;

pub async fn import(
    swarm: Swarm,
    request: ImportRequest,
    mut plan: ImportPlan,
    stream: impl ByteStream,
) -> io::Result<()> {
    let (mut input, output) = split(stream);
    let (client, writing) = Client::new(output);
    let operation = Operation::new(&swarm);
    let working = async {
        let node = plan.locked.clone();
        // A command that had the volume first may have moved it.
        let locate = |tables: &Tables| {
            plan = plan_import(tables, &request, &plan.target)?;
            Ok(plan.locked.clone())
        };
        let lock = match operation.lock_located(&request.volume, node, &client, locate).await {
            Ok(lock) => lock,
            Err(error) => return client.finish(Err(error)).await,
        };
        let import = Import { operation, request, plan, client };
        let outcome = import.run(&lock, &mut input).await;
        import.client.finish(outcome).await;
    };
    tokio::join!(writing, working).0?;
    // Closing a socket with unread data would discard the outcome.
    timeout(CALL_TIMEOUT, copy(&mut input, &mut sink())).await?.map(drop)
}

struct Import<'s> {
    operation: Operation<'s>,
    request: ImportRequest,
    plan: ImportPlan,
    client: Client,
}

impl Import<'_> {
    async fn run(&self, lock: &VolumeMove, input: &mut (impl AsyncRead + Unpin)) -> Outcome {
        let Self { operation, request, plan, client } = self;
        let purpose = if request.replace { Purpose::Replace } else { Purpose::Import };
        let copy = IncomingCopy { volume: request.volume.clone(), id: lock.id.clone(), purpose };
        let mut is_activating = false;
        let work = async {
            // A user who has left during a wait may have sent the whole archive before.
            client.while_attached(self.check(lock)).await?;
            client.while_attached(self.extract(&copy, input)).await?;
            let arrival = self.stop_writers(lock).await?;
            is_activating = true;
            self.activate(&copy, lock).await?;
            Ok(arrival)
        };
        let outcome = operation.and_release(lock, work).await;
        match outcome {
            Ok(arrival) => await_restart(operation, &arrival, "the data is in place").await,
            Err(error) => {
                operation.clean_up(&plan.target, VolumeCommand::Discard { copy }).await;
                let host = operation.host(&plan.target);
                Err(if is_activating {
                    MoveError::MayBeImported { host, cause: Box::new(error) }
                } else {
                    error
                })
            }
        }
    }

    async fn check(&self, lock: &VolumeMove) -> Outcome {
        let Self { operation, plan, .. } = self;
        operation.check_target(lock, &plan.target).await?;
        if self.request.replace {
            self.check_anonymous_volumes(lock).await?;
            operation.check_users(lock).await
        } else {
            self.await_stopping_writers(lock).await
        }
    }

    /// Checks that the writers would see the imported files, and would keep their other ones.
    async fn check_anonymous_volumes(&self, lock: &VolumeMove) -> Outcome {
        let Self { operation, request, plan, .. } = self;
        let node = &plan.locked;
        let facts = operation.inspect_users(node, &lock.volumes).await?;
        if let Some(data) = operation.find_hidden_data(node, &facts, &request.volume)? {
            return Err(MoveError::HidesImport(data));
        }
        if *node != plan.target
            && let Some(data) = operation.find_anonymous_data(node, &facts, transient_path)?
        {
            return Err(MoveError::LostByImport(data));
        }
        Ok(())
    }

    async fn extract(&self, copy: &IncomingCopy, input: &mut (impl AsyncRead + Unpin)) -> Outcome {
        let Self { operation, request, plan, .. } = self;
        operation
            .command::<()>(&plan.target, VolumeCommand::Prepare { copy: copy.clone(), bytes: 0 })
            .await?;
        let pass = ImportPass {
            copy: copy.clone(),
            strip_components: request.strip_components.unwrap_or_default(),
            wants_notes: true,
            allows_missing_files: request.allow_missing_files,
        };
        let (from_node, to_node) =
            split(operation.begin_pass(&plan.target, VolumePass::Import(pass)).await?);
        tokio::select! {
            biased;
            outcome = self.read_outcome(from_node) => outcome,
            Err(error) = forward(input, to_node) => Err(error),
        }
    }

    async fn read_outcome(&self, mut node: impl AsyncRead + Unpin) -> Outcome {
        loop {
            match Frame::read(&mut node).await? {
                Frame::Note(text) => self.client.note(text).await,
                Frame::Last(outcome) => {
                    return outcome.map_err(|reason| MoveError::Pass { reason });
                }
                Frame::Data(_) => return Err(io::Error::from(io::ErrorKind::InvalidData).into()),
            }
        }
    }

    /// Without `--replace`, no writer runs, and this only keeps new ones from starting.
    async fn stop_writers(&self, lock: &VolumeMove) -> Outcome<Arrival> {
        let Self { operation, request, plan, client } = self;
        let tables = operation.swarm.tables().await?;
        // A writer or a reader may have started during the transfer.
        plan_import(&tables, request, &plan.target)?;
        operation.check_target(lock, &plan.target).await?;
        self.check_anonymous_volumes(lock).await?;
        let arrival = Arrival::after_lock(&tables, lock, &plan.target);
        for warning in operation.stop_users(lock).await? {
            client.note(warning).await;
        }
        self.await_stopping_writers(lock).await?;
        Ok(arrival)
    }

    async fn await_stopping_writers(&self, lock: &VolumeMove) -> Outcome {
        let Self { operation, request, plan, .. } = self;
        let without_stop = ImportRequest { replace: false, ..request.clone() };
        operation
            .wait(TASKS_TIMEOUT, |tables| {
                let nodes = plan_import(tables, &without_stop, &plan.target)?.reachable;
                let is_idle = nodes
                    .iter()
                    .all(|node| unfinished_writers(tables, &request.volume, node).is_empty());
                Ok((!is_idle).then_some(Blocker::UsersRun))
            })
            .await?;
        for node in plan_import(&*operation.known()?, &without_stop, &plan.target)?.reachable {
            operation.await_no_writer(&node, &lock.volumes).await?;
        }
        Ok(())
    }

    async fn activate(&self, copy: &IncomingCopy, lock: &VolumeMove) -> Outcome {
        let Self { operation, plan, client, .. } = self;
        let volume = &copy.volume;
        let node = plan.target.clone();
        let activate = VolumeCommand::Activate { copy: copy.clone(), labels: Default::default() };
        if let Some(older) = operation.command::<Option<String>>(&node, activate).await? {
            let host = operation.host(&node);
            client
                .note(format!("the previous content of {volume} on {host} is kept as {older}"))
                .await;
        }
        operation.await_report(&VolumeMove { to: node.clone(), ..lock.clone() }).await?;
        operation.call(VolumeCall::Import { lock: lock.id.clone(), node }).await?;
        if let Some(reason) = reason_to_stay_unused(&*operation.known()?, volume, &plan.target) {
            client.note(reason).await;
        }
        for other in &plan.outdated {
            client
                .note(format!("the copy of {volume} on {} is now outdated", operation.host(other)))
                .await;
        }
        Ok(())
    }
}

async fn forward(
    client: &mut (impl AsyncRead + Unpin),
    mut node: impl AsyncWrite + Unpin,
) -> Outcome {
    while let Some(data) = next_data(client).await? {
        Frame::Data(data).write(&mut node).await?;
    }
    Ok(Frame::Last(Ok(())).write(&mut node).await?)
}
