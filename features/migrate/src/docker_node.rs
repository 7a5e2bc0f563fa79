//! This host as a node of Docker Swarm: its state in the engine, and the files in the engine's folder `swarm`.

use std::collections::BTreeMap;
use std::fs;
use std::net::{IpAddr, Ipv4Addr};
use std::path::{Path, PathBuf};
use std::time::Duration;

use super::swarmkit::{self, RaftFiles};
use anyhow::{Context, ensure};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use swarmnet_docker_client::objects::UnlockKey as UnlockKeyAnswer;
use swarmnet_docker_client::{Api, ApiFailure};
use swarmnet_manager::ca::given_root;
use swarmnet_manager::encryption::autolock::UnlockKey;
use swarmnet_model::migrate::DockerStore;
use swarmnet_model::{Cluster, JoinTokens, NodeId, RootCa, SecretText};
use swarmnet_proto::transport::{NodeIdentity, PeerIdentity};

use super::folder_copy::{CERTIFICATE, KEY, LOGS, ROOT, SETTINGS, SNAPSHOTS, files_in};
use crate::host::{Addresses, Settings};

/// Most bytes of Docker's log files, which are read into memory. Docker keeps a few files of 64 MB.
const LOG_BYTES_MAX: u64 = 4 << 30;

/// State of the engine in Docker Swarm.
#[derive(Clone, Debug)]
pub(crate) struct DockerNode {
    /// Empty outside a swarm, and while a manager is locked.
    pub(crate) id: NodeId,
    /// `LocalNodeState`: `inactive`, `pending`, `active`, `locked` or `error`.
    pub(crate) state: String,
    pub(crate) is_manager: bool,
    pub(crate) has_live_restore: bool,
    pub(super) folder: PathBuf,
    addr: String,
}

/// Content of Docker's file [`SETTINGS`].
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct StoredAddresses {
    listen_addr: String,
    advertise_addr: String,
    data_path_addr: String,
}

/// Element of Docker's file `state.json`.
#[derive(Default, Deserialize)]
#[serde(default)]
struct StoredManager {
    addr: String,
}

/// Addresses that the user gave to `docker swarm init` or `join`.
pub(super) struct DockerAddresses {
    settings: StoredAddresses,
    /// Address that Docker has chosen, if the user gave none.
    chosen: String,
}

impl DockerAddresses {
    pub(super) fn of_member(&self) -> Addresses<'_> {
        Addresses {
            listen: &self.settings.listen_addr,
            advertise: &self.settings.advertise_addr,
            data_path: &self.settings.data_path_addr,
        }
    }

    /// Returns addresses with an advertise address: the first manager has no manager that would see it.
    pub(super) fn of_first_manager(&self) -> Addresses<'_> {
        let given = self.of_member();
        let advertise = if given.advertise.is_empty() { &self.chosen } else { given.advertise };
        Addresses { advertise, ..given }
    }
}

impl DockerNode {
    pub(crate) async fn observe(engine: &Api) -> Result<Self, ApiFailure> {
        let info = engine.info().await?;
        let swarm = &info.swarm;
        Ok(Self {
            id: NodeId::from_text(&swarm.node_id),
            state: swarm.local_node_state.clone(),
            is_manager: swarm.control_available,
            has_live_restore: info.live_restore_enabled,
            folder: Path::new(&info.docker_root_dir).join("swarm"),
            addr: swarm.node_addr.clone(),
        })
    }

    pub(crate) fn is_in_swarm(&self) -> bool {
        !matches!(self.state.as_str(), "" | "inactive")
    }

    /// Returns the identity in Docker's certificate, also while the manager is locked.
    pub(super) fn certified(&self) -> anyhow::Result<PeerIdentity> {
        Ok(PeerIdentity::from_pem(&self.read_text(CERTIFICATE)?)?)
    }

    pub(super) fn addr(&self) -> IpAddr {
        self.addr.parse().unwrap_or(Ipv4Addr::LOCALHOST.into())
    }

    /// Returns the port on which this manager listens.
    pub(super) fn listen_port(&self) -> anyhow::Result<u16> {
        let settings: StoredAddresses = self.read_json(SETTINGS)?;
        let port = settings.listen_addr.rsplit(':').next().and_then(|port| port.parse().ok());
        port.context("Docker Swarm has stored no listen address")
    }

    /// Returns a text that changes with each rotation of the certificates or the unlock key.
    pub(super) fn key_files(&self) -> anyhow::Result<SecretText> {
        Ok(SecretText::new(self.read_text(KEY)? + &self.read_text(ROOT)?))
    }

    /// True if autolock has encrypted the key of this manager.
    pub(crate) fn has_autolock(&self) -> anyhow::Result<bool> {
        Ok(self.identity()?.is_none())
    }

    pub(super) fn root_certificate(&self) -> anyhow::Result<String> {
        self.read_text(ROOT)
    }

    /// Returns the `host:port` of Docker's managers.
    pub(super) fn managers(&self) -> anyhow::Result<Vec<String>> {
        let listed: Option<Vec<StoredManager>> = self.read_json("state.json")?;
        Ok(listed.into_iter().flatten().map(|manager| manager.addr).collect())
    }

    pub(super) fn addresses(&self) -> anyhow::Result<DockerAddresses> {
        Ok(DockerAddresses { settings: self.read_json(SETTINGS)?, chosen: self.addr.clone() })
    }

    /// Returns Docker's certificate and key, which swarmnet accepts; `None` if autolock has
    /// encrypted the key.
    pub(super) fn identity(&self) -> anyhow::Result<Option<NodeIdentity>> {
        let certificate_pem = self.read_text(CERTIFICATE)?;
        let root_ca_pem = self.read_text(ROOT)?;
        let key = swarmkit::node_key(&self.read_text(KEY)?);
        Ok(key.map(|key_pem| NodeIdentity { certificate_pem, key_pem, root_ca_pem }))
    }

    /// Returns a new certificate and key for a manager with autolock, signed with the root key in its log.
    pub(super) fn new_identity(
        &self,
        config: &Settings,
        unlock_key: &SecretText,
    ) -> anyhow::Result<NodeIdentity> {
        let own = self.certified()?;
        let now = config.clock.now();
        let key_pem = self.store(Some(unlock_key))?.root_key;
        let root = given_root(&RootCa { certificate_pem: self.read_text(ROOT)?, key_pem }, now)?;
        let tokens = JoinTokens { worker: SecretText::default(), manager: SecretText::default() };
        config.host.manager_identity(&Cluster::new(own.cluster_id, root, tokens), &own.node_id, now)
    }

    /// Reads a manager's Raft log. The log comes first, because Docker deletes log files after a new snapshot.
    pub(super) fn store(&self, unlock_key: Option<&SecretText>) -> anyhow::Result<DockerStore> {
        let logs = self.read_all(LOGS)?;
        let snapshots = self.read_all(SNAPSHOTS)?;
        let files = RaftFiles { key_file: SecretText::new(self.read_text(KEY)?), snapshots, logs };
        let unlock_key = unlock_key.map(|key| key.expose().parse::<UnlockKey>()).transpose()?;
        Ok(swarmkit::read_store(&files, unlock_key.as_ref())?)
    }

    /// Returns the grace periods of this node's tasks, by task id.
    pub(crate) fn grace_periods(&self) -> anyhow::Result<BTreeMap<String, Duration>> {
        Ok(swarmkit::grace_periods(&read(&self.folder.join("worker/tasks.db"))?)?)
    }

    fn read_all(&self, kind: (&str, &str)) -> anyhow::Result<Vec<Vec<u8>>> {
        let paths: Vec<_> =
            files_in(&self.folder, kind)?.iter().map(|name| self.folder.join(name)).collect();
        let bytes: u64 = paths.iter().filter_map(|path| Some(path.metadata().ok()?.len())).sum();
        ensure!(bytes <= LOG_BYTES_MAX, "{} of Docker Swarm has more than 4 GiB", kind.0);
        paths.iter().map(|path| read(path)).collect()
    }

    fn read_text(&self, name: &str) -> anyhow::Result<String> {
        String::from_utf8(read(&self.folder.join(name))?).with_context(|| format!("reading {name}"))
    }

    fn read_json<T: DeserializeOwned>(&self, name: &str) -> anyhow::Result<T> {
        serde_json::from_str(&self.read_text(name)?).with_context(|| format!("reading {name}"))
    }
}

/// Returns the swarm's unlock key; `None` without autolock.
pub(super) async fn unlock_key(engine: &Api) -> Result<Option<SecretText>, ApiFailure> {
    let answer: UnlockKeyAnswer = engine.get("/swarm/unlockkey").await?;
    Ok(Some(answer.unlock_key).filter(|key| !key.is_empty()).map(SecretText::new))
}

fn read(path: &Path) -> anyhow::Result<Vec<u8>> {
    fs::read(path).with_context(|| format!("reading {}", path.display()))
}
