//! Reconcile loop of the data plane: wake, observe, plan, apply, report. Between two passes it
//! handles Join and Leave. While no daemon runs, `plugin_standby` handles Leave instead.
//!
//! A single tokio task applies all plans to the kernel, so a pass never sees half-finished changes
//! of another pass. A pass repeats until the kernel is as desired: for a device made in one round,
//! the next round writes its index to the maps. Additions go policy → sandbox → encryption → overlay →
//! balancer → ingress → egress, removals in the reverse order. Nothing is removed before the first complete
//! view.
//!
//! ```text
//!   pass: chooses a Scope ──► round: Plans ──► apply ──► Outcome ──► Published
//!     ▲                                                     │
//!     └──────────────────── RoundMemory ◄───────────────────┘
//! ```

mod batch;
mod cookies;
mod egress_sources;
mod endpoint;
mod failure_log;
pub mod host_changes;
mod memory;
pub mod numbers_file;
mod outcome;
pub mod pass;
mod pending;
pub mod plans;
pub mod plugin_standby;
mod port_owners;
mod programs;
pub mod published;
pub mod reconciler;
pub mod result;
mod round;
pub mod scope;
pub mod teardown;

use std::time::{Duration, Instant};

use swarmnet_model::Backoff;
use tokio_util::sync::CancellationToken;

use crate::dataplane::reconcile::memory::HOST_READ_INTERVAL;
use crate::dataplane::reconcile::pass::PassResult;
use crate::dataplane::reconcile::reconciler::Reconciler;
use crate::managers::received_view::ReceivedView;
use crate::wiring::commands::{Command, ReconcileChannels};

/// Shortest and longest pause after a pass that failed.
const RETRY_MIN: Duration = Duration::from_millis(200);
const RETRY_MAX: Duration = Duration::from_secs(5);
/// Shortest and longest pause between two checks for a sandbox that the engine is about to make.
const SANDBOX_POLL_MIN: Duration = Duration::from_millis(20);
const SANDBOX_POLL_MAX: Duration = Duration::from_millis(500);
/// Most commands between two passes: the first Join of a batch waits for the devices of all.
const BATCH_MAX: usize = 8;

/// Runs the reconcile loop until `stop`; the kernel's state stays as it is.
pub async fn run(
    mut reconciler: Reconciler,
    mut channels: ReconcileChannels,
    stop: CancellationToken,
) {
    let mut retry = Backoff::new(RETRY_MIN, RETRY_MAX);
    let mut pause = Duration::ZERO;
    let mut last_pass = Instant::now();
    loop {
        let woken = tokio::select! {
            () = stop.cancelled() => return,
            command = channels.commands.recv() => Wakeup::Command(command),
            changed = channels.received.changed() => Wakeup::View(changed.is_ok()),
            () = channels.host_changed.notified() => Wakeup::Host,
            () = tokio::time::sleep(pause) => Wakeup::Timer,
        };
        let mut received = channels.received.borrow_and_update().clone();
        let mut follows = matches!(woken, Wakeup::View(_));
        match woken {
            Wakeup::Command(None) | Wakeup::View(false) => return,
            Wakeup::Command(Some(command)) => {
                let waiting = std::iter::from_fn(|| channels.commands.try_recv().ok());
                let commands = Vec::from_iter([command].into_iter().chain(waiting).take(BATCH_MAX));
                // Joins end with a pass of their own.
                follows = commands.iter().all(|command| matches!(command, Command::Join(_)));
                handle(&mut reconciler, &mut received, commands).await;
            }
            Wakeup::Timer
                if reconciler.awaits_sandboxes() && last_pass.elapsed() < HOST_READ_INTERVAL =>
            {
                pause = (pause * 5 / 4).min(SANDBOX_POLL_MAX);
                continue;
            }
            Wakeup::View(true) | Wakeup::Host | Wakeup::Timer => {}
        }
        let Some(mut received) = received else {
            pause = HOST_READ_INTERVAL;
            continue;
        };
        let result = if follows {
            reconciler.follow(&mut received).await
        } else {
            reconciler.pass(&mut received).await
        };
        last_pass = Instant::now();
        pause = next_pause(&result, &mut retry, reconciler.host_read_interval());
    }
}

enum Wakeup {
    Command(Option<Command>),
    View(bool),
    Host,
    Timer,
}

/// Carries out commands in their order. Neighbouring Joins share a pass, which is most of their cost.
async fn handle(
    reconciler: &mut Reconciler,
    received: &mut Option<ReceivedView>,
    commands: Vec<Command>,
) {
    let mut joins = Vec::new();
    let mut commands = commands.into_iter().peekable();
    while let Some(command) = commands.next() {
        // A caller may have dropped its receiver; the command is carried out all the same.
        match command {
            Command::Join(join) => {
                joins.push(join);
                if !matches!(commands.peek(), Some(Command::Join(_))) {
                    reconciler.join(received, std::mem::take(&mut joins)).await;
                }
            }
            Command::Leave { endpoint, reply } => {
                reconciler.leave(received, &endpoint).await;
                let _ = reply.send(());
            }
            Command::Pending { reply } => {
                let pending = match received {
                    Some(received) => reconciler.pending(received).await,
                    None => Ok(Vec::new()),
                };
                let _ = reply.send(pending.map_err(Into::into));
            }
            Command::TakePort { port, reply } => {
                let _ = reply.send(reconciler.ports.take(port, &mut reconciler.node_rules).await);
            }
            Command::RemoveAll { reply } => {
                let _ = reply.send(reconciler.remove_all().await.map_err(Into::into));
            }
        }
    }
}

fn next_pause(result: &PassResult, retry: &mut Backoff, settled: Duration) -> Duration {
    if !result.last.is_settled() {
        return retry.next_wait();
    }
    retry.reset();
    if result.waits_for_sandbox { SANDBOX_POLL_MIN } else { settled }
}
