//! Gives freed memory back to the kernel. The allocator does so only while it hands out and takes back
//! whole pages, so an idle daemon would keep the memory of its busiest moment.

use std::time::Duration;

use tokio::runtime::Handle;
use tokio::task::JoinSet;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

const RETURN_EVERY: Duration = Duration::from_secs(30);
/// Time for which a task keeps its thread, so that the runtime wakes another thread for the next task.
const HOLD: Duration = Duration::from_micros(500);

/// Runs until `stop`.
pub(crate) async fn run(stop: CancellationToken) {
    while stop.run_until_cancelled(sleep(RETURN_EVERY)).await.is_some() {
        // Each thread has pages that no other thread can give back. A missed thread has another
        // chance next time.
        let threads = Handle::current().metrics().num_workers();
        let tasks: JoinSet<_> = (0..threads).map(|_| async { return_own_pages() }).collect();
        tasks.join_all().await;
    }
}

fn return_own_pages() {
    std::thread::sleep(HOLD);
    // SAFETY: the function takes no pointer, and any thread may call it at any time.
    #[expect(unsafe_code, reason = "the allocator's crate has no safe form of this call")]
    unsafe {
        libmimalloc_sys::mi_collect(true);
    }
}
