//! Reads the exposed ports of listed containers. The engine's list lacks them on swarm networks.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use futures::{StreamExt as _, stream};
use tokio::time::sleep;

use crate::convert::exposed_ports::configured;
use crate::engine::Engine;

/// Inspections at the same time, for each list.
const INSPECTIONS_MAX: usize = 8;
/// Unlike the list, an inspection waits for a container that hangs.
const TIME_MAX: Duration = Duration::from_secs(3);
/// Containers and their ports together, at which the cache is emptied.
const ENTRIES_MAX: usize = 20_000;

/// Ports such as `80/tcp`, by container id.
pub(crate) type PortsById = BTreeMap<String, Vec<String>>;

/// Exposed ports, which never change after the creation of a container.
#[derive(Default)]
pub(crate) struct ExposedPortCache(Mutex<PortsById>);

impl ExposedPortCache {
    /// Returns the ports of these containers, except for those that are gone or do not answer in time.
    pub(crate) async fn read(&self, engine: &Engine, ids: Vec<String>) -> PortsById {
        self.make_room();
        stream::iter(ids)
            .map(|id| self.read_one(engine, id))
            .buffer_unordered(INSPECTIONS_MAX)
            .take_until(sleep(TIME_MAX))
            .filter_map(std::future::ready)
            .collect()
            .await
    }

    async fn read_one(&self, engine: &Engine, id: String) -> Option<(String, Vec<String>)> {
        if let Some(ports) = self.known().get(&id) {
            return Some((id, ports.clone()));
        }
        let container = engine.get_json(&format!("/containers/{id}/json")).await.ok()?;
        let ports = configured(&container);
        self.known().insert(id.clone(), ports.clone());
        Some((id, ports))
    }

    fn make_room(&self) {
        let mut known = self.known();
        if known.len() + known.values().map(Vec::len).sum::<usize>() > ENTRIES_MAX {
            known.clear();
        }
    }

    fn known(&self) -> MutexGuard<'_, PortsById> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
