//! Gives a published port to its service when the container that had the port is removed or has finished.
//!
//! The data plane keeps a port for its owner over a restart. Only the engine knows whether a container
//! comes back.

use std::collections::BTreeSet;
use std::time::Duration;

use swarmnet_agent::dataplane::DataPlane;
use swarmnet_agent::engine::events::TASK_ID_LABEL;
use swarmnet_agent::host_ports::port_owners::Owner;
use swarmnet_docker_client::objects::{ContainerDetails, ContainerSummary};
use swarmnet_docker_client::{Api, ApiFailure};
use tokio::time::sleep;

/// Time between two checks, which must agree: a container is gone for a moment in `docker restart` and
/// in `docker compose up`.
const POLL_INTERVAL: Duration = Duration::from_secs(3);

/// Runs until dropped. Asks the engine only while a container has a port that a service publishes.
pub(crate) async fn release(plane: DataPlane, engine: Api) {
    let mut owners = plane.port_owners();
    let mut unclaimed_before = BTreeSet::new();
    while owners.wait_for(|all| all.iter().any(is_of_container)).await.is_ok() {
        let all = owners.borrow().clone();
        let mut unclaimed = BTreeSet::new();
        for owner in all.iter().filter(|owner| is_of_container(owner)) {
            let port = owner.port_name();
            let is_kept_for_program = all.iter().any(|other| {
                other.port_name() == port && !other.listens && !is_of_container(other)
            });
            // Without an answer of the engine, the port stays kept.
            if !is_kept_for_program && matches!(is_claimed(&engine, owner).await, Ok(false)) {
                unclaimed.insert(port);
            }
        }
        for port in unclaimed.intersection(&unclaimed_before).filter_map(|port| port.parse().ok()) {
            if plane.take_port(port).await.is_ok() {
                tracing::info!(%port, "the container with this published port has exited");
            }
        }
        unclaimed_before = &unclaimed - &unclaimed_before;
        sleep(POLL_INTERVAL).await;
    }
}

fn is_of_container(owner: &Owner) -> bool {
    owner.program.is_engine() || owner.program.container.is_some()
}

/// True if a container has the owner's port, or will ask for it again.
async fn is_claimed(engine: &Api, owner: &Owner) -> Result<bool, ApiFailure> {
    if let Some(id) = owner.program.container.as_ref().filter(|_| !owner.program.is_engine()) {
        return Ok(engine.container(id).await?.is_some_and(|container| is_unfinished(&container)));
    }
    let listed = engine.all_containers().await?;
    if listed
        .iter()
        .flat_map(|container| container.ports.iter())
        .any(|port| port.public_port == Some(owner.port))
    {
        return Ok(true);
    }
    // The list has no ports of stopped containers. Tasks bind none.
    let may_bind = |container: &&ContainerSummary| {
        !container.is_running() && !container.labels.contains_key(TASK_ID_LABEL)
    };
    for stopped in listed.iter().filter(may_bind) {
        if engine
            .container(&stopped.id)
            .await?
            .is_some_and(|container| binds(&container, owner.port) && is_unfinished(&container))
        {
            return Ok(true);
        }
    }
    Ok(false)
}

fn binds(container: &ContainerDetails, port: u16) -> bool {
    let mut bindings = container.host_config.port_bindings.values().flatten().flatten();
    bindings.any(|binding| binding.host_port.parse() == Ok(port))
}

fn is_unfinished(container: &ContainerDetails) -> bool {
    !matches!(container.state.status.as_str(), "exited" | "dead" | "removing")
        || matches!(container.host_config.restart_policy.name.as_str(), "always" | "unless-stopped")
}
