//! Pure: (desired, observed) → actions on host sides and their map entries.

use std::collections::BTreeSet;
use std::fmt;

use ipnetwork::Ipv4Network;
use swarmnet_ebpf::abi::{DnsClient, Iface, NetnsValue};

use super::{HostSide, State};
use crate::dataplane::map_entries::changes::Edit;

/// Change of a host side or of its map entries.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Action {
    /// Brings an existing device into shape, or removes it.
    Link(Edit<String, HostSide>),
    Iface(Edit<u32, Iface>),
    DnsClient(Edit<u32, DnsClient>),
    Netns(Edit<u64, NetnsValue>),
    /// Reserves these gateway pools, and no others.
    Reserve(BTreeSet<Ipv4Network>),
}

impl Action {
    pub fn is_removal(&self) -> bool {
        match self {
            Self::Link(edit) => edit.is_removal(),
            Self::Iface(edit) => edit.is_removal(),
            Self::DnsClient(edit) => edit.is_removal(),
            Self::Netns(edit) => edit.is_removal(),
            Self::Reserve(_) => false,
        }
    }
}

impl fmt::Display for Action {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Link(edit) => write!(f, "host side {edit}"),
            Self::Iface(edit) => write!(f, "iface {edit}"),
            Self::DnsClient(edit) => write!(f, "asker {edit}"),
            Self::Netns(edit) => write!(f, "netns {edit}"),
            Self::Reserve(pools) => {
                let pools: Vec<String> = pools.iter().map(ToString::to_string).collect();
                write!(f, "reserve {}", pools.join(", "))
            }
        }
    }
}

/// Returns the changes that turn `observed` into `desired`. Map entries come first, so that a
/// program finds the entry of its device.
pub fn plan(desired: &State, observed: &State) -> Vec<Action> {
    let ifaces = Edit::between(&desired.ifaces, &observed.ifaces).map(Action::Iface);
    let dns_clients =
        Edit::between(&desired.dns_clients, &observed.dns_clients).map(Action::DnsClient);
    let links = Edit::between(&desired.links, &observed.links).map(Action::Link);
    let netns = Edit::between(&desired.netns, &observed.netns).map(Action::Netns);
    let reserve = (desired.reservations != observed.reservations)
        .then(|| Action::Reserve(desired.reservations.clone()));
    ifaces.chain(dns_clients).chain(links).chain(netns).chain(reserve).collect()
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;

    use expect_test::expect;
    use swarmnet_ebpf::abi::VMAC;

    use super::*;
    use crate::dataplane::sandbox::GatewayRoute;

    fn side(variant: u8) -> HostSide {
        let addr = Ipv4Addr::new(172, 31, 240, 1);
        let reach =
            GatewayRoute { addr, source: None, mac: [2, 66, 172, 31, 240, 1], has_address: false };
        HostSide {
            ifindex: 7,
            gateway: true,
            up: variant != 1,
            mac: VMAC,
            program: true,
            reach: (variant != 2).then_some(reach),
        }
    }

    fn states() -> Vec<State> {
        let mut states = vec![State::default()];
        for variant in 0..3 {
            let mut state = State::default();
            state.links.insert("swg00000001".to_owned(), side(variant));
            state
                .ifaces
                .insert(7, Iface { endpoint_index: u32::from(variant), ..Iface::default() });
            state
                .dns_clients
                .insert(variant.into(), DnsClient { ifindex: 7, ..DnsClient::default() });
            state.netns.insert(9, NetnsValue { n: u32::from(variant), ..NetnsValue::default() });
            state.reservations.insert(Ipv4Network::new([10, variant, 0, 0].into(), 20).unwrap());
            states.push(state);
        }
        states
    }

    #[test]
    fn both_laws_hold_for_every_pair() {
        for desired in states() {
            assert!(plan(&desired, &desired).is_empty());
            for observed in states() {
                let mut state = observed.clone();
                for action in plan(&desired, &observed) {
                    match action {
                        Action::Link(edit) => edit.fold(&mut state.links),
                        Action::Iface(edit) => edit.fold(&mut state.ifaces),
                        Action::DnsClient(edit) => edit.fold(&mut state.dns_clients),
                        Action::Netns(edit) => edit.fold(&mut state.netns),
                        Action::Reserve(pools) => state.reservations = pools,
                    }
                }
                assert_eq!(state, desired);
            }
        }
    }

    #[test]
    fn a_device_without_its_route_is_repaired_in_place() {
        let states = states();
        let text: Vec<_> =
            plan(&states[1], &states[3]).iter().take(4).map(ToString::to_string).collect();
        expect![[r#"
            iface set 7 0.0.0.0 outside overlays
            asker set 0 0.0.0.0 ifindex=7
            asker remove 2
            host side set swg00000001 gateway ifindex=7 up to 172.31.240.1"#]]
        .assert_eq(&text.join("\n"));
    }
}
