//! Cases about services and tasks: scheduling, rolling updates, stacks, secrets, images, labels.

use swarmnet_tests::harness::engine::Engine::{V26, V28};

use crate::runner::case::Body::{Destructive, Shared};
use crate::runner::case::{Case, full, gate};
use crate::{
    bad_input, bad_specs, files, global, health, jobs, labels, registry, restart, schedule,
    service, stacks, states, update_flags, updates,
};

#[rustfmt::skip]
pub(super) const CASES: &[Case] = &[
    full("files_reach_only_the_tasks_that_use_them", Shared(files::reach_only_the_tasks_that_use_them)).matrix(),
    gate("files_can_be_executed", Destructive(files::can_be_executed)).matrix(),
    // Engine 20.10 starts no privileged container on a machine that lacks any capability, as in a CI service.
    full("labels_give_devices_and_privileges", Shared(labels::containers::give_devices_and_privileges)).on(&[V28, V26]),
    full("a_service_is_created_listed_and_removed", Shared(service::is_created_listed_and_removed)),
    full("a_published_port_answers_everywhere", Shared(service::a_published_port_answers_everywhere)),
    full("scaling_spreads_tasks_over_nodes", Shared(service::scaling_spreads_tasks_over_nodes)),
    full("schedule_constraints_choose_nodes", Shared(schedule::constraints_choose_nodes)),
    full("schedule_a_changed_label_moves_tasks", Shared(schedule::a_changed_label_moves_tasks)),
    full("schedule_what_is_used_up_is_told", Shared(schedule::what_is_used_up_is_told)),
    gate("schedule_preferences_spread_tasks", Shared(schedule::preferences_spread_tasks)),
    gate("an_image_is_pulled_from_a_registry", Shared(service::an_image_is_pulled_from_a_registry)),
    full("images_of_a_registry_with_a_password", Shared(registry::with_a_password)),
    full("a_rollback_restores_the_previous_spec", Shared(service::a_rollback_restores_the_previous_spec)),
    full("every_update_flag_changes_what_it_names", Shared(update_flags::every_one_changes_what_it_names)),
    full("both_docker_clis_work", Shared(service::both_docker_clis_work)),
    gate("updates_with_health_checks_lose_no_request", Shared(updates::with_health_checks_lose_no_request)),
    full("updates_wait_until_a_task_is_healthy", Shared(updates::wait_until_a_task_is_healthy)),
    gate("updates_pause_or_roll_back_on_failure", Shared(updates::pause_or_roll_back_on_failure)),
    full("updates_have_a_deadline", Shared(updates::have_a_deadline)),
    full("updates_say_for_what_they_wait", Shared(updates::say_for_what_they_wait)),
    full("updates_stop_first_where_a_host_port_is_held", Shared(updates::stop_first_where_a_host_port_is_held)),
    full("stacks_are_deployed_and_updated", Shared(stacks::are_deployed_and_updated)),
    full("stacks_come_and_go_without_a_pause", Shared(stacks::come_and_go_without_a_pause)),
    full("files_are_made_and_shown_in_dockers_words", Shared(files::are_made_and_shown_in_dockers_words)),
    full("files_that_change_roll_out_without_a_lost_request", Shared(files::that_change_roll_out_without_a_lost_request)),
    gate("files_are_rotated_by_one_update", Shared(files::are_rotated_by_one_update)),
    full("labels_keep_clients_and_addresses", Shared(labels::containers::keep_clients_and_addresses)),
    full("labels_start_after_a_healthy_service", Shared(labels::starts::start_after_a_healthy_service)),
    full("labels_run_jobs_by_the_clock", Shared(labels::starts::run_jobs_by_the_clock)),
    full("labels_move_tasks_to_an_empty_node", Shared(labels::placement::move_tasks_to_an_empty_node)),
    gate("tasks_stay_with_their_volumes", Shared(labels::placement::tasks_stay_with_their_volumes)),
    gate("settings_are_read_and_set", Shared(labels::settings::are_read_and_set)),
    gate("the_status_repeats_warnings", Shared(labels::settings::the_status_repeats_warnings)),
    full("old_images_are_removed", Shared(registry::old_images_are_removed)),
    gate("a_replicated_job_ends", Shared(jobs::a_replicated_job_ends)),
    full("a_global_job_ends_on_every_node", Shared(jobs::a_global_job_ends_on_every_node)),
    full("a_failing_job_is_tried_again", Shared(jobs::a_failing_job_is_tried_again)),
    gate("health_checks_do_not_change_an_exit", Shared(health::checks_do_not_change_an_exit)).matrix(),
    full("health_checks_spare_a_paused_task", Shared(health::checks_spare_a_paused_task)).matrix(),
    full("bad_jobs_are_refused", Shared(jobs::bad_jobs_are_refused)),
    full("a_container_removed_by_hand_is_replaced", Shared(restart::a_container_removed_by_hand_is_replaced)),
    gate("restart_policies_are_kept", Shared(restart::restart_policies_are_kept)),
    full("task_history_is_limited", Shared(restart::history_is_limited)),
    full("states_of_tasks_on_their_way_are_shown", Shared(states::of_tasks_on_their_way_are_shown)),
    full("states_of_ended_tasks_are_shown", Shared(states::of_ended_tasks_are_shown)),
    full("states_of_a_removed_nodes_tasks_are_shown", Shared(states::of_a_removed_nodes_tasks_are_shown)),
    full("global_services_follow_what_becomes_of_nodes", Shared(global::follows_what_becomes_of_the_nodes)),
    gate("global_services_are_on_a_new_node_at_once", Shared(global::is_on_a_new_node_at_once)),
    full("bad_service_requests_get_dockers_answers", Shared(bad_input::service_requests)),
    gate("bad_fields_of_a_spec_are_named", Shared(bad_specs::every_field_is_named)),
    full("bad_versions_and_bodies_change_nothing", Shared(bad_specs::versions_and_bodies)),
    full("an_unknown_image_is_rejected_and_retried", Shared(bad_input::an_unknown_image)),
    full("a_daemon_that_cannot_work_says_why", Shared(bad_input::a_daemon_that_cannot_work)),
    gate("tasks_wait_for_a_slow_engine", Shared(labels::placement::tasks_wait_for_a_slow_engine)),
];
