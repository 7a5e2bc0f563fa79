//! Reads the rules of this node, and the ports that Docker Swarm publishes on it.

use std::collections::BTreeSet;

use anyhow::Context;
use swarmnet_agent::dataplane::sandbox::gateway_pool;
use swarmnet_agent::debug::firewall::HostFirewall;
use swarmnet_agent::engine::events::TASK_ID_LABEL;
use swarmnet_agent::netlink::sock_diag::SockDiag;
use swarmnet_docker_client::Api;
use swarmnet_docker_client::objects::Network;

use super::ports::{self, DockerPort, MeshPort};
use super::{BRIDGE, NodeFirewall};
use crate::host::Settings;

/// Name of the routing mesh among the containers of [`BRIDGE`].
const MESH_SANDBOX: &str = "ingress-sbox";

impl NodeFirewall {
    /// Reads the firewall. `lists_services` is true on a manager whose swarm still answers.
    pub(crate) async fn observe(
        config: &Settings,
        engine: &Api,
        lists_services: bool,
    ) -> anyhow::Result<Self> {
        let host = HostFirewall::observe().await?;
        let bridge: Network =
            engine.find(&format!("/networks/{BRIDGE}")).await?.unwrap_or_default();
        let mesh_address = ports::address_on(&bridge, MESH_SANDBOX);
        let mesh_ports = match lists_services {
            true => ports::of_services(&engine.services().await?),
            false => announced_ports(engine).await,
        };
        let mesh_ports = mesh_ports.context("reading the published ports of the services")?;
        let mut tasks = engine.running_containers().await?;
        tasks.retain(|container| container.labels.contains_key(TASK_ID_LABEL));
        let mut ports = ports::of_tasks(&tasks, &bridge);
        ports.extend(mesh_ports.into_iter().map(|port| DockerPort::in_mesh(port, mesh_address)));
        ports.sort_by_key(|port| port.published);
        Ok(Self {
            ports,
            mode: config.host.firewall_mode(),
            subnet: bridge.ipam.config.first().and_then(|pool| pool.subnet.parse().ok()),
            mesh_address,
            pool: gateway_pool::choose(None, config.gateway_pool, &host.snapshot.routes.networks)
                .into(),
            rules: host.rules.of_operator(),
            addresses: host.addresses,
        })
    }
}

/// Returns the ports that the services have announced on the ingress network, which workers see too.
async fn announced_ports(engine: &Api) -> anyhow::Result<BTreeSet<MeshPort>> {
    let networks = engine.networks().await?;
    let Some(ingress) = networks.iter().find(|network| network.ingress) else {
        return Ok(BTreeSet::new());
    };
    let ingress = engine.get(&format!("/networks/{}?verbose=true", ingress.id)).await?;
    // Without the sockets, each port is checked for every protocol.
    let listeners = SockDiag::open().and_then(|sockets| sockets.listeners()).unwrap_or_default();
    ports::of_ingress(&ingress, &listeners)
}
