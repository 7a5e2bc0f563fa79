//! Owner of the network that a container's network name means: this node's engine or the swarm.
//!
//! As in Docker, a network of the node comes before a swarm network of the same name. So the
//! containers of a compose project keep working beside a stack of that name. An id always means a
//! single network.

use http::StatusCode;
use swarmnet_docker_client::objects::Network;

use crate::app::App;
use crate::control_plane::LocalState;
use crate::docker_routes::swarm_networks::SwarmNetworks;
use crate::network_name::{PLACEHOLDER, PLUGIN_LABEL};
use crate::path::encode;

/// Scope of the network that a reference means.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum NetworkScope {
    Engine,
    /// Swarm network, also if only the managers can know: a worker knows only the networks of its
    /// own containers.
    Swarm,
    /// Neither the engine nor the swarm has such a network.
    Unknown,
}

/// Returns the scope of the network that a container is to be on.
pub(crate) async fn network_scope(
    app: &App,
    swarm: &SwarmNetworks,
    reference: &str,
) -> NetworkScope {
    let found = swarm.find(reference);
    let by_name = found.as_ref().is_some_and(|network| network.name == reference);
    if found.is_some() && !by_name {
        return NetworkScope::Swarm;
    }
    let in_swarm = app.control.local_node().state == LocalState::Active;
    let not_local = || {
        let is_unknown = swarm.is_complete() && swarm.find_by_prefix(reference).is_none();
        if is_unknown && !by_name { NetworkScope::Unknown } else { NetworkScope::Swarm }
    };
    let is_placeholder = |network: &Network| {
        network.labels.get(PLUGIN_LABEL).is_some_and(|label| label == PLACEHOLDER)
    };
    match app.engine.get::<Network>(&format!("/networks/{}", encode(reference))).await {
        Ok(network) if is_placeholder(&network) => not_local(),
        Ok(network) if !by_name || network.name == reference => NetworkScope::Engine,
        // The engine also accepts the beginning of an id.
        Ok(_) => NetworkScope::Swarm,
        Err(_) if by_name => NetworkScope::Swarm,
        Err(error) if in_swarm && error.status() == StatusCode::NOT_FOUND => not_local(),
        // The engine reports the error.
        Err(_) => NetworkScope::Engine,
    }
}
