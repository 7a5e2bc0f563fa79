//! Evidence for the debug views: pinned maps and the agent's files.

use std::collections::BTreeMap;
use std::path::Path;

use serde::de::DeserializeOwned;
use swarmnet_ebpf::abi::NODE_ENCRYPTED;
use swarmnet_ebpf::alias::is_host_alias;
use swarmnet_ebpf::map::Maps;
use swarmnet_ebpf::pin::Pins;
use swarmnet_model::view::{
    Backend, NetworkItem, ServiceItem, assigned, backends, networks, service, tasks,
};
use swarmnet_model::{Item, ItemKey, NodeId, NodeView, ServiceId, TaskId};

use super::DebugError;
use crate::dataplane::inputs::numbers::{BackendKey, Numbers, ServiceKey};
use crate::dataplane::reconcile::numbers_file::{self, NUMBERS};
use crate::endpoint_journal::{EndpointJournal, JOURNAL};
use crate::host_ports::owners_file;
use crate::host_ports::port_owners::Owner;
use crate::session::stored::LocalState;

/// Pinned maps, with the files that give names to their entries.
pub struct Evidence {
    pub maps: Maps,
    pub pins: Pins,
    pub node_id: Option<NodeId>,
    pub view: NodeView,
    pub numbers: Numbers,
    pub journal: EndpointJournal,
    /// Programs of the host with published ports.
    pub owners: Vec<Owner>,
}

impl Evidence {
    /// Reads maps and files; if a file is missing, entries are shown by number.
    ///
    /// # Errors
    /// `NoPins` if no data plane is pinned.
    pub fn read(bpffs: &Path, state_dir: &Path) -> Result<Self, DebugError> {
        let pins = Pins::new(bpffs);
        if !pins.maps().exists() {
            return Err(DebugError::NoPins { bpffs: bpffs.display().to_string() });
        }
        let directory = state_dir.join("agent");
        let stored = LocalState::new(state_dir).last_view()?;
        let (node_id, view) = stored.map_or((None, NodeView::new()), |(id, view)| (Some(id), view));
        Ok(Self {
            maps: Maps::open_pinned(&pins)?,
            pins,
            node_id,
            view,
            numbers: numbers_file::read(&directory).map_err(|source| DebugError::File {
                path: directory.join(NUMBERS).display().to_string(),
                source,
            })?,
            journal: file(&directory.join(JOURNAL))?,
            owners: owners_file::read(&directory)
                .into_iter()
                .filter(|owner| !is_host_alias(owner.address))
                .collect(),
        })
    }

    /// Returns the owners of service indexes.
    pub fn service_keys(&self) -> BTreeMap<u32, &ServiceKey> {
        self.numbers.services.iter().map(|(key, index)| (*index, key)).collect()
    }

    /// Returns the owners of backend ids.
    pub fn backend_keys(&self) -> BTreeMap<u32, &BackendKey> {
        self.numbers.backends.iter().map(|(key, id)| (*id, key)).collect()
    }

    pub fn service(&self, id: &ServiceId) -> Option<&ServiceItem> {
        service(&self.view, id)
    }

    pub fn service_name(&self, id: &ServiceId) -> String {
        self.service(id).map_or_else(|| id.to_string(), |service| service.name.clone())
    }

    pub fn backend(&self, task: &TaskId) -> Option<&Backend> {
        backends(&self.view).find(|backend| backend.task_id == *task)
    }

    /// Returns the id of a task or container of this node, by name or id.
    ///
    /// # Errors
    /// `NoTask`.
    pub fn task_named(&self, name: &str) -> Result<TaskId, DebugError> {
        let mut own = self.journal.joined().map(|(_, endpoint)| &endpoint.task);
        let is_it = |task: &&TaskId| task.as_str() == name || self.task_name(task) == name;
        let wired = own.find(is_it).cloned();
        // A task without swarm networks is only in the view.
        let assigned = || {
            let mut assigned = tasks(&self.view).map(|assigned| &assigned.task);
            assigned.find(|task| task.id.as_str() == name || task.name() == name)
        };
        wired
            .or_else(|| Some(assigned()?.id.clone()))
            .ok_or_else(|| DebugError::NoTask { task: name.to_owned() })
    }

    pub fn task_name(&self, task: &TaskId) -> String {
        let assigned = || assigned(&self.view, task).map(|assigned| assigned.task.name());
        let known = self.backend(task).map(|backend| backend.task_name.clone());
        known.or_else(assigned).unwrap_or_else(|| task.to_string())
    }

    pub fn network_of(&self, vni: u32) -> Option<&NetworkItem> {
        networks(&self.view).find(|network| network.vni.get() == vni)
    }

    pub fn network_name(&self, vni: u32) -> String {
        self.network_of(vni).map_or_else(|| vni.to_string(), |network| network.name.clone())
    }

    /// Returns the host name of a node by its index in the maps.
    pub fn node_name(&self, index: u32) -> String {
        let index = index & !NODE_ENCRYPTED;
        let id = match index {
            0 => self.node_id.as_ref(),
            _ => self.numbers.nodes.iter().find(|(_, i)| **i == index).map(|(id, _)| id),
        };
        let Some(id) = id else { return format!("node {index}") };
        match self.view.get(&ItemKey::Peer(id.clone())) {
            Some(Item::Peer(peer)) => peer.hostname.clone(),
            _ => id.to_string(),
        }
    }
}

fn file<T: DeserializeOwned + Default>(path: &Path) -> Result<T, DebugError> {
    match std::fs::read(path) {
        Ok(bytes) => Ok(serde_json::from_slice(&bytes).unwrap_or_default()),
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(T::default()),
        Err(source) => Err(DebugError::File { path: path.display().to_string(), source }),
    }
}
