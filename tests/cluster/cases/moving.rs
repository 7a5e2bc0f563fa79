//! Cases about `swarmnet move`, from Docker Swarm and back.

use swarmnet_tests::harness::engine::Engine::{V20, V26, V28};

use crate::moving;
use crate::runner::case::Body::OwnLab;
use crate::runner::case::{Case, full, gate, matrix_only, on_request};

#[rustfmt::skip]
pub(super) const CASES: &[Case] = &[
    full("a_move_outlives_power_cuts", OwnLab(moving::faults::outlives_power_cuts)).on(&[V28, V20]),
    full("a_move_keeps_locked_managers", OwnLab(moving::faults::keeps_locked_managers)).on(&[V28, V26]),
    full("a_move_keeps_every_row", OwnLab(moving::data::keeps_every_row)).on(&[V28, V20]),
    full("a_move_follows_rotated_keys", OwnLab(moving::keys::follows_rotated_keys)),
    matrix_only("a_move_keeps_all_objects", OwnLab(moving::whole::move_and_return)).on(&[V20]),
    matrix_only("a_move_works_on_engine_26", OwnLab(moving::whole::move_and_return)).on(&[V26]),
    full("a_move_names_its_blockers", OwnLab(moving::blockers::are_named)).on(&[V28, V20]),
    full("a_move_opens_no_closed_port", OwnLab(moving::firewall::opens_no_closed_port)).on(&[V28, V20]),
    full("a_silent_engine_keeps_its_socket", OwnLab(moving::blockers::a_silent_engine_keeps_its_socket)),
    full("a_move_back_waits_for_swarm_networks", OwnLab(moving::standalone::wait_for_their_networks_on_the_way_back)),
    full("pages_show_a_move", OwnLab(moving::whole::follows_the_page)),
    gate("a_move_works_on_engine_28", OwnLab(moving::whole::move_and_return)).on(&[V28]),
    on_request("a_move_waits_for_a_busy_engine", OwnLab(moving::faults::waits_for_a_busy_engine)).on(&[V26]),
    on_request("outage_of_a_move", OwnLab(moving::outage::is_short)).alone(),
];
