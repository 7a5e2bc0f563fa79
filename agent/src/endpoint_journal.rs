//! Journal of the engine's plugin calls on disk: networks, endpoints, reserved gateway addresses.
//!
//! The engine does not repeat its calls after a restart of the daemon, so the journal is written
//! before the answer. Networks and endpoints are keyed by the engine's ids, reservations by task.
//!
//! ```text
//!   agent/plugin.json     the journal; a power cut may take its newest versions, or all of it
//!   agent/networks.json   its networks, synced: the engine still has them then. All else ends with the boot
//! ```

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::{IpAddr, Ipv4Addr};
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};

use arc_swap::ArcSwap;
use ipnetwork::Ipv4Network;
use serde::{Deserialize, Serialize};
use swarmnet_ebpf::abi::{DNAT_ADDR, task_mac};
use swarmnet_model::defaults::GATEWAY_POOL;
use swarmnet_model::labels::egress_source::EgressSource;
use swarmnet_model::{NetworkId, TaskId};

use crate::netlink::link::Mac;
use crate::replace_file::{replace_synced, replace_unsynced};

/// Name of the journal's file below the agent's state directory.
pub(crate) const JOURNAL: &str = "plugin.json";
const NETWORKS: &str = "networks.json";

/// Highest index of an endpoint: the last index of map `lflags`.
const ENDPOINT_INDEX_MAX: u32 = 8_191;

/// Kind of a network that the plugin serves.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum NetworkKind {
    Overlay(NetworkId),
    /// Network for the tasks' way to the outside, and for clients of published ports.
    Gateway,
}

/// Interface of a task, as the engine asked for it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Endpoint {
    pub network: NetworkKind,
    pub task: TaskId,
    /// Address with the prefix length of the subnet; /32 for a gateway.
    pub address: Ipv4Network,
    /// VNI of the overlay; 0 for a gateway.
    pub vni: u32,
    pub internal: bool,
    pub mac: Mac,
    pub mtu: u32,
    /// Index by which the maps and the resolver know the endpoint; unique among the existing
    /// endpoints.
    #[serde(rename = "lidx")]
    pub endpoint_index: u32,
    /// Sandbox that the endpoint is joined to; `None` before Join and after Leave.
    pub sandbox: Option<PathBuf>,
    /// Length of the prefix by which the sandbox reaches the resolver over this endpoint. It is set
    /// at Join; `None` for a gateway.
    #[serde(default)]
    pub resolver_prefix: Option<u8>,
    /// Name servers that the user of a standalone container has set; those of a task are in its spec.
    #[serde(default)]
    pub upstreams: Vec<IpAddr>,
    /// True for a container with NET_ADMIN. A stored journal may lack this for a task.
    #[serde(default)]
    pub has_net_admin: bool,
    /// True on an encrypted network, and for the gateway of a task whose ports are encrypted.
    #[serde(default)]
    pub encrypted: bool,
    /// True for a gateway with egress by IPv6.
    #[serde(default)]
    pub ipv6_egress: bool,
    /// MTU that a gateway's devices get once its task runs; the task's routes then keep `mtu`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub later_mtu: Option<u32>,
}

impl Endpoint {
    /// Returns an endpoint with the MAC of its address. It has no VNI, index, sandbox or options yet.
    pub fn new(network: NetworkKind, task: TaskId, address: Ipv4Network, mtu: u32) -> Self {
        Self {
            network,
            task,
            address,
            vni: 0,
            internal: false,
            mac: task_mac(address.ip()),
            mtu,
            endpoint_index: 0,
            sandbox: None,
            resolver_prefix: None,
            upstreams: Vec::new(),
            has_net_admin: false,
            encrypted: false,
            ipv6_egress: false,
            later_mtu: None,
        }
    }

    pub fn is_gateway(&self) -> bool {
        self.network == NetworkKind::Gateway
    }
}

/// Returns the names of an endpoint's veth pair: host side and task side.
///
/// The names contain the engine's endpoint id, so they are the same after a restart.
pub fn device_names(endpoint_id: &str, endpoint: &Endpoint) -> (String, String) {
    let short: String = endpoint_id.chars().take(8).collect();
    let kind = if endpoint.is_gateway() { 'g' } else { 'o' };
    (format!("sw{kind}{short}"), format!("swp{kind}{short}"))
}

/// Lengths of the prefix around the resolver's address that an endpoint may get. The shortest
/// prefix still excludes the stand-in client 169.254.87.2, whose answers go to the gateway.
const RESOLVER_PREFIXES: RangeInclusive<u8> = 20..=32;

/// State of the plugin that must survive a restart.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct EndpointJournal {
    /// Id of the boot that the endpoints belong to.
    pub boot_id: String,
    pub networks: BTreeMap<String, NetworkKind>,
    pub endpoints: BTreeMap<String, Endpoint>,
    pub gateways: BTreeMap<TaskId, Ipv4Addr>,
    /// Pool of the gateway addresses; `None` stands for [`GATEWAY_POOL`].
    #[serde(default)]
    pub gateway_pool: Option<Ipv4Network>,
    /// Gateway address that was reserved last; the next search starts behind it, so that freed
    /// addresses rest.
    pub last_gateway: Option<Ipv4Addr>,
    /// Published ports that we have reserved, so that outgoing connections do not use them.
    pub reserved_ports: BTreeSet<u16>,
    /// Sandboxes whose own firewall allows DNS to the link-local address, but not to their overlay.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub link_local_dns: BTreeSet<PathBuf>,
    /// Sources of the egress of joined containers, as `dataplane/egress/wanted.rs` has found them.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub egress_sources: BTreeMap<TaskId, EgressSource>,
}

impl EndpointJournal {
    /// Returns the endpoints that are joined to a sandbox.
    pub fn joined(&self) -> impl Iterator<Item = (&String, &Endpoint)> {
        self.endpoints.iter().filter(|(_, endpoint)| endpoint.sandbox.is_some())
    }

    /// Returns the joined gateway endpoint of a task.
    pub fn gateway_of(&self, task: &TaskId) -> Option<(&String, &Endpoint)> {
        self.joined().find(|(_, endpoint)| endpoint.is_gateway() && endpoint.task == *task)
    }

    /// Joins an endpoint to a sandbox and returns it; `None` if the journal has no such endpoint.
    ///
    /// Each network of a sandbox has a route to the resolver with a prefix length of its own,
    /// because the engine refuses a second route to the same destination. When a network is
    /// disconnected, the route with the next longest prefix serves.
    pub fn join(&mut self, id: &str, sandbox: PathBuf) -> Option<Endpoint> {
        let others = self.joined().filter(|(other, endpoint)| {
            *other != id && endpoint.sandbox.as_ref() == Some(&sandbox)
        });
        let used: BTreeSet<u8> = others.filter_map(|(_, e)| e.resolver_prefix).collect();
        let free = RESOLVER_PREFIXES.rev().find(|length| !used.contains(length));
        let endpoint = self.endpoints.get_mut(id)?;
        endpoint.resolver_prefix = free.filter(|_| !endpoint.is_gateway());
        endpoint.sandbox = Some(sandbox);
        Some(endpoint.clone())
    }

    /// Takes an endpoint out of its sandbox and returns it; `None` if the journal has no such
    /// endpoint.
    pub fn leave(&mut self, id: &str) -> Option<Endpoint> {
        let endpoint = self.endpoints.get_mut(id)?;
        endpoint.sandbox = None;
        Some(endpoint.clone())
    }

    /// Returns the pool of the addresses in use; `None` if no task has a gateway address.
    pub fn gateway_pool_in_use(&self) -> Option<Ipv4Network> {
        let only_one = || GATEWAY_POOL.parse().expect("the default pool is a prefix");
        let in_use = !self.gateways.is_empty() || self.endpoints.values().any(Endpoint::is_gateway);
        in_use.then(|| self.gateway_pool.unwrap_or_else(only_one))
    }

    /// Reserves a gateway address for a task, or returns its present one; `None` if no address is
    /// free.
    pub fn reserve_gateway(&mut self, task: &TaskId, pool: Ipv4Network) -> Option<Ipv4Addr> {
        if let Some(addr) = self.gateways.get(task).filter(|addr| pool.contains(**addr)) {
            return Some(*addr);
        }
        let in_use: BTreeSet<_> = self
            .gateways
            .values()
            .copied()
            .chain(self.endpoints.values().filter(|e| e.is_gateway()).map(|e| e.address.ip()))
            .collect();
        let (first, last) = (u32::from(pool.network()) + 1, u32::from(pool.broadcast()) - 1);
        let start = self.last_gateway.map_or(first, |addr| u32::from(addr).saturating_add(1));
        let start = if (first..=last).contains(&start) { start } else { first };
        let addr = (start..=last)
            .chain(first..start)
            .map(Ipv4Addr::from)
            .find(|addr| !in_use.contains(addr) && *addr != DNAT_ADDR)?;
        self.gateways.insert(task.clone(), addr);
        self.gateway_pool = Some(pool);
        self.last_gateway = Some(addr);
        Some(addr)
    }

    /// Frees the gateway address of a task without a container, and removes its endpoints that are
    /// in no sandbox: the engine's call that deletes an endpoint is lost if the daemon crashes
    /// meanwhile.
    pub fn release(&mut self, task: &TaskId) {
        self.gateways.remove(task);
        self.endpoints.retain(|_, endpoint| endpoint.task != *task || endpoint.sandbox.is_some());
    }

    /// Returns an index that no endpoint uses; index 0 is never used.
    pub fn free_endpoint_index(&self) -> Option<u32> {
        let used: BTreeSet<_> =
            self.endpoints.values().map(|endpoint| endpoint.endpoint_index).collect();
        (1..=ENDPOINT_INDEX_MAX).find(|index| !used.contains(index))
    }
}

/// Journal in memory and on disk.
#[derive(Debug)]
pub struct JournalFile {
    path: PathBuf,
    /// Present journal, read without a lock: name look-ups must not wait for the disk.
    current: ArcSwap<EndpointJournal>,
    /// Lock that is held while a change is made and written.
    writing: Mutex<()>,
}

impl JournalFile {
    /// Returns the directory of the journal and of the data plane's other files.
    pub fn directory(&self) -> &Path {
        self.path.parent().expect("a file is in a folder")
    }

    /// Opens the journal. A missing file counts as empty; a damaged file is renamed and counts as
    /// empty.
    ///
    /// # Errors
    /// The directory cannot be made, or the file cannot be read.
    pub fn open(path: PathBuf, boot_id: &str) -> io::Result<Self> {
        if let Some(directory) = path.parent() {
            std::fs::create_dir_all(directory)?;
        }
        let mut journal = match std::fs::read(&path) {
            Ok(bytes) => match serde_json::from_slice(&bytes) {
                Ok(journal) => journal,
                Err(error) => set_aside(&path, &error)?,
            },
            Err(error) if error.kind() == io::ErrorKind::NotFound => EndpointJournal::default(),
            Err(error) => return Err(error),
        };
        if journal.boot_id != boot_id {
            // Devices and namespaces of the previous boot are gone; the engine calls Join anew.
            journal.endpoints.clear();
            journal.egress_sources.clear();
            journal.reserved_ports.clear();
            boot_id.clone_into(&mut journal.boot_id);
            journal.networks.extend(synced_networks(&path));
        }
        sync_networks(&path, &journal.networks)?;
        Ok(Self { path, current: ArcSwap::from_pointee(journal), writing: Mutex::default() })
    }

    /// Returns the present journal.
    pub fn read(&self) -> Arc<EndpointJournal> {
        self.current.load_full()
    }

    /// Changes the journal. Readers see the change only after it has been written; if that fails, they
    /// never see it.
    ///
    /// # Errors
    /// The file cannot be written.
    pub fn update<T>(&self, change: impl FnOnce(&mut EndpointJournal) -> T) -> io::Result<T> {
        let _writing = self.writing.lock().unwrap_or_else(PoisonError::into_inner);
        let before = self.read();
        let mut next = EndpointJournal::clone(&before);
        let answer = change(&mut next);
        if next != *before {
            if next.networks != before.networks {
                sync_networks(&self.path, &next.networks)?;
            }
            replace_unsynced(&self.path, &serde_json::to_vec_pretty(&next)?)?;
            self.current.store(Arc::new(next));
        }
        Ok(answer)
    }
}

fn set_aside(path: &Path, error: &serde_json::Error) -> io::Result<EndpointJournal> {
    let aside = path.with_extension("broken");
    tracing::warn!(
        path = %path.display(),
        %error,
        "the plugin journal is corrupt and was moved aside; tasks on this node lose their \
         networks until their containers are restarted"
    );
    std::fs::rename(path, aside)?;
    Ok(EndpointJournal::default())
}

/// Returns the networks of the synced file, which survives a power cut; none if the file is missing
/// or damaged.
fn synced_networks(journal: &Path) -> BTreeMap<String, NetworkKind> {
    let text = std::fs::read(journal.with_file_name(NETWORKS)).unwrap_or_default();
    serde_json::from_slice(&text).unwrap_or_default()
}

/// Writes the networks to the synced file if they differ. Networks seldom change. To sync the
/// journal at every call would slow down each start of a container.
fn sync_networks(journal: &Path, networks: &BTreeMap<String, NetworkKind>) -> io::Result<()> {
    if synced_networks(journal) == *networks {
        return Ok(());
    }
    replace_synced(&journal.with_file_name(NETWORKS), &serde_json::to_vec_pretty(networks)?, 0o644)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn task(name: &str) -> TaskId {
        TaskId::from_text(name)
    }

    #[test]
    fn a_task_keeps_its_gateway_address_and_freed_ones_rest() {
        let pool = "172.31.240.0/29".parse().unwrap();
        let mut journal = EndpointJournal::default();
        assert_eq!(journal.gateway_pool_in_use(), None);
        let first = journal.reserve_gateway(&task("a"), pool).unwrap();
        assert_eq!(journal.gateway_pool_in_use(), Some(pool));
        assert_eq!(first, Ipv4Addr::new(172, 31, 240, 1));
        assert_eq!(journal.reserve_gateway(&task("a"), pool), Some(first));
        journal.gateways.remove(&task("a"));
        let names = ["b", "c", "d", "e", "f", "g"];
        let given: Vec<_> =
            names.iter().map(|name| journal.reserve_gateway(&task(name), pool).unwrap()).collect();
        assert_eq!(given.last(), Some(&first), "the freed address comes last");
        assert_eq!(journal.reserve_gateway(&task("h"), pool), None);
    }

    fn endpoint(network: NetworkKind) -> Endpoint {
        let address = "10.0.1.3/24".parse().unwrap();
        Endpoint {
            vni: 4097,
            endpoint_index: 1,
            ..Endpoint::new(network, task("a"), address, 1450)
        }
    }

    #[test]
    fn a_released_task_keeps_only_endpoints_in_a_sandbox() {
        let mut journal = EndpointJournal::default();
        for id in ["deleted", "joined"] {
            journal.endpoints.insert(id.to_owned(), endpoint(NetworkKind::Gateway));
        }
        journal.join("joined", PathBuf::from("/one")).unwrap();
        journal.release(&task("b"));
        assert_eq!(journal.endpoints.len(), 2);
        journal.release(&task("a"));
        assert_eq!(journal.endpoints.keys().collect::<Vec<_>>(), ["joined"]);
    }

    #[test]
    fn networks_of_a_sandbox_lead_to_the_resolver_by_different_prefixes() {
        let mut journal = EndpointJournal::default();
        for id in ["a", "b", "c"] {
            let overlay = NetworkKind::Overlay(NetworkId::from_text(id));
            journal.endpoints.insert(id.to_owned(), endpoint(overlay));
        }
        journal.endpoints.insert("g".to_owned(), endpoint(NetworkKind::Gateway));
        let mut join = |id: &str, sandbox: &str| {
            journal.join(id, PathBuf::from(sandbox)).map(|endpoint| endpoint.resolver_prefix)
        };
        assert_eq!(join("a", "/one"), Some(Some(32)));
        assert_eq!(join("b", "/one"), Some(Some(31)));
        assert_eq!(join("c", "/two"), Some(Some(32)), "another sandbox");
        assert_eq!(join("g", "/one"), Some(None), "a gateway leads elsewhere");
        assert_eq!(join("a", "/one"), Some(Some(32)), "asked again");
        assert_eq!(join("c", "/one"), Some(Some(30)));
        assert_eq!(join("x", "/one"), None);
    }

    #[test]
    fn the_journal_survives_a_restart_but_endpoints_do_not_survive_a_boot() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("agent/plugin.json");
        let file = JournalFile::open(path.clone(), "boot-1").unwrap();
        file.update(|journal| {
            journal.networks.insert("n".to_owned(), NetworkKind::Gateway);
            journal.reserve_gateway(&task("a"), "172.31.240.0/20".parse().unwrap());
            journal.reserved_ports.insert(30_000);
        })
        .unwrap();
        assert_eq!(JournalFile::open(path.clone(), "boot-1").unwrap().read(), file.read());
        let next = JournalFile::open(path, "boot-2").unwrap().read();
        assert!(next.reserved_ports.is_empty() && next.networks.len() == 1);
    }

    #[test]
    fn networks_of_the_engine_are_known_after_a_power_cut() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("plugin.json");
        let file = JournalFile::open(path.clone(), "boot-1").unwrap();
        let add = |id: &str| {
            file.update(|journal| journal.networks.insert(id.to_owned(), NetworkKind::Gateway))
        };
        add("a").unwrap();
        let older = std::fs::read(&path).unwrap();
        add("b").unwrap();
        for (boot, left) in [("boot-2", older.as_slice()), ("boot-3", b"")] {
            std::fs::write(&path, left).unwrap();
            let journal = JournalFile::open(path.clone(), boot).unwrap().read();
            assert_eq!(journal.networks.keys().collect::<Vec<_>>(), ["a", "b"]);
        }
    }

    #[test]
    fn journals_of_earlier_versions_are_read() {
        let fixtures = Path::new(env!("CARGO_MANIFEST_DIR")).join("../manager/fixtures/node");
        for stored in std::fs::read_dir(fixtures).unwrap() {
            let directory = tempfile::tempdir().unwrap();
            let path = directory.path().join("plugin.json");
            std::fs::copy(stored.unwrap().path().join("agent/plugin.json"), &path).unwrap();
            let document: serde_json::Value =
                serde_json::from_slice(&std::fs::read(&path).unwrap()).unwrap();
            let boot = document["boot_id"].as_str().unwrap();
            let journal = JournalFile::open(path, boot).unwrap().read();
            assert!(journal.networks.len() >= 3 && journal.joined().count() >= 6);
        }
    }

    #[test]
    fn readers_do_not_block_on_a_writer() {
        let directory = tempfile::tempdir().unwrap();
        let file = JournalFile::open(directory.path().join("plugin.json"), "b").unwrap();
        let (read_tx, read_rx) = std::sync::mpsc::channel();
        std::thread::scope(|scope| {
            let waited = file.update(|journal| {
                scope.spawn(|| read_tx.send(file.read()));
                journal.reserved_ports.insert(30_000);
                read_rx.recv_timeout(std::time::Duration::from_secs(10))
            });
            assert!(waited.unwrap().expect("an answer meanwhile").reserved_ports.is_empty());
        });
        assert_eq!(file.read().reserved_ports.len(), 1);
    }

    #[test]
    fn a_damaged_journal_is_set_aside() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("plugin.json");
        std::fs::write(&path, "{").unwrap();
        let journal = JournalFile::open(path.clone(), "b").unwrap().read();
        assert!(journal.networks.is_empty());
        assert!(path.with_extension("broken").exists());
    }
}
