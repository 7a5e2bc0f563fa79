//! Tests that need more than one crate: clusters driven by the docker CLI.
//!
//! `cluster/` runs the lab (root and a Docker Engine needed);
//! the package in `bench/` measures swarmnet and its peers. Both drive the lab through `harness/`.

// Cargo.toml lists these crates only to choose their features.
use {object as _, proptest as _, swarmnet_manager as _, swarmnet_model as _};

pub mod harness {
    pub mod clients;
    mod convergence;
    pub mod engine;
    pub mod firewall;
    pub mod floating;
    pub mod history;
    pub mod lab;
    pub mod packages;
    pub mod performance;
    pub mod place;
    pub mod probe;
    pub mod report;
    pub mod streams;
    pub mod ufw;
    pub mod variant;
}
