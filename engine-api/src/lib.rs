//! The Docker Engine HTTP API as every node serves it on its swarmnet socket, and swarmnet's own routes.
//!
//! Owns: routes, JSON shapes, API versions, statuses, the client of the node's Docker Engine. Does
//! not own: any cluster state. The API reads and changes cluster state through [`ControlPlane`],
//! converts Docker JSON to and from `swarmnet-model`, and checks the rules that a model type cannot
//! express.
//!
//! ```text
//! client ──► server ──► router ──┬─► docker_routes ──► convert ──► ControlPlane
//!                                ├─► swarmnet_routes ──► ControlPlane, other nodes, features/volumes
//!                                └─► passthrough ──► engine (bytes untouched, upgrades tunnelled)
//! ```
//!
//! Invariants: a spec is returned as written, unknown keys included; ids and names of the engine
//! networks that represent overlays never leave this socket; an engine that is away or hangs delays
//! no swarm route; a client whose stream was cut gets no exit code (`exec_records.rs`,
//! `docker_routes/wait.rs`).

mod app;
mod ask;
mod attached_outputs;
mod body;
mod caller;
mod changes;
mod client_stream;
mod control_plane;
mod convert;
mod credentials;
mod docker_routes;
mod engine;
mod engine_version;
mod error;
mod event;
mod exec_records;
mod exposed_ports;
mod filters;
mod host;
mod json;
mod large_bodies;
mod limits;
mod log;
mod metrics;
pub mod migrate;
mod network_name;
mod other_node;
mod passthrough;
mod path;
mod pattern;
mod query;
mod remote_access;
mod reply;
mod router;
mod server;
mod service_name;
mod stream;
mod swarmnet_routes;
pub mod task_api;
mod tls_info;
mod version;

pub use app::EngineConfig;
pub use control_plane::{
    ControlPlane, InitRequest, JoinRequest, LocalNode, LocalState, LogStream, RaftView,
    RestoreRequest, SwarmEvents,
};
pub use limits::BACKUP_BYTES_MAX;
pub use metrics::serve_metrics;
pub use remote_access::RemoteContainers;
pub use server::serve;
pub use stream::ByteStream;
pub use swarmnet_routes::task_streams::frames::{ForwardError, forward_connection};
pub use swarmnet_routes::web_ui::gate::WebUiGate;

/// Returns the lowest and the highest version of Docker's API that clients may use.
pub fn api_versions() -> [String; 2] {
    [version::LOWEST, version::SHAPES_MAX].map(|version| version.to_string())
}
