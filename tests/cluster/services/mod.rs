//! Cases about services and tasks: scheduling, rolling updates, stacks, secrets, images, labels.

pub(crate) mod bad_input;
pub(crate) mod bad_specs;
pub(crate) mod files;
pub(crate) mod global;
pub(crate) mod health;
pub(crate) mod jobs;
pub(crate) mod labels;
pub(crate) mod projects;
pub(crate) mod registry;
pub(crate) mod restart;
pub(crate) mod schedule;
pub(crate) mod service;
pub(crate) mod stacks;
pub(crate) mod states;
pub(crate) mod update_flags;
pub(crate) mod updates;

use swarmnet_tests::harness::engine::Engine::{V26, V28};

use crate::runner::case::Body::{Destructive, Shared, Upgrade};
use crate::runner::case::{Case, full, gate, matrix_only};
use crate::support::releases::Release;

#[rustfmt::skip]
pub(crate) const CASES: &[Case] = &[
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
    gate("secrets_stay_out_of_the_most_detailed_log", Destructive(files::stay_out_of_the_most_detailed_log)),
    gate("files_are_rotated_by_one_update", Shared(files::are_rotated_by_one_update)),
    full("labels_keep_clients_and_addresses", Shared(labels::containers::keep_clients_and_addresses)),
    full("labels_start_after_a_healthy_service", Shared(labels::starts::start_after_a_healthy_service)),
    full("labels_run_jobs_by_the_clock", Shared(labels::starts::run_jobs_by_the_clock)),
    full("labels_move_tasks_to_an_empty_node", Shared(labels::placement::move_tasks_to_an_empty_node)),
    gate("tasks_stay_with_their_volumes", Shared(labels::placement::tasks_stay_with_their_volumes)),
    gate("settings_are_read_and_set", Shared(labels::settings::are_read_and_set)),
    gate("the_status_repeats_warnings", Shared(labels::settings::the_status_repeats_warnings)),
    full("a_rollback_runs_the_earlier_image_of_a_tag", Shared(registry::a_rollback_runs_the_earlier_image)),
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
    full("compose_project_goes_live_with_https", Destructive(projects::https::goes_live)),
    full("compose_project_keeps_data_and_access", Destructive(projects::takeover::keeps_data_and_access)),
    full("compose_deploy_matches_compose_up", Destructive(projects::comparison::matches_compose_up)),
    full("compose_data_survives_an_upgrade", Upgrade(projects::upgrade::keeps_data, Release::Last)),
    full("compose_https_example_survives_an_upgrade", Upgrade(projects::https::survives_an_upgrade, Release::Last)),
    matrix_only("compose_data_survives_an_upgrade_from_0_3", Upgrade(projects::upgrade::keeps_data, Release::V0_3)),
    matrix_only("compose_https_example_survives_an_upgrade_from_0_3", Upgrade(projects::https::survives_an_upgrade, Release::V0_3)),
    full("compose_takeover_can_fail_and_be_repeated", Destructive(projects::takeover::can_fail_and_be_repeated)),
    full("compose_takeover_reaches_a_worker", Destructive(projects::takeover::reaches_a_worker)),
    full("compose_data_is_found_from_another_manager", Destructive(projects::takeover::is_found_from_another_manager)),
    full("compose_deploy_refuses_another_engine", Destructive(projects::takeover::refuses_another_engine)),
    full("compose_plan_is_checked_by_the_managers", Destructive(projects::checks::managers_check_the_plan)),
    full("compose_deploy_succeeds_only_with_its_own_plan", Destructive(projects::checks::only_the_own_plan_succeeds)),
    full("compose_tool_runs_without_being_deployed", Destructive(projects::checks::a_tool_runs_without_being_deployed)),
    full("compose_second_writer_is_reported", Destructive(projects::checks::a_second_writer_is_reported)),
    full("compose_rehearsal_needs_a_choice", Destructive(projects::checks::a_rehearsal_needs_a_choice)),
    full("compose_unchanged_project_restarts_nothing_after_an_upgrade", Upgrade(projects::upgrade::restarts_nothing, Release::Last)),
    full("compose_health_checks_pass", Destructive(projects::applications::health_checks_pass)),
    full("compose_addresses_and_ports_are_kept", Destructive(projects::applications::addresses_and_ports_are_kept)),
    full("compose_schedulers_never_overlap", Destructive(projects::applications::schedulers_never_overlap)),
    full("compose_proxy_finds_another_project", Destructive(projects::applications::proxy_finds_another_project)),
    full("compose_job_runs_with_new_data", Destructive(projects::applications::job_runs_with_new_data)),
    full("compose_run_acts_as_the_service", Destructive(projects::applications::run_acts_as_the_service)),
    full("secrets_are_masked_in_reports", Shared(projects::variables::secrets_are_masked_in_reports)),
    gate("secrets_fill_variables", Shared(projects::variables::secrets_are_filled_in)),
    full("image_push_crosses_image_stores", Destructive(projects::images::cross_image_stores)),
    full("pushed_images_report_their_copies", Destructive(projects::images::report_their_copies)),
    full("rollback_finds_the_image_after_a_rebuild", Destructive(projects::rollbacks::find_the_image_after_a_rebuild)),
    full("compose_rollback_returns_to_what_served", Destructive(projects::rollbacks::return_to_what_served)),
    full("updates_of_the_last_release_end_correctly", Upgrade(projects::rollbacks::end_the_updates_of_an_earlier_release, Release::Last)),
    full("images_keep_their_content_in_equal_stores", Destructive(projects::image_content::in_equal_stores)),
    full("images_keep_their_content_in_mixed_stores", Destructive(projects::image_content::in_mixed_stores)),
];
