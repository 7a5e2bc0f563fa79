//! Flows as the model keeps them: ordered maps, no clock (an epoch is shorter than any timeout).

use std::collections::BTreeMap;

use super::packet::{Packet, TCP, Tuple};

const FIN: u8 = 1;
const SYN: u8 = 2;
const RST: u8 = 4;
const ACK: u8 = 16;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Way {
    /// A task to a VIP_AT, and a backend's reply.
    Vip,
    VipBack,
    /// A client to a published port, and a remote backend's reply.
    Entry,
    EntryBack,
    /// An entry node to a task of this node, and the task's reply.
    Task,
    TaskBack,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Key {
    pub way: Way,
    pub vni: u32,
    pub node: u32,
    pub proto: u8,
    pub flow: Tuple,
}

/// Where replies of a published port go.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) enum Client {
    /// Not at this node.
    #[default]
    Away,
    Outside,
    Host,
    Task,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) struct Half {
    pub backend: u32,
    /// Second address: in the forward direction, that of the backend; in the reverse direction, the
    /// called address.
    pub other: (u32, u16),
    /// Client address as the next hop sees it.
    pub client: (u32, u16),
    pub node: u32,
    pub device: u32,
    pub reaches: Client,
    /// The task chose itself: two halves from the task to the VIP.
    pub hairpin: bool,
    /// For a hairpin: true for the entry of the serving side.
    pub serves: bool,
    pub ends: Ends,
    /// Last acknowledgement number of this direction.
    pub ack: Option<u32>,
    /// In the reverse direction: the number that confirms the flow.
    pub expected: Option<u32>,
    /// The flow has continued another one, and no packet has set its timeout yet.
    pub is_inherited: bool,
}

/// How far a connection has begun and ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) struct Ends {
    answered: bool,
    /// The client has shown that it receives the answers.
    confirmed: bool,
    client_done: bool,
    backend_done: bool,
    reset: bool,
    unacknowledged: bool,
}

impl Ends {
    /// Returns the state after `later`.
    const fn then(self, later: Self) -> Self {
        Self {
            answered: self.answered || later.answered,
            confirmed: self.confirmed || later.confirmed,
            client_done: self.client_done || later.client_done,
            backend_done: self.backend_done || later.backend_done,
            reset: self.reset || later.reset,
            unacknowledged: later.unacknowledged,
        }
    }
}

impl Half {
    pub(crate) const fn is_over(&self) -> bool {
        self.ends.reset || self.ends.client_done && self.ends.backend_done
    }

    const fn record_numbers(&mut self, packet: &Packet, reply: bool) {
        if packet.has(ACK) && reply && !self.ends.confirmed {
            self.expected = Some(packet.next_seq);
        } else if packet.has(ACK) {
            self.ack = Some(packet.ack);
        }
    }

    /// True if the client has acknowledged what the backend has sent last.
    fn confirms(&self, reverse: &Self) -> bool {
        self.ack.zip(reverse.expected).is_some_and(|(ack, sent)| ack.wrapping_sub(sent) <= 1)
    }

    const fn is_ending(&self) -> bool {
        self.ends.reset || self.ends.client_done || self.ends.backend_done
    }

    fn is_same_flow(&self, new: &Self) -> bool {
        self.backend == new.backend
            && self.other == new.other
            && self.client == new.client
            && self.node == new.node
    }

    /// The same client by another entry node.
    fn has_moved(&self, new: &Self) -> bool {
        let port = |half: &Self| half.other.1;
        self.client.0 != 0
            && self.client == new.client
            && (port(self) == port(new) || port(self) == 0 || port(new) == 0)
    }
}

/// Another flow has the tuple.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Taken;

#[derive(Debug, Default, Clone)]
pub(crate) struct Flows(pub BTreeMap<Key, Half>);

/// Returns the key of the other direction.
pub(crate) fn pair(key: &Key, half: &Half) -> Key {
    let flow = key.flow;
    let to = |way, node, src: (u32, u16), dst: (u32, u16)| Key {
        way,
        node,
        flow: Tuple { src: src.0, sport: src.1, dst: dst.0, dport: dst.1 },
        ..*key
    };
    let (src, dst) = ((flow.src, flow.sport), (flow.dst, flow.dport));
    if half.hairpin {
        let (sport, dport) = (flow.dport, flow.sport);
        return Key { node: 0, flow: Tuple { sport, dport, ..flow }, ..*key };
    }
    match key.way {
        Way::Vip => to(Way::VipBack, 0, (half.other.0, dst.1), src),
        Way::VipBack => to(Way::Vip, 0, dst, (half.other.0, src.1)),
        Way::Entry if half.node != 0 => to(Way::EntryBack, half.node, half.other, half.client),
        Way::Entry | Way::Task => to(Way::TaskBack, 0, half.other, half.client),
        Way::TaskBack if half.reaches == Client::Away => to(Way::Task, half.node, half.client, src),
        Way::EntryBack | Way::TaskBack => to(Way::Entry, 0, half.client, half.other),
    }
}

/// Returns the value of the other direction.
fn mirror(key: &Key, half: &Half) -> Half {
    let (src, dst) = ((key.flow.src, key.flow.sport), (key.flow.dst, key.flow.dport));
    let half = &Half { ack: None, expected: None, ..*half };
    match key.way {
        _ if half.hairpin => Half { serves: !half.serves, ..*half },
        Way::Vip => Half { other: (dst.0, 0), ..*half },
        Way::VipBack => Half { other: (src.0, 0), ..*half },
        Way::Entry => Half { other: dst, client: src, ..*half },
        Way::Task => Half { other: (0, 0), client: src, ..*half },
        Way::EntryBack | Way::TaskBack => Half { other: src, client: dst, ..*half },
    }
}

/// How a flow claims the tuple of its replies.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) struct Claim {
    /// The flow existed before.
    pub stream: bool,
    /// That of a flow that has closed will do.
    pub closed: bool,
}

impl Flows {
    /// Returns the flow's other entry, if both entries name each other.
    fn other(&self, key: &Key, half: &Half) -> Option<Key> {
        let other = pair(key, half);
        self.0.get(&other).filter(|found| pair(&other, found) == *key).map(|_| other)
    }

    /// Whether a SYN is only repeated.
    pub(crate) fn is_whole(&self, key: &Key, half: &Half) -> bool {
        !half.is_ending() && self.other(key, half).is_some()
    }

    /// Removes a flow that is chosen again; a backend keeps the tuple of one that has closed.
    pub(crate) fn forget(&mut self, key: &Key, half: &Half) {
        let goes = matches!(key.way, Way::Vip | Way::TaskBack) || !half.is_over();
        if let Some(other) = self.other(key, half).filter(|_| goes) {
            self.0.remove(&other);
        }
        self.0.remove(key);
    }

    /// Updates the next hop towards the client.
    pub(crate) fn learn(&mut self, key: &Key, device: u32) {
        let Some(half) = self.0.get_mut(key) else { return };
        half.device = device;
        let half = *half;
        if let Some(other) = self.other(key, &half).and_then(|other| self.0.get_mut(&other)) {
            other.device = device;
        }
    }

    /// A packet of the flow was seen.
    pub(crate) fn note(&mut self, key: &Key, packet: &Packet, reply: bool) {
        let Some(half) = self.0.get_mut(key).filter(|_| !packet.error) else { return };
        half.record_numbers(packet, reply);
        let mut half = *half;
        let is_tcp = packet.proto == TCP;
        let is_renewed = !half.is_inherited || !is_tcp || !(half.ends.confirmed || half.is_over());
        let mut seen = Ends {
            answered: reply,
            confirmed: if is_tcp {
                packet.has(ACK) && !packet.has(SYN)
            } else {
                !reply && half.ends.answered
            },
            client_done: packet.has(FIN) && !reply,
            backend_done: packet.has(FIN) && reply,
            reset: packet.has(RST),
            unacknowledged: packet.has_data && (!is_renewed || half.ends.unacknowledged),
        };
        // Only a packet that may change the state looks at the other half.
        if is_renewed && half.ends.then(seen) == half.ends {
            return;
        }
        let may_take_over = seen.confirmed && !reply && half.ends.answered && !half.is_over();
        let found = self.other(key, &half).map(|other| self.0[&other]);
        if is_tcp {
            let halves = found.map(|other| if reply { (other, half) } else { (half, other) });
            seen.confirmed &= halves.is_some_and(|(forward, reverse)| forward.confirms(&reverse));
        }
        let acknowledged = found.and_then(|other| other.ack);
        seen.unacknowledged &=
            acknowledged.is_none_or(|ack| ack.wrapping_sub(packet.next_seq).cast_signed() < 0);
        half.ends = half.ends.then(seen);
        half.is_inherited = false;
        self.0.insert(*key, half);
        let other = pair(key, &half);
        let back = mirror(key, &half);
        if let Some(found) = found {
            let ends = found.ends.then(half.ends);
            self.0.insert(other, Half { ends, is_inherited: false, ..found });
        } else if self.0.get(&other).is_none_or(|taken| may_take_over && taken.has_moved(&back)) {
            self.0.insert(other, back);
        }
    }

    /// Takes a reply's tuple, unless another flow has it.
    pub(crate) fn claim(&mut self, key: Key, half: &mut Half, by: Claim) -> Result<(), Taken> {
        if let Some(old) = self.0.get(&key) {
            let same = old.is_same_flow(half);
            if by.stream && (same || old.has_moved(half)) {
                half.ends = old.ends;
                half.is_inherited = true;
            } else if !(same || by.closed && old.is_over()) {
                return Err(Taken);
            }
        }
        self.0.insert(key, *half);
        Ok(())
    }
}
