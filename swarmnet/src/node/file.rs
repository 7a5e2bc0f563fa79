//! `node.json`: addresses and Raft id of this node, stored beside the certificate.

use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::sync::{Mutex, PoisonError};

use serde::{Deserialize, Serialize};
use swarmnet_model::{Clock, Timestamp};
use swarmnet_proto::transport::OwnManager;

use super::advertise::{Interface, NodeAddresses};
use super::device_address::DeviceAddress;
use super::interfaces::{self, source_towards};
use crate::clock::SystemClock;
use crate::files::{self, PRIVATE, StateError};

/// Held from reading the file until writing it back.
static WRITING: Mutex<()> = Mutex::new(());

/// Content of the file.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct NodeFile {
    /// Listen address of a manager on this node.
    pub(crate) listen: SocketAddr,
    /// Address that the user has chosen for this node; `None` for the address that the managers
    /// see.
    pub(crate) advertise: Option<SocketAddr>,
    /// `host:port` of the managers from the latest session; after a join, the answering manager
    /// first.
    pub(crate) managers: Vec<String>,
    /// Raft id of a manager; `None` on workers, and until the leader has assigned an id.
    pub(crate) raft_id: Option<u64>,
    /// Device with this node's address; `None` if no device had the address.
    pub(crate) place: Option<DeviceAddress>,
    /// Address for VXLAN packets to this node; `None`: the node's address.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) data_path: Option<IpAddr>,
    /// Device with the address in `data_path`; `None` if no device had the address.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) data_place: Option<DeviceAddress>,
}

/// True if the state directory is that of a node in a swarm.
pub(crate) fn has_membership(state_dir: &Path) -> bool {
    NodeFile::path(state_dir).exists()
}

impl NodeFile {
    pub(crate) fn new(
        addresses: &NodeAddresses,
        managers: Vec<String>,
        interfaces: &[Interface],
    ) -> Self {
        let (addr, port) = addresses.listen;
        let advertise = addresses.advertise.map(|(addr, port)| SocketAddr::new(addr, port));
        let listen = SocketAddr::new(addr, port);
        let data_path = addresses.data_path;
        let mut file = Self {
            listen,
            advertise,
            managers,
            raft_id: None,
            place: None,
            data_path,
            data_place: None,
        };
        file.observe(interfaces, SystemClock.now());
        file
    }

    /// Returns the file of the only manager of a new or restored swarm, and its advertise address.
    ///
    /// # Errors
    /// Error of the kernel when listing interfaces.
    pub(crate) fn of_only_manager(
        addresses: &NodeAddresses,
        raft_id: u64,
    ) -> std::io::Result<(Self, SocketAddr)> {
        let (addr, port) = addresses.advertise.unwrap_or(addresses.listen);
        let advertise = SocketAddr::new(addr, port);
        let file = Self::new(addresses, vec![advertise.to_string()], &interfaces::list()?);
        Ok((Self { raft_id: Some(raft_id), ..file }, advertise))
    }

    /// Returns the addresses of this node that the host has or has had.
    pub(crate) fn places(&self) -> impl Iterator<Item = &DeviceAddress> {
        self.place.iter().chain(&self.data_place)
    }

    /// Returns the node's address if it is gone although other nodes rely on it. A worker without
    /// an advertise address has whichever address the managers see.
    pub(crate) fn lost_place(&self, interfaces: &[Interface]) -> Option<&DeviceAddress> {
        let place = self.place.as_ref()?;
        // A place without the other devices may name an address that the manager has long left.
        let is_announced = self.raft_id.is_some() && place.knows_all_devices();
        ((self.advertise.is_some() || is_announced) && place.is_gone(interfaces)).then_some(place)
    }

    /// Returns the file for new addresses of the host; `None` if no address has a successor.
    fn moved(&self, interfaces: &[Interface], now: Timestamp) -> Option<Self> {
        let mut moved = self.clone();
        for place in self.places() {
            if let Some(new) = place.successor(interfaces, now) {
                moved.replace(place.addr, new, interfaces);
            }
        }
        // If two addresses are gone, the first new one may be meant for either.
        let count = |file: &Self| BTreeSet::from_iter(file.places().map(|place| place.addr)).len();
        (moved != *self && count(&moved) == count(self)).then_some(moved)
    }

    /// Replaces an address wherever the file has it.
    pub(crate) fn replace(&mut self, old: Ipv4Addr, new: Ipv4Addr, interfaces: &[Interface]) {
        let renamed = |addr: IpAddr| if addr == old { IpAddr::V4(new) } else { addr };
        let with_port = |addr: SocketAddr| SocketAddr::new(renamed(addr.ip()), addr.port());
        self.listen = with_port(self.listen);
        self.advertise = self.advertise.map(with_port);
        self.data_path = self.data_path.map(renamed);
        for manager in &mut self.managers {
            // A host name resolves to the new address by itself.
            if let Ok(addr) = manager.parse() {
                *manager = with_port(addr).to_string();
            }
        }
        for place in [&mut self.place, &mut self.data_place] {
            if let Some(earlier) = place.take_if(|place| place.addr == old) {
                *place = earlier.moved_to(new, interfaces);
            }
        }
    }

    /// Returns this node's address: the chosen address, else the local address of the route to a
    /// manager.
    pub(crate) fn own_addr(&self) -> Option<IpAddr> {
        let chosen = self.advertise.map(|addr| addr.ip());
        chosen.or_else(|| self.managers.iter().find_map(|addr| source_towards(addr)))
    }

    /// Returns the address at which other managers reach a manager on this node.
    pub(crate) fn own_control_addr(&self) -> Option<SocketAddr> {
        self.advertise.or_else(|| {
            // While the address is late at boot, the route to the managers may use another device.
            let lost = self.lost_place(&interfaces::list().unwrap_or_default());
            let addr = lost.map(|place| IpAddr::V4(place.addr)).or_else(|| self.own_addr())?;
            Some(SocketAddr::new(addr, self.listen.port()))
        })
    }

    /// Returns the manager on this node if no device of the host has the advertise address (elastic
    /// addresses, 1:1 NAT).
    pub(crate) fn translated_manager(&self) -> Option<OwnManager> {
        let advertised = self.advertise?.to_string();
        let held = source_towards(&advertised) == self.advertise.map(|addr| addr.ip());
        let mut listening = self.listen;
        match listening.ip() {
            IpAddr::V4(Ipv4Addr::UNSPECIFIED) => listening.set_ip(Ipv4Addr::LOCALHOST.into()),
            IpAddr::V6(Ipv6Addr::UNSPECIFIED) => listening.set_ip(Ipv6Addr::LOCALHOST.into()),
            IpAddr::V4(_) | IpAddr::V6(_) => {}
        }
        (!held).then_some(OwnManager { advertised, listening })
    }

    /// Returns the address of a manager's socket. The docker CLI's default, 0.0.0.0, stands for all
    /// addresses of a node with IPv6, too.
    pub(crate) fn listening(&self) -> SocketAddr {
        let is_ipv6 = self.own_addr().is_some_and(|addr| addr.is_ipv6());
        match is_ipv6 && self.listen.ip().is_unspecified() {
            true => (Ipv6Addr::UNSPECIFIED, self.listen.port()).into(),
            false => self.listen,
        }
    }

    /// Calls [`Self::moved`] with the host's current addresses.
    pub(crate) fn moved_here(&self) -> Option<Self> {
        self.moved(&interfaces::list().ok()?, SystemClock.now())
    }

    /// Records the devices with this node's addresses, and the host's further addresses.
    fn observe(&mut self, interfaces: &[Interface], now: Timestamp) {
        let find = |addr: Option<IpAddr>| DeviceAddress::find(addr?, interfaces);
        self.place = self.place.take().or_else(|| find(self.own_addr()));
        self.data_place = self.data_place.take().or_else(|| find(self.data_path));
        for place in self.place.iter_mut().chain(&mut self.data_place) {
            place.observe(interfaces, now);
        }
    }

    /// Calls [`Self::observe`] with the host's current addresses, and stores a change.
    pub(crate) fn refresh_addresses(&mut self, state_dir: &Path) {
        let Ok(interfaces) = interfaces::list() else { return };
        let now = SystemClock.now();
        let mut observed = self.clone();
        observed.observe(&interfaces, now);
        if observed == *self {
            return;
        }
        if let Err(error) = self.change(state_dir, |file| file.observe(&interfaces, now)) {
            tracing::warn!(
                %error,
                "cannot store this host's additional addresses; a later change of its address may \
                 not be recognized"
            );
        }
    }

    /// Adopts a new address of the host, in memory and on disk.
    pub(crate) fn follow(&mut self, state_dir: &Path) {
        let Some(moved) = self.moved_here() else { return };
        tracing::info!(addr = ?moved.own_addr(), "this host's address changed: updating the node");
        *self = moved;
        if let Err(error) = self.save(state_dir) {
            tracing::warn!(
                %error,
                "cannot store the new address; it will be detected again at the next start"
            );
        }
    }

    fn path(state_dir: &Path) -> PathBuf {
        state_dir.join("node.json")
    }

    /// Reads the file; `None` outside a swarm.
    ///
    /// # Errors
    /// `Damaged`.
    pub(crate) fn load(state_dir: &Path) -> Result<Option<Self>, StateError> {
        files::read_json(&Self::path(state_dir))
    }

    pub(crate) fn save(&self, state_dir: &Path) -> Result<(), StateError> {
        let text = serde_json::to_string_pretty(self).expect("addresses are texts");
        files::write(&Self::path(state_dir), PRIVATE, &text)
    }

    /// Applies a change in memory and on disk, and keeps changes of other tasks: the list of
    /// managers and the Raft id are updated by different tasks, at the same time during a
    /// promotion.
    pub(crate) fn change(
        &mut self,
        state_dir: &Path,
        change: impl Fn(&mut Self),
    ) -> Result<(), StateError> {
        let _turn = WRITING.lock().unwrap_or_else(PoisonError::into_inner);
        change(self);
        let mut stored = Self::load(state_dir)?.unwrap_or_else(|| self.clone());
        change(&mut stored);
        stored.save(state_dir)
    }

    pub(crate) fn remove(state_dir: &Path) -> Result<(), StateError> {
        files::remove(&Self::path(state_dir))
    }
}

#[cfg(test)]
mod tests {
    use super::super::advertise::host;
    use super::*;

    const NOW: Timestamp = Timestamp(1);

    /// Returns the file of a manager at 10.20.20.100.
    fn file_on(interfaces: &str, data_path: [u8; 4]) -> NodeFile {
        let addresses = NodeAddresses {
            listen: (Ipv4Addr::UNSPECIFIED.into(), 2377),
            advertise: Some(([10, 20, 20, 100].into(), 2377)),
            data_path: Some(data_path.into()),
        };
        let managers = vec!["10.20.20.100:2377".to_owned(), "10.20.20.110:2377".to_owned()];
        NodeFile::new(&addresses, managers, &host(interfaces))
    }

    #[test]
    fn a_node_follows_the_address_of_its_device() {
        let before = "eth0=10.0.2.15/24 eth1=10.20.20.100/24";
        let file = file_on(before, [10, 20, 20, 100]);
        assert_eq!(file.moved(&host(before), NOW), None);
        assert_eq!(file.moved(&host("eth0=10.0.2.15/24"), NOW), None, "the address may come later");
        let after = host("eth0=10.0.2.15/24 eth1=10.20.20.101/24");
        let moved = file.moved(&after, NOW).unwrap();
        assert_eq!(moved.own_control_addr(), Some("10.20.20.101:2377".parse().unwrap()));
        assert_eq!(moved.managers, ["10.20.20.101:2377", "10.20.20.110:2377"]);
        assert_eq!(moved.data_path, Some([10, 20, 20, 101].into()));
        assert_eq!(moved.moved(&after, NOW), None);
    }

    #[test]
    fn the_data_path_address_is_followed_by_itself() {
        let before = "eth0=10.20.20.100/24 eth1=10.77.0.1/24";
        let mut file = file_on(before, [10, 77, 0, 1]);
        file.observe(&host(&format!("{before},10.77.0.2/24")), NOW);
        for device in ["eth1", "br9"] {
            let after = host(&format!("eth0=10.20.20.100/24 {device}=10.77.0.2/24"));
            let moved = file.moved(&after, NOW).unwrap();
            assert_eq!(moved.advertise, file.advertise);
            assert_eq!(moved.data_path, Some([10, 77, 0, 2].into()));
        }
    }

    #[test]
    fn one_new_address_does_not_replace_two() {
        let file = file_on("eth0=10.20.20.100/24,10.77.0.1/24", [10, 77, 0, 1]);
        assert_eq!(file.moved(&host("eth0=10.77.0.2/24"), NOW), None);
    }

    #[test]
    fn a_node_behind_nat_keeps_its_addresses() {
        let file = file_on("eth0=192.168.1.5/24", [203, 0, 113, 7]);
        assert_eq!(file.moved(&host("eth0=192.168.1.6/24"), NOW), None);
    }

    #[test]
    fn a_manager_without_an_advertise_address_keeps_a_late_address() {
        let late = Ipv4Addr::new(192, 0, 2, 77);
        let file = NodeFile {
            advertise: None,
            managers: vec!["127.0.0.1:2377".to_owned()],
            raft_id: Some(2),
            place: DeviceAddress::find(late.into(), &host("eth0=192.0.2.77/24")),
            ..file_on("", [203, 0, 113, 7])
        };
        assert_eq!(file.own_control_addr(), Some((late, 2377).into()));
    }

    #[test]
    fn a_place_of_an_early_version_is_read() {
        let dir = tempfile::tempdir().unwrap();
        let text = r#"{"listen": "0.0.0.0:2377", "advertise": null, "managers": [], "raft_id": 1,
            "place": {"addr": "10.0.0.1", "device": "eth0"}}"#;
        files::write(&NodeFile::path(dir.path()), PRIVATE, text).unwrap();
        let place = NodeFile::load(dir.path()).unwrap().unwrap().place.unwrap();
        assert_eq!((place.device.as_str(), place.knows_all_devices()), ("eth0", false));
    }

    #[test]
    fn concurrent_changes_are_all_persisted() {
        let dir = tempfile::tempdir().unwrap();
        let addresses = NodeAddresses {
            listen: (Ipv4Addr::UNSPECIFIED.into(), 2377),
            advertise: None,
            data_path: None,
        };
        let file = NodeFile::new(&addresses, vec![], &[]);
        file.save(dir.path()).unwrap();
        for round in 1..100 {
            let (mut one, mut other) = (file.clone(), file.clone());
            std::thread::scope(|scope| {
                scope.spawn(|| one.change(dir.path(), |f| f.raft_id = Some(round)).unwrap());
                let managers = vec![format!("10.20.20.100:{round}")];
                other.change(dir.path(), |f| f.managers.clone_from(&managers)).unwrap();
            });
            let stored = NodeFile::load(dir.path()).unwrap().unwrap();
            let expected = vec![format!("10.20.20.100:{round}")];
            assert_eq!((stored.raft_id, stored.managers), (Some(round), expected));
        }
    }

    #[test]
    fn a_manager_is_reached_locally_if_no_device_holds_its_address() {
        let translated = |addr: [u8; 4]| {
            let advertise = Some((addr.into(), 2377));
            let addresses = NodeAddresses {
                listen: (Ipv4Addr::UNSPECIFIED.into(), 2378),
                advertise,
                data_path: None,
            };
            NodeFile::new(&addresses, vec![], &[]).translated_manager()
        };
        let listening = "127.0.0.1:2378".parse().unwrap();
        let advertised = "203.0.113.7:2377".to_owned();
        assert_eq!(translated([203, 0, 113, 7]), Some(OwnManager { advertised, listening }));
        assert_eq!(translated([127, 0, 0, 1]), None);
    }

    #[test]
    fn the_file_survives_and_damage_is_named() {
        let dir = tempfile::tempdir().unwrap();
        assert_eq!(NodeFile::load(dir.path()).unwrap(), None);
        let addresses = NodeAddresses {
            listen: (Ipv4Addr::UNSPECIFIED.into(), 2377),
            advertise: None,
            data_path: None,
        };
        let file = NodeFile::new(&addresses, vec!["10.20.20.100:2377".into()], &[]);
        file.save(dir.path()).unwrap();
        assert_eq!(NodeFile::load(dir.path()).unwrap(), Some(file));
        files::write(&NodeFile::path(dir.path()), PRIVATE, "{").unwrap();
        let error = NodeFile::load(dir.path()).unwrap_err().to_string();
        assert!(error.contains("node.json is damaged"), "{error}");
    }
}
