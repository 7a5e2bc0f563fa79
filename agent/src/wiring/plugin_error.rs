//! Errors of the engine's plugin calls, in words for the user of `docker`.

use std::io;
use std::net::Ipv4Addr;

use crate::firewall::write::nft_rules::PortAddress;

/// Failed plugin call; the engine shows the text to its user.
#[derive(Debug, thiserror::Error)]
pub enum PluginError {
    #[error("the request could not be read")]
    Body,
    #[error("invalid JSON for this request: {0}")]
    Json(#[from] serde_json::Error),
    #[error("swarmnet was restarted during this call: try again")]
    Repeated,
    #[error(
        "swarmnet is not running on this node, so no container can join its networks: start swarmnet, then the container"
    )]
    NoDaemon,
    #[error("swarmnet does not support the request {path}")]
    UnknownCall { path: String },
    #[error("swarmnet did not finish in time; see its log")]
    Timeout,
    #[error("this node is not part of a swarm")]
    NoSwarm,
    #[error("network {network} is not known on this node")]
    UnknownNetwork { network: String },
    #[error("only tasks of the swarm can be attached to its networks")]
    NoTask,
    /// The attachment has ended, by the managers or because the node left the swarm.
    #[error(
        "the container has no address on network {network} any more: disconnect it from the network and connect it again"
    )]
    Ended { network: String },
    #[error("endpoint {endpoint} is not known")]
    UnknownEndpoint { endpoint: String },
    #[error("{text} is not an address of the network")]
    BadAddress { text: String },
    #[error("address {address} is in use by another task")]
    AddressTaken { address: Ipv4Addr },
    #[error("this node has no room for another endpoint")]
    Full,
    #[error("writing the plugin journal: {0}")]
    Journal(#[from] io::Error),
    #[error(transparent)]
    Port(#[from] ClaimError),
    #[error("this node cannot encrypt: {reason}")]
    NoEncryption { reason: String },
    #[error("wiring failed: {reason}")]
    Wiring { reason: String },
    #[error("swarmnet is stopping")]
    Stopping,
}

/// Host-mode port that the task cannot have.
#[derive(Debug, thiserror::Error)]
pub enum ClaimError {
    #[error("port {port} of this node is in use by {program}")]
    InUse { port: String, program: String },
    #[error(
        "port {port} of this node is reserved for {program}, which is not running: \
         `swarmnet port take {port}` releases it"
    )]
    Kept { port: String, program: String },
    #[error("port {at} of this node cannot be taken: {source}")]
    Refused { at: PortAddress, source: io::Error },
}
