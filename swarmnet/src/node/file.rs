//! `node.json`: addresses and Raft id of this node, stored beside the certificate.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::sync::{Mutex, PoisonError};

use serde::{Deserialize, Serialize};
use swarmnet_proto::transport::OwnManager;

use super::advertise::{Interface, NodeAddresses};
use super::interfaces::{self, source_towards};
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
}

/// Address with its device.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct DeviceAddress {
    pub(crate) addr: Ipv4Addr,
    pub(crate) device: String,
    /// Further addresses of the device, for example from keepalived, which move between hosts.
    #[serde(default)]
    pub(crate) beside: Vec<Ipv4Addr>,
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
        let mut file = Self { listen, advertise, managers, raft_id: None, place: None, data_path };
        file.place = file.own_addr().and_then(|addr| place_of(addr, interfaces));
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

    /// Returns the file for a new address of the host, for example from DHCP. `None` if the old
    /// address still exists, or if the device has no new address or several.
    pub(crate) fn moved(&self, interfaces: &[Interface]) -> Option<Self> {
        let old = self.place.as_ref()?;
        if place_of(old.addr.into(), interfaces).is_some() {
            return None;
        }
        let device = interfaces.iter().find(|interface| interface.name == old.device)?;
        let new: Vec<_> = device.addrs.iter().filter(|addr| !old.beside.contains(addr)).collect();
        let [new] = new.as_slice() else { return None };
        let new = IpAddr::V4(**new);
        let renamed = |addr: SocketAddr| match addr.ip() == old.addr {
            true => SocketAddr::new(new, addr.port()),
            false => addr,
        };
        let managers = self.managers.iter().map(|manager| match manager.parse() {
            Ok(addr) => renamed(addr).to_string(),
            // A host name resolves to the new address by itself.
            Err(_) => manager.clone(),
        });
        Some(Self {
            listen: renamed(self.listen),
            advertise: self.advertise.map(renamed),
            managers: managers.collect(),
            raft_id: self.raft_id,
            place: place_of(new, interfaces),
            data_path: self.data_path.map(|addr| if addr == old.addr { new } else { addr }),
        })
    }

    /// Returns this node's address: the chosen address, else the local address of the route to a
    /// manager.
    pub(crate) fn own_addr(&self) -> Option<IpAddr> {
        let chosen = self.advertise.map(|addr| addr.ip());
        chosen.or_else(|| self.managers.iter().find_map(|addr| source_towards(addr)))
    }

    /// Returns the address at which other managers reach a manager on this node.
    pub(crate) fn own_control_addr(&self) -> Option<SocketAddr> {
        let seen = || Some(SocketAddr::new(self.own_addr()?, self.listen.port()));
        self.advertise.or_else(seen)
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
        self.moved(&interfaces::list().ok()?)
    }

    /// Stores the device with this node's address, and the device's further addresses.
    pub(crate) fn refresh_addresses(&mut self, state_dir: &Path) {
        // A stored file may name no device.
        let addr = self.place.as_ref().map(|place| place.addr.into()).or_else(|| self.own_addr());
        let (Some(addr), Ok(interfaces)) = (addr, interfaces::list()) else { return };
        let now = place_of(addr, &interfaces);
        if now.is_none() || now == self.place {
            return;
        }
        if let Err(error) = self.change(state_dir, |file| file.place.clone_from(&now)) {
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

/// Returns the device of an address. IPv6 addresses are not followed: a device has many.
fn place_of(addr: IpAddr, interfaces: &[Interface]) -> Option<DeviceAddress> {
    let IpAddr::V4(addr) = addr else { return None };
    let device = interfaces.iter().find(|interface| interface.addrs.contains(&addr))?;
    let beside = device.addrs.iter().copied().filter(|other| *other != addr).collect();
    Some(DeviceAddress { addr, device: device.name.clone(), beside })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn interface(name: &str, addrs: &[[u8; 4]]) -> Interface {
        Interface {
            name: name.to_owned(),
            addrs: addrs.iter().copied().map(Ipv4Addr::from).collect(),
            addrs6: Vec::new(),
        }
    }

    #[test]
    fn a_node_follows_the_address_of_its_device() {
        let (old, new) = ([10, 20, 20, 100], [10, 20, 20, 101]);
        let addresses = NodeAddresses {
            listen: (Ipv4Addr::UNSPECIFIED.into(), 2377),
            advertise: Some((old.into(), 2377)),
            data_path: Some(old.into()),
        };
        let other = interface("eth0", &[[10, 0, 2, 15]]);
        let before = [other.clone(), interface("eth1", &[old])];
        let managers = vec!["10.20.20.100:2377".to_owned(), "10.20.20.110:2377".to_owned()];
        let file = NodeFile::new(&addresses, managers, &before);
        assert_eq!(file.moved(&before), None);
        assert_eq!(
            file.moved(std::slice::from_ref(&other)),
            None,
            "the new address may come later"
        );
        let several = [other.clone(), interface("eth1", &[new, [192, 0, 2, 1]])];
        assert_eq!(file.moved(&several), None, "which one is not for us to guess");
        let shared = [192, 0, 2, 1];
        let beside = [other.clone(), interface("eth1", &[old, shared])];
        let file = NodeFile::new(&addresses, file.managers, &beside);
        let left = [other.clone(), interface("eth1", &[shared])];
        assert_eq!(file.moved(&left), None, "the shared address was there before");
        assert!(file.moved(&[other.clone(), interface("eth1", &[shared, new])]).is_some());
        let after = [other, interface("eth1", &[new])];
        let moved = file.moved(&after).unwrap();
        assert_eq!(moved.own_control_addr(), Some("10.20.20.101:2377".parse().unwrap()));
        assert_eq!(moved.managers, ["10.20.20.101:2377", "10.20.20.110:2377"]);
        assert_eq!(moved.data_path, Some(new.into()));
        assert_eq!(moved.moved(&after), None);
    }

    #[test]
    fn a_place_of_an_early_version_is_read() {
        let dir = tempfile::tempdir().unwrap();
        let text = r#"{"listen": "0.0.0.0:2377", "advertise": null, "managers": [], "raft_id": 1,
            "place": {"addr": "10.0.0.1", "device": "eth0"}}"#;
        files::write(&NodeFile::path(dir.path()), PRIVATE, text).unwrap();
        let place = NodeFile::load(dir.path()).unwrap().unwrap().place.unwrap();
        assert_eq!((place.device.as_str(), place.beside.len()), ("eth0", 0));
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
