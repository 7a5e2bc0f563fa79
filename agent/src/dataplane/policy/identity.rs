//! Pure: identities of endpoints. They are hashes of names, so all nodes and versions agree without the managers,
//! and a rule can name a caller that does not exist yet.

use ring::digest::{SHA256, digest};
use swarmnet_ebpf::abi::Identity;
use swarmnet_model::labels::policy::STACK;
use swarmnet_model::service::stack_of;
use swarmnet_model::view::{Backend, NetworkItem, assigned};
use swarmnet_model::{Item, ItemKey, NodeView, TaskId};

/// Returns 64 bits of a cryptographic hash: a tenant must not find a name with the hash of another one.
pub fn hash(bytes: impl AsRef<[u8]>) -> u64 {
    u64::from_le_bytes(*digest(&SHA256, bytes.as_ref()).as_ref().first_chunk().expect("32 bytes"))
}

#[expect(clippy::cast_possible_truncation, reason = "a part of a hash")]
pub fn task_tag(task: &TaskId) -> u32 {
    (hash(task.as_bytes()) as u32).max(1)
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

    pub fn hashes(&self) -> NameHashes {
        NameHashes { name: hash(&self.name), stack: self.stack.as_ref().map_or(0, hash) }
    }
}

/// Part of an identity that the tasks of a service share.
#[derive(Clone, Copy, Debug)]
pub struct NameHashes {
    name: u64,
    stack: u64,
}

impl NameHashes {
    pub fn identity(self, task_tag: u32, vni: u32) -> Identity {
        Identity { name: self.name, stack: self.stack, task: task_tag, vni }
    }
}
