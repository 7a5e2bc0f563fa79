//! `swarmnet migrate` on real Docker swarms. Each case has a lab of its own.

pub(crate) mod blockers;
pub(crate) mod data;
mod docker_swarm;
pub(crate) mod faults;
pub(crate) mod firewall;
pub(crate) mod keys;
pub(crate) mod outage;
pub(crate) mod standalone;
pub(crate) mod whole;

use swarmnet_tests::harness::engine::Engine::{V20, V26, V28};

use crate::runner::case::Body::OwnLab;
use crate::runner::case::{Case, full, on_request};

#[rustfmt::skip]
pub(crate) const CASES: &[Case] = &[
    full("a_migration_outlives_power_cuts", OwnLab(faults::outlives_power_cuts)).on(&[V28, V20]),
    full("a_migration_keeps_locked_managers", OwnLab(faults::keeps_locked_managers)).on(&[V28, V26]),
    full("a_migration_keeps_every_row", OwnLab(data::keeps_every_row)).on(&[V28, V20]),
    full("a_migration_follows_rotated_keys", OwnLab(keys::follows_rotated_keys)),
    full("a_migration_keeps_all_objects", OwnLab(whole::migrate_and_return)).on(&[V20]),
    full("a_migration_works_on_engine_26", OwnLab(whole::migrate_and_return)).on(&[V26]),
    full("a_migration_names_its_blockers", OwnLab(blockers::are_named)).on(&[V28, V20]),
    full("a_migration_opens_no_closed_port", OwnLab(firewall::opens_no_closed_port)).on(&[V28, V20]),
    full("a_silent_engine_keeps_its_socket", OwnLab(blockers::a_silent_engine_keeps_its_socket)),
    full("a_migration_back_waits_for_swarm_networks", OwnLab(standalone::wait_for_their_networks_on_the_way_back)),
    full("pages_show_a_migration", OwnLab(whole::follows_the_page)),
    full("a_migration_works_on_engine_28", OwnLab(whole::migrate_and_return)).on(&[V28]),
    on_request("a_migration_waits_for_a_busy_engine", OwnLab(faults::waits_for_a_busy_engine)).on(&[V26]),
    on_request("outage_of_a_migration", OwnLab(outage::is_short)).alone(),
];
