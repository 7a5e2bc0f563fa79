//! Ends UDP sockets that the programs of an earlier version have connected to a backend that is gone.
//!
//! The programs of earlier versions wrote the backend's address into the socket for its whole life.
//! If such a socket is ended, its owner gets an error and connects anew. The present programs leave
//! the VIP in the socket, and the packet path balances it. So the sweep runs only after a backend
//! has left, and ends for good when no old socket remains. [`super::stale`] finds the sockets to
//! end, from the maps alone.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use swarmnet_ebpf::abi::{Be16, Be32, Service, SockKey};
use swarmnet_ebpf::map::{Backends, MapError, Maps, SockRev, Svc};
use swarmnet_model::Protocol;
use tokio::sync::{Notify, watch};
use tokio_util::sync::CancellationToken;

use super::stale::{SocketTargets, is_followed, stale};
use crate::endpoint_journal::JournalFile;
use crate::netlink::diag_message::UdpSocket;
use crate::netlink::netns;
use crate::netlink::sock_diag::SockDiag;

/// Pause before a sweep, because backends leave in bursts. The first time, it also lets the
/// programs of this version replace the earlier ones.
const BATCH: Duration = Duration::from_secs(1);

/// Inputs of the sweep for sockets without a backend.
#[derive(Debug)]
pub struct SocketSweep {
    /// Maps in use; `None` outside a swarm.
    pub maps: watch::Receiver<Option<Maps>>,
    /// Journal, which names the sandboxes.
    pub journal: Arc<JournalFile>,
    /// Notified when a backend or a service has left the maps.
    pub left: Arc<Notify>,
}

/// Sweep that has not reached all sockets.
#[derive(Debug, thiserror::Error)]
enum SweepError {
    #[error(transparent)]
    Map(#[from] MapError),
    #[error("ending sockets in {}", place.display())]
    Sockets {
        place: PathBuf,
        #[source]
        source: io::Error,
    },
    #[error("the scan was interrupted")]
    Aborted,
}

/// Numbers of sockets that a sweep has ended and left.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct SweepCounts {
    ended: usize,
    /// Sockets of an earlier version whose backend still serves.
    remaining: usize,
}

/// Sweeps after each removal of a backend, until no socket of an earlier version is left or until
/// `stop`.
pub async fn run(sockets: SocketSweep, stop: CancellationToken) {
    let backend_left = || async {
        sockets.left.notified().await;
        tokio::time::sleep(BATCH).await;
    };
    while stop.run_until_cancelled(backend_left()).await.is_some() {
        match sweep_namespaces(&sockets).await {
            Ok(SweepCounts { ended, remaining }) => {
                if ended > 0 {
                    tracing::info!(
                        ended,
                        remaining,
                        "UDP sockets freed from backends that are gone"
                    );
                }
                if remaining == 0 {
                    return;
                }
            }
            Err(error) => {
                // The usual cause is a kernel without CONFIG_INET_DIAG_DESTROY: each try would
                // fail.
                let error: &dyn std::error::Error = &error;
                tracing::warn!(
                    error,
                    "cannot close the UDP sockets that an earlier version has connected; they may \
                     wait for backends that are gone"
                );
                return;
            }
        }
    }
}

async fn sweep_namespaces(sockets: &SocketSweep) -> Result<SweepCounts, SweepError> {
    let Some(maps) = sockets.maps.borrow().clone() else { return Ok(SweepCounts::default()) };
    let journal = sockets.journal.read();
    let paths: BTreeSet<PathBuf> =
        journal.joined().filter_map(|(_, e)| e.sandbox.clone()).collect();
    let work = move || sweep(&maps, &paths);
    tokio::task::spawn_blocking(work).await.map_err(|_| SweepError::Aborted)?
}

/// Ends stale sockets in this process's namespace and in the sandboxes.
fn sweep(maps: &Maps, sandboxes: &BTreeSet<PathBuf>) -> Result<SweepCounts, SweepError> {
    let mut remembered = maps.entries::<SockRev>()?;
    remembered.retain(|key, _| is_followed(key));
    if remembered.is_empty() {
        return Ok(SweepCounts::default());
    }
    let services = services(maps, &remembered)?;
    let stale = stale(&remembered, &services, &maps.entries::<Backends>()?);
    let own = Path::new("the host's network");
    let mut totals = SweepCounts::default();
    end(&remembered, &stale, &mut totals).map_err(failed_in(own))?;
    for path in sandboxes {
        match netns::inside(path, || end(&remembered, &stale, &mut totals)) {
            Ok(()) => {}
            // The sandbox does not exist yet, or has gone with its sockets. The engine mounts the
            // namespace on a plain file, so a plain file is a sandbox that is not made yet.
            Err(error) if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::InvalidInput) => {
            }
            Err(error) => return Err(failed_in(path)(error)),
        }
    }
    for key in &stale {
        maps.delete::<SockRev>(key)?;
    }
    Ok(totals)
}

fn failed_in(place: &Path) -> impl FnOnce(io::Error) -> SweepError {
    let place = place.to_owned();
    move |source| SweepError::Sockets { place, source }
}

fn services(maps: &Maps, remembered: &SocketTargets) -> Result<BTreeMap<u32, Service>, MapError> {
    let wanted: BTreeSet<u32> = remembered.values().map(|asked| asked.service_index).collect();
    let mut found = BTreeMap::new();
    for index in wanted {
        found.insert(index, maps.get::<Svc>(&index)?.unwrap_or_default());
    }
    Ok(found)
}

/// Ends the stale sockets in the network namespace of the calling thread, and counts the sockets of
/// earlier versions that remain.
fn end(
    remembered: &SocketTargets,
    stale: &BTreeSet<SockKey>,
    totals: &mut SweepCounts,
) -> io::Result<()> {
    let diag = SockDiag::open()?;
    for socket in diag.connected()? {
        let key = key_of(&socket);
        if stale.contains(&key) {
            totals.ended += usize::from(diag.destroy(&socket)?);
        } else if remembered.contains_key(&key) {
            totals.remaining += 1;
        }
    }
    Ok(())
}

fn key_of(socket: &UdpSocket) -> SockKey {
    let (addr, port) = socket.peer;
    SockKey {
        cookie: socket.cookie,
        addr: Be32::new(addr),
        port: Be16::new(port),
        proto: Protocol::Udp.number(),
        pad: 0,
    }
}
