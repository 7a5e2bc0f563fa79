//! Cases about services and tasks: scheduling, rolling updates, stacks, secrets, images, labels.

pub(crate) mod bad_input;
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
use swarmnet_tests::harness::variant::Variant::{ClassicStore, Mixed};

use crate::runner::case::Body::{Destructive, Shared, Upgrade};
use crate::runner::case::{Case, full, gate};

#[rustfmt::skip]
pub(crate) const CASES: &[Case] = &[
    full("files_reach_only_the_tasks_that_use_them", Shared(files::reach_only_the_tasks_that_use_them)).matrix(),
    full("files_can_be_executed", Destructive(files::can_be_executed)).matrix(),
    // Engine 20.10 starts no privileged container on a machine that lacks any capability, as in a CI service.
    full("labels_give_devices_and_privileges", Shared(labels::containers::give_devices_and_privileges)).on(&[V28, V26]),
    full("a_service_is_created_listed_and_removed", Shared(service::is_created_listed_and_removed)),
    full("a_published_port_answers_everywhere", Shared(service::a_published_port_answers_everywhere)),
    full("scaling_spreads_tasks_over_nodes", Shared(service::scaling_spreads_tasks_over_nodes)),
    gate("schedule_a_changed_label_moves_tasks", Shared(schedule::a_changed_label_moves_tasks)),
    gate("an_image_is_pulled_from_a_registry", Shared(service::an_image_is_pulled_from_a_registry)).also_with(ClassicStore),
    full("images_of_a_registry_with_a_password", Shared(registry::with_a_password)).also_with(ClassicStore),
    full("every_update_flag_changes_what_it_names", Shared(update_flags::every_one_changes_what_it_names)),
    full("both_docker_clis_work", Shared(service::both_docker_clis_work)),
    full("updates_with_health_checks_lose_no_request", Shared(updates::with_health_checks_lose_no_request)),
    full("updates_wait_until_a_task_is_healthy", Shared(updates::wait_until_a_task_is_healthy)),
    gate("updates_pause_or_roll_back_on_failure", Shared(updates::pause_or_roll_back_on_failure)).also_with(ClassicStore),
    full("stacks_are_deployed_and_updated", Shared(stacks::are_deployed_and_updated)).also_with(ClassicStore),
    full("stacks_come_and_go_without_a_pause", Shared(stacks::come_and_go_without_a_pause)),
    full("files_are_made_and_shown_in_dockers_words", Shared(files::are_made_and_shown_in_dockers_words)),
    full("files_that_change_roll_out_without_a_lost_request", Shared(files::that_change_roll_out_without_a_lost_request)),
    full("secrets_stay_out_of_the_most_detailed_log", Destructive(files::stay_out_of_the_most_detailed_log)),
    gate("files_are_rotated_by_one_update", Shared(files::are_rotated_by_one_update)).also_with(Mixed),
    full("labels_keep_clients_and_addresses", Shared(labels::containers::keep_clients_and_addresses)),
    full("labels_start_after_a_healthy_service", Shared(labels::starts::start_after_a_healthy_service)),
    full("labels_run_jobs_by_the_clock", Shared(labels::starts::run_jobs_by_the_clock)),
    full("labels_move_tasks_to_an_empty_node", Shared(labels::placement::move_tasks_to_an_empty_node)),
    gate("tasks_stay_with_their_volumes", Shared(labels::placement::tasks_stay_with_their_volumes)),
    full("settings_are_read_and_set", Shared(labels::settings::are_read_and_set)),
    full("the_status_repeats_warnings", Shared(labels::settings::the_status_repeats_warnings)),
    full("a_rollback_runs_the_earlier_image_of_a_tag", Shared(registry::a_rollback_runs_the_earlier_image)).also_with(ClassicStore),
    full("old_images_are_removed", Shared(registry::old_images_are_removed)).also_with(ClassicStore),
    gate("jobs_run_to_their_end", Shared(jobs::run_to_their_end)),
    full("health_checks_do_not_change_an_exit", Shared(health::checks_do_not_change_an_exit)).matrix(),
    full("health_checks_spare_a_paused_task", Shared(health::checks_spare_a_paused_task)).matrix(),
    gate("a_container_removed_by_hand_is_replaced", Shared(restart::a_container_removed_by_hand_is_replaced)),
    full("states_of_a_slow_pull_are_shown", Shared(states::of_a_slow_pull_are_shown)).also_with(ClassicStore),
    full("global_services_are_on_a_new_node_at_once", Shared(global::is_on_a_new_node_at_once)),
    full("bad_service_requests_get_dockers_answers", Shared(bad_input::service_requests)),
    full("a_daemon_that_cannot_work_says_why", Shared(bad_input::a_daemon_that_cannot_work)),
    full("tasks_wait_for_a_slow_engine", Shared(labels::placement::tasks_wait_for_a_slow_engine)),
    full("compose_project_goes_live_with_https", Destructive(projects::https::goes_live)),
    full("compose_project_keeps_data_and_access", Destructive(projects::takeover::keeps_data_and_access)).also_with(ClassicStore),
    full("compose_deploy_matches_compose_up", Destructive(projects::comparison::matches_compose_up)).also_with(ClassicStore),
    full("compose_data_survives_an_upgrade", Upgrade(projects::upgrade::keeps_data)).also_with(ClassicStore),
    full("compose_https_example_survives_an_upgrade", Upgrade(projects::https::survives_an_upgrade)),
    full("compose_takeover_can_fail_and_be_repeated", Destructive(projects::takeover::can_fail_and_be_repeated)),
    full("compose_takeover_reaches_a_worker", Destructive(projects::takeover::reaches_a_worker)).also_with(ClassicStore),
    full("compose_data_is_found_from_another_manager", Destructive(projects::takeover::is_found_from_another_manager)),
    full("compose_deploy_refuses_another_engine", Destructive(projects::takeover::refuses_another_engine)),
    full("compose_plan_is_checked_by_the_managers", Destructive(projects::checks::managers_check_the_plan)),
    full("compose_deploy_succeeds_only_with_its_own_plan", Destructive(projects::checks::only_the_own_plan_succeeds)),
    full("compose_tool_runs_without_being_deployed", Destructive(projects::checks::a_tool_runs_without_being_deployed)),
    full("compose_second_writer_is_reported", Destructive(projects::checks::a_second_writer_is_reported)),
    full("compose_rehearsal_needs_a_choice", Destructive(projects::checks::a_rehearsal_needs_a_choice)),
    full("compose_unchanged_project_restarts_nothing_after_an_upgrade", Upgrade(projects::upgrade::restarts_nothing)).also_with(ClassicStore),
    full("compose_health_checks_pass", Destructive(projects::applications::health_checks_pass)),
    full("compose_addresses_and_ports_are_kept", Destructive(projects::applications::addresses_and_ports_are_kept)),
    full("compose_schedulers_never_overlap", Destructive(projects::applications::schedulers_never_overlap)),
    full("compose_proxy_finds_another_project", Destructive(projects::applications::proxy_finds_another_project)),
    full("compose_job_runs_with_new_data", Destructive(projects::applications::job_runs_with_new_data)),
    full("compose_run_acts_as_the_service", Destructive(projects::applications::run_acts_as_the_service)).also_with(ClassicStore),
    full("secrets_are_masked_in_reports", Shared(projects::variables::secrets_are_masked_in_reports)),
    gate("secrets_fill_variables", Shared(projects::variables::secrets_are_filled_in)),
    full("image_push_crosses_image_stores", Destructive(projects::images::cross_image_stores)).also_with(ClassicStore),
    full("pushed_images_report_their_copies", Destructive(projects::images::report_their_copies)).also_with(ClassicStore),
    full("rollback_finds_the_image_after_a_rebuild", Destructive(projects::rollbacks::find_the_image_after_a_rebuild)).also_with(ClassicStore),
    full("compose_rollback_returns_to_what_served", Destructive(projects::rollbacks::return_to_what_served)).also_with(ClassicStore),
    full("updates_of_the_last_release_end_correctly", Upgrade(projects::rollbacks::end_the_updates_of_an_earlier_release)).also_with(ClassicStore),
    full("images_keep_their_content_in_equal_stores", Destructive(projects::image_content::in_equal_stores)).also_with(ClassicStore),
    full("images_keep_their_content_in_mixed_stores", Destructive(projects::image_content::in_mixed_stores)).also_with(ClassicStore),
];
