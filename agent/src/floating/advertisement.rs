//! Pure: what the members of an election tell each other about a node, and its form on the wire.
//!
//! Advertisements travel among the states in heartbeats, and have their length. They begin like a multicast
//! address, which no state does.

use bytes::{Buf as _, BufMut as _};
use swarmnet_ebpf::abi::{Be32, Floating};

use super::desired::NodeKey;
use super::state::State;
use crate::netlink::link::Mac;

pub(super) const BYTES: usize = size_of::<Floating>();
const MARK: u8 = 0xff;

/// How well a node would serve an address. This order is the rule of the election: the fittest candidate holds it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Fitness {
    /// True if the node reaches a backend, or there is none.
    pub(super) can_serve: bool,
    /// False if the node's hook fails, or other nodes in the address's subnet do not hear it there.
    pub(super) reaches_clients: bool,
    /// Services of which the node reaches a backend.
    pub(super) services: u8,
    /// True if the node and the peers that it reaches are more than half of the members.
    pub(super) has_majority: bool,
}

/// Result of a node's probes of the address.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Check {
    #[default]
    Impossible,
    /// No probe has had an answer; a firewall may drop them.
    Unanswered,
    /// Earlier probes have had answers.
    Lost,
    Answered,
}

/// Facts that only the daemon of a node knows.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[expect(clippy::struct_excessive_bools, reason = "flags of a message")]
pub(super) struct MemberStatus {
    pub(super) fitness: Fitness,
    /// Decides among equally fit candidates: the highest goes first.
    pub(super) preference: u8,
    pub(super) may_take: bool,
    pub(super) sends_beacons: bool,
    pub(super) reaches_holder: bool,
    /// True if the node lacks the path to a peer, and so needs the advertisements about all nodes.
    pub(super) misses_peer: bool,
    pub(super) check: Check,
    /// Hash of the option `allowed-clients`.
    pub(super) allowed_clients: u32,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Advertisement {
    pub(super) node: NodeKey,
    pub(super) state: State,
    /// MAC of the node in the address's subnet.
    pub(super) mac: Mac,
    /// `None` for a node without a daemon.
    pub(super) status: Option<MemberStatus>,
    /// Ticks since the node has spoken, and since its daemon has.
    pub(super) age: u8,
    pub(super) daemon_age: u16,
}

impl Advertisement {
    pub(super) fn encode(&self, address: Be32) -> Vec<u8> {
        let state = self.state.entry(address.addr().into(), None);
        let status = self.status.unwrap_or_default();
        let MemberStatus { fitness, may_take, sends_beacons, reaches_holder, misses_peer, .. } =
            status;
        let flags = [
            self.status.is_some(),
            fitness.can_serve,
            fitness.reaches_clients,
            fitness.has_majority,
            may_take,
            sends_beacons,
            reaches_holder,
            misses_peer,
        ];
        let flags = flags.into_iter().fold(0, |bits, flag| bits << 1 | u8::from(flag));
        let mut bytes = vec![MARK, flags, state.role, state.is_handover];
        bytes.extend([fitness.services, status.preference, status.check as u8, self.age]);
        bytes.extend(
            [address, self.node, state.holder, state.previous]
                .iter()
                .flat_map(|key| key.addr().octets()),
        );
        bytes.put_u64(state.since);
        bytes.put_u32(state.term);
        bytes.put_u32(status.allowed_clients);
        bytes.put_u16(self.daemon_age);
        bytes.extend(self.mac);
        bytes
    }

    /// Returns the key of the address with the advertisement; `None` for other records.
    pub(super) fn decode(record: &[u8]) -> Option<(Be32, Self)> {
        let (&[MARK, flags, role, is_handover, services, preference, check, age], mut rest) =
            <&[u8; BYTES]>::try_from(record).ok()?.split_first_chunk()?
        else {
            return None;
        };
        let [address, node, holder, previous] =
            std::array::from_fn(|_| Be32::new(rest.get_u32().into()));
        let since = rest.get_u64();
        let term = rest.get_u32();
        let allowed_clients = rest.get_u32();
        let [
            is_known,
            can_serve,
            reaches_clients,
            has_majority,
            may_take,
            sends_beacons,
            reaches_holder,
            misses_peer,
        ] = std::array::from_fn(|bit| flags & 0x80 >> bit != 0);
        let checks = [Check::Unanswered, Check::Lost, Check::Answered];
        let status = MemberStatus {
            fitness: Fitness { can_serve, reaches_clients, services, has_majority },
            preference,
            may_take,
            sends_beacons,
            reaches_holder,
            misses_peer,
            check: checks.into_iter().find(|known| *known as u8 == check).unwrap_or_default(),
            allowed_clients,
        };
        let entry =
            Floating { since, term, holder, previous, role, is_handover, ..Floating::default() };
        let state = State::of(&entry).1;
        let status = is_known.then_some(status);
        let daemon_age = rest.get_u16();
        let mac = rest.try_into().ok()?;
        Some((address, Self { node, state, mac, status, age, daemon_age }))
    }
}

#[cfg(test)]
mod tests {
    use swarmnet_ebpf::abi::{IntoBytes as _, Plain as _};

    use super::*;

    #[test]
    fn an_advertisement_is_read_whole_and_is_no_state_of_an_address() {
        for flags in 0x80..=0xff {
            let record = Vec::from_iter([MARK, flags, 3, 1, 9, 8, 2].into_iter().chain(7..48));
            let (address, read) = Advertisement::decode(&record).unwrap();
            assert_eq!(read.encode(address), record);
            assert!((0..BYTES).all(|length| Advertisement::decode(&record[..length]).is_none()));
            assert!(State::of(&Floating::from_bytes(&record).unwrap()).0.is_multicast());
        }
        let state = State::default().entry([192, 0, 2, 7].into(), None);
        assert_eq!(Advertisement::decode(state.as_bytes()), None);
    }
}
