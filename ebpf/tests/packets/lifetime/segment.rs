//! TCP segment of a simulated connection.

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Side {
    Client,
    Server,
}

impl Side {
    pub(super) const fn peer(self) -> Self {
        match self {
            Self::Client => Self::Server,
            Self::Server => Self::Client,
        }
    }
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Segment {
    pub from: Side,
    /// As in the text of a frame, such as `FA`.
    pub flags: &'static str,
    pub seq: u32,
    pub ack: u32,
    pub len: u32,
}

impl Segment {
    pub(super) fn has(&self, flag: char) -> bool {
        self.flags.contains(flag)
    }

    /// Returns the sequence number that follows the segment.
    pub(super) fn end(&self) -> u32 {
        self.seq.wrapping_add(self.len + u32::from(self.has('S') || self.has('F')))
    }

    /// Returns the options for the text of a frame.
    pub(super) fn options(&self) -> String {
        let Self { flags, seq, ack, len, .. } = self;
        format!("{flags} seq={seq} ack={ack} len={len}")
    }
}
