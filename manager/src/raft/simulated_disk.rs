//! Disk of a simulated host. The whole host runs on a single thread, so that waiting for the disk takes virtual time.

use std::cell::RefCell;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use openraft::storage::IOFlushed;
use tokio::time::sleep;

use super::types::TypeConfig;

/// Interval at which a writer checks whether the disk still hangs.
const CHECK_INTERVAL: Duration = Duration::from_millis(5);

/// Speed and faults of a simulated disk.
#[derive(Default)]
pub(crate) struct SimulatedDisk {
    /// Duration of a write, in milliseconds.
    pub(crate) takes: AtomicU64,
    pub(crate) hangs: AtomicBool,
    pub(crate) is_full: AtomicBool,
    /// Planted bug: the log reports an entry as flushed before this disk has it.
    pub(crate) is_not_waited_for: bool,
}

thread_local! {
    static DISK: RefCell<Option<Arc<SimulatedDisk>>> = const { RefCell::new(None) };
}

/// Makes this thread use `disk` from now on.
pub(crate) fn work_with(disk: &Arc<SimulatedDisk>) {
    DISK.set(Some(Arc::clone(disk)));
}

pub(super) fn is_simulated() -> bool {
    has(|_| true)
}

/// Says whether this thread has a simulated disk for which `what` holds.
fn has(what: impl FnOnce(&SimulatedDisk) -> bool) -> bool {
    DISK.with_borrow(|disk| disk.as_deref().is_some_and(what))
}

/// Fails while the disk is full.
pub(super) fn check_room() -> io::Result<()> {
    let is_full = has(|disk| disk.is_full.load(Ordering::Relaxed));
    if is_full { Err(io::ErrorKind::StorageFull.into()) } else { Ok(()) }
}

/// Returns the callback for the end of a write. With the planted bug, `callback` is called at once instead.
pub(super) fn with_planted_bug(callback: IOFlushed<TypeConfig>) -> IOFlushed<TypeConfig> {
    if !has(|disk| disk.is_not_waited_for) {
        return callback;
    }
    callback.io_completed(Ok(()));
    IOFlushed::noop()
}

/// Waits for the duration of a write, and while the disk hangs.
pub(super) async fn turns() {
    let Some(disk) = DISK.with_borrow(Clone::clone) else { return };
    sleep(Duration::from_millis(disk.takes.load(Ordering::Relaxed))).await;
    while disk.hangs.load(Ordering::Relaxed) {
        sleep(CHECK_INTERVAL).await;
    }
}
