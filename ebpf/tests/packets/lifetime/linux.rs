//! How long Linux's connection tracking keeps a TCP connection, with the default timeouts of
//! `nf_conntrack_proto_tcp.c`.

use super::segment::{Segment, Side};

const SYN_RECV: u32 = 60;
const ESTABLISHED: u32 = 432_000;
const UNACKNOWLEDGED: u32 = 300;
const FIN_WAIT: u32 = 120;
const CLOSE_WAIT: u32 = 60;
const LAST_ACK: u32 = 30;
const TIME_WAIT: u32 = 120;
const CLOSE: u32 = 10;

/// What one side has sent.
#[derive(Clone, Copy, Debug, Default)]
struct Sender {
    /// Sequence number after its last new segment.
    end: Option<u32>,
    has_unacknowledged: bool,
    has_closed: bool,
}

/// Connection as Linux would know it from the segments that have passed the node.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Tracked {
    senders: [Sender; 2],
    is_assured: bool,
    is_reset: bool,
}

impl Tracked {
    pub(super) fn see(&mut self, segment: &Segment) {
        let sender = &mut self.senders[segment.from as usize];
        if sender.end.is_none_or(|end| segment.end().wrapping_sub(end).cast_signed() > 0) {
            sender.end = Some(segment.end());
            sender.has_unacknowledged = segment.end() != segment.seq;
        }
        sender.has_closed |= segment.has('F');
        self.is_reset |= segment.has('R');
        let receiver = &mut self.senders[segment.from.peer() as usize];
        if segment.has('A') && receiver.end == Some(segment.ack) {
            receiver.has_unacknowledged = false;
            self.is_assured |= !segment.has('S');
        }
    }

    /// True from the end of the handshake until both sides have closed.
    pub(super) fn is_living(&self) -> bool {
        self.is_assured && !self.is_reset && !self.senders.iter().all(|sender| sender.has_closed)
    }

    /// Returns the seconds for which the connection stays after the last segment.
    pub(super) fn timeout(&self) -> u32 {
        let closed = self.senders.iter().filter(|sender| sender.has_closed).count();
        let is_waiting = self.senders.iter().any(|sender| sender.has_unacknowledged);
        match (closed, is_waiting) {
            _ if self.is_reset => CLOSE,
            _ if !self.is_assured => SYN_RECV,
            (0, false) => ESTABLISHED,
            (0, true) => UNACKNOWLEDGED,
            (1, true) => FIN_WAIT,
            (1, false) => CLOSE_WAIT,
            (_, true) => LAST_ACK,
            (_, false) => TIME_WAIT,
        }
    }

    pub(super) const fn has_closed(&self, side: Side) -> bool {
        self.senders[side as usize].has_closed
    }
}
