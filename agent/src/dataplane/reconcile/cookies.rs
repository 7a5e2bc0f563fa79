//! Cookies of network namespaces, by which the socket programs tell the host and the sandboxes apart.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use swarmnet_ebpf::map::Netns;
use swarmnet_ebpf::program::Dataplane;
use swarmnet_model::NodeView;
use swarmnet_model::view::assigned;

use crate::dataplane::sandbox;
use crate::endpoint_journal::EndpointJournal;
use crate::netlink::netns;

pub(super) struct Cookies {
    pub(super) host: u64,
    /// Cookies by sandbox path.
    pub(super) sandboxes: Arc<BTreeMap<PathBuf, u64>>,
}

impl Cookies {
    pub(super) fn new() -> io::Result<Self> {
        Ok(Self { host: netns::own_cookie()?, sandboxes: Arc::default() })
    }

    /// Reads the cookies of new sandboxes; returns true if a sandbox was added or removed.
    pub(super) async fn refresh(
        &mut self,
        journal: &EndpointJournal,
        plane: Option<&Arc<Dataplane>>,
    ) -> bool {
        let paths: Vec<_> = sandbox_paths(journal).collect();
        let mut has_changed = self.sandboxes.keys().any(|path| !paths.contains(&path));
        if has_changed {
            Arc::make_mut(&mut self.sandboxes).retain(|path, _| paths.contains(&path));
        }
        for path in paths {
            if self.sandboxes.contains_key(path) || !path.exists() {
                continue;
            }
            let Ok(cookie) = netns::cookie_at(path).await else { continue };
            if let Some(plane) = plane {
                write_addresses(plane, journal, path, cookie);
            }
            Arc::make_mut(&mut self.sandboxes).insert(path.clone(), cookie);
            has_changed = true;
        }
        has_changed
    }

    /// True while the engine has yet to create the sandboxes of joined endpoints.
    pub(super) fn are_pending(&self, journal: &EndpointJournal) -> bool {
        let mut unknown =
            sandbox_paths(journal).filter(|path| !self.sandboxes.contains_key(*path)).peekable();
        unknown.peek().is_some() && unknown.all(|path| !path.exists())
    }

    /// Returns the sandboxes of tasks that the socket programs know. Standalone containers are omitted,
    /// because these may leave their swarm networks.
    pub(super) fn task_sandboxes(
        &self,
        journal: &EndpointJournal,
        view: &NodeView,
    ) -> BTreeSet<PathBuf> {
        let of_tasks =
            journal.joined().filter(|(_, endpoint)| assigned(view, &endpoint.task).is_some());
        let paths = of_tasks.filter_map(|(_, endpoint)| endpoint.sandbox.clone());
        paths.filter(|path| self.sandboxes.contains_key(path)).collect()
    }
}

fn sandbox_paths(journal: &EndpointJournal) -> impl Iterator<Item = &PathBuf> {
    journal.joined().filter_map(|(_, endpoint)| endpoint.sandbox.as_ref())
}

/// Writes the overlay addresses of a sandbox for the socket programs immediately, because its container is
/// about to start and the pass may wait for the kernel. After a failure, the pass writes them.
fn write_addresses(plane: &Dataplane, journal: &EndpointJournal, path: &Path, cookie: u64) {
    let endpoints = journal.joined().map(|(_, endpoint)| endpoint);
    let own = endpoints.filter(|endpoint| endpoint.sandbox.as_deref() == Some(path));
    let value = sandbox::desired::netns(own, journal.link_local_dns.contains(path));
    if let Err(error) = plane.maps().set::<Netns>(&cookie, &value) {
        tracing::debug!(%error, "telling the socket programs of a sandbox");
    }
}
