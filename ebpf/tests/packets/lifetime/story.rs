//! Random life of one TCP connection on a network that loses and repeats segments.

use swarmnet_ebpf::abi::CT_TCP_ESTABLISHED;

use super::linux::Tracked;
use super::node::{Node, Path};
use super::segment::{Segment, Side};
use crate::model::generate::Random;

/// Seconds that a dead connection may stay longer than in Linux, without the pause between two sweeps.
pub(super) const SOON: u32 = 75;
/// Seconds that a slow machine may need for the packets of one connection.
const TEST_TIME: u32 = 15;
/// Seconds before each retransmission. The next attempt gets through.
const BACKOFF: [u32; 4] = [1, 2, 4, 7];
const SIDES: [Side; 2] = [Side::Client, Side::Server];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Fate {
    LostBeforeNode,
    LostAfterNode,
    Delivered,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Ending {
    Closed,
    LastAckMissing,
    SecondFinMissing,
    FinUnanswered,
    DataUnanswered,
    Reset,
    BothSilent,
}

impl Ending {
    pub(super) const ALL: [Self; 7] = [
        Self::Closed,
        Self::LastAckMissing,
        Self::SecondFinMissing,
        Self::FinUnanswered,
        Self::DataUnanswered,
        Self::Reset,
        Self::BothSilent,
    ];
}

pub(super) struct Story<'a> {
    node: &'a Node,
    random: Random,
    linux: Tracked,
    /// Percentage of lost segments.
    loss: usize,
    /// For each side, the number of its next new segment, and the number that it acknowledges.
    next: [u32; 2],
    received: [u32; 2],
    /// Seconds since a segment has passed the node.
    silence: u32,
}

impl<'a> Story<'a> {
    pub(super) fn new(node: &'a Node, seed: u64) -> Self {
        let mut random = Random(seed);
        // Some connections begin just before their numbers wrap around.
        let next = SIDES.map(|_| {
            let any = random.below(1 << 32) as u32;
            random.one(&[any, u32::MAX - 20])
        });
        let loss = random.one(&[0, 30]);
        Self { node, random, linux: Tracked::default(), loss, next, received: [0; 2], silence: 0 }
    }

    /// Plays the connection, and checks the laws whenever time passes.
    pub(super) fn play(mut self, ending: Ending) {
        self.open();
        self.exchange_data();
        let first = self.random.one(&SIDES);
        match ending {
            Ending::Closed | Ending::LastAckMissing | Ending::SecondFinMissing => {
                self.transmit(first, "FA", 0);
                self.exchange_data();
                if ending == Ending::Closed {
                    self.transmit(first.peer(), "FA", 0);
                } else if ending == Ending::LastAckMissing {
                    self.transmit_unanswered(first.peer(), "FA", 0);
                }
            }
            Ending::FinUnanswered => self.transmit_unanswered(first, "FA", 0),
            Ending::DataUnanswered => self.transmit_unanswered(first, "A", 30),
            Ending::Reset => self.pass(&self.segment(first, "RA", 0)),
            Ending::BothSilent => {}
        }
        assert!(self.node.has_exact_shares());
        let seconds = self.linux.timeout() - self.silence + SOON;
        assert!(self.node.is_gone_after(seconds), "dead for {seconds} s: {:?}", self.linux);
    }

    fn open(&mut self) {
        let syn = self.new_segment(Side::Client, "S", 0);
        self.pass(&syn);
        self.received[Side::Server as usize] = syn.end();
        self.transmit(Side::Server, "SA", 0);
    }

    /// Lets the sides that have not closed send data, with pauses of any length that Linux survives.
    fn exchange_data(&mut self) {
        for _ in 0..self.random.below(4) {
            self.pause();
            let from = self.random.one(&SIDES);
            if !self.linux.has_closed(from) {
                self.transmit(from, "A", 30);
            }
        }
    }

    /// Sends a new segment until its sender has the acknowledgement.
    fn transmit(&mut self, from: Side, flags: &'static str, len: u32) {
        let segment = self.new_segment(from, flags, len);
        let mut backoff = BACKOFF.into_iter();
        loop {
            let delay = backoff.next();
            let may_lose = delay.is_some();
            if self.send(&segment, may_lose) && self.acknowledge(&segment, may_lose) {
                break;
            }
            self.wait(delay.unwrap());
        }
        // The tables of policy have no numbers, and so cannot tell a late copy from new data.
        let has_numbers = Path::OF_FLOWS.contains(&self.node.path);
        if !segment.has('S') && self.random.percent(self.loss) {
            self.wait(1);
            self.pass(&segment);
            self.acknowledge(&segment, has_numbers);
        }
    }

    /// Sends a new segment to a peer that has vanished, and gives up.
    fn transmit_unanswered(&mut self, from: Side, flags: &'static str, len: u32) {
        let segment = self.new_segment(from, flags, len);
        self.pass(&segment);
        for delay in BACKOFF {
            self.wait(delay);
            self.pass(&segment);
        }
    }

    fn acknowledge(&mut self, segment: &Segment, may_lose: bool) -> bool {
        let receiver = segment.from.peer();
        self.received[receiver as usize] = segment.end();
        self.send(&self.segment(receiver, "A", 0), may_lose)
    }

    /// Returns true if the segment is delivered.
    fn send(&mut self, segment: &Segment, may_lose: bool) -> bool {
        let fate = if may_lose && self.random.percent(self.loss) {
            self.random.one(&[Fate::LostBeforeNode, Fate::LostAfterNode])
        } else {
            Fate::Delivered
        };
        if fate != Fate::LostBeforeNode {
            self.pass(segment);
        }
        fate == Fate::Delivered
    }

    fn pass(&mut self, segment: &Segment) {
        self.node.forward(segment.from, &segment.options());
        self.linux.see(segment);
        self.silence = 0;
    }

    /// Waits, and leaves time for the retransmissions of the next segment.
    fn pause(&mut self) {
        let reserve = self.silence + BACKOFF.iter().sum::<u32>() + TEST_TIME;
        let longest = self.linux.timeout().min(CT_TCP_ESTABLISHED).saturating_sub(reserve);
        let any = self.random.below(longest as usize + 1) as u32;
        let seconds = self.random.one(&[0, any, longest]);
        if seconds > 0 {
            self.wait(seconds);
        }
    }

    fn wait(&mut self, seconds: u32) {
        println!("{seconds} s pass");
        self.node.advance(seconds);
        self.silence += seconds;
        if !self.linux.is_living() {
            return;
        }
        if seconds > BACKOFF[BACKOFF.len() - 1] {
            self.node.sweep_after(0);
        }
        assert!(
            self.node.is_protected(),
            "living, silent for {} s: {:?}",
            self.silence,
            self.linux
        );
        // Only `policy_ct` has the FIN of a policy's connection. After a flood, such a connection stays longer.
        let is_half_closed = SIDES.iter().any(|side| self.linux.has_closed(*side));
        if self.random.percent(50) && (!is_half_closed || Path::OF_FLOWS.contains(&self.node.path))
        {
            self.node.flood();
        }
    }

    fn segment(&self, from: Side, flags: &'static str, len: u32) -> Segment {
        Segment {
            from,
            flags,
            seq: self.next[from as usize],
            ack: self.received[from as usize],
            len,
        }
    }

    fn new_segment(&mut self, from: Side, flags: &'static str, len: u32) -> Segment {
        let segment = self.segment(from, flags, len);
        self.next[from as usize] = segment.end();
        segment
    }
}
