//! Pure: the observed state of the hosts and of their swarm.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};

use ipnetwork::IpNetwork;
use swarmnet_model::Role;

#[derive(Clone, Debug, Default)]
pub(super) struct HostFacts {
    /// Destination as the user wrote it.
    pub(super) name: String,
    /// Id of the running kernel, which tells two names of one host.
    pub(super) boot_id: String,
    /// Release file for this host, and its version.
    pub(super) package: String,
    pub(super) offered: String,
    /// Version of a complete installation.
    pub(super) installed: Option<String>,
    /// True if the daemon answers.
    pub(super) runs: bool,
    /// Id of the node, in a swarm.
    pub(super) node: Option<String>,
    pub(super) is_manager: bool,
    /// Address that the node advertises.
    pub(super) node_address: Option<IpAddr>,
    /// The host's own end of the SSH connection.
    pub(super) ssh_address: Option<IpAddr>,
    /// Global addresses with their interfaces.
    pub(super) addresses: Vec<(String, IpNetwork)>,
    /// Source addresses of the routes to addresses of other hosts, and those of these addresses that answer.
    pub(super) sources: BTreeMap<IpAddr, IpAddr>,
    pub(super) answering: BTreeSet<IpAddr>,
}

/// Swarm of the first manager among the hosts.
#[derive(Clone, Debug)]
pub(super) struct SwarmFacts {
    /// Index of this manager among the hosts.
    pub(super) manager: usize,
    /// Address of the leader.
    pub(super) address: SocketAddr,
    /// All nodes by id, also those that the user has not named.
    pub(super) roles: BTreeMap<String, Role>,
}
