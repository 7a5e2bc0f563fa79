//! `swarmnet move` on real Docker swarms. Each case has a lab of its own.

mod docker_swarm;
pub(crate) mod faults;
pub(crate) mod obstacles;
pub(crate) mod outage;
pub(crate) mod whole;
