//! Commands of a manager about this node's volumes. The engine creates and removes volumes, and knows their users.

use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::os::unix::fs::{MetadataExt as _, chown};
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use anyhow::{Context as _, bail, ensure};
use nix::fcntl::{AT_FDCWD, RenameFlags, renameat2};
use serde_json::{Value, json};
use swarmnet_docker_client::objects::{ContainerSummary, Volume};
use swarmnet_model::volume_move::{
    ChangedFiles, CopyState, Extent, ImportPass, IncomingCopy, PassRequest, Purpose, VolumeCommand,
    VolumeFacts, VolumePass, origin, size_text,
};
use swarmnet_model::{Clock, Timestamp};
use tokio::sync::{Mutex, Semaphore};
use tokio::task::{JoinHandle, spawn_blocking};
use tokio_util::sync::CancellationToken;
use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::backup::{export, export_spooled, import, spare_bytes};
use super::baseline::Baseline;
use super::budget::Budget;
use super::change_times;
use super::containers::{add_users, users};
use super::handle::Handle;
use super::host::{Engine, Preflight};
use super::receive::{RESERVE_BYTES, free_bytes, receive, sync};
use super::send::send;
use super::signature::Digester;
use super::walk::{Entry, Kind, walk};

/// Jobs that read or write volumes at the same time, each in a thread.
const JOBS_MAX: usize = 32;

/// Baselines that are kept. That of a move whose manager has died stays until newer ones displace it.
const BASELINES_MAX: usize = 8;

/// Baseline that its pass fills. Only a manager whose pass has succeeded asks for it.
type SharedBaseline = Arc<Mutex<Option<Baseline>>>;

pub struct Volumes {
    engine: Arc<dyn Engine>,
    clock: Arc<dyn Clock>,
    jobs: Arc<Semaphore>,
    budget: Arc<Budget>,
    /// Lock held while copies are created, renamed or removed.
    names: Mutex<()>,
    /// The oldest first.
    baselines: Mutex<Vec<(IncomingCopy, SharedBaseline)>>,
}

impl Volumes {
    pub fn new(engine: Arc<dyn Engine>, clock: Arc<dyn Clock>) -> Self {
        Self {
            engine,
            clock,
            jobs: Arc::new(Semaphore::new(JOBS_MAX)),
            budget: Arc::default(),
            names: Mutex::new(()),
            baselines: Mutex::default(),
        }
    }

    pub async fn carry_out(
        &self,
        command: VolumeCommand,
        preflight: impl Preflight,
    ) -> anyhow::Result<Value> {
        Ok(match command {
            VolumeCommand::Inspect { volumes, skips_files, flushes } => {
                json!(self.inspect(&volumes, skips_files, flushes, preflight.root()?).await?)
            }
            VolumeCommand::Check(check) => json!(preflight.check(*check).await?),
            VolumeCommand::Changes { copy } => json!(self.changes(&copy).await?),
            VolumeCommand::Release { volume, removes_volume } => {
                json!(self.release(&volume, removes_volume).await?)
            }
            VolumeCommand::Prepare { copy, bytes } => json!(self.prepare(&copy, bytes).await?),
            VolumeCommand::Activate { copy, labels } => json!(self.activate(&copy, &labels).await?),
            VolumeCommand::Discard { copy } => {
                self.baselines.lock().await.retain(|(known, _)| *known != copy);
                let _names = self.names.lock().await;
                json!(self.engine.remove_volume(&copy.name()).await?)
            }
        })
    }

    /// Begins a pass, and returns the connection with it. The pass ends when that closes.
    pub async fn begin(
        &self,
        pass: VolumePass,
        preflight: impl Preflight,
    ) -> anyhow::Result<tokio::net::UnixStream> {
        let name = match &pass {
            VolumePass::Send(request) => request.copy.volume.clone(),
            VolumePass::Export(volume) | VolumePass::Spool(volume) => volume.clone(),
            VolumePass::Receive(PassRequest { copy, .. })
            | VolumePass::Import(ImportPass { copy, .. }) => copy.name(),
        };
        let baseline = SharedBaseline::default();
        // The pass holds the lock to its end, so that nobody reads half a baseline.
        let mut filling = Arc::clone(&baseline).lock_owned().await;
        if let VolumePass::Send(PassRequest { copy, extent: Extent::Baseline }) = &pass {
            let mut baselines = self.baselines.lock().await;
            baselines.retain(|(known, _)| known.volume != copy.volume);
            if baselines.len() == BASELINES_MAX {
                baselines.remove(0);
            }
            baselines.push((copy.clone(), baseline));
        }
        let directory = self.directory(&name).await?;
        let root = Handle::root(&directory)?;
        let (own, theirs) = UnixStream::pair()?;
        let node = PassContext {
            root_ids: preflight.root()?,
            now: self.clock.now(),
            budget: Arc::clone(&self.budget),
        };
        self.job(move || {
            if let Err(error) = run_pass(&pass, &root, &own, &mut filling, node) {
                tracing::debug!(%error, volume = name, "the manager has left a pass");
            }
        })?;
        theirs.set_nonblocking(true)?;
        Ok(tokio::net::UnixStream::from_std(theirs)?)
    }

    fn job<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> anyhow::Result<JoinHandle<T>> {
        let permit = self
            .jobs
            .clone()
            .try_acquire_owned()
            .ok()
            .context("too many volumes are being read at once")?;
        Ok(spawn_blocking(move || {
            let _permit = permit;
            work()
        }))
    }

    async fn inspect(
        &self,
        names: &[String],
        skips_files: bool,
        flushes: bool,
        root: (u32, u32),
    ) -> anyhow::Result<BTreeMap<String, VolumeFacts>> {
        let running = Arc::new(self.engine.running_containers().await?);
        let mut facts = BTreeMap::new();
        let abandoned = CancellationToken::new();
        let _guard = abandoned.drop_guard_ref();
        for name in names {
            let Some(volume) = self.engine.find_volume(name).await? else { continue };
            let directory = directory(&volume)?;
            let abandoned = abandoned.clone();
            let running = Arc::clone(&running);
            let reading = self.job(move || {
                let mut facts = if skips_files {
                    VolumeFacts::default()
                } else {
                    file_facts(&directory, &abandoned)?
                };
                if flushes && let Some(times) = &facts.change_times {
                    change_times::flush(times, &Handle::root(&directory)?)?;
                }
                add_users(&mut facts, &volume.name, &running);
                let spare_bytes = spare_bytes(&directory)?;
                io::Result::Ok(VolumeFacts { labels: volume.labels, root, spare_bytes, ..facts })
            })?;
            facts.insert(
                name.clone(),
                reading.await?.with_context(|| format!("reading volume {name}"))?,
            );
        }
        Ok(facts)
    }

    async fn changes(&self, copy: &IncomingCopy) -> anyhow::Result<Option<ChangedFiles>> {
        let known = self.baselines.lock().await.iter().find(|(known, _)| known == copy).cloned();
        let Some((_, baseline)) = known else { return Ok(None) };
        let baseline = baseline.lock_owned().await;
        let root = Handle::root(&self.directory(&copy.volume).await?)?;
        Ok(self
            .job(move || baseline.as_ref().map_or(Ok(None), |baseline| baseline.changes(&root)))?
            .await??)
    }

    async fn release(&self, name: &str, removes_volume: bool) -> anyhow::Result<()> {
        let _names = self.names.lock().await;
        self.baselines.lock().await.retain(|(known, _)| known.volume != name);
        let mut users = self.engine.all_containers().await?;
        users.retain(|container| container.mounts_of(name).next().is_some());
        let is_ended_task = |container: &ContainerSummary| {
            container.task_id().is_some()
                && matches!(container.state.as_str(), "exited" | "dead" | "created")
        };
        if removes_volume
            && let Some(user) = users.iter().find(|container| !is_ended_task(container))
        {
            bail!("container {} uses it", user.name());
        }
        for container in users.iter().filter(|container| is_ended_task(container)) {
            self.engine.remove_container(&container.id).await?;
        }
        if removes_volume {
            self.engine.remove_volume(name).await?;
        }
        Ok(())
    }

    async fn prepare(&self, copy: &IncomingCopy, bytes: u64) -> anyhow::Result<()> {
        let _names = self.names.lock().await;
        if copy.purpose != Purpose::Replace {
            self.check_unused(&copy.volume).await?;
        }
        for volume in self.engine.volumes().await? {
            if origin(&volume.name) == Some((&copy.volume, CopyState::Incomplete)) {
                self.engine.remove_volume(&volume.name).await?;
            }
        }
        let incoming = self.create(&copy.name(), &BTreeMap::new()).await?;
        if let Some(present) = self.engine.find_volume(&copy.volume).await? {
            check_empty_for_import(copy, &directory(&present)?)?;
            // As with tar, owner and mode stay unless an archive has an entry for the top directory.
            let top = fs::metadata(directory(&present)?)?;
            chown(&incoming, Some(top.uid()), Some(top.gid()))?;
            fs::set_permissions(&incoming, top.permissions())?;
            let is_beside =
                fs::symlink_metadata(directory(&present)?)?.dev() == fs::metadata(&incoming)?.dev();
            ensure!(
                is_beside,
                "its volume {} is on a different file system than new volumes",
                copy.volume
            );
        }
        let free = free_bytes(&incoming)?;
        let needed = bytes.saturating_add(RESERVE_BYTES);
        ensure!(
            needed <= free,
            "volume {} needs {}, and its disk has {} free",
            copy.volume,
            size_text(needed),
            size_text(free)
        );
        Ok(())
    }

    async fn activate(
        &self,
        copy: &IncomingCopy,
        labels: &BTreeMap<String, String>,
    ) -> anyhow::Result<Option<String>> {
        let _names = self.names.lock().await;
        self.check_unused(&copy.volume).await?;
        let incoming = self.directory(&copy.name()).await?;
        let root = Handle::root(&incoming).context("the copy is gone")?;
        let home = self.create(&copy.volume, labels).await?;
        check_empty_for_import(copy, &home)?;
        let mut set_aside = None;
        if fs::read_dir(&home)?.next().is_some() {
            let aside =
                self.create(set_aside.insert(copy.name_set_aside()), &BTreeMap::new()).await?;
            // The engine may have taken so long that the lease has expired, and a task has started.
            self.check_unused(&copy.volume).await?;
            // In this order, the volume has either its old or its new data after a crash.
            exchange(&incoming, &aside).context("renaming the copy")?;
            exchange(&aside, &home).context("setting the older copy aside")?;
        } else {
            // The kernel replaces only an empty directory.
            fs::rename(&incoming, &home).context("renaming the copy")?;
        }
        self.job(move || sync(&root))?.await??;
        self.engine.remove_volume(&copy.name()).await?;
        Ok(set_aside)
    }

    /// Creates a volume unless it exists, and returns its directory.
    async fn create(
        &self,
        name: &str,
        labels: &BTreeMap<String, String>,
    ) -> anyhow::Result<PathBuf> {
        self.engine.create_volume(name, labels).await?;
        self.directory(name).await
    }

    async fn directory(&self, name: &str) -> anyhow::Result<PathBuf> {
        let volume = self.engine.find_volume(name).await?;
        directory(&volume.with_context(|| format!("get {name}: no such volume"))?)
    }

    async fn check_unused(&self, name: &str) -> anyhow::Result<()> {
        let running = self.engine.running_containers().await?;
        if let Some(container) = users(name, &running).next() {
            bail!("container {} uses its own volume {name}", container.name());
        }
        Ok(())
    }
}

fn exchange(first: &Path, second: &Path) -> nix::Result<()> {
    renameat2(AT_FDCWD, first, AT_FDCWD, second, RenameFlags::RENAME_EXCHANGE)
}

/// What a pass needs to know about its node.
struct PassContext {
    root_ids: (u32, u32),
    now: Timestamp,
    budget: Arc<Budget>,
}

fn run_pass(
    pass: &VolumePass,
    root: &Handle,
    stream: &UnixStream,
    baseline: &mut Option<Baseline>,
    node: PassContext,
) -> io::Result<()> {
    let PassContext { root_ids, now, budget } = node;
    match pass {
        VolumePass::Send(PassRequest { copy, extent }) => {
            let digester = Digester::of(&copy.id);
            if *extent == Extent::Baseline {
                *baseline = Baseline::begin(root, digester, now);
            }
            send(root, digester, extent, stream, |entry, is_equal| {
                if let Some(baseline) = baseline {
                    baseline.note(entry, is_equal);
                }
            })
        }
        VolumePass::Receive(PassRequest { copy, extent }) => {
            receive(root, Digester::of(&copy.id), extent, stream)
        }
        VolumePass::Export(_) => export(root, root_ids, stream),
        VolumePass::Spool(_) => export_spooled(root, root_ids, stream),
        VolumePass::Import(pass) => import(root, root_ids, pass, &budget, stream),
    }
}

fn check_empty_for_import(copy: &IncomingCopy, directory: &Path) -> anyhow::Result<()> {
    ensure!(
        copy.purpose != Purpose::Import || fs::read_dir(directory)?.next().is_none(),
        "volume {} is not empty there: add --replace to set its data aside",
        copy.volume
    );
    Ok(())
}

fn directory(volume: &Volume) -> anyhow::Result<PathBuf> {
    ensure!(
        volume.is_plain_local(),
        "volume {} has a driver or options that keep its data elsewhere",
        volume.name
    );
    Ok(PathBuf::from(&volume.mountpoint))
}

fn file_facts(directory: &Path, abandoned: &CancellationToken) -> io::Result<VolumeFacts> {
    let mut facts = VolumeFacts::default();
    walk(&Handle::root(directory)?, |entry| {
        add_file(&mut facts, entry);
        change_times::add(facts.change_times.get_or_insert_default(), entry);
        if abandoned.is_cancelled() { Err(io::ErrorKind::Interrupted.into()) } else { Ok(()) }
    })?;
    Ok(facts)
}

fn add_file(facts: &mut VolumeFacts, entry: &Entry<'_>) {
    let metadata = &entry.handle.metadata;
    if !matches!(entry.kind, Kind::HardLink(_)) {
        facts.bytes += entry.handle.disk_bytes();
    }
    facts.modified = facts.modified.max(metadata.mtime());
    // The size of a directory depends on the file system.
    let size = if metadata.is_file() { metadata.len() } else { 0 };
    let line =
        format!("{} {size} {}.{}", entry.path.display(), metadata.mtime(), metadata.mtime_nsec());
    facts.fingerprint = xxh3_64_with_seed(line.as_bytes(), facts.fingerprint);
}
