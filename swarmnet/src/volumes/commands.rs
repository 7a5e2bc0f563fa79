//! Commands of a manager about this node's volumes. The engine creates and removes volumes, and knows their users.

use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use anyhow::{Context as _, bail, ensure};
use nix::fcntl::{AT_FDCWD, RenameFlags, renameat2};
use serde_json::{Value, json};
use swarmnet_agent::engine::events::TASK_ID_LABEL;
use swarmnet_docker_client::Api;
use swarmnet_docker_client::objects::{ContainerSummary, Volume, VolumeList};
use swarmnet_model::rules::local_volumes::is_valid_name;
use swarmnet_model::volume_move::{
    CopyState, IncomingCopy, VolumeCommand, VolumeFacts, VolumePass, origin, size_text,
};
use tokio::sync::{Mutex, Semaphore};
use tokio::task::{JoinHandle, spawn_blocking};
use tokio_util::sync::CancellationToken;

use super::handle::Handle;
use super::receive::{RESERVE_BYTES, free_bytes, receive, sync};
use super::send::send;
use super::signature::Digester;
use super::walk::{Kind, walk};

/// Jobs that read or write volumes at the same time, each in a thread.
const JOBS_MAX: usize = 32;

/// Unit of `st_blocks`.
const STAT_BLOCK_BYTES: u64 = 512;

/// Function for a node's part of a pass.
type Part = fn(&Handle, Digester, &UnixStream) -> io::Result<()>;

pub(crate) struct Volumes {
    engine: Api,
    jobs: Arc<Semaphore>,
    /// Lock held while copies are created, renamed or removed.
    names: Mutex<()>,
}

impl Volumes {
    pub(crate) fn new(engine: &Path) -> Self {
        Self {
            engine: Api::new(engine),
            jobs: Arc::new(Semaphore::new(JOBS_MAX)),
            names: Mutex::new(()),
        }
    }

    pub(crate) async fn carry_out(&self, command: VolumeCommand) -> anyhow::Result<Value> {
        Ok(match command {
            VolumeCommand::Inspect { volumes } => json!(self.inspect(&volumes).await?),
            VolumeCommand::Prepare { copy, bytes } => json!(self.prepare(&copy, bytes).await?),
            VolumeCommand::Activate { copy, labels } => json!(self.activate(&copy, &labels).await?),
            VolumeCommand::Discard { copy } => {
                let _names = self.names.lock().await;
                json!(self.engine.delete(&path_of(&copy.name())?).await?)
            }
        })
    }

    /// Begins a pass, and returns the connection with it. The pass ends when that closes.
    pub(crate) async fn begin(&self, pass: VolumePass) -> anyhow::Result<tokio::net::UnixStream> {
        let (name, id, run): (_, _, Part) = match pass {
            VolumePass::Send(copy) => (copy.volume, copy.id, send),
            VolumePass::Receive(copy) => (copy.name(), copy.id, receive),
        };
        let directory = directory(&self.engine.get(&path_of(&name)?).await?)?;
        let root = Handle::root(&directory)?;
        let (own, theirs) = UnixStream::pair()?;
        self.job(move || {
            if let Err(error) = run(&root, Digester::of(&id), &own) {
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

    async fn inspect(&self, names: &[String]) -> anyhow::Result<BTreeMap<String, VolumeFacts>> {
        let running = self.engine.running_containers().await?;
        let mut facts = BTreeMap::new();
        let abandoned = CancellationToken::new();
        let _guard = abandoned.drop_guard_ref();
        for name in names {
            let Some(volume) = self.engine.find::<Volume>(&path_of(name)?).await? else { continue };
            let directory = directory(&volume)?;
            let abandoned = abandoned.clone();
            let bytes = self.job(move || disk_usage(&directory, &abandoned))?.await?;
            let bytes = bytes.with_context(|| format!("reading volume {name}"))?;
            let writers = running.iter().filter(|container| is_standalone_writer(container, name));
            let standalone_writers = writers.map(|container| container.name().to_owned()).collect();
            facts.insert(
                name.clone(),
                VolumeFacts { bytes, labels: volume.labels, standalone_writers },
            );
        }
        Ok(facts)
    }

    async fn prepare(&self, copy: &IncomingCopy, bytes: u64) -> anyhow::Result<()> {
        let _names = self.names.lock().await;
        self.check_unused(&copy.volume).await?;
        for volume in self.engine.get::<VolumeList>("/volumes").await?.volumes {
            if origin(&volume.name) == Some((&copy.volume, CopyState::Incomplete)) {
                self.engine.delete(&path_of(&volume.name)?).await?;
            }
        }
        let incoming = self.create(&copy.name(), &BTreeMap::new()).await?;
        if let Some(present) = self.engine.find(&path_of(&copy.volume)?).await? {
            let is_beside =
                fs::symlink_metadata(directory(&present)?)?.dev() == fs::metadata(&incoming)?.dev();
            ensure!(
                is_beside,
                "its volume {} lies on another file system than new volumes",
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
        let incoming = directory(&self.engine.get(&path_of(&copy.name())?).await?)?;
        let root = Handle::root(&incoming).context("the copy is gone")?;
        let home = self.create(&copy.volume, labels).await?;
        let mut set_aside = None;
        if fs::read_dir(&home)?.next().is_some() {
            let empty =
                self.create(set_aside.insert(copy.name_set_aside()), &BTreeMap::new()).await?;
            renameat2(AT_FDCWD, &home, AT_FDCWD, &empty, RenameFlags::RENAME_EXCHANGE)
                .context("setting the older copy aside")?;
        }
        // The kernel replaces only an empty directory.
        fs::rename(&incoming, &home).context("renaming the copy")?;
        self.job(move || sync(&root))?.await??;
        self.engine.delete(&path_of(&copy.name())?).await?;
        Ok(set_aside)
    }

    /// Creates a volume unless it exists, and returns its directory.
    async fn create(
        &self,
        name: &str,
        labels: &BTreeMap<String, String>,
    ) -> anyhow::Result<PathBuf> {
        let path = path_of(name)?;
        self.engine.post("/volumes/create", &json!({"Name": name, "Labels": labels})).await?;
        directory(&self.engine.get(&path).await?)
    }

    async fn check_unused(&self, name: &str) -> anyhow::Result<()> {
        let running = self.engine.running_containers().await?;
        if let Some(container) =
            running.iter().find(|container| container.mounts_of(name).next().is_some())
        {
            bail!("container {} uses its own volume {name}", container.name());
        }
        Ok(())
    }
}

fn path_of(name: &str) -> anyhow::Result<String> {
    ensure!(is_valid_name(name), "{name:?} is no name of a volume");
    Ok(format!("/volumes/{name}"))
}

fn directory(volume: &Volume) -> anyhow::Result<PathBuf> {
    ensure!(
        volume.is_plain_local(),
        "volume {} has a driver or options that keep its data elsewhere",
        volume.name
    );
    Ok(PathBuf::from(&volume.mountpoint))
}

fn is_standalone_writer(container: &ContainerSummary, volume: &str) -> bool {
    !container.labels.contains_key(TASK_ID_LABEL)
        && container.mounts_of(volume).any(|mount| mount.is_writable)
}

fn disk_usage(directory: &Path, abandoned: &CancellationToken) -> io::Result<u64> {
    let mut bytes = 0;
    walk(&Handle::root(directory)?, |entry| {
        if !matches!(entry.kind, Kind::HardLink(_)) {
            bytes += entry.handle.metadata.blocks() * STAT_BLOCK_BYTES;
        }
        if abandoned.is_cancelled() { Err(io::ErrorKind::Interrupted.into()) } else { Ok(()) }
    })?;
    Ok(bytes)
}
