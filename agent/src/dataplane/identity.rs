//! Pure: identities of endpoints. They are hashes of names, so all nodes and versions agree without the managers,
//! and a rule can name a caller that does not exist yet.

use std::collections::hash_map::Entry;

use sha2::{Digest as _, Sha256};
use swarmnet_ebpf::abi::Identity;
use swarmnet_model::labels::policy::STACK;
use swarmnet_model::service::stack_of;
use swarmnet_model::view::{Backend, NetworkItem, assigned};
use swarmnet_model::{Item, ItemKey, NodeView, ServiceId, TaskId};

use crate::dataplane::lookup::Table;

/// Returns 64 bits of a cryptographic hash: a tenant must not find a name with the hash of another one.
pub fn hash(bytes: impl AsRef<[u8]>) -> u64 {
    u64::from_le_bytes(*Sha256::digest(bytes).first_chunk().expect("32 bytes"))
}

#[expect(clippy::cast_possible_truncation, reason = "a part of a hash")]
pub fn task_tag(task: &TaskId) -> u32 {
    (hash(task.as_str()) as u32).max(1)
}

/// True if a backend on this network judges the identity of its callers.
pub fn has_policy(backend: &Backend, network: &NetworkItem) -> bool {
    backend.limits_callers || network.shown.labels.options().isolate.is_some()
}

/// Full names by which rules know a task or a standalone container.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Names {
    pub name: String,
    pub stack: Option<String>,
}

impl Names {
    fn new(name: String, stack: Option<&str>) -> Self {
        Self { name, stack: stack.map(|stack| format!("{STACK}{stack}")) }
    }

    pub fn of_backend(backend: &Backend) -> Self {
        Self::new(backend.flow_name(), backend.stack.as_deref())
    }

    /// Returns the names of a task or standalone container of this node; `None` if the view lacks it.
    pub fn of_own(view: &NodeView, task: &TaskId) -> Option<Self> {
        match (assigned(view, task), view.get(&ItemKey::Backend(task.clone()))) {
            (Some(own), _) => Some(Self::new(own.task.service_name.clone(), stack_of(&own.policy))),
            (None, Some(Item::Backend(backend))) if backend.service_id.is_none() => {
                Some(Self::of_backend(backend))
            }
            (None, _) => None,
        }
    }

    pub fn identity(&self, task: &TaskId, vni: u32) -> Identity {
        Identity {
            name: hash(&self.name),
            stack: self.stack.as_ref().map_or(0, hash),
            task: task_tag(task),
            vni,
        }
    }
}

/// Computes the identities of many backends, and hashes the names of a service only once.
#[derive(Default)]
pub struct Identities<'a>(Table<(ServiceId, Option<&'a str>), Identity>);

impl<'a> Identities<'a> {
    pub fn of(&mut self, backend: &'a Backend, vni: u32) -> Identity {
        let compute = || Names::of_backend(backend).identity(&backend.task_id, vni);
        let Some(service) = &backend.service_id else { return compute() };
        match self.0.entry((service.clone(), backend.stack.as_deref())) {
            Entry::Vacant(entry) => *entry.insert(compute()),
            Entry::Occupied(entry) => {
                Identity { task: task_tag(&backend.task_id), vni, ..*entry.get() }
            }
        }
    }
}
