//! One floating address on this node: observes, lets the election decide, and carries out its actions.

use std::collections::BTreeMap;
use std::io;
use std::net::IpAddr;
use std::time::{Duration, Instant};

use swarmnet_ebpf::abi::{
    Be32, Floating, NODE_ENCRYPTED, NodeProbes, PROBE_QUERY, PROBE_SILENT_MS, Plain as _,
};
use swarmnet_ebpf::map::{FloatingMap, FloatingSeen, MapError, Maps, Peers, Unanswered};
use swarmnet_model::Timestamp;

use super::adopt::{self, Adopted};
use super::channel::Sender;
use super::copies::{COPIES_MAX, Copies};
use super::desired::{Candidacy, Desired, NodeKey, address_key, node_key};
use super::election::{Action, Election, Observed, Speaker};
use super::frames;
use super::hook::HookRun;
use super::link::Link;
use super::report::{AddressReport, describe};
use super::state::{Role, State};
use crate::netlink::link::Mac;

/// Time for which the answer of a foreign host counts; longer than two probes are apart.
const IN_USE: Duration = Duration::from_secs(3);
/// Wait for the managers before a booted node runs its hook: the address or the node may have been removed.
const VIEW_WAIT: Duration = Duration::from_secs(10);
/// Connections whose replies are led to this node in one tick.
const LED_PER_TICK: usize = 2_048;

#[derive(Debug, thiserror::Error)]
pub(super) enum FloatingError {
    #[error("opening a socket")]
    Socket(#[from] io::Error),
    #[error(transparent)]
    Map(#[from] MapError),
}

/// Inputs and outputs of a tick, for all addresses.
pub(super) struct Tick<'a> {
    pub(super) desired: &'a Desired,
    pub(super) maps: &'a Maps,
    pub(super) sender: &'a Sender,
    pub(super) copies: &'a mut Copies,
    pub(super) is_stopping: bool,
    pub(super) is_removed: bool,
    pub(super) now: Timestamp,
    /// States to send, by node.
    pub(super) heartbeats: BTreeMap<NodeKey, Vec<Floating>>,
}

pub(super) struct Address {
    address: IpAddr,
    key: Be32,
    election: Election,
    link: Option<Link>,
    hook: Option<HookRun>,
    /// MACs of the other nodes in the subnet.
    node_macs: BTreeMap<NodeKey, Mac>,
    /// Last MAC that has answered for the address.
    answered: Option<(Mac, Instant)>,
    /// Connections whose replies still go to the previous holder.
    adopted: Vec<Adopted>,
    /// True if this node held the address at the last tick.
    held: bool,
    opened: Instant,
}

impl Address {
    pub(super) fn open(address: IpAddr, desired: &Desired, maps: &Maps) -> Result<Self, MapError> {
        let key = address_key(address);
        let state = maps.get::<FloatingMap>(&key)?.map(|it| State::of(&it).1).unwrap_or_default();
        let election = Election::new(node_key(desired.tunnel.own), key.addr().to_bits(), state);
        Ok(Self {
            address,
            key,
            election,
            link: None,
            hook: None,
            node_macs: BTreeMap::new(),
            answered: None,
            adopted: Vec::new(),
            held: state.role.holds(),
            opened: Instant::now(),
        })
    }

    pub(super) fn hear(&mut self, from: NodeKey, entry: &Floating, speaker: Speaker) {
        self.node_macs.insert(from, entry.mac);
        self.election.hear(from, State::of(entry).1, speaker);
    }

    /// Runs a tick, and returns the state for heartbeats.
    pub(super) fn tick(
        &mut self,
        candidacy: &Candidacy,
        tick: &mut Tick<'_>,
    ) -> Result<Floating, FloatingError> {
        let observed = self.observe(candidacy, tick)?;
        self.election.advance(&observed);
        self.run_hook(tick.desired);
        let state = self.election.state();
        let has_moved = std::mem::replace(&mut self.held, state.role.holds()) != self.held;
        if self.held {
            // Before the announcement, or the programs would choose backends anew.
            let copies =
                tick.copies.take(self.address, state.takeover.previous.filter(|_| has_moved));
            self.adopted.extend(adopt::write_flows(
                tick.maps,
                tick.desired,
                self.address,
                copies,
                state.takeover.previous,
                has_moved,
            )?);
            self.adopted.drain(..self.adopted.len().saturating_sub(COPIES_MAX));
        }
        let [entry, lasting] =
            [state, state.lasting()].map(|it| it.entry(self.address, candidacy.interface));
        if tick.maps.get::<FloatingMap>(&self.key)? != Some(lasting) {
            tick.maps.set::<FloatingMap>(&self.key, &lasting)?;
        }
        for action in self.election.actions(&observed) {
            self.apply(action, &entry, tick)?;
        }
        self.lead_replies(state.role, tick)?;
        if has_moved {
            let shown = describe(self.address, state, &tick.desired.nodes);
            let what =
                if self.held { "floating address taken" } else { "floating address given up" };
            tracing::info!(address = %self.address, holder = shown.holder, cause = shown.cause, "{what}");
        }
        Ok(entry)
    }

    fn observe<'c>(
        &mut self,
        candidacy: &'c Candidacy,
        tick: &Tick<'_>,
    ) -> Result<Observed<'c>, FloatingError> {
        if self.link.as_ref().map(|link| link.interface) != candidacy.interface {
            self.link = candidacy.interface.map(|it| Link::open(it, self.address)).transpose()?;
        }
        self.node_macs.retain(|node, _| tick.desired.nodes.contains_key(node));
        let has_hook = tick.desired.hook.is_some();
        // The network of a cloud answers for every address.
        let seen = tick.maps.get::<FloatingSeen>(&self.key)?.filter(|_| !has_hook);
        if let Some(seen) = seen {
            let [mac @ .., _, _] = seen.to_ne_bytes();
            self.answered = Some((mac, Instant::now()));
            tick.maps.delete::<FloatingSeen>(&self.key)?;
        }
        // A node that is no candidate needs no interface to follow the holder.
        let needs_none = has_hook || !(self.held || candidacy.may_hold);
        let awaits_view =
            has_hook && !tick.desired.is_complete && self.opened.elapsed() < VIEW_WAIT;
        Ok(Observed {
            candidacy,
            is_connected: !tick.is_removed
                && self.link.as_ref().map_or(needs_none, Link::has_carrier),
            is_stopping: tick.is_stopping,
            is_answered: seen.is_some(),
            is_in_use: awaits_view || self.foreign_host().is_some(),
            now: tick.now,
        })
    }

    fn foreign_host(&self) -> Option<Mac> {
        let (mac, _) = self.answered.filter(|(_, at)| at.elapsed() < IN_USE)?;
        let own = self.link.as_ref()?.interface.mac;
        self.node_macs.values().chain([&own]).all(|known| *known != mac).then_some(mac)
    }

    fn run_hook(&mut self, desired: &Desired) {
        if self.election.state().role == Role::Taking {
            if let Some(program) = &desired.hook {
                let run =
                    self.hook.get_or_insert_with(|| HookRun::start(program.clone(), self.address));
                if run.outcome() != Some(Ok(())) {
                    return;
                }
            }
            self.election.complete();
        }
        self.hook = None;
    }

    fn apply(&self, action: Action, entry: &Floating, tick: &mut Tick<'_>) -> Result<(), MapError> {
        match (action, &self.link) {
            (Action::Heartbeat(node), _) => tick.heartbeats.entry(node).or_default().push(*entry),
            (Action::Query(node), _) => {
                if let Some((to, _)) = tick.desired.nodes.get(&node) {
                    tick.sender.send(*to, PROBE_QUERY, self.key, entry.as_bytes());
                }
            }
            (Action::Avoid(node), _) => {
                if let Some(peer) = tick.maps.get::<Peers>(&node)? {
                    let silent = NodeProbes::unanswered_for(2 * PROBE_SILENT_MS);
                    tick.maps.set_many::<Unanswered>([
                        (peer.node, silent),
                        (peer.node | NODE_ENCRYPTED, silent),
                    ])?;
                }
            }
            (Action::Probe, Some(link)) => link.send(&frames::probe(entry.mac, self.address)),
            (Action::Announce, Some(link)) => {
                link.send(&frames::announcement(entry.mac, self.address))
            }
            (Action::Probe | Action::Announce, None) => {}
        }
        Ok(())
    }

    /// Leads replies here once the hook has succeeded: before that, a cloud drops them as forged.
    fn lead_replies(&mut self, role: Role, tick: &Tick<'_>) -> Result<(), MapError> {
        if !role.holds() {
            self.adopted = Vec::new();
        } else if role != Role::Taking {
            let some = self.adopted.split_off(self.adopted.len().saturating_sub(LED_PER_TICK));
            adopt::lead_replies(tick.maps, tick.desired, tick.sender, some)?;
        }
        Ok(())
    }

    pub(super) fn report(&self) -> AddressReport {
        AddressReport {
            state: self.election.state(),
            has_successor: self.election.has_successor(),
            foreign_host: self.foreign_host(),
            hook_failure: self.hook.as_ref().and_then(|run| run.outcome()?.err()),
        }
    }
}
