//! One floating address on this node: observes, lets the election decide, and carries out its actions.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::{IpAddr, Ipv4Addr};
use std::time::{Duration, Instant};

use swarmnet_ebpf::abi::{
    Be16, Be32, CtKey, Floating, IntoBytes as _, NODE_ENCRYPTED, NodeProbes, PORT_OF_HOST,
    PROBE_QUERY, PROBE_SILENT_MS, PortKey,
};
use swarmnet_ebpf::map::{FloatingMap, FloatingSeen, MapError, Maps, Peers, Ports, Unanswered};
use swarmnet_model::Timestamp;

use super::adopt;
use super::backends::BackendNodes;
use super::channel::Sender;
use super::copies::{COPIES_MAX, Copies};
use super::desired::{Candidacy, Desired, NodeKey, address_key, node_key};
use super::election::actions::Action;
use super::election::{Election, Observed, Probe};
use super::frames;
use super::hook::HookRun;
use super::link::Link;
use super::ping::Pinger;
use super::report::{AddressReport, describe};
use super::state::{Role, State};
use crate::netlink::link::Mac;

/// Time for which the answer of a foreign host, or a translated ping, counts; longer than two probes are apart.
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
    pub(super) pinger: &'a mut Pinger,
    pub(super) copies: &'a mut Copies,
    pub(super) is_stopping: bool,
    pub(super) is_removed: bool,
    pub(super) is_hook_broken: bool,
    pub(super) now: Timestamp,
    pub(super) outbox: Outbox,
}

/// Messages that all addresses share.
#[derive(Default)]
pub(super) struct Outbox {
    /// States and advertisements, by node.
    pub(super) heartbeats: BTreeMap<NodeKey, Vec<u8>>,
    /// Nodes whose paths are to be tried.
    pub(super) paths: BTreeSet<NodeKey>,
    /// Frames by interface index and node.
    pub(super) beacons: BTreeMap<(u32, NodeKey), Vec<u8>>,
}

pub(super) struct Address {
    address: IpAddr,
    pub(super) key: Be32,
    pub(super) election: Election,
    link: Option<Link>,
    hook: Option<HookRun>,
    hook_failure: Option<String>,
    /// Last MAC that has answered for the address, and was no node's.
    stranger: Option<(Mac, Instant)>,
    /// True if a ping has had a reply since the last tick.
    is_ping_answered: bool,
    /// Address of this node at which pings arrive although the ports are closed there.
    closed_anchor: Option<(Ipv4Addr, Instant)>,
    /// Connections whose replies still go to the previous holder.
    adopted: Vec<CtKey>,
    /// True if this node held the address at the last tick.
    held: bool,
    opened: Instant,
}

impl Address {
    pub(super) fn open(address: IpAddr, desired: &Desired, maps: &Maps) -> Result<Self, MapError> {
        let key = address_key(address);
        let state =
            maps.get::<FloatingMap>(&key)?.map(|entry| State::of(&entry).1).unwrap_or_default();
        let election = Election::new(node_key(desired.tunnel.own), key.addr().to_bits(), state);
        Ok(Self {
            address,
            key,
            election,
            link: None,
            hook: None,
            hook_failure: None,
            stranger: None,
            is_ping_answered: false,
            closed_anchor: None,
            adopted: Vec::new(),
            held: state.role.holds(),
            opened: Instant::now(),
        })
    }

    pub(super) fn ifindex(&self) -> Option<u32> {
        self.link.as_ref().map(|link| link.interface.index)
    }

    pub(super) fn note_ping_reply(&mut self) {
        self.is_ping_answered = true;
    }

    /// Notes the destination with which a ping of the address has arrived. A cloud may have translated it.
    pub(super) fn note_ping_request(&mut self, to: Ipv4Addr, candidacy: &Candidacy, maps: &Maps) {
        let is_open = |&(proto, port): &(u8, u16)| is_served(maps, to, proto, port);
        if self.held && self.address != to && !candidacy.first_ports.iter().all(is_open) {
            self.closed_anchor = Some((to, Instant::now()));
        }
    }

    /// Runs a tick, and returns the state for heartbeats.
    pub(super) fn tick(
        &mut self,
        candidacy: &Candidacy,
        backends: &[BackendNodes],
        tick: &mut Tick<'_>,
    ) -> Result<Floating, FloatingError> {
        let is_link_new = self.open_link(candidacy)?;
        let observed = self.observe(candidacy, backends, tick)?;
        self.election.advance(&observed);
        if is_link_new {
            self.election.announce();
        }
        self.run_hook(tick.desired);
        let state = self.election.state();
        let has_moved = self.held != state.role.holds();
        self.held = state.role.holds();
        if self.held {
            // Before the announcement, or the programs would choose backends anew.
            self.adopt(state.takeover.previous, has_moved, tick)?;
        }
        let entry = state.entry(self.address, candidacy.interface);
        let lasting = state.lasting().entry(self.address, candidacy.interface);
        if tick.maps.get::<FloatingMap>(&self.key)? != Some(lasting) {
            tick.maps.set::<FloatingMap>(&self.key, &lasting)?;
        }
        for action in self.election.actions(&observed) {
            self.apply(action, &entry, observed.probe, tick)?;
        }
        self.lead_replies(state.role, tick)?;
        if has_moved {
            let shown = describe(self.address, state, &tick.desired.nodes);
            let what =
                if self.held { "floating address taken" } else { "floating address released" };
            tracing::info!(address = %self.address, holder = shown.holder, cause = shown.cause, "{what}");
        }
        Ok(entry)
    }

    /// Follows the interface in the address's subnet; returns true if it or its MAC is new.
    fn open_link(&mut self, candidacy: &Candidacy) -> io::Result<bool> {
        let is_new = self.link.as_ref().map(|link| link.interface) != candidacy.interface;
        if is_new {
            self.link = candidacy
                .interface
                .map(|interface| Link::open(interface, self.address))
                .transpose()?;
        }
        Ok(is_new)
    }

    fn observe<'c>(
        &mut self,
        candidacy: &'c Candidacy,
        backends: &'c [BackendNodes],
        tick: &Tick<'_>,
    ) -> Result<Observed<'c>, MapError> {
        let has_hook = tick.desired.hook.is_some();
        // The network of a cloud answers ARP for every address.
        let probe = match self.link {
            _ if candidacy.is_on_interface => Probe::None,
            Some(_) if !has_hook => Probe::Neighbor,
            _ => Probe::Ping,
        };
        let seen = tick.maps.get::<FloatingSeen>(&self.key)?.filter(|_| probe == Probe::Neighbor);
        if let Some(seen) = seen {
            let [mac @ .., _, _] = seen.to_ne_bytes();
            if !self.is_of_node(mac) {
                self.stranger = Some((mac, Instant::now()));
            }
            tick.maps.delete::<FloatingSeen>(&self.key)?;
        }
        // A node that is no candidate needs no interface to follow the holder.
        let needs_none = has_hook || !(self.held || candidacy.may_hold);
        let awaits_view =
            has_hook && !tick.desired.is_complete && self.opened.elapsed() < VIEW_WAIT;
        Ok(Observed {
            candidacy,
            backends,
            is_connected: !tick.is_removed
                && self.link.as_ref().map_or(needs_none, Link::has_carrier),
            is_stopping: tick.is_stopping,
            has_hook,
            is_hook_broken: tick.is_hook_broken,
            probe,
            is_answered: std::mem::take(&mut self.is_ping_answered) || seen.is_some(),
            is_in_use: awaits_view || self.foreign_host().is_some(),
            allowed_clients: tick.desired.allowed_clients,
            now: tick.now,
        })
    }

    fn is_of_node(&self, mac: Mac) -> bool {
        self.link.as_ref().is_none_or(|link| link.interface.mac == mac)
            || self.election.members().has_mac(mac)
    }

    fn foreign_host(&self) -> Option<Mac> {
        let (mac, _) = self.stranger.filter(|(_, at)| at.elapsed() < IN_USE)?;
        (!self.is_of_node(mac)).then_some(mac)
    }

    fn run_hook(&mut self, desired: &Desired) {
        let outcome = match &desired.hook {
            _ if !self.election.runs_hook() => return self.hook = None,
            Some(program) => self
                .hook
                .get_or_insert_with(|| HookRun::start(program.clone(), self.address))
                .outcome(),
            None => Some(Ok(())),
        };
        if let Some(outcome) = outcome {
            self.election.end_hook(outcome.is_ok());
            self.hook = None;
            self.hook_failure = outcome.err();
        }
    }

    fn adopt(
        &mut self,
        previous: Option<NodeKey>,
        has_moved: bool,
        tick: &mut Tick<'_>,
    ) -> Result<(), MapError> {
        let copies = tick.copies.take(self.address, previous.filter(|_| has_moved));
        if !copies.is_empty() {
            self.adopted.extend(adopt::write_flows(
                tick.maps,
                tick.desired,
                self.address,
                copies,
                previous,
                has_moved,
            )?);
            self.adopted.drain(..self.adopted.len().saturating_sub(COPIES_MAX));
        }
        Ok(())
    }

    /// Appends the advertisements for a node to a heartbeat.
    pub(super) fn advertise(&self, to: NodeKey, heartbeat: &mut Vec<u8>) {
        let mac = self.link.as_ref().map(|link| link.interface.mac).unwrap_or_default();
        heartbeat.extend(
            self.election
                .advertisements(to, mac)
                .iter()
                .flat_map(|advertisement| advertisement.encode(self.key)),
        );
    }

    fn apply(
        &self,
        action: Action,
        entry: &Floating,
        probe: Probe,
        tick: &mut Tick<'_>,
    ) -> Result<(), MapError> {
        let Outbox { heartbeats, paths, beacons } = &mut tick.outbox;
        match (action, &self.link) {
            (Action::Heartbeat(node), _) => {
                heartbeats.entry(node).or_default().extend(entry.as_bytes())
            }
            (Action::Advertise(node), _) => {
                self.advertise(node, heartbeats.entry(node).or_default())
            }
            (Action::TryPath(node), _) => paths.extend([node]),
            (Action::Query(node), _) => {
                if let Some((to, _)) = tick.desired.nodes.get(&node) {
                    tick.sender.send(*to, PROBE_QUERY, self.key, entry.as_bytes());
                }
            }
            (Action::Beacon { to, confirms }, _) => {
                let own = node_key(tick.desired.tunnel.own);
                let mac = self.election.members().get(to).mac;
                beacons.insert((entry.ifindex, to), frames::beacon(entry.mac, mac, own, confirms));
            }
            (Action::Avoid(node), _) => avoid(tick.maps, node)?,
            (Action::Probe, _) if probe == Probe::Ping => {
                tick.pinger.send(self.address, tick.desired.ping_token)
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
            adopt::lead_replies(tick.maps, tick.sender, some)?;
        }
        Ok(())
    }

    pub(super) fn report(&self) -> AddressReport {
        AddressReport {
            state: self.election.state(),
            has_successor: self.election.has_successor(),
            foreign_host: self.foreign_host(),
            hook_failure: self.hook_failure.clone().filter(|_| self.election.has_hook_failed()),
            closed_anchor: self
                .closed_anchor
                .filter(|(_, at)| at.elapsed() < IN_USE)
                .map(|(anchor, _)| anchor),
            ready_standbys: self.election.ready_standbys(),
            peers: self.election.members().statuses().collect(),
        }
    }
}

fn is_served(maps: &Maps, to: Ipv4Addr, proto: u8, port: u16) -> bool {
    let at = |addr| {
        maps.get::<Ports>(&PortKey { addr, port: Be16::new(port), proto, pad: 0 }).ok().flatten()
    };
    at(Be32::new(to))
        .or_else(|| at(Be32::ZERO))
        .is_some_and(|entry| entry.flags & PORT_OF_HOST == 0)
}

/// Marks a node as silent, so that new connections avoid its tasks.
fn avoid(maps: &Maps, node: NodeKey) -> Result<(), MapError> {
    let Some(peer) = maps.get::<Peers>(&node)? else { return Ok(()) };
    let silent = NodeProbes::unanswered_for(2 * PROBE_SILENT_MS);
    maps.set_many::<Unanswered>([(peer.node, silent), (peer.node | NODE_ENCRYPTED, silent)])
}
