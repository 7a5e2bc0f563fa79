//! Pure: the state of a floating address on a node, and its form in the map and in heartbeats.

use std::cmp::Reverse;
use std::net::IpAddr;

use swarmnet_ebpf::abi::{self, Be32, Be128, Floating};
use swarmnet_model::Timestamp;

use super::desired::{Interface, NodeKey};

/// Role of a node for one address. `election/transitions.rs` has the changes between roles.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[repr(u8)]
pub(crate) enum Role {
    #[default]
    Standby = abi::ROLE_STANDBY,
    /// The node takes the address unless a holder or a better candidate speaks up.
    Claiming = abi::ROLE_CLAIMING,
    /// The node holds the address, and its hook has yet to succeed.
    Taking = abi::ROLE_TAKING,
    Holding = abi::ROLE_HOLDING,
    /// The node holds the address until another node has taken it.
    Leaving = abi::ROLE_LEAVING,
    /// The node was one of two holders; the other one must bring all clients to itself.
    Yielded = abi::ROLE_YIELDED,
}

impl Role {
    pub(crate) fn holds(self) -> bool {
        matches!(self, Self::Taking | Self::Holding | Self::Leaving)
    }
}

/// Last takeover of an address.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Takeover {
    pub(crate) term: u32,
    pub(crate) at: Option<Timestamp>,
    pub(crate) holder: Option<NodeKey>,
    pub(crate) previous: Option<NodeKey>,
    pub(crate) is_handover: bool,
}

impl Takeover {
    /// Returns the rank of a holder: of two that meet, the higher one stays. Within a term, that is the earlier one.
    pub(super) fn rank(&self) -> impl Ord + use<> {
        (self.term, Reverse(self.at), self.holder)
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct State {
    pub(crate) role: Role,
    pub(crate) takeover: Takeover,
}

impl State {
    /// Returns the address of an entry, and its state.
    pub(crate) fn of(entry: &Floating) -> (IpAddr, Self) {
        let roles = [Role::Claiming, Role::Taking, Role::Holding, Role::Leaving, Role::Yielded];
        let node = |key: NodeKey| (key != Be32::ZERO).then_some(key);
        let takeover = Takeover {
            term: entry.term,
            at: (entry.since != 0).then_some(Timestamp(entry.since.cast_signed())),
            holder: node(entry.holder),
            previous: node(entry.previous),
            is_handover: entry.is_handover != 0,
        };
        let role = roles.into_iter().find(|role| *role as u8 == entry.role).unwrap_or_default();
        (entry.addr.addr().to_canonical(), Self { role, takeover })
    }

    /// Returns the state for the map, which must stay true if the daemon ends.
    pub(super) fn lasting(self) -> Self {
        Self { role: if self.role.holds() { self.role } else { Role::Standby }, ..self }
    }

    pub(super) fn entry(self, address: IpAddr, interface: Option<Interface>) -> Floating {
        let Self { role, takeover } = self;
        let Interface { index, mac } = interface.unwrap_or_default();
        Floating {
            addr: Be128::new(match address {
                IpAddr::V4(address) => address.to_ipv6_mapped(),
                IpAddr::V6(address) => address,
            }),
            since: takeover.at.map_or(0, |at| at.0.cast_unsigned()),
            term: takeover.term,
            holder: takeover.holder.unwrap_or_default(),
            previous: takeover.previous.unwrap_or_default(),
            ifindex: index,
            mac,
            role: role as u8,
            is_handover: takeover.is_handover.into(),
        }
    }
}
