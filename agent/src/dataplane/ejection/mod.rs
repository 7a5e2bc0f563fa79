//! Ejection: this node sends no new connections to a replica that fails them while its siblings serve.
//!
//! ```text
//!   programs ── outcomes ──► History ──┐
//!   view, numbers ─────────► Replicas ─┼─► desired ──► map `ejections` ──► choice of a backend
//!   map `ejections` ───────────────────┘
//! ```
//!
//! Owns: the entries of the map. Does not own: recognising an outcome (`ebpf/bpf/lib/outcomes.h`), the findings.
//!
//! Each node decides for its own callers and clients. An entry expires by itself and names a backend id, which no
//! later task gets. The loop sleeps until a connection fails. Inspect it with `swarmnet debug lb`.

mod desired;
mod history;
mod replicas;

use std::collections::BTreeMap;
use std::future::pending;
use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use swarmnet_ebpf::abi::{Ejection, EjectionKey, OUTCOME_IGNORED, OUTCOME_RESET, Outcome};
use swarmnet_ebpf::conntrack::now_s;
use swarmnet_ebpf::map::{Ejections, MapError, Maps};
use swarmnet_model::diagnostics::task_ports::{EjectedPort, Failure};
use tokio::net::unix::pipe::Receiver;
use tokio::sync::watch;
use tokio::task::spawn_blocking;
use tokio::time::{sleep, timeout};

use self::history::History;
use self::replicas::Replicas;
use crate::dataplane::inputs::numbers::Numbers;
use crate::dataplane::reconcile::numbers_file;
use crate::managers::received_view::ReceivedView;

/// Shortest time between two decisions. With the size of the ring, it limits the work that clients can cause.
const PAUSE: Duration = Duration::from_millis(100);
/// Longest time between two decisions while there are outcomes or ejections.
const RECHECK: Duration = Duration::from_secs(1);
/// Pause after an error.
const RETRY: Duration = Duration::from_secs(30);

type Entries = BTreeMap<EjectionKey, Ejection>;

/// Sources from which the loop learns the replicas.
pub(super) struct Sources {
    pub(super) views: watch::Receiver<Option<ReceivedView>>,
    /// Generation of the view whose backends have their numbers.
    pub(super) wired: watch::Receiver<u64>,
    /// Directory of the numbers.
    pub(super) directory: PathBuf,
}

/// State of the loop since the first recent failure.
#[derive(Default)]
struct Ejector {
    history: History,
    replicas: Replicas,
    /// Generations of the received and the wired view from which `replicas` was made.
    generations: Option<[u64; 2]>,
    read_at_s: u32,
}

/// Keeps the ejections of the maps in use up to date.
pub(super) async fn run(mut loaded: watch::Receiver<Option<Maps>>, sources: Sources) {
    loop {
        let maps = loaded.borrow_and_update().clone();
        let serving = async {
            while let Some(maps) = &maps
                && let Err(error) = serve(maps, &sources).await
            {
                tracing::warn!(%error, "cannot eject failing tasks; trying again later");
                sleep(RETRY).await;
            }
            pending::<()>().await;
        };
        let changed = tokio::select! {
            changed = loaded.changed() => changed,
            () = serving => return,
        };
        if changed.is_err() {
            return;
        }
    }
}

async fn serve(maps: &Maps, sources: &Sources) -> io::Result<()> {
    let Some(ring) = maps.outcomes() else { return Ok(()) };
    // Only its readiness is used, and this type needs no unsafe code.
    let signal = Receiver::from_owned_fd_unchecked(ring.signal()?)?;
    let mut ejector = Ejector::default();
    loop {
        let outcomes = ring.take();
        let observed = maps.entries::<Ejections>().map_err(io::Error::other)?;
        if outcomes.is_empty() && observed.is_empty() && ejector.history.is_empty() {
            ejector = Ejector::default();
            next_record(&signal).await?;
            continue;
        }
        // Without a view, the ejections of the last daemon stay.
        if ejector.read_replicas(sources).await? {
            ejector.decide(maps, &outcomes, &observed).map_err(io::Error::other)?;
        }
        sleep(PAUSE).await;
        // The ring signals only its first record, so it must be found empty before a wait.
        if outcomes.is_empty()
            && let Ok(waited) = timeout(RECHECK, next_record(&signal)).await
        {
            waited?;
        }
    }
}

async fn next_record(signal: &Receiver) -> io::Result<()> {
    signal.readable().await?;
    // This error is the way to clear the readiness.
    _ = signal.try_io::<()>(|| Err(io::ErrorKind::WouldBlock.into()));
    Ok(())
}

impl Ejector {
    /// Follows the view, at most once a second because a large one takes long. Returns false without a view.
    async fn read_replicas(&mut self, sources: &Sources) -> io::Result<bool> {
        let Some(received) = sources.views.borrow().clone() else { return Ok(false) };
        let generations = Some([received.generation(), *sources.wired.borrow()]);
        if generations != self.generations && now_s() != self.read_at_s {
            let view = Arc::clone(&received.view);
            let directory = sources.directory.clone();
            let read =
                move || numbers_file::read(&directory).map(|numbers| Replicas::of(&view, &numbers));
            self.replicas = spawn_blocking(read).await??;
            self.generations = generations;
            self.read_at_s = now_s();
        }
        Ok(true)
    }

    fn decide(
        &mut self,
        maps: &Maps,
        outcomes: &[Outcome],
        observed: &Entries,
    ) -> Result<(), MapError> {
        let now = now_s();
        for outcome in outcomes {
            self.history.add(outcome, &self.replicas);
        }
        self.history.expire(now);
        let desired = desired::desired(&self.history, &self.replicas, observed, now);
        // Removals come first, so that the limit holds at every moment.
        for key in observed.keys().filter(|key| !desired.contains_key(*key)) {
            maps.delete::<Ejections>(key)?;
            self.history.forget(*key, &self.replicas);
            self.log(*key, "task is no longer ejected");
        }
        for (key, ejection) in &desired {
            match observed.get(key) {
                Some(old) if old == ejection => continue,
                Some(_) => {}
                None => self.log(*key, "task is ejected, because it fails new connections"),
            }
            maps.set::<Ejections>(key, ejection)?;
        }
        Ok(())
    }

    fn log(&self, key: EjectionKey, message: &'static str) {
        if let Some(replica) = self.replicas.get(key.backend_id) {
            tracing::info!(task.id = %replica.task, port = key.port.port(), "{message}");
        }
    }
}

/// Returns the ejections that have not expired, with their reasons.
///
/// # Errors
/// The map cannot be read.
pub(crate) fn in_force(maps: &Maps) -> Result<BTreeMap<EjectionKey, Failure>, MapError> {
    let now = now_s();
    let failure = |ejection: Ejection| match ejection.reason {
        OUTCOME_RESET => Failure::Resets,
        OUTCOME_IGNORED => Failure::Ignores,
        _ => Failure::Refuses,
    };
    let entries = maps.select::<Ejections>(|_, ejection| now < ejection.until)?;
    Ok(entries.into_iter().map(|(key, ejection)| (key, failure(ejection))).collect())
}

/// Returns ejections by task. A task is listed once, although it is a backend on each network and in the mesh.
pub(crate) fn by_task(
    ejections: &BTreeMap<EjectionKey, Failure>,
    numbers: &Numbers,
) -> Vec<EjectedPort> {
    let tasks: BTreeMap<_, _> = numbers.backends.iter().map(|(key, id)| (*id, &key.task)).collect();
    let mut ports = Vec::new();
    for (key, reason) in ejections {
        let Some(task) = tasks.get(&key.backend_id) else { continue };
        ports.push(EjectedPort { task: (*task).clone(), port: key.port.port(), reason: *reason });
    }
    ports.sort();
    ports.dedup();
    ports
}

#[cfg(test)]
mod tests;
