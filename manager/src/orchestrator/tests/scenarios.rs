//! Scenario files: the orchestrator's steps from a given state, in virtual time.

use expect_test::expect_file;

use crate::world::check;

#[test]
fn replicated_services_have_their_replicas() {
    check(expect_file!["scenarios/replicated.txt"]);
}

#[test]
fn global_services_are_on_every_node_that_fits() {
    check(expect_file!["scenarios/global.txt"]);
}

#[test]
fn ended_tasks_follow_the_restart_policy() {
    check(expect_file!["scenarios/restart.txt"]);
}

#[test]
fn labels_and_local_volumes_decide_when_and_where_tasks_run() {
    check(expect_file!["scenarios/labels.txt"]);
}

#[test]
fn anonymous_volumes_and_directories_hold_their_tasks() {
    check(expect_file!["scenarios/unnamed_data.txt"]);
}

#[test]
fn updates_replace_what_is_out_of_date() {
    check(expect_file!["scenarios/update.txt"]);
}

#[test]
fn updates_end_when_every_slot_is_done_or_say_why_not() {
    check(expect_file!["scenarios/update_end.txt"]);
}

#[test]
fn an_old_task_gives_its_place_to_its_successor_and_to_nobody_else() {
    check(expect_file!["scenarios/update_room.txt"]);
}

#[test]
fn drains_leave_no_gap_where_new_tasks_start_first() {
    check(expect_file!["scenarios/drain.txt"]);
}

#[test]
fn jobs_complete_once_in_every_place() {
    check(expect_file!["scenarios/jobs.txt"]);
}

#[test]
fn history_is_kept_as_far_as_it_is_asked_for() {
    check(expect_file!["scenarios/history.txt"]);
}

#[test]
fn tasks_follow_moved_volumes_and_lost_ones_are_named() {
    check(expect_file!["scenarios/volume_moves.txt"]);
}

#[test]
fn no_task_starts_on_the_wrong_copy_of_its_volume() {
    check(expect_file!["scenarios/volumes.txt"]);
}

#[test]
fn the_original_replica_keeps_its_data_to_itself() {
    check(expect_file!["scenarios/volume_scaling.txt"]);
}

#[test]
fn only_the_operator_or_an_empty_volume_releases_a_task_from_its_data() {
    check(expect_file!["scenarios/volume_consent.txt"]);
}

#[test]
fn tasks_run_where_their_source_address_is() {
    check(expect_file!["scenarios/egress_source.txt"]);
}

#[test]
fn only_a_task_on_the_bridge_is_replaced_for_a_bandwidth_limit() {
    check(expect_file!["scenarios/bandwidth.txt"]);
}

#[test]
fn rollbacks_and_restarts_use_the_version_that_has_served() {
    check(expect_file!["scenarios/versions.txt"]);
}
