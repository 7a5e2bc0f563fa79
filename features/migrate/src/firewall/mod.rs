//! Effects of a migration on the operator's firewall rules. Tasks leave `docker_gwbridge` and its subnet, so
//! rules that name these stop matching, and a port that such a rule has closed would open.
//!
//! The ports come from the services, never from the engine's rules, whose form changes between versions.
//! A check that cannot tell whether a port stays closed is a blocker.

mod blockers;
mod notes;
mod observe;
mod ports;
#[cfg(test)]
mod tests;

use std::net::IpAddr;

use ipnetwork::IpNetwork;
use swarmnet_agent::firewall::read::foreign::FirewallMode;
use swarmnet_agent::firewall::read::ruleset::Ruleset;

use ports::DockerPort;
pub(crate) use ports::announced_port;

pub(crate) const BRIDGE: &str = "docker_gwbridge";

/// Firewall of a node of Docker Swarm.
pub(crate) struct NodeFirewall {
    /// Rules of the operator.
    rules: Ruleset,
    mode: FirewallMode,
    /// Addresses of the host, with their interfaces.
    addresses: Vec<(IpAddr, String)>,
    /// Subnet of [`BRIDGE`].
    subnet: Option<IpNetwork>,
    /// Address on [`BRIDGE`] to which the engine leads the clients of the routing mesh.
    mesh_address: Option<IpAddr>,
    /// Addresses that tasks will have.
    pool: IpNetwork,
    ports: Vec<DockerPort>,
}
