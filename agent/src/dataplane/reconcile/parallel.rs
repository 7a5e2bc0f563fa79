//! Use of a second CPU in large rounds.

use std::panic::resume_unwind;

/// Number of entries from which a second thread saves more time than its start takes.
const ENTRIES_MIN: usize = 4_000;

/// Runs two independent steps that work on so many entries, in parallel if that is faster.
pub(super) fn join<A: Send, B>(
    entries: usize,
    first: impl FnOnce() -> A + Send,
    second: impl FnOnce() -> B,
) -> (A, B) {
    if entries < ENTRIES_MIN {
        return (first(), second());
    }
    std::thread::scope(|scope| {
        let thread = scope.spawn(first);
        let result = second();
        (thread.join().unwrap_or_else(|panic| resume_unwind(panic)), result)
    })
}
