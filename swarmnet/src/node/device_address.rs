//! Pure: remembers the host's addresses around an address of the node, and decides which one
//! replaces it when it is gone.
//!
//! An address is also gone while it is late at boot, or while its link is down. The node must then
//! not move to the address of a VPN, of another network or of keepalived, because it would stay
//! there. So only a new address can replace the old one.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr};
use std::time::Duration;

use ipnetwork::Ipv4Network;
use serde::{Deserialize, Serialize};
use swarmnet_agent::netlink::link::{is_engine_bridge, is_own_device};
use swarmnet_model::Timestamp;
use swarmnet_model::node::host_network::is_public;

use super::advertise::Interface;

/// Time for which an added address counts as new: over SSH, one adds the new address and tries it
/// before removing the old one.
const OVERLAP_MAX: Duration = Duration::from_secs(15 * 60);
/// Prefix length of an address without a subnet, which is the default of keepalived.
const HOST_PREFIX: u8 = 32;

/// Address of the node with its device.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct DeviceAddress {
    pub(crate) addr: Ipv4Addr,
    pub(crate) device: String,
    /// All addresses that the host has ever had beside this one. None is forgotten, because a VPN
    /// or keepalived may stop before the daemon does.
    #[serde(default)]
    beside: BTreeSet<Ipv4Addr>,
    /// First appearance of the addresses in `beside` that came later than this one. `None` in a
    /// file whose `beside` lacks the addresses of other devices.
    #[serde(default)]
    added: Option<BTreeMap<Ipv4Addr, Timestamp>>,
}

impl DeviceAddress {
    /// Finds an address on the host. IPv6 addresses are not followed: a device has many.
    pub(crate) fn find(addr: IpAddr, interfaces: &[Interface]) -> Option<Self> {
        let IpAddr::V4(addr) = addr else { return None };
        let device = interfaces.iter().find(|interface| interface.has(addr))?.name.clone();
        let all = host_addresses(interfaces).map(|(_, network)| network.ip());
        let beside = all.filter(|other| *other != addr).collect();
        Some(Self { addr, device, beside, added: Some(BTreeMap::new()) })
    }

    pub(crate) fn is_gone(&self, interfaces: &[Interface]) -> bool {
        !interfaces.iter().any(|interface| interface.has(self.addr))
    }

    /// True if the addresses of all devices are recorded.
    pub(crate) fn knows_all_devices(&self) -> bool {
        self.added.is_some()
    }

    /// Records the current device and the addresses beside this one, unless it is gone.
    pub(crate) fn observe(&mut self, interfaces: &[Interface], now: Timestamp) {
        let Some(current) = Self::find(self.addr.into(), interfaces) else { return };
        match &mut self.added {
            Some(added) => {
                added.extend(current.beside.difference(&self.beside).map(|addr| (*addr, now)));
            }
            None => self.added = current.added,
        }
        self.device = current.device;
        self.beside.extend(current.beside);
    }

    /// Returns the address that replaces this one; `None` if this one still exists, or if no address
    /// or several qualify.
    pub(crate) fn successor(&self, interfaces: &[Interface], now: Timestamp) -> Option<Ipv4Addr> {
        if !self.is_gone(interfaces) {
            return None;
        }
        let (direct, others): (Vec<_>, Vec<_>) =
            host_addresses(interfaces).partition(|(device, network)| {
                *device == self.device && !self.beside.contains(&network.ip())
            });
        let mut candidates = direct;
        if candidates.is_empty() {
            let qualifies = |(device, network): &(&str, Ipv4Network)| {
                self.is_new(*network, now) && self.is_related(device, *network)
            };
            candidates.extend(others.into_iter().filter(qualifies));
        }
        let [(_, only)] = candidates.as_slice() else { return None };
        Some(only.ip())
    }

    /// True if the host has never had the address beside this one, or only for a short time.
    fn is_new(&self, network: Ipv4Network, now: Timestamp) -> bool {
        let Some(added) = &self.added else { return false };
        let is_recent =
            added.get(&network.ip()).is_some_and(|time| time.distance(now) < OVERLAP_MAX);
        !self.beside.contains(&network.ip()) || (is_recent && network.prefix() < HOST_PREFIX)
    }

    /// True if the address probably serves the same network as this one.
    fn is_related(&self, device: &str, network: Ipv4Network) -> bool {
        let exposes_node = is_public(network.ip().into()) && !is_public(self.addr.into());
        !exposes_node && (device == self.device || network.contains(self.addr))
    }

    /// Returns the record of the address that replaces this one; `None` if the host lacks it.
    pub(crate) fn moved_to(self, new: Ipv4Addr, interfaces: &[Interface]) -> Option<Self> {
        let mut moved = Self::find(new.into(), interfaces)?;
        moved.beside.extend(self.beside.into_iter().filter(|addr| *addr != new));
        Some(moved)
    }

    /// Returns the addresses among which a user can choose, with their devices, the likeliest first.
    pub(crate) fn candidates<'a>(
        &self,
        interfaces: &'a [Interface],
    ) -> Vec<(&'a str, Ipv4Network)> {
        let mut all = Vec::from_iter(host_addresses(interfaces));
        all.sort_by_key(|(_, network)| {
            let addr = network.ip();
            (!network.contains(self.addr), is_public(addr.into()), self.beside.contains(&addr))
        });
        all
    }
}

/// Returns the addresses with their devices, without those that only containers reach.
fn host_addresses(interfaces: &[Interface]) -> impl Iterator<Item = (&str, Ipv4Network)> {
    interfaces
        .iter()
        .filter(|interface| !is_engine_bridge(&interface.name) && !is_own_device(&interface.name))
        .flat_map(|interface| {
            interface.addrs.iter().map(move |network| (interface.name.as_str(), *network))
        })
}

#[cfg(test)]
mod tests {
    use super::super::advertise::host;
    use super::*;

    const OLD: Ipv4Addr = Ipv4Addr::new(10, 20, 20, 100);
    const NEW: Option<Ipv4Addr> = Some(Ipv4Addr::new(10, 20, 20, 101));
    const START: Timestamp = Timestamp(1);
    const ALONE: &str = "eth0=10.20.20.100/24";
    const WITH_VPN: &str = "eth0=10.20.20.100/24 wg0=10.8.0.2/24";

    /// Returns the record of a node that has seen these states of its host, as read from its file.
    fn record(states: &[&str]) -> DeviceAddress {
        let mut record = DeviceAddress::find(OLD.into(), &host(states[0])).unwrap();
        for state in states {
            record.observe(&host(state), START);
        }
        serde_json::from_str(&serde_json::to_string(&record).unwrap()).unwrap()
    }

    fn successor(states: &[&str]) -> Option<Ipv4Addr> {
        record(states).successor(&host(states.last().unwrap()), START)
    }

    #[test]
    fn an_address_that_was_added_first_is_followed_for_a_while() {
        let both = "eth0=10.20.20.100/24,10.20.20.101/24";
        let after = "eth0=10.20.20.101/24";
        assert_eq!(successor(&[ALONE, both]), None);
        assert_eq!(successor(&[ALONE, both, after]), NEW);
        assert_eq!(successor(&[both, after]), None, "it has always been there");
        let late = START.plus(OVERLAP_MAX);
        assert_eq!(record(&[ALONE, both]).successor(&host(after), late), None);
    }

    #[test]
    fn an_address_on_another_device_is_followed() {
        assert_eq!(successor(&[WITH_VPN, "wg0=10.8.0.2/24 br9=10.20.20.101/24"]), NEW);
        let both = "eth0=10.20.20.100/24 br9=10.20.20.101/24";
        assert_eq!(successor(&[ALONE, both, "br9=10.20.20.101/24"]), NEW);
        let renamed = "ens18=192.168.1.5/24 docker0=172.17.0.1/16";
        assert_eq!(successor(&[ALONE, renamed]), None, "it may be a new network");
    }

    #[test]
    fn a_late_address_is_not_replaced() {
        let floating = "eth0=10.20.20.100/24,10.20.20.200/24";
        for states in [
            &[WITH_VPN, "wg0=10.8.0.2/24"][..],
            &[WITH_VPN, "wg0=10.8.0.3/24"],
            &[WITH_VPN, ALONE, "wg0=10.8.0.2/24"],
            &[ALONE, WITH_VPN, "wg0=10.8.0.2/24"],
            &[floating, ALONE, "eth0=10.20.20.200/24"],
            &[ALONE, "eth0=10.20.20.100/24,10.20.20.200/32", "eth0=10.20.20.200/32"],
            &["eth0=10.20.20.100/24 eth1=10.20.20.7/24", "eth1=10.20.20.7/24"],
            &[ALONE, "docker0=172.17.0.1/16 br-0123456789ab=172.18.0.1/16"],
        ] {
            assert_eq!(successor(states), None, "{states:?}");
        }
    }

    #[test]
    fn a_public_address_must_replace_a_private_one_directly() {
        let public = "eth0=203.0.113.7/24";
        assert_eq!(successor(&[ALONE, public]), Some([203, 0, 113, 7].into()));
        assert_eq!(successor(&[ALONE, "eth0=10.20.20.100/24,203.0.113.7/24", public]), None);
        assert_eq!(successor(&[ALONE, "eth1=203.0.113.7/24"]), None);
    }

    #[test]
    fn several_new_addresses_are_left_to_the_user() {
        assert_eq!(successor(&[ALONE, "eth0=10.20.20.101/24,192.0.2.1/24"]), None);
        assert_eq!(successor(&[ALONE, "br9=10.20.20.101/24,10.20.20.102/24"]), None);
    }

    #[test]
    fn a_record_without_the_other_devices_follows_only_its_own_device() {
        let text = r#"{"addr": "10.20.20.100", "device": "eth0", "beside": ["10.20.20.200"]}"#;
        let mut record: DeviceAddress = serde_json::from_str(text).unwrap();
        let second = host("eth1=10.20.20.7/24");
        assert_eq!(record.successor(&second, START), None);
        assert_eq!(record.successor(&host("eth0=10.20.20.200/24,10.20.20.101/24"), START), NEW);
        record.observe(&host("eth0=10.20.20.100/24 eth1=10.20.20.7/24"), START);
        assert_eq!(record.successor(&second, START), None, "it may have always been there");
        assert_eq!(record.successor(&host("br9=10.20.20.101/24"), START), NEW);
    }
}
