//! Schedule of the checks that find changes of containers without an event of the engine.
//!
//! Each check is a connection to the engine, so tasks are checked in parts. The parts follow each other
//! quickly after an event, and slowly on a node where nothing happens.

use std::time::Duration;

use tokio::time::Instant;

/// Number of parts in which all tasks are checked.
pub(super) const PARTS: u32 = 10;
/// Pause between two parts: after an event, and on a quiet node.
const BUSY_PAUSE: Duration = Duration::from_secs(1);
const QUIET_PAUSE: Duration = Duration::from_secs(10);
/// Number of parts after which a quiet node looks for leftovers.
const QUIET_LEFTOVER_PARTS: u32 = 3;
/// Time without an event after which the node is quiet; enough for all parts.
const QUIET_AFTER: Duration = Duration::from_secs(15);

pub(super) struct SafetyChecks {
    part: u32,
    checked_at: Instant,
    event_at: Instant,
}

impl SafetyChecks {
    pub(super) fn new() -> Self {
        Self { part: 0, checked_at: Instant::now(), event_at: Instant::now() }
    }

    pub(super) fn note_event(&mut self) {
        self.event_at = Instant::now();
    }

    pub(super) fn is_quiet(&self) -> bool {
        self.checked_at > self.event_at + QUIET_AFTER
    }

    pub(super) fn due_at(&self) -> Instant {
        self.checked_at + if self.is_quiet() { QUIET_PAUSE } else { BUSY_PAUSE }
    }

    /// True if this part also looks for leftovers, such as a container that the engine has finished
    /// after the end of its task.
    pub(super) fn includes_leftovers(&self, part: u32) -> bool {
        part + 1 == PARTS || self.is_quiet() && part.is_multiple_of(QUIET_LEFTOVER_PARTS)
    }

    /// Returns the number of the part that is checked now.
    pub(super) fn take_part(&mut self) -> u32 {
        self.checked_at = Instant::now();
        let next = (self.part + 1) % PARTS;
        std::mem::replace(&mut self.part, next)
    }
}
