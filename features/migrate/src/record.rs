//! Files of a migration, in `docker-swarm/` of the state directory.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use anyhow::{Context, anyhow};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use swarmnet_agent::health::{MIGRATION_FOLDER, OLD_SWARM_COPY};
use swarmnet_agent::task::inherited_volumes::INHERITED_VOLUMES;
use swarmnet_model::migrate::ImportedTask;
use swarmnet_model::{NodeId, Timestamp};

use super::folder_copy::CERTIFICATE;
use super::inventory::Inventory;
use super::plan::{MigrationCommand, Stage};
use super::replicas::Replicas;
use super::standalone_containers::StandaloneEndpoint;
use crate::earlier_ports::EarlierPort;
use crate::host::{Settings, StateFiles};

const INVENTORY: &str = "inventory.json";
/// File beside the folder, which is gone when the user checks the way back.
const INVENTORY_OF_WAY_BACK: &str = "docker-swarm-inventory.json";
/// File that exists once the node has been found equal to its inventory.
const VERIFIED: &str = "verified";

/// State of a migration; only the daemon writes it.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Progress {
    pub(crate) stage: Stage,
    /// Known from `Waiting` on.
    pub(crate) node_id: Option<NodeId>,
    /// True on the leading manager, until it has ended the pause of Docker's nodes.
    pub(super) has_paused: bool,
    /// Tasks before the first container was stopped; only on the leading manager.
    pub(crate) tasks: Vec<ImportedTask>,
    /// Nodes of the replicas; only on the leading manager.
    pub(super) replicas: Vec<Replicas>,
    /// Published ports of all services; only on the leading manager.
    pub(super) ports: Vec<EarlierPort>,
    /// Services of Docker Swarm that the way back has scaled to 0, by id, with their replicas.
    pub(super) held: BTreeMap<String, u64>,
    /// Time at which the engine was first seen in Docker Swarm again.
    pub(super) resumed_at: Option<Timestamp>,
    pub(super) has_restored_standalone: bool,
    #[serde(rename = "plain_endpoints")]
    pub(super) standalone_endpoints: Vec<StandaloneEndpoint>,
    /// Id of Docker's ingress network.
    pub(super) ingress: Option<String>,
    /// Error of the step that is being repeated.
    pub(crate) error: Option<String>,
    /// Reason why the last migration that this node led was undone.
    pub(crate) refusal: Option<String>,
    /// Standalone containers that could not be connected again, or services that an undone migration has changed.
    pub(crate) warnings: Vec<String>,
}

/// Directory with the files of a migration.
#[derive(Clone)]
pub(crate) struct MigrationFolder {
    path: PathBuf,
    pub(super) files: &'static dyn StateFiles,
}

impl MigrationFolder {
    pub(crate) fn new(config: &Settings) -> Self {
        Self { path: config.state_dir.join(MIGRATION_FOLDER), files: config.files }
    }

    pub(crate) fn path(&self) -> &Path {
        &self.path
    }

    /// Returns the path of the copy of Docker's folder.
    pub(super) fn copy(&self) -> PathBuf {
        self.path.join(OLD_SWARM_COPY)
    }

    /// Returns Docker's certificate in the copy.
    pub(crate) fn copied_certificate(&self) -> anyhow::Result<Vec<u8>> {
        let path = self.copy().join(CERTIFICATE);
        std::fs::read(&path).with_context(|| format!("reading {}", path.display()))
    }

    pub(super) fn staged(&self) -> PathBuf {
        self.path.join("staged")
    }

    pub(super) fn command_file(&self) -> PathBuf {
        self.path.join("order.json")
    }

    pub(crate) fn command(&self) -> anyhow::Result<Option<MigrationCommand>> {
        self.read(&self.command_file())
    }

    pub(crate) fn give(&self, command: &MigrationCommand) -> anyhow::Result<()> {
        self.files.ensure_directory(&self.path)?;
        self.write(&self.command_file(), command)
    }

    pub(crate) fn progress(&self) -> anyhow::Result<Progress> {
        Ok(self.read(&self.path.join("progress.json"))?.unwrap_or_default())
    }

    /// Changes the progress; writes only a difference.
    pub(super) fn note(&self, change: impl FnOnce(&mut Progress)) -> anyhow::Result<()> {
        let before = self.progress()?;
        let mut progress = before.clone();
        change(&mut progress);
        if progress == before {
            Ok(())
        } else {
            self.write(&self.path.join("progress.json"), &progress)
        }
    }

    /// Returns the inventory from before the migration.
    pub(crate) fn inventory(&self) -> anyhow::Result<Option<Inventory>> {
        self.read(&self.path.join(INVENTORY))
    }

    pub(super) fn save_inventory(&self, inventory: &Inventory) -> anyhow::Result<()> {
        self.write(&self.path.join(INVENTORY), inventory)
    }

    pub(crate) fn inventory_of_way_back(&self) -> anyhow::Result<Option<Inventory>> {
        self.read(&self.path.with_file_name(INVENTORY_OF_WAY_BACK))
    }

    /// Writes the inventory; `None` removes it.
    pub(crate) fn save_inventory_of_way_back(
        &self,
        inventory: Option<&Inventory>,
    ) -> anyhow::Result<()> {
        let path = self.path.with_file_name(INVENTORY_OF_WAY_BACK);
        inventory.map_or_else(|| self.files.remove(&path), |inventory| self.write(&path, inventory))
    }

    pub(super) fn is_verified(&self) -> bool {
        self.path.join(VERIFIED).exists()
    }

    pub(super) fn set_verified(&self) -> anyhow::Result<()> {
        if self.is_verified() { Ok(()) } else { self.write(&self.path.join(VERIFIED), &true) }
    }

    /// Tells the agent which anonymous volumes its first tasks take over.
    pub(super) fn pass_on_volumes(&self) -> anyhow::Result<()> {
        let (folder, tasks) = (
            self.path.join(INHERITED_VOLUMES),
            self.inventory()?.unwrap_or_default().anonymous_volumes(),
        );
        self.files.ensure_directory(&folder)?;
        tasks.iter().try_for_each(|(task, volumes)| self.write(&folder.join(task), volumes))
    }

    /// Removes all files. The command goes first: a crash must not leave a command without its progress.
    pub(crate) fn remove(&self) -> anyhow::Result<()> {
        self.files.remove(&self.command_file())?;
        self.files.remove(&self.path)
    }

    fn read<T: DeserializeOwned>(&self, path: &Path) -> anyhow::Result<Option<T>> {
        let content = self.files.read(path)?.map(|text| serde_json::from_str(&text));
        content.transpose().map_err(|error| anyhow!("{} is damaged: {error}", path.display()))
    }

    fn write(&self, path: &Path, content: &impl Serialize) -> anyhow::Result<()> {
        self.files.write(path, &serde_json::to_string(content).expect("all keys are texts"))
    }
}
