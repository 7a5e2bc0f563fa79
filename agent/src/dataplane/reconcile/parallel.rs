//! Use of a second CPU in large rounds.

use std::panic::resume_unwind;
use std::thread;

/// Number of entries that take milliseconds, so that the start of a thread does not matter.
const ENTRIES_MIN: usize = 4_000;

/// Runs two independent steps that work on so many entries: in parallel, if the entries are many and a
/// thread can be started.
pub(super) fn join<A: Send, B>(
    entries: usize,
    first: impl Fn() -> A + Sync,
    second: impl FnOnce() -> B,
) -> (A, B) {
    thread::scope(|scope| {
        if entries >= ENTRIES_MIN
            && let Ok(thread) = thread::Builder::new().spawn_scoped(scope, &first)
        {
            let result = second();
            return (thread.join().unwrap_or_else(|panic| resume_unwind(panic)), result);
        }
        (first(), second())
    })
}

/// Frees a value with so many entries: on another thread if they are many, because freed memory is
/// overwritten.
pub(super) fn release(entries: usize, value: impl Send + 'static) {
    if entries >= ENTRIES_MIN {
        // If no thread can be started, the value is freed here.
        _ = thread::Builder::new().spawn(move || drop(value));
    }
}
