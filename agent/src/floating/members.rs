//! Pure: what a node knows about the other members of an election, and which of them it reaches.
//!
//! Members pass advertisements on, so all that are connected by any chain of paths know the same holder.

use std::collections::BTreeMap;

use super::advertisement::{Advertisement, MemberStatus};
use super::desired::{Candidacy, NodeKey};
use super::state::{Role, State, Takeover};
use super::ticks::{BEACON_LIFE, FAILED_AFTER, FORGET_AFTER, OFF_AFTER, QUERY_AFTER, START};
use crate::netlink::link::Mac;

/// Sender of a state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Speaker {
    Daemon,
    Programs,
}

/// Knowledge about a node; all times are ticks.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Member {
    pub(super) state: State,
    pub(super) mac: Mac,
    status: Option<(MemberStatus, u64)>,
    heard: u64,
    pub(super) daemon_heard: u64,
    /// Last answer of the node's programs, which shows that the path works in both directions.
    answered: u64,
    /// Last beacon in the address's subnet, and last beacon that has confirmed those of this node.
    beacon: u64,
    confirmed: u64,
    /// Time for which the node has been silent while this one had a majority.
    absence: u64,
}

#[derive(Debug)]
pub(super) struct Members {
    tick: u64,
    nodes: BTreeMap<NodeKey, Member>,
}

impl Default for Members {
    fn default() -> Self {
        Self { tick: START, nodes: BTreeMap::new() }
    }
}

impl Members {
    pub(super) fn tick(&self) -> u64 {
        self.tick
    }

    pub(super) fn advance(&mut self, candidacy: &Candidacy) {
        self.tick += 1;
        let has_majority = self.has_majority(candidacy);
        for node in candidacy.peers() {
            let is_silent = self.is_silent(node);
            let member = self.nodes.entry(node).or_default();
            member.absence = if is_silent { member.absence + u64::from(has_majority) } else { 0 };
        }
        self.nodes.retain(|node, member| {
            self.tick - member.heard.max(member.answered) < FORGET_AFTER
                || candidacy.peers().any(|peer| peer == *node)
        });
    }

    /// Notes a node's own state; returns true if the node has just yielded.
    pub(super) fn hear(&mut self, node: NodeKey, state: State, mac: Mac, speaker: Speaker) -> bool {
        let known = self.get(node);
        let daemon_age = match speaker {
            Speaker::Daemon => 0,
            // The programs know no claims.
            Speaker::Programs
                if self.tick - known.daemon_heard < QUERY_AFTER && state.role != Role::Yielded =>
            {
                return false;
            }
            Speaker::Programs => u16::MAX,
        };
        self.learn(&Advertisement { node, state, mac, status: None, age: 0, daemon_age })
    }

    /// Takes what is newer in an advertisement; returns true if its node has just yielded.
    pub(super) fn learn(&mut self, advertisement: &Advertisement) -> bool {
        let heard = self.tick - u64::from(advertisement.age);
        let daemon_heard = self.tick - u64::from(advertisement.daemon_age);
        let known = self.nodes.entry(advertisement.node).or_default();
        if advertisement.status.is_some() && known.status.is_none_or(|(_, at)| at <= daemon_heard) {
            known.status = advertisement.status.zip(Some(daemon_heard));
        }
        // The daemon of a holder that is new to this node gets its full time.
        let is_new = known.heard == 0 && advertisement.daemon_age == u16::MAX;
        known.daemon_heard =
            known.daemon_heard.max(if is_new { heard - QUERY_AFTER } else { daemon_heard });
        if heard < known.heard {
            return false;
        }
        let holder = if advertisement.state.role.holds() {
            Some(advertisement.node)
        } else {
            advertisement.state.takeover.holder
        };
        let state = State {
            takeover: Takeover { holder, ..advertisement.state.takeover },
            ..advertisement.state
        };
        known.heard = heard;
        known.mac = advertisement.mac;
        let has_yielded = known.state.role != Role::Yielded && state.role == Role::Yielded;
        known.state = state;
        has_yielded
    }

    pub(super) fn note_answer(&mut self, node: NodeKey) {
        self.nodes.entry(node).or_default().answered = self.tick;
    }

    pub(super) fn note_beacon(&mut self, node: NodeKey, confirms: bool) {
        let member = self.nodes.entry(node).or_default();
        member.beacon = self.tick;
        member.confirmed = if confirms { self.tick } else { member.confirmed };
    }

    pub(super) fn get(&self, node: NodeKey) -> Member {
        self.nodes.get(&node).copied().unwrap_or_default()
    }

    pub(super) fn has_mac(&self, mac: Mac) -> bool {
        self.nodes.values().any(|member| member.mac == mac)
    }

    /// Returns the nodes that have spoken just now, with their states.
    pub(super) fn states(&self) -> impl Iterator<Item = (NodeKey, State)> {
        self.nodes
            .iter()
            .filter(|(_, member)| self.is_fresh(member.heard))
            .map(|(node, member)| (*node, member.state))
    }

    /// Returns the holder that stays if several meet.
    pub(super) fn holder(&self) -> Option<(NodeKey, State)> {
        let holders = self.states().filter(|(_, state)| state.role.holds());
        holders.max_by_key(|(node, state)| (self.will_stay(*node), state.takeover.rank()))
    }

    /// False for a holder that hands over, or lacks its daemon.
    pub(super) fn will_stay(&self, holder: NodeKey) -> bool {
        let known = self.get(holder);
        known.state.role != Role::Leaving && self.is_fresh(known.daemon_heard)
    }

    pub(super) fn statuses(&self) -> impl Iterator<Item = (NodeKey, MemberStatus)> {
        self.statuses_within(FAILED_AFTER)
    }

    pub(super) fn statuses_within(
        &self,
        time: u64,
    ) -> impl Iterator<Item = (NodeKey, MemberStatus)> {
        let known = self.nodes.iter().filter_map(|(node, member)| Some((*node, member.status?)));
        known
            .filter(move |(_, (_, at))| self.tick - at < time)
            .map(|(node, (status, _))| (node, status))
    }

    pub(super) fn status(&self, node: NodeKey) -> Option<MemberStatus> {
        self.get(node).status.filter(|(_, at)| self.is_fresh(*at)).map(|(status, _)| status)
    }

    /// Returns the advertisements about other nodes.
    pub(super) fn advertisements(&self) -> impl Iterator<Item = Advertisement> {
        self.states().map(|(node, state)| {
            let Member { mac, heard, daemon_heard, .. } = self.get(node);
            let age = (self.tick - heard).try_into().unwrap_or(u8::MAX);
            let daemon_age = (self.tick - daemon_heard).try_into().unwrap_or(u16::MAX);
            Advertisement { node, state, mac, status: self.status(node), age, daemon_age }
        })
    }

    /// Returns the ticks since a node has spoken.
    pub(super) fn silence(&self, node: NodeKey) -> u64 {
        self.tick - self.get(node).heard
    }

    /// Returns the ticks since the programs of a node have answered.
    pub(super) fn path_silence(&self, node: NodeKey) -> u64 {
        self.tick - self.get(node).answered
    }

    pub(super) fn reaches(&self, node: NodeKey) -> bool {
        self.path_silence(node) < FAILED_AFTER
    }

    /// True if neither this node nor a member that it hears has had a sign of life.
    pub(super) fn is_silent(&self, node: NodeKey) -> bool {
        !self.reaches(node) && self.silence(node) >= FAILED_AFTER
    }

    pub(super) fn hears_beacon(&self, node: NodeKey) -> bool {
        self.tick - self.get(node).beacon < BEACON_LIFE
    }

    /// False if other nodes send beacons in the address's subnet, and none of them confirms those of this node.
    pub(super) fn is_confirmed(&self) -> bool {
        let mut senders = self.statuses().filter(|(_, status)| status.sends_beacons).peekable();
        senders.peek().is_none()
            || senders.any(|(node, _)| self.tick - self.get(node).confirmed < BEACON_LIFE)
    }

    /// Returns the peers that are not known to be off.
    pub(super) fn counted(&self, candidacy: &Candidacy) -> impl Iterator<Item = NodeKey> {
        candidacy.peers().filter(|node| self.get(*node).absence < OFF_AFTER)
    }

    /// Returns the numbers of the counted peers that this node reaches, and of those that it misses.
    pub(super) fn count(&self, candidacy: &Candidacy) -> (usize, usize) {
        let reached = self.counted(candidacy).filter(|node| self.reaches(*node)).count();
        (reached, self.counted(candidacy).count() - reached)
    }

    pub(super) fn has_majority(&self, candidacy: &Candidacy) -> bool {
        let (reached, missed) = self.count(candidacy);
        reached >= missed
    }

    /// True if this node and the peers that it reaches are at least half of the members.
    pub(super) fn has_half(&self, candidacy: &Candidacy) -> bool {
        let (reached, missed) = self.count(candidacy);
        reached + 1 >= missed
    }

    /// True if this node reaches none of several peers. With one peer, it cannot tell which of both has failed.
    pub(super) fn is_isolated(&self, candidacy: &Candidacy) -> bool {
        matches!(self.count(candidacy), (0, 2..))
    }

    fn is_fresh(&self, tick: u64) -> bool {
        self.tick - tick < FAILED_AFTER
    }
}
