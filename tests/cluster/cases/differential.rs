//! Cases that compare swarmnet with a real Docker swarm.

use swarmnet_tests::harness::engine::Engine::V28;

use crate::differential;
use crate::runner::case::Body::OwnLab;
use crate::runner::case::{Case, full};

#[rustfmt::skip]
pub(super) const CASES: &[Case] = &[
    full("same_as_docker_for_service_specs", OwnLab(differential::service_specs)).on(&[V28]),
    full("same_as_docker_for_standalone_containers", OwnLab(differential::standalone_containers)).on(&[V28]),
    full("same_as_docker_for_container_fields", OwnLab(differential::container_fields)).on(&[V28]),
    full("same_as_docker_for_lifecycles", OwnLab(differential::lifecycles)).on(&[V28]),
    full("same_as_docker_for_host_profiles", OwnLab(differential::host_profiles)).on(&[V28]),
    full("same_as_docker_for_external_names", OwnLab(differential::external_names)).on(&[V28]).timed(),
    full("same_as_docker_for_combinations", OwnLab(differential::combinations)).on(&[V28]).timed(),
];
