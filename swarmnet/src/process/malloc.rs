//! Memory allocator of the process.

use mimalloc::MiMalloc;
use zeroizing_alloc::ZeroAlloc;

/// Overwrites freed memory with zeros, because secrets pass through buffers of libraries that do
/// not wipe them. With this, freeing and resizing memory takes 3 to 6 % of a busy daemon's CPU time.
#[global_allocator]
static ALLOCATOR: ZeroAlloc<MiMalloc> = ZeroAlloc(MiMalloc);

/// Switches transparent huge pages off for this process. Debian gives them to every program, and the
/// allocator spreads a few megabytes of data over dozens of these pages of 2 MiB.
pub(crate) fn avoid_huge_pages() {
    // After a refusal, the process only needs more memory.
    let _refused = nix::sys::prctl::set_thp_disable(true);
}
