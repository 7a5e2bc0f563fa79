//! Access to the Docker Engine for the task runner.
//!
//! Owns: the trait [`Engine`], its implementation over the engine's socket ([`docker`]), and the
//! pure translation of a task into a container ([`container`]); the list of local volumes, and the calls
//! that remove images. Does not own: when a container is created, started or stopped, or an image
//! removed (`task`).
//!
//! What stays true: containers and networks that the agent creates carry a label
//! (`com.docker.swarm.task.id` on containers, `swarmnet.network` on networks), by which the agent
//! finds them after a restart; no other container or network is touched. Every call has a deadline.

pub mod container;
#[cfg(test)]
pub(crate) mod contract;
pub mod docker;
pub mod events;
pub mod facts;
#[cfg(test)]
pub(crate) mod fake;
mod host_access;
pub mod image;
pub mod image_store;
pub mod interface;
mod legacy_plugins;
pub(crate) mod local_volumes;
mod mounts;
mod ports_bridge;
mod pull;
mod response;
mod unsupported;
pub(crate) mod volumes;
pub mod watch;

pub use container::{ContainerRequest, EndpointRequest};
pub use docker::DockerEngine;
pub use events::EngineEvent;
pub use facts::EngineFacts;
pub use interface::{
    ContainerFacts, ContainerState, EXIT_CODE_LOST, Engine, EngineError, EngineNetwork,
    EngineVolume, Health, KILLED, LogBytes, StandaloneContainer, WritableMount, take_down,
};
