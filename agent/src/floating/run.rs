//! Loop of the floating addresses: reads the messages of other nodes, and gives each address its tick.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Instant;

use swarmnet_ebpf::abi::{
    Be32, Floating, IntoBytes as _, PROBE_ANSWER, PROBE_FLOWS, PROBE_HEARTBEAT, PROBE_QUERY,
    Plain as _,
};
use swarmnet_ebpf::map::{FloatingMap, FloatingSeen, MapError, Maps};
use swarmnet_model::{NodeView, Timestamp};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::sleep;

use super::address::{Address, FloatingError, Outbox, Tick};
use super::advertisement::{self, Advertisement};
use super::backends::{self, BackendNodes};
use super::channel::{BODY_BYTES_MAX, Message, Receiver, Sender};
use super::copier::{self, Held};
use super::copies::Copies;
use super::desired::{Desired, NodeKey, Tunnel, address_key, node_key};
use super::handle::FloatingAddresses;
use super::hook::HookCheck;
use super::link::Beacons;
use super::members::Speaker;
use super::ping::{Echo, Pinger};
use super::report::Report;
use super::state::{Role, State};
use super::ticks::{SECOND, STALL, TICK};
use crate::error::chain;

/// Ticks in which a holder tells every node of the swarm once.
const ROUND: u64 = SECOND;
/// Ticks between two readings of a changing view, which may have a hundred thousand backends.
const BACKENDS_EVERY: u64 = 4;

/// Runs the elections until the future is dropped; the map keeps their states.
pub(crate) async fn run(
    handle: FloatingAddresses,
    maps: watch::Receiver<Option<Maps>>,
    clock: fn() -> Timestamp,
) {
    let mut changes = handle.desired.subscribe();
    let mut running = None::<Elections>;
    let mut cleaned = None;
    loop {
        let desired = changes.borrow_and_update().clone();
        let loaded = desired.zip(maps.borrow().clone());
        let mut failure = None;
        if let Some((desired, maps)) = &loaded
            && desired.is_complete
            && !cleaned.as_ref().is_some_and(|cleaned| Arc::ptr_eq(cleaned, desired))
        {
            failure = remove_others(desired, maps).err().map(FloatingError::from);
            cleaned = failure.is_none().then(|| Arc::clone(desired));
        }
        let active = loaded.filter(|(desired, _)| !desired.addresses.is_empty());
        running.take_if(|elections| {
            active.as_ref().is_none_or(|(desired, _)| desired.tunnel != elections.tunnel)
        });
        if let Some((desired, maps)) = active {
            let ticked = match &mut running {
                Some(elections) => elections.tick(&desired, &maps, &handle, clock()),
                None => {
                    Elections::open(desired.tunnel, maps).map(|elections| running = Some(elections))
                }
            };
            failure = failure.or(ticked.err());
        }
        let addresses = running
            .iter()
            .flat_map(|elections| &elections.addresses)
            .map(|(address, floating)| (*address, floating.report()));
        handle.set_report(Report {
            addresses: addresses.collect(),
            failure: failure.as_ref().map(|error| chain(error)),
        });
        if running.is_some() || failure.is_some() {
            sleep(TICK).await;
        } else if changes.changed().await.is_err() {
            return;
        }
    }
}

/// Removes the addresses that no service has any more.
fn remove_others(desired: &Desired, maps: &Maps) -> Result<(), MapError> {
    for (key, entry) in maps.entries::<FloatingMap>()? {
        if !desired.addresses.contains_key(&State::of(&entry).0) {
            maps.delete::<FloatingMap>(&key)?;
            maps.delete::<FloatingSeen>(&key)?;
        }
    }
    Ok(())
}

struct Elections {
    tunnel: Tunnel,
    sender: Sender,
    receiver: Receiver,
    pinger: Pinger,
    /// Sockets by interface index.
    beacons: BTreeMap<u32, Beacons>,
    addresses: BTreeMap<IpAddr, Address>,
    /// Backends of the addresses, and the view that has them.
    backends: (BTreeMap<IpAddr, Vec<BackendNodes>>, Arc<NodeView>),
    hook_check: HookCheck,
    copies: Copies,
    held: watch::Sender<Held>,
    ticks: u64,
    last_tick: Instant,
    _copier: JoinSet<()>,
}

impl Elections {
    fn open(tunnel: Tunnel, maps: Maps) -> Result<Self, FloatingError> {
        let sender = Sender::open(maps.clone())?;
        let receiver = Receiver::open(tunnel)?;
        let held = watch::Sender::default();
        let mut copier = JoinSet::new();
        copier.spawn(copier::run(
            maps.clone(),
            node_key(tunnel.own),
            Sender::open(maps)?,
            held.subscribe(),
        ));
        Ok(Self {
            tunnel,
            sender,
            receiver,
            pinger: Pinger::default(),
            beacons: BTreeMap::new(),
            addresses: BTreeMap::new(),
            backends: Default::default(),
            hook_check: HookCheck::default(),
            copies: Copies::default(),
            held,
            ticks: 0,
            last_tick: Instant::now(),
            _copier: copier,
        })
    }

    /// Runs a tick of every address; returns the last failure.
    fn tick(
        &mut self,
        desired: &Desired,
        maps: &Maps,
        handle: &FloatingAddresses,
        now: Timestamp,
    ) -> Result<(), FloatingError> {
        self.follow(desired, maps)?;
        self.observe_host(desired, &handle.view.borrow().clone());
        self.ticks += 1;
        self.receiver.drain().iter().for_each(|message| self.receive(message, desired));
        self.receive_beside_tunnel(desired, maps);
        self.count_other_addresses();
        let Self { sender, pinger, copies, .. } = self;
        let mut tick = Tick {
            desired,
            maps,
            sender,
            pinger,
            copies,
            is_stopping: handle.has_handed_over(),
            is_removed: *handle.is_removed.borrow(),
            is_hook_broken: self.hook_check.is_broken(),
            now,
            outbox: Outbox::default(),
        };
        let mut result = Ok(());
        let mut held = Vec::new();
        for (address, (ip, candidacy)) in self.addresses.values_mut().zip(&desired.addresses) {
            let backends = self.backends.0.get(ip).map_or(&[][..], Vec::as_slice);
            match address.tick(candidacy, backends, &mut tick) {
                Ok(entry) => held.extend(State::of(&entry).1.role.holds().then_some(entry)),
                Err(error) => result = Err(error),
            }
        }
        let Outbox { heartbeats, paths, beacons } = tick.outbox;
        self.send_heartbeats(desired, heartbeats, &held);
        for (to, _) in paths.iter().filter_map(|node| desired.nodes.get(node)) {
            // The programs of every version answer a query, also for an address that they do not know.
            self.sender.send(*to, PROBE_QUERY, Be32::ZERO, Floating::default().as_bytes());
        }
        self.tell_copier(desired, &held);
        if self.ticks.is_multiple_of(10 * SECOND) {
            self.copies.expire();
        }
        result.and(self.send_beacons(beacons))
    }

    /// Tells each election of the other addresses. A claim counts only for later addresses, or two claims would
    /// cancel each other.
    fn count_other_addresses(&mut self) {
        let mut taken =
            self.addresses.values().filter(|address| address.election.state().role.holds()).count();
        for address in self.addresses.values_mut() {
            let role = address.election.state().role;
            address.election.other_addresses = taken - usize::from(role.holds());
            taken += usize::from(role == Role::Claiming);
        }
    }

    /// Makes `addresses` have the keys of the desired addresses.
    fn follow(&mut self, desired: &Desired, maps: &Maps) -> Result<(), MapError> {
        self.addresses.retain(|address, _| desired.addresses.contains_key(address));
        for address in desired.addresses.keys() {
            if let Entry::Vacant(new) = self.addresses.entry(*address) {
                new.insert(Address::open(*address, desired, maps)?);
            }
        }
        self.beacons.retain(|ifindex, _| {
            self.addresses.values().any(|address| address.ifindex() == Some(*ifindex))
        });
        Ok(())
    }

    /// Notices a stall of the daemon; reads the backends and checks the hook, when their turns have come.
    fn observe_host(&mut self, desired: &Desired, view: &Arc<NodeView>) {
        let pause = std::mem::replace(&mut self.last_tick, Instant::now()).elapsed();
        if pause.as_millis() / TICK.as_millis() > STALL.into() {
            self.addresses.values_mut().for_each(|address| address.election.outlive_rival());
        }
        if self.ticks.is_multiple_of(BACKENDS_EVERY) && !Arc::ptr_eq(view, &self.backends.1) {
            self.backends =
                (backends::by_address(view, node_key(self.tunnel.own)), Arc::clone(view));
        }
        if self.ticks.is_multiple_of(SECOND)
            && let Some(program) = &desired.hook
        {
            self.hook_check.start(program);
        }
    }

    fn receive(&mut self, Message { from, kind, body }: &Message, desired: &Desired) {
        let speaker = match *kind {
            PROBE_HEARTBEAT => Speaker::Daemon,
            PROBE_ANSWER => Speaker::Programs,
            PROBE_FLOWS => return self.copies.receive(*from, body),
            _ => return,
        };
        if speaker == Speaker::Programs {
            self.addresses.values_mut().for_each(|address| address.election.note_answer(*from));
        }
        for record in body.chunks(advertisement::BYTES) {
            if let Some((key, advertisement)) = Advertisement::decode(record) {
                if let Some(address) =
                    self.with_key(key).filter(|_| desired.nodes.contains_key(&advertisement.node))
                {
                    address.election.learn(&advertisement);
                }
            } else if let Some(entry) = Floating::from_bytes(record) {
                let (address, state) = State::of(&entry);
                if let Some(address) = self.addresses.get_mut(&address) {
                    address.election.hear(*from, state, entry.mac, speaker);
                }
            }
        }
    }

    /// Reads beacons and pings, which take the ways of clients.
    fn receive_beside_tunnel(&mut self, desired: &Desired, maps: &Maps) {
        for (ifindex, socket) in &self.beacons {
            for (from, confirms) in
                socket.drain().into_iter().filter(|(node, _)| desired.nodes.contains_key(node))
            {
                let there = self
                    .addresses
                    .values_mut()
                    .filter(|address| address.ifindex() == Some(*ifindex));
                there.for_each(|address| address.election.note_beacon(from, confirms));
            }
        }
        for echo in self.pinger.drain(desired.ping_token) {
            let (Echo::Reply(key) | Echo::Request(key, _)) = echo;
            let mut all = self.addresses.values_mut().zip(desired.addresses.values());
            match (echo, all.find(|(address, _)| address.key == key)) {
                (Echo::Reply(_), Some((address, _))) => address.note_ping_reply(),
                (Echo::Request(_, to), Some((address, candidacy))) => {
                    address.note_ping_request(to, candidacy, maps)
                }
                (_, None) => {}
            }
        }
    }

    fn with_key(&mut self, key: Be32) -> Option<&mut Address> {
        self.addresses.values_mut().find(|address| address.key == key)
    }

    /// Sends the heartbeats of the elections, and the held addresses to the nodes whose turn it is.
    fn send_heartbeats(
        &self,
        desired: &Desired,
        mut heartbeats: BTreeMap<NodeKey, Vec<u8>>,
        held: &[Floating],
    ) {
        const { assert!(BODY_BYTES_MAX.is_multiple_of(advertisement::BYTES)) };
        for (turn, (node, (to, _))) in (self.ticks..).zip(&desired.nodes) {
            let mut records = heartbeats.remove(node).unwrap_or_default();
            for entry in
                held.iter().filter(|_| turn.is_multiple_of(ROUND) && *to != self.tunnel.own)
            {
                records.extend(entry.as_bytes());
                self.addresses[&State::of(entry).0].advertise(*node, &mut records);
            }
            for body in records.chunks(BODY_BYTES_MAX) {
                self.sender.send(*to, PROBE_HEARTBEAT, Be32::ZERO, body);
            }
        }
    }

    fn send_beacons(
        &mut self,
        frames: BTreeMap<(u32, NodeKey), Vec<u8>>,
    ) -> Result<(), FloatingError> {
        for ((ifindex, _), frame) in frames {
            match self.beacons.entry(ifindex) {
                Entry::Occupied(known) => known.into_mut(),
                Entry::Vacant(new) => new.insert(Beacons::open(ifindex)?),
            }
            .send(&frame);
        }
        Ok(())
    }

    fn tell_copier(&self, desired: &Desired, entries: &[Floating]) {
        let mut held = Held::new();
        for (address, _) in entries.iter().map(State::of) {
            let standbys = desired
                .addresses
                .get(&address)
                .into_iter()
                .flat_map(|candidacy| &candidacy.standbys);
            for (to, _) in standbys.filter_map(|node| desired.nodes.get(node)) {
                held.entry((desired.destination(address), address_key(address)))
                    .or_default()
                    .push(*to);
            }
        }
        self.held.send_if_modified(|known| std::mem::replace(known, held) != *known);
    }
}
