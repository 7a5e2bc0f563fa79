//! Gives freed memory back to the kernel. The allocator does so only while it hands out and takes back
//! whole pages, so an idle daemon would keep the memory of its busiest moment.

use std::time::Duration;

use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

const RETURN_EVERY: Duration = Duration::from_secs(20);

/// Runs until `stop`.
pub(crate) async fn run(stop: CancellationToken) {
    while stop.run_until_cancelled(sleep(RETURN_EVERY)).await.is_some() {
        // SAFETY: the function takes no pointer, and any thread may call it at any time.
        #[expect(unsafe_code, reason = "the allocator's crate has no safe form of this call")]
        unsafe {
            libmimalloc_sys::mi_collect(true);
        }
    }
}
