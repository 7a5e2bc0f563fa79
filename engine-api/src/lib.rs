//! The Docker Engine HTTP API as every node serves it on its swarmnet socket.
//!
//! Owns: routes, JSON shapes, API versions, statuses, the client of the node's Docker Engine. Does
//! not own: any cluster state. The API reads and changes cluster state through [`ControlPlane`],
//! converts Docker JSON to and from `swarmnet-model`, and checks the rules that a model type cannot
//! express.
//!
//! ```text
//! client ──► server ──► router ──┬─► route::<object> ──► convert::<object> ──► ControlPlane
//!                                └─► passthrough ──► engine (bytes untouched, upgrades tunnelled)
//! ```
//!
//! Invariants: a spec is returned as written, unknown keys included; ids and names of the engine
//! networks that represent overlays never leave this socket; an engine that is away or hangs delays
//! no swarm route.

mod app;
mod body;
mod bundle;
mod calls;
mod changes;
mod client_stream;
mod control_plane;
mod convert;
mod credentials;
mod engine;
mod engine_version;
mod error;
mod event;
mod exposed_ports;
mod filters;
mod health;
mod host;
mod json;
mod limits;
mod log;
mod metrics;
pub mod migrate;
mod network_name;
mod other_node;
mod page;
mod page_cache;
mod passthrough;
mod path;
mod pattern;
mod query;
mod reply;
mod route;
mod router;
mod server;
mod service_name;
mod stream;
pub mod task_api;
mod task_streams;
mod tls_info;
mod trace;
mod traffic_rates;
mod version;
mod volumes;

pub use app::EngineConfig;
pub use control_plane::{
    ControlPlane, InitRequest, JoinRequest, LocalNode, LocalState, LogStream, RaftView,
    RestoreRequest, SwarmEvents,
};
pub use metrics::serve_metrics;
pub use page::gate::PageGate;
pub use server::serve;

/// Returns the lowest and the highest version of Docker's API that clients may use.
pub fn api_versions() -> [String; 2] {
    [version::LOWEST, version::SHAPES_MAX].map(|version| version.to_string())
}
