//! Routes of Docker's API, one file per kind of object.

pub(crate) mod attach;
pub(crate) mod container;
mod egress_source;
mod encryption;
pub(crate) mod events;
pub(crate) mod file_object;
pub(crate) mod info;
pub(crate) mod logs;
pub(crate) mod network;
mod network_scope;
pub(crate) mod node;
mod port_warnings;
pub(crate) mod remote_container;
pub(crate) mod service;
mod service_warnings;
pub(crate) mod stop;
pub(crate) mod stream_type;
pub(crate) mod swarm;
pub(crate) mod swarm_networks;
pub(crate) mod task;
pub(crate) mod task_stop;
pub(crate) mod volume;
pub(crate) mod volume_names;
pub(crate) mod wait;
pub(crate) mod without_engine;
