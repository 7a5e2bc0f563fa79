//! Loop of the floating addresses: reads the messages of other nodes, and gives each address its tick.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::net::IpAddr;
use std::sync::Arc;

use swarmnet_ebpf::abi::{Be32, Floating, PROBE_ANSWER, PROBE_FLOWS, PROBE_HEARTBEAT, Plain};
use swarmnet_ebpf::map::{FloatingMap, FloatingSeen, MapError, Maps};
use swarmnet_model::Timestamp;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::sleep;

use super::address::{Address, FloatingError, Tick};
use super::channel::{BODY_BYTES_MAX, Message, Receiver, Sender};
use super::copier::{self, Held};
use super::copies::Copies;
use super::desired::{Desired, NodeKey, Tunnel, address_key, node_key};
use super::election::{SECOND, Speaker, TICK};
use super::handle::FloatingAddresses;
use super::report::Report;
use super::state::{Role, State};
use crate::error::chain;

/// Ticks in which a holder tells every node of the swarm once.
const ROUND: u64 = SECOND;

/// Runs the elections until the future is dropped; the map keeps their states.
pub(crate) async fn run(
    handle: FloatingAddresses,
    maps: watch::Receiver<Option<Maps>>,
    clock: fn() -> Timestamp,
) {
    let (mut changes, mut running) = (handle.desired.subscribe(), None::<Elections>);
    let mut cleaned = None;
    loop {
        let desired = changes.borrow_and_update().clone();
        let loaded = desired.zip(maps.borrow().clone());
        let mut failure = None;
        if let Some((desired, maps)) = &loaded
            && desired.is_complete
            && !cleaned.as_ref().is_some_and(|it| Arc::ptr_eq(it, desired))
        {
            failure = remove_others(desired, maps).err().map(FloatingError::from);
            cleaned = failure.is_none().then(|| Arc::clone(desired));
        }
        let active = loaded.filter(|(desired, _)| !desired.addresses.is_empty());
        running
            .take_if(|it| active.as_ref().is_none_or(|(desired, _)| desired.tunnel != it.tunnel));
        if let Some((desired, maps)) = active {
            let ticked = match &mut running {
                Some(elections) => elections.tick(&desired, &maps, &handle, clock()),
                None => Elections::open(desired.tunnel, maps).await.map(|it| running = Some(it)),
            };
            failure = failure.or(ticked.err());
        }
        let addresses = running
            .iter()
            .flat_map(|it| &it.addresses)
            .map(|(address, it)| (*address, it.report()));
        handle.set_report(Report {
            addresses: addresses.collect(),
            failure: failure.as_ref().map(|it| chain(it)),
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
    addresses: BTreeMap<IpAddr, Address>,
    copies: Copies,
    held: watch::Sender<Held>,
    ticks: u64,
    _copier: JoinSet<()>,
}

impl Elections {
    async fn open(tunnel: Tunnel, maps: Maps) -> Result<Self, FloatingError> {
        let (sender, receiver) = (Sender::open(tunnel).await?, Receiver::open(tunnel)?);
        let (held, mut copier) = (watch::Sender::default(), JoinSet::new());
        copier.spawn(copier::run(
            maps,
            node_key(tunnel.own),
            Sender::open(tunnel).await?,
            held.subscribe(),
        ));
        Ok(Self {
            tunnel,
            sender,
            receiver,
            addresses: BTreeMap::new(),
            copies: Copies::default(),
            held,
            ticks: 0,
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
        self.ticks += 1;
        self.follow(desired, maps)?;
        self.receiver.drain().iter().for_each(|message| self.receive(message));
        let Self { sender, copies, .. } = self;
        let (is_stopping, is_removed) = (handle.is_stopping(), *handle.is_removed.borrow());
        let mut tick = Tick {
            desired,
            maps,
            sender,
            copies,
            is_stopping,
            is_removed,
            now,
            heartbeats: BTreeMap::new(),
        };
        let (mut result, mut held) = (Ok(()), Vec::new());
        for (address, candidacy) in self.addresses.values_mut().zip(desired.addresses.values()) {
            match address.tick(candidacy, &mut tick) {
                Ok(entry) => held.extend(State::of(&entry).1.role.holds().then_some(entry)),
                Err(error) => result = Err(error),
            }
        }
        let heartbeats = tick.heartbeats;
        self.send_heartbeats(desired, heartbeats, &held);
        self.tell_copier(desired, &held);
        if self.ticks.is_multiple_of(10 * SECOND) {
            self.copies.expire();
        }
        result
    }

    /// Makes `addresses` have the keys of the desired addresses.
    fn follow(&mut self, desired: &Desired, maps: &Maps) -> Result<(), MapError> {
        self.addresses.retain(|address, _| desired.addresses.contains_key(address));
        for address in desired.addresses.keys() {
            if let Entry::Vacant(new) = self.addresses.entry(*address) {
                new.insert(Address::open(*address, desired, maps)?);
            }
        }
        Ok(())
    }

    fn receive(&mut self, Message { from, kind, body }: &Message) {
        let speaker = match *kind {
            PROBE_HEARTBEAT => Speaker::Daemon,
            PROBE_ANSWER => Speaker::Programs,
            PROBE_FLOWS => return self.copies.receive(*from, body),
            _ => return,
        };
        for entry in body.chunks(size_of::<Floating>()).filter_map(Floating::from_bytes) {
            if let Some(address) = self.addresses.get_mut(&State::of(&entry).0) {
                address.hear(*from, &entry, speaker);
            }
        }
    }

    /// Sends the heartbeats of the elections, and the held addresses to the nodes whose turn it is.
    fn send_heartbeats(
        &self,
        desired: &Desired,
        mut heartbeats: BTreeMap<NodeKey, Vec<Floating>>,
        held: &[Floating],
    ) {
        for (turn, (node, (to, _))) in (self.ticks..).zip(&desired.nodes) {
            let mut entries = heartbeats.remove(node).unwrap_or_default();
            if turn.is_multiple_of(ROUND) && *to != self.tunnel.own {
                entries.extend(held);
            }
            for some in entries.chunks(BODY_BYTES_MAX / size_of::<Floating>()) {
                let body: Vec<_> = some.iter().flat_map(Plain::as_bytes).copied().collect();
                self.sender.send(*to, PROBE_HEARTBEAT, Be32::ZERO, &body);
            }
        }
    }

    fn tell_copier(&self, desired: &Desired, entries: &[Floating]) {
        let mut held = Held::default();
        for (address, state) in entries.iter().map(State::of) {
            let standbys = desired.addresses.get(&address).into_iter().flat_map(|it| &it.standbys);
            for (to, _) in standbys.filter_map(|node| desired.nodes.get(node)) {
                held.standbys.entry(address_key(address)).or_default().push(*to);
                held.is_leaving |= state.role == Role::Leaving;
            }
        }
        self.held.send_if_modified(|known| std::mem::replace(known, held) != *known);
    }
}
