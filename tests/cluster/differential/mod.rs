//! Differential test: the same steps on a real Docker swarm and on swarmnet, with the same engine.
//!
//! After each step, both swarms must show the same facts, except for the differences in
//! `differences.txt`. The lab's kernel may lack IPVS, so services use `dnsrr` and host-mode ports;
//! `make test-mesh` compares VIPs and ingress ports in an emulated machine.
//! `SEED=7 make case T=same_as_docker` tries other sequences.

mod combinations;
mod containers;
mod facts;
mod known;
mod lifecycle;
mod mesh;
mod name_servers;
mod pair;
mod profiles;
mod specs;
mod standalone;
mod swarm;

use std::process::ExitCode;

use swarmnet_tests::harness::engine::Engine::{self, V28};

use pair::{ImageStore, Pair};

use crate::runner::case::Body::OwnLab;
use crate::runner::case::{Case, full};

#[rustfmt::skip]
pub(crate) const CASES: &[Case] = &[
    full("same_as_docker_for_service_specs", OwnLab(service_specs)).on(&[V28]),
    full("same_as_docker_for_standalone_containers", OwnLab(standalone_containers)).on(&[V28]),
    full("same_as_docker_for_container_fields", OwnLab(container_fields)).on(&[V28]),
    full("same_as_docker_for_lifecycles", OwnLab(lifecycles)).on(&[V28]),
    full("same_as_docker_for_host_profiles", OwnLab(host_profiles)).on(&[V28]),
    full("same_as_docker_for_external_names", OwnLab(external_names)).on(&[V28]).timed(),
    full("same_as_docker_for_combinations", OwnLab(combinations)).on(&[V28]).timed(),
];

/// Word that starts [`with_ipvs`].
pub(crate) const VERB: &str = "same-as-docker-with-ipvs";

pub(crate) fn with_ipvs() -> ExitCode {
    Pair::judge(V28, "mesh", ImageStore::Classic, mesh::run);
    ExitCode::SUCCESS
}

pub(crate) fn service_specs(engine: Engine) {
    Pair::judge(engine, "specs", ImageStore::Classic, specs::run);
}

pub(crate) fn standalone_containers(engine: Engine) {
    Pair::judge(engine, "alone", ImageStore::Usual, standalone::run);
}

pub(crate) fn container_fields(engine: Engine) {
    Pair::judge(engine, "fields", ImageStore::Usual, containers::run);
}

pub(crate) fn host_profiles(engine: Engine) {
    Pair::judge(engine, "hosts", ImageStore::Usual, profiles::run);
}

pub(crate) fn lifecycles(engine: Engine) {
    Pair::judge(engine, "life", ImageStore::Classic, lifecycle::run);
}

pub(crate) fn external_names(engine: Engine) {
    Pair::judge(engine, "dns", ImageStore::Usual, name_servers::run);
}

pub(crate) fn combinations(engine: Engine) {
    Pair::judge(engine, "pairs", ImageStore::Classic, combinations::run);
}
