//! Engine networks for the swarm networks of this node: created with the first task, removed after
//! the last. The gateway network stays until the node leaves the swarm. The bridge for published ports
//! stays as long as a standalone container names it.

use std::sync::Arc;

use swarmnet_model::NodeNetworkAttachment;
use swarmnet_model::defaults::PORTS_BRIDGE;
use tokio::sync::{Semaphore, SemaphorePermit, watch};
use tracing::{info, warn};

use super::unused_networks::{NeededNetworks, unused};
use crate::engine::{EndpointRequest, Engine, EngineError, EngineNetwork, take_down};
use crate::task::blocker::Blocker;
use crate::task::leases::Leases;
use crate::wiring::task_networks::DRIVER;
use crate::wiring::{
    EngineNetworkSpec, GATEWAY_LABEL_VALUE, NETWORK_LABEL, PLACEHOLDER_LABEL_VALUE, TaskNetwork,
    TaskNetworks,
};

/// Creates, lists and removes the agent's engine networks.
///
/// Only one change at a time, because the engine checks for taken names without a lock. Only one
/// listing at a time, so that an older list cannot replace a newer one. Tasks whose networks exist
/// do not wait while another network is created.
pub struct EngineNetworks {
    engine: Arc<dyn Engine>,
    /// Containers whose networks stay although no task needs them yet.
    leases: Leases,
    /// Acquired before `refreshes` by callers that need both.
    changes: Semaphore,
    refreshes: Semaphore,
    seen: watch::Sender<Vec<EngineNetwork>>,
}

impl EngineNetworks {
    pub fn new(
        engine: Arc<dyn Engine>,
        leases: Leases,
        seen: watch::Sender<Vec<EngineNetwork>>,
    ) -> Self {
        let changes = Semaphore::new(1);
        let refreshes = Semaphore::new(1);
        Self { engine, leases, changes, refreshes, seen }
    }

    /// Lists the engine's networks.
    pub(super) async fn refresh(&self) -> Result<(), EngineError> {
        let _permit = turn(&self.refreshes).await;
        self.read_networks().await
    }

    /// Creates the missing networks of a task.
    ///
    /// # Errors
    /// `ForeignNetwork` if another network, not the agent's, has the name.
    pub(crate) async fn ensure(&self, wanted: &TaskNetworks) -> Result<(), Blocker> {
        if wanted.networks.is_empty() && wanted.node_networks.is_empty() {
            return Ok(());
        }
        self.refresh().await?;
        if self.missing(wanted).is_empty() && self.missing_of_nodes(wanted).is_empty() {
            return Ok(());
        }
        let _change = turn(&self.changes).await;
        self.refresh().await?;
        let (missing, of_nodes) = (self.missing(wanted), self.missing_of_nodes(wanted));
        for network in &missing {
            let name = &network.engine_name;
            self.remove_named(name).await?;
            made(name, self.engine.create_network(name, &labelled(network)).await)?;
        }
        for network in &of_nodes {
            self.remove_named(&network.spec.name).await?;
            made(&network.spec.name, self.engine.create_node_network(network).await)?;
        }
        Ok(self.refresh().await?)
    }

    /// Creates the bridge for the published ports of standalone containers, if it is missing.
    ///
    /// # Errors
    /// As [`Self::ensure`].
    pub(crate) async fn ensure_ports_bridge(&self) -> Result<(), Blocker> {
        let _change = turn(&self.changes).await;
        self.refresh().await?;
        if self.has_ports_bridge() {
            return Ok(());
        }
        // Stopped containers remember the id of a removed bridge, and do not start until they are connected again.
        let stranded = self.engine.standalone_containers(&[PORTS_BRIDGE.to_owned()]).await?;
        made(PORTS_BRIDGE, self.engine.create_ports_bridge().await)?;
        let endpoint =
            EndpointRequest { network: PORTS_BRIDGE.to_owned(), settings: Default::default() };
        for container in stranded {
            if let Err(error) = self.engine.connect(&container.id, &endpoint).await {
                warn!(
                    container = container.name,
                    %error,
                    "cannot connect a container to the new bridge for its ports; it may not start until it is created again"
                );
            }
        }
        Ok(self.refresh().await?)
    }

    /// True if the latest list has the bridge for published ports.
    pub(crate) fn has_ports_bridge(&self) -> bool {
        self.seen.borrow().iter().any(|network| network.name == PORTS_BRIDGE)
    }

    /// Removes an outdated network with this name: its swarm network was removed and created again,
    /// or the node's gateway subnet has changed.
    async fn remove_named(&self, name: &str) -> Result<(), EngineError> {
        let old = self.seen.borrow().iter().find(|other| other.name == name).cloned();
        match old {
            Some(old) => take_down(self.engine.as_ref(), &old).await,
            None => Ok(()),
        }
    }

    /// Removes the networks that are not needed. Stops at the first failure; the next call tries
    /// again.
    pub(super) async fn remove_unused(&self, needed: &NeededNetworks) -> Result<(), EngineError> {
        let _change = turn(&self.changes).await;
        let _permit = turn(&self.refreshes).await;
        self.read_networks().await?;
        let unused: Vec<EngineNetwork> =
            unused(&self.seen.borrow(), needed).into_iter().cloned().collect();
        for network in unused {
            // The lease comes first, because it ends as soon as its container is on the network.
            let is_leased = self.leases.holds_network(&network.name);
            if is_leased || needed.gateway && self.is_users_too(&network).await? {
                continue;
            }
            take_down(self.engine.as_ref(), &network).await?;
            info!(network = network.name, "engine network removed");
            self.seen.send_modify(|seen| seen.retain(|other| other.id != network.id));
        }
        Ok(())
    }

    /// True if a user's container names a placeholder, or is on a network of the engine's own drivers.
    /// A worker's engine does not know that the network belongs to the swarm, and lets any container join.
    async fn is_users_too(&self, network: &EngineNetwork) -> Result<bool, EngineError> {
        if network.label == PLACEHOLDER_LABEL_VALUE {
            return self.engine.is_network_mode(&network.name).await;
        }
        if network.driver == DRIVER {
            return Ok(false);
        }
        let names = std::slice::from_ref(&network.name);
        Ok(!self.engine.standalone_containers(names).await?.is_empty())
    }

    /// True if a network of the task was missing in the latest list.
    pub(crate) fn lacks(&self, wanted: &TaskNetworks) -> bool {
        !self.missing(wanted).is_empty()
    }

    /// True if the latest list has no network of the agent.
    pub(super) fn is_empty(&self) -> bool {
        self.seen.borrow().is_empty()
    }

    async fn read_networks(&self) -> Result<(), EngineError> {
        self.seen.send_replace(self.engine.networks().await?);
        Ok(())
    }

    fn missing<'a>(&self, wanted: &'a TaskNetworks) -> Vec<&'a TaskNetwork> {
        let seen = self.seen.borrow();
        let is_missing = |network: &&TaskNetwork| {
            let (name, subnet) = (&network.engine_name, Some(network.create.subnet));
            !seen.iter().any(|other| other.name == *name && other.subnet == subnet)
        };
        wanted.networks.iter().filter(is_missing).collect()
    }

    fn missing_of_nodes<'a>(&self, wanted: &'a TaskNetworks) -> Vec<&'a NodeNetworkAttachment> {
        let seen = self.seen.borrow();
        let is_missing = |network: &&NodeNetworkAttachment| {
            seen.iter().all(|other| other.label != network.network_id.as_str())
        };
        wanted.node_networks.iter().filter(is_missing).collect()
    }
}

async fn turn(turns: &Semaphore) -> SemaphorePermit<'_> {
    turns.acquire().await.expect("the semaphore is never closed")
}

fn made(name: &str, outcome: Result<String, EngineError>) -> Result<(), Blocker> {
    match outcome {
        Ok(_) => Ok(()),
        Err(EngineError::Conflict { .. }) => Err(Blocker::ForeignNetwork { name: name.to_owned() }),
        Err(error) => Err(error.into()),
    }
}

fn labelled(network: &TaskNetwork) -> EngineNetworkSpec {
    let value = network.network_id.as_ref().map_or(GATEWAY_LABEL_VALUE, |id| id.as_str());
    let mut spec = network.create.clone();
    spec.labels.insert(NETWORK_LABEL.to_owned(), value.to_owned());
    spec
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use swarmnet_model::{NetworkId, NodeNetworkSpec};

    use super::*;
    use crate::engine::StandaloneContainer;
    use crate::engine::fake::FakeEngine;

    fn lan(name: &str) -> TaskNetworks {
        let spec = NodeNetworkSpec {
            name: name.to_owned(),
            driver: "macvlan".to_owned(),
            ..NodeNetworkSpec::default()
        };
        let network = NodeNetworkAttachment {
            network_id: NetworkId::from_text(name),
            spec,
            aliases: Vec::new(),
            driver_options: Default::default(),
        };
        TaskNetworks { node_networks: vec![network], ..TaskNetworks::default() }
    }

    fn networks(engine: &Arc<FakeEngine>) -> EngineNetworks {
        let engine: Arc<dyn Engine> = engine.clone();
        EngineNetworks::new(engine, Leases::default(), watch::Sender::new(Vec::new()))
    }

    #[tokio::test(start_paused = true)]
    async fn a_driver_that_hangs_keeps_no_task_from_networks_that_are_there() {
        let engine = Arc::new(FakeEngine::new());
        let networks = networks(&engine);
        networks.ensure(&lan("there")).await.unwrap();
        engine.slow("create network slow", Duration::from_secs(60));
        let (slow, there) = (lan("slow"), lan("there"));
        tokio::select! {
            biased;
            _ = networks.ensure(&slow) => panic!("the driver hangs"),
            made = networks.ensure(&there) => made.unwrap(),
        }
    }

    #[tokio::test]
    async fn a_users_container_keeps_a_network_of_the_engines_own_drivers() {
        let engine = Arc::new(FakeEngine::new());
        let networks = networks(&engine);
        networks.ensure(&lan("lan")).await.unwrap();
        let mut container = StandaloneContainer {
            id: "c1".to_owned(),
            name: "c1".to_owned(),
            running: true,
            endpoints: vec![("lan".to_owned(), [192, 0, 2, 9].into())],
            is_on_ports_bridge: false,
        };
        engine.put_standalone(container.clone());
        let needed = NeededNetworks { gateway: true, ..NeededNetworks::default() };
        networks.remove_unused(&needed).await.unwrap();
        assert!(!networks.is_empty());
        container.endpoints.clear();
        engine.put_standalone(container);
        networks.remove_unused(&needed).await.unwrap();
        assert!(networks.is_empty());
    }

    #[tokio::test(start_paused = true)]
    async fn two_requests_at_once_create_one_ports_bridge() {
        let engine = Arc::new(FakeEngine::new());
        let networks = networks(&engine);
        engine.slow("create network swarmnet_ports", Duration::from_secs(1));
        let made = tokio::join!(networks.ensure_ports_bridge(), networks.ensure_ports_bridge());
        assert!(matches!(made, (Ok(()), Ok(()))), "{made:?}");
        assert_eq!(engine.take_log(), "create network swarmnet_ports\n");
    }

    #[tokio::test]
    async fn a_stopped_container_joins_a_new_ports_bridge_and_keeps_it() {
        let engine = Arc::new(FakeEngine::new());
        let networks = networks(&engine);
        let stopped = StandaloneContainer {
            id: "c1".to_owned(),
            name: "c1".to_owned(),
            running: false,
            endpoints: Vec::new(),
            is_on_ports_bridge: true,
        };
        engine.put_standalone(stopped.clone());
        networks.ensure_ports_bridge().await.unwrap();
        assert_eq!(engine.take_log(), "create network swarmnet_ports\nconnect swarmnet_ports\n");
        let needed = NeededNetworks { gateway: true, ..NeededNetworks::default() };
        networks.remove_unused(&needed).await.unwrap();
        assert!(networks.has_ports_bridge());
        engine.put_standalone(StandaloneContainer { is_on_ports_bridge: false, ..stopped });
        networks.remove_unused(&needed).await.unwrap();
        assert!(networks.is_empty());
    }
}
