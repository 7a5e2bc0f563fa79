//! What a migration needs from the program that runs it.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use async_trait::async_trait;
use futures::stream::BoxStream;
use ipnetwork::Ipv4Network;
use swarmnet_agent::dataplane::inputs::node_rules::NodeRules;
use swarmnet_agent::firewall::read::foreign::FirewallMode;
use swarmnet_docker_client::ApiFailure;
use swarmnet_engine_api::LocalNode;
use swarmnet_model::diagnostics::health::Finding;
use swarmnet_model::migrate::Blocker;
use swarmnet_model::{Clock, Cluster, NodeId, SecretText, Tables, Timestamp};
use swarmnet_proto::transport::NodeIdentity;

/// Configuration of this node, for both the command and the daemon.
#[derive(Clone)]
pub struct Settings {
    pub state_dir: PathBuf,
    /// Socket of the Docker Engine.
    pub engine: PathBuf,
    /// Socket of swarmnet's API.
    pub socket: PathBuf,
    /// Path that Docker's clients use by default.
    pub docker_socket: PathBuf,
    pub gateway_pool: Option<Ipv4Network>,
    /// Version of swarmnet.
    pub version: &'static str,
    pub clock: &'static dyn Clock,
    pub files: &'static dyn StateFiles,
    pub host: Arc<dyn Host>,
}

/// Options of `swarmnet migrate`.
pub struct MigrationOptions {
    /// Only report the blockers.
    pub check: bool,
    /// Go back although ports open, or policies end.
    pub drop_restrictions: bool,
    /// Host names or ids of the nodes that the migration does not wait for.
    pub without: Vec<String>,
    /// Do not ask for confirmation.
    pub yes: bool,
}

/// Addresses as given to `docker swarm init` or `join`; empty if not given.
#[derive(Clone, Copy)]
pub struct Addresses<'a> {
    pub listen: &'a str,
    pub advertise: &'a str,
    pub data_path: &'a str,
}

/// Checks, Docker socket, identity and terminal of this machine.
#[async_trait]
pub trait Host: Send + Sync {
    /// Returns the faults of `swarmnet check-config`, except that the engine is in a swarm.
    async fn unmet_requirements(&self) -> Vec<Blocker>;
    /// Returns the findings of `swarmnet status` about the engine's setup.
    async fn engine_findings(&self) -> Result<Vec<Finding>, ApiFailure>;
    /// True if `daemon.json` enables live-restore, whether or not the engine has read it.
    fn is_live_restore_configured(&self) -> bool;
    fn firewall_mode(&self) -> FirewallMode;
    /// Returns the node's options for published ports.
    fn node_rules(&self) -> NodeRules;

    /// True if the user has chosen to leave the Docker socket to the engine.
    fn engine_keeps_docker_socket(&self) -> anyhow::Result<bool>;
    /// Gives the Docker socket to swarmnet, unless the user has chosen otherwise.
    fn take_docker_socket(&self) -> anyhow::Result<()>;
    fn return_docker_socket(&self) -> anyhow::Result<()>;

    /// Issues a manager's certificate and key with the cluster's root key.
    fn manager_identity(
        &self,
        cluster: &Cluster,
        id: &NodeId,
        now: Timestamp,
    ) -> anyhow::Result<NodeIdentity>;
    fn has_expired(&self, certificate_pem: &[u8], now: Timestamp) -> bool;
    /// Atomically replaces the directory by the files of a node that will join these managers.
    async fn stage_member(
        &self,
        directory: &Path,
        identity: &NodeIdentity,
        unlock_key: Option<SecretText>,
        addresses: Addresses<'_>,
        managers: Vec<String>,
    ) -> anyhow::Result<()>;
    /// Atomically replaces the directory by the files of the only manager of a swarm with these tables.
    async fn stage_first_manager(
        &self,
        directory: &Path,
        tables: Tables,
        id: &NodeId,
        addresses: Addresses<'_>,
    ) -> anyhow::Result<()>;
    /// True for a directory from [`Self::stage_member`].
    fn is_staged_member(&self, directory: &Path) -> bool;

    /// Asks the user, unless `yes` is set. Any answer but yes is an error.
    fn confirm(&self, question: &str, yes: bool) -> anyhow::Result<()>;
    /// Makes untrusted text safe to print on one line.
    fn plain(&self, text: &str) -> String;
}

/// The node's membership in swarmnet. Only the daemon has it.
#[async_trait]
pub trait RunningNode: Send + Sync {
    fn status(&self) -> LocalNode;
    /// Takes up the staged membership, unless the node is a member already.
    async fn enter_staged(&self, directory: PathBuf) -> anyhow::Result<()>;
    async fn unlock(&self, key: SecretText) -> anyhow::Result<()>;
    async fn force_leave(&self) -> anyhow::Result<()>;
}

/// Files that only the daemon's user may read. Writes, renames and replacements are atomic and durable.
pub trait StateFiles: Sync {
    /// Returns `None` for a missing file.
    fn read(&self, path: &Path) -> anyhow::Result<Option<String>>;
    fn write(&self, path: &Path, text: &str) -> anyhow::Result<()>;
    fn rename(&self, from: &Path, to: &Path) -> anyhow::Result<()>;
    /// Removes a file or a directory tree, if it exists.
    fn remove(&self, path: &Path) -> anyhow::Result<()>;
    fn ensure_directory(&self, path: &Path) -> anyhow::Result<()>;
    fn sync_directory(&self, path: &Path) -> anyhow::Result<()>;
    /// Returns an empty directory for [`Self::replace_directory`].
    fn empty_draft(&self, directory: &Path) -> anyhow::Result<PathBuf>;
    fn replace_directory(&self, draft: &Path, directory: &Path) -> anyhow::Result<()>;
    /// Reports changes in the directory of this file, from now on.
    fn watch(&self, file: &Path) -> io::Result<BoxStream<'static, io::Result<()>>>;
}
