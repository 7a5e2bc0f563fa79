//! Bans of this node: the file that keeps them over a reboot, and the map `bans`. No manager knows them.

use std::collections::BTreeMap;
use std::io;
use std::net::IpAddr;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use swarmnet_ebpf::abi::{BANS_VERSION, Prefix6Key};
use swarmnet_ebpf::conntrack::now_s;
use swarmnet_ebpf::map::{self, LocalAddrs, LocalAddrs6, MapError, Maps};
use swarmnet_model::diagnostics::health::Alert;
use swarmnet_model::network::bans::{Ban, BanAction, BanList, BanOrder, NEVER, with_wider_ends};
use swarmnet_model::view::peers;
use swarmnet_model::{CallError, Code, Timestamp};
use tokio::sync::{Notify, watch};
use tokio::task::spawn_blocking;
use tokio::time::sleep;

use super::resets::causes::Causes;
use crate::error::chain;
use crate::managers::received_view::ReceivedView;
use crate::replace_file::replace_synced;

const STORE_AGAIN: Duration = Duration::from_secs(2);

/// Entries of the map, with their ends in seconds since 1970.
type Entries = BTreeMap<Prefix6Key, u64>;

#[derive(Debug, thiserror::Error)]
pub enum BanError {
    #[error("{0} cannot be read; swarmnet ban replace writes it anew")]
    Read(PathBuf, #[source] io::Error),
    #[error("the change holds, but a restart would undo it until there is room to write {0}")]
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
    /// Makes the map have the bans of the file.
    ///
    /// # Errors
    /// The file cannot be read, and the map stays as it is; or the kernel refused.
    pub fn restore(&self, maps: &Maps) -> Result<(), BanError> {
        self.enforce(maps, &self.read()?)
    }

    fn enforce(&self, maps: &Maps, bans: &BanList) -> Result<(), BanError> {
        Ok(self.apply(maps, &entries(bans), &observe(maps)?)?)
    }

    fn now(&self) -> u64 {
        (self.clock)().since(Timestamp(0)).as_secs()
    }

    fn read(&self) -> Result<BanList, BanError> {
        match std::fs::read(&self.path).and_then(|bytes| Ok(serde_json::from_slice(&bytes)?)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(BanList::new()),
            read => read.map_err(|error| BanError::Read(self.path.clone(), error)),
        }
    }

    fn write(&self, bans: &BanList) -> Result<(), BanError> {
        let bytes = serde_json::to_vec(bans).map_err(io::Error::from);
        let written = bytes.and_then(|it| replace_synced(&self.path, &it, 0o600));
        written.map_err(|error| BanError::Write(self.path.clone(), error))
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

fn entries(bans: &BanList) -> Entries {
    with_wider_ends(bans)
        .map(|(it, end)| (Prefix6Key::of_clients(0, it.ip(), it.prefix()), end))
        .collect()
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
    /// List that the disk has refused: an attack that fills the logs must not keep its client from being banned.
    unstored: Mutex<Option<BanList>>,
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

    /// Carries an order out, and returns the bans if it asks for them. Blocks for the disk.
    ///
    /// # Errors
    /// The order is refused, or the kernel has failed, and the bans stay as they were; or the change is not stored yet.
    pub fn carry_out(&self, order: &BanOrder) -> Result<Vec<Ban>, CallError> {
        let (file, mut unstored) = (&self.file, self.unstored());
        let maps = self.maps.borrow().clone();
        let maps = maps.ok_or_else(|| {
            CallError::api(Code::FailedPrecondition, "this node has no data plane yet")
        })?;
        let known = || unstored.clone().map_or_else(|| file.read(), Ok);
        let (observed, old) = match order.action {
            BanAction::List => (Entries::new(), known()?),
            BanAction::Replace => (observe(&maps).map_err(BanError::Map)?, BanList::new()),
            // Reading a large map back would take most of the second in which a ban is to hold.
            BanAction::Add | BanAction::Remove => known().map(|it| (entries(&it), it))?,
        };
        let now = file.now();
        let new = order.apply(old, &self.nodes(&maps).map_err(BanError::Map)?, now)?;
        if order.action == BanAction::List {
            let row = |(prefix, end): (_, u64)| Ban {
                prefix,
                seconds_left: (end != NEVER).then(|| end - now),
            };
            return Ok(new.into_iter().map(row).collect());
        }
        if let Err(error) = file.apply(&maps, &entries(&new), &observed) {
            file.enforce(&maps, &known()?)?;
            return Err(BanError::Map(error).into());
        }
        self.resets.send_modify(|causes| causes.has_new_bans |= order.action != BanAction::Remove);
        tracing::info!(action = ?order.action, bans = new.len(), "bans changed");
        *unstored = Some(new);
        self.store(&mut unstored)?;
        Ok(Vec::new())
    }

    fn unstored(&self) -> MutexGuard<'_, Option<BanList>> {
        self.unstored.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn store(&self, unstored: &mut Option<BanList>) -> Result<(), BanError> {
        let written = unstored.iter().try_for_each(|it| self.file.write(it));
        written.map(|()| *unstored = None).inspect_err(|_| self.write_failed.notify_one())
    }

    /// Repeats failed writes; runs until dropped.
    pub(super) async fn keep_stored(self: Arc<Self>) {
        loop {
            self.write_failed.notified().await;
            sleep(STORE_AGAIN).await;
            let bans = Arc::clone(&self);
            let _named_by_alert = spawn_blocking(move || bans.store(&mut bans.unstored())).await;
        }
    }

    /// Returns the alert about bans that a reboot would lose, or has lost. Blocks for the disk.
    pub fn alert(&self, host: &str) -> Option<Alert> {
        let path = self.file.path.display();
        if self.unstored().is_some() {
            let effect = "a restart of the daemon would undo the last changes";
            return Some(Alert::risk(
                host,
                format!("the bans cannot be written to {path}"),
                effect,
                "make room: df; docker system prune",
            ));
        }
        let (effect, remedy) = (
            "bans cannot be added, and none holds after a reboot",
            "swarmnet ban replace FILE, or /dev/null",
        );
        self.file.read().is_err().then(|| {
            Alert::fault(host, format!("the bans in {path} cannot be read"), effect, remedy)
        })
    }

    /// Returns the addresses of the nodes, with their names.
    fn nodes(&self, maps: &Maps) -> Result<BTreeMap<IpAddr, String>, MapError> {
        let ipv4 = maps.entries::<LocalAddrs>()?.into_keys().map(|it| it.addr().into());
        let ipv6 = maps.entries::<LocalAddrs6>()?.into_values().map(|it| it.addr().into());
        let own = nix::unistd::gethostname().unwrap_or_default().to_string_lossy().into_owned();
        let mut nodes = BTreeMap::from_iter(ipv4.chain(ipv6).map(|it| (it, own.clone())));
        for peer in self.views.borrow().iter().flat_map(|it| peers(&it.view)) {
            nodes.extend(
                peer.own_addresses
                    .iter()
                    .chain([&peer.addr])
                    .map(|it| (*it, peer.hostname.clone())),
            );
        }
        Ok(nodes)
    }
}
