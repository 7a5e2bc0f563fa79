//! Bans of this node: changes of its lists, and the map `bans`, which has all lists together. No manager knows them.
//!
//! Owns: the lists, their files and the map. Does not own: the end of a banned client's connections (`resets`).

mod files;

use std::collections::BTreeMap;
use std::io;
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use ipnetwork::IpNetwork;
use swarmnet_ebpf::abi::{BANS_VERSION, LIST_ALIASES, Prefix6Key};
use swarmnet_ebpf::alias::is_client6_alias;
use swarmnet_ebpf::conntrack::now_s;
use swarmnet_ebpf::map::{self, LocalAddrs, LocalAddrs6, MapError, Maps};
use swarmnet_model::FindingCode;
use swarmnet_model::diagnostics::health::Finding;
use swarmnet_model::network::bans::{
    Ban, BanAction, BanLists, BanRequest, NEVER, merged, with_wider_ends,
};
use swarmnet_model::view::peers;
use swarmnet_model::{CallError, Code, Timestamp};
use tokio::sync::{Notify, watch};
use tokio::task::spawn_blocking;
use tokio::time::sleep;

use self::files::DamagedList;
use crate::dataplane::resets::causes::Causes;
use crate::error::chain;
use crate::managers::received_view::ReceivedView;

/// File of the default list, in the state directory.
pub(super) const DEFAULT_FILE: &str = "bans.json";
const STORE_AGAIN: Duration = Duration::from_secs(2);
/// Prefix length of a single alias.
const ALIAS_BITS: u8 = 32;

/// Entries of the map, with their ends in seconds since 1970.
type Entries = BTreeMap<Prefix6Key, u64>;

#[derive(Debug, thiserror::Error)]
pub enum BanError {
    #[error(transparent)]
    Read(#[from] DamagedList),
    #[error(
        "the change is active, but a restart will undo it until there is disk space to write {0}"
    )]
    Write(PathBuf, #[source] io::Error),
    #[error(transparent)]
    Map(#[from] MapError),
}

impl From<BanError> for CallError {
    fn from(error: BanError) -> Self {
        Self::api(Code::FailedPrecondition, chain(&error))
    }
}

#[derive(Clone, Debug)]
pub struct BanFile {
    pub path: PathBuf,
    pub clock: fn() -> Timestamp,
}

impl BanFile {
    /// Makes the map have the bans of the files.
    ///
    /// # Errors
    /// A file cannot be read, and the map only gains the other lists; or the kernel refused.
    pub fn restore(&self, maps: &Maps) -> Result<(), BanError> {
        let (lists, mut damaged) = files::read(&self.path);
        let Some(error) = damaged.pop() else {
            return Ok(self.apply(maps, &entries(&lists), &observe(maps)?)?);
        };
        self.apply(maps, &entries(&lists), &Entries::new())?;
        Err(error.into())
    }

    fn now(&self) -> u64 {
        (self.clock)().since(Timestamp(0)).as_secs()
    }

    /// Adds before it removes, so that a client that stays banned is never let in.
    fn apply(&self, maps: &Maps, desired: &Entries, observed: &Entries) -> Result<(), MapError> {
        let boot = self.now().saturating_sub(now_s().into());
        let since_boot = |end: &u64| u32::try_from(end.saturating_sub(boot)).unwrap_or(u32::MAX);
        let changed = desired.iter().filter(|(key, end)| observed.get(key) != Some(end));
        maps.set_many::<map::Bans>(changed.map(|(key, end)| (*key, since_boot(end))))?;
        let mut surplus = observed.keys().filter(|key| !desired.contains_key(key));
        surplus.try_for_each(|key| maps.delete::<map::Bans>(key).map(drop))?;
        let version = maps.get::<map::Unbanned>(&BANS_VERSION)?.unwrap_or_default();
        maps.set::<map::Unbanned>(&BANS_VERSION, &(version + u64::from(!desired.is_empty())))
    }
}

/// True if the files have a ban that has not ended, or cannot be read.
pub fn are_stored(state_dir: &Path, now: Timestamp) -> bool {
    let (lists, damaged) = files::read(&state_dir.join(DEFAULT_FILE));
    let now = now.since(Timestamp(0)).as_secs();
    !damaged.is_empty() || lists.values().flat_map(BTreeMap::values).any(|end| *end > now)
}

fn entries(lists: &BanLists) -> Entries {
    let bans = merged(lists);
    let entry = |(prefix, wider_end): (IpNetwork, u64)| map_entry(&bans, prefix, wider_end);
    with_wider_ends(&bans).map(entry).collect()
}

fn map_entry(
    bans: &BTreeMap<IpNetwork, u64>,
    prefix: IpNetwork,
    wider_end: u64,
) -> (Prefix6Key, u64) {
    match prefix {
        // A wide prefix such as 224.0.0.0/3 has all aliases, but means no IPv6 client.
        IpNetwork::V4(single) if single.prefix() == ALIAS_BITS && is_client6_alias(single.ip()) => {
            (Prefix6Key::of_clients(LIST_ALIASES, prefix.ip(), ALIAS_BITS), bans[&prefix])
        }
        IpNetwork::V4(_) | IpNetwork::V6(_) => {
            (Prefix6Key::of_clients(0, prefix.ip(), prefix.prefix()), wider_end)
        }
    }
}

/// Reads the map. The kernel has another clock, so each ban with an end counts as changed.
fn observe(maps: &Maps) -> Result<Entries, MapError> {
    let all = maps.entries::<map::Bans>()?.into_iter();
    Ok(all.map(|(key, end)| (key, if end == u32::MAX { NEVER } else { 0 })).collect())
}

/// Handle for `swarmnet ban`.
#[derive(Debug)]
pub struct Bans {
    file: BanFile,
    /// Lists that the disk has refused: an attack that fills the logs must not keep its client from being banned.
    unstored: Mutex<BanLists>,
    write_failed: Notify,
    maps: watch::Receiver<Option<Maps>>,
    views: watch::Receiver<Option<ReceivedView>>,
    resets: watch::Sender<Causes>,
}

impl Bans {
    pub(super) fn new(
        file: BanFile,
        maps: watch::Receiver<Option<Maps>>,
        views: watch::Receiver<Option<ReceivedView>>,
        resets: watch::Sender<Causes>,
    ) -> Arc<Self> {
        let (unstored, write_failed) = Default::default();
        Arc::new(Self { file, unstored, write_failed, maps, views, resets })
    }

    /// Carries a request out, and returns the bans if it asks for them. Blocks for the disk.
    ///
    /// # Errors
    /// The request is refused, or the kernel has failed, and the bans stay as they were; or the change is not stored yet.
    pub fn carry_out(&self, request: &BanRequest) -> Result<Vec<Ban>, CallError> {
        let name = request.list_name()?;
        let file = &self.file;
        let mut unstored = self.unstored();
        let maps = self.maps.borrow().clone();
        let maps = maps.ok_or_else(|| {
            CallError::api(Code::FailedPrecondition, "this node has no data plane yet")
        })?;
        let (mut lists, mut damaged) = files::read(&file.path);
        damaged.retain(|file| !unstored.contains_key(&file.list));
        lists.extend(unstored.clone());
        let is_repair =
            request.action == BanAction::Replace && damaged.iter().any(|file| file.list == name);
        if let Some(error) = damaged.pop().filter(|_| !is_repair) {
            return Err(BanError::Read(error).into());
        }
        let now = file.now();
        if request.action == BanAction::List {
            return Ok(request.rows(&lists, now));
        }
        let list = request.apply(&lists, &self.nodes(&maps).map_err(BanError::Map)?, now)?;
        let before = entries(&lists);
        lists.insert(name.to_owned(), list.clone());
        self.enforce(&maps, request.action, &before, &entries(&lists)).map_err(BanError::Map)?;
        self.resets
            .send_modify(|causes| causes.has_new_bans |= request.action != BanAction::Remove);
        tracing::info!(action = ?request.action, list = name, bans = list.len(), "bans changed");
        unstored.insert(name.to_owned(), list);
        self.store(&mut unstored)?;
        Ok(Vec::new())
    }

    /// Changes the map, or returns it to the entries from `before`.
    fn enforce(
        &self,
        maps: &Maps,
        action: BanAction,
        before: &Entries,
        after: &Entries,
    ) -> Result<(), MapError> {
        // Reading a large map back would take most of the second in which a single ban is to hold.
        let observed = if action == BanAction::Replace { &observe(maps)? } else { before };
        let applied = self.file.apply(maps, after, observed);
        if applied.is_err() {
            self.file.apply(maps, before, &observe(maps)?)?;
        }
        applied
    }

    fn unstored(&self) -> MutexGuard<'_, BanLists> {
        self.unstored.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn store(&self, unstored: &mut BanLists) -> Result<(), BanError> {
        while let Some(list) = unstored.first_entry() {
            if let Err(error) = files::write(&self.file.path, list.key(), list.get()) {
                self.write_failed.notify_one();
                return Err(BanError::Write(files::path_of(&self.file.path, list.key()), error));
            }
            list.remove();
        }
        Ok(())
    }

    /// Repeats failed writes; runs until dropped.
    pub(super) async fn keep_stored(self: Arc<Self>) {
        loop {
            self.write_failed.notified().await;
            sleep(STORE_AGAIN).await;
            let bans = Arc::clone(&self);
            let _named_by_finding = spawn_blocking(move || bans.store(&mut bans.unstored())).await;
        }
    }

    /// Returns the finding about bans that a reboot would lose, or has lost. Blocks for the disk.
    pub fn finding(&self, host: &str) -> Option<Finding> {
        if let Some(list) = self.unstored().keys().next() {
            let path = files::path_of(&self.file.path, list);
            let effect = "a restart of the daemon would undo the last changes";
            return Some(Finding::warning(
                FindingCode::BansNotSaved,
                host,
                format!("the bans cannot be written to {}", path.display()),
                effect,
                "free up disk space: df; docker system prune",
            ));
        }
        let (_, mut damaged) = files::read(&self.file.path);
        let DamagedList { list, path, .. } = damaged.pop()?;
        let what = format!("the bans in {} cannot be read", path.display());
        let effect = "bans cannot be changed, and those of this list end with a reboot";
        let remedy = format!("swarmnet ban replace --list {list} FILE, or /dev/null");
        Some(Finding::fault(FindingCode::BansUnreadable, host, what, effect, &remedy))
    }

    /// Returns the addresses of the nodes, with their names.
    fn nodes(&self, maps: &Maps) -> Result<BTreeMap<IpAddr, String>, MapError> {
        let ipv4 = maps.entries::<LocalAddrs>()?.into_keys().map(|address| address.addr().into());
        let ipv6 =
            maps.entries::<LocalAddrs6>()?.into_values().map(|address| address.addr().into());
        let own = nix::unistd::gethostname().unwrap_or_default().to_string_lossy().into_owned();
        let mut nodes = BTreeMap::from_iter(ipv4.chain(ipv6).map(|address| (address, own.clone())));
        for peer in self.views.borrow().iter().flat_map(|received| peers(&received.view)) {
            nodes.extend(
                peer.own_addresses
                    .iter()
                    .chain([&peer.addr])
                    .map(|address| (*address, peer.hostname.clone())),
            );
        }
        Ok(nodes)
    }
}
