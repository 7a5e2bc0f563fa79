//! Cases about the manual, status and debug commands, logs and events.

pub(crate) mod access;
pub(crate) mod connectivity;
pub(crate) mod events;
pub(crate) mod guides;
pub(crate) mod logs;
pub(crate) mod monitoring;
pub(crate) mod observe;
pub(crate) mod open_connections;
pub(crate) mod pages;
pub(crate) mod screenshot;
pub(crate) mod setup;
pub(crate) mod status;
pub(crate) mod status_evidence;
pub(crate) mod task_api;
pub(crate) mod task_streams;
pub(crate) mod trace;
pub(crate) mod tutorial;
pub(crate) mod web_ui;
pub(crate) mod web_ui_faults;

use swarmnet_tests::harness::variant::Variant::Mixed;

use crate::runner;
use crate::runner::case::Body::{Destructive, OwnLab, Shared};
use crate::runner::case::{Case, full, gate};
use monitoring::{
    absent_work, alerts, false_alarms, large_web_ui, mistakes, reports, routine, waiting,
};
use task_streams::{capture, forward};

#[rustfmt::skip]
pub(crate) const CASES: &[Case] = &[
    gate("the_tutorial_shows_what_its_commands_print", Destructive(tutorial::shows_what_its_commands_print)).matrix(),
    full("status_names_faults_of_services", Shared(status::names_faults_of_services)).timed(),
    full("pages_have_examples_that_work", OwnLab(tutorial::examples_work)),
    full("pages_show_a_floating_address", Shared(tutorial::floating_page_works)),
    full("pages_show_a_capture", Shared(tutorial::capture_page_works)),
    full("setup_prefers_the_private_network", OwnLab(setup::prefers_the_private_network)),
    full("pages_have_commands_that_work", Destructive(pages::commands_work)),
    full("guides_install_upgrade_and_uninstall", OwnLab(guides::install_upgrade_and_uninstall)),
    full("guides_deploy_a_compose_project", Destructive(guides::deploy_a_compose_project)),
    full("guides_restore_and_reboot_a_database", Destructive(guides::restore_and_reboot_a_database)),
    full("guides_monitor_and_alert", Destructive(guides::monitor_and_alert)),
    full("guides_tune_the_network", Destructive(guides::tune_the_network)),
    full("guides_troubleshoot_and_restrict_traffic", Destructive(guides::troubleshoot_and_restrict_traffic)),
    full("the_connectivity_test_names_the_hop", Shared(connectivity::names_the_hop)),
    gate("logs_come_from_all_nodes", Shared(logs::come_from_all_nodes)).also_with(Mixed),
    full("logs_are_followed_with_new_tasks", Shared(logs::are_followed_with_new_tasks)),
    full("logs_of_jobs_and_of_tasks_that_begin_again", Shared(logs::of_jobs_and_of_tasks_that_begin_again)),
    full("logs_tell_of_a_node_that_is_away", Shared(logs::tell_of_a_node_that_is_away)),
    full("logs_of_terminals_and_unreadable_drivers", Shared(logs::of_terminals_and_of_drivers_that_cannot_be_read)),
    full("logs_are_rotated_and_read_across_files", Shared(logs::are_rotated_and_read_across_files)).matrix(),
    full("logs_wait_for_slow_readers", Shared(logs::wait_for_slow_readers)),
    full("events_tell_what_happens_to_the_cluster", Shared(events::tell_what_happens_to_the_cluster)),
    full("events_follow_a_manager_that_starts_later", Shared(events::follow_a_manager_that_starts_later)),
    gate("events_are_followed_as_they_come", Shared(events::are_followed_as_they_come)),
    gate("debug_commands_name_what_they_show", Shared(observe::debug_commands)),
    full("the_web_ui_shows_the_swarm", Shared(web_ui::shows_the_swarm)).in_a_browser(),
    full("the_web_ui_shows_faults", Destructive(web_ui_faults::are_shown)).in_a_browser(),
    full("status_of_a_service_shows_the_evidence", Destructive(status_evidence::shows_logs_sockets_and_failures)),
    full("a_trace_checks_every_listener", Destructive(status_evidence::a_trace_checks_every_listener)),
    full("a_trace_tells_where_a_connection_ends", Shared(trace::tells_where_a_connection_ends)),
    full("capture_shows_both_directions", Shared(capture::shows_both_directions)),
    full("capture_follows_tasks_and_daemons", Destructive(capture::follows_tasks_and_daemons)),
    full("capture_counts_what_a_slow_reader_loses", Shared(capture::counts_what_a_slow_reader_loses)),
    full("port_forward_serves_a_pool_beside_exec", Shared(forward::serves_a_pool_beside_exec)),
    full("port_forward_passes_half_closes_on", Shared(forward::passes_half_closes_on)),
    full("port_forward_serves_only_its_user_and_root", Shared(forward::serves_only_its_user_and_root)),
    full("port_forward_serves_psql_and_pg_dump", Destructive(forward::serves_psql_and_pg_dump)),
    full("task_streams_are_complete_or_fail", Destructive(task_streams::cuts::are_complete_or_fail)),
    full("task_streams_are_guarded_and_logged", Destructive(task_streams::are_guarded_and_logged)),
    full("flows_show_the_lossy_pair", Destructive(open_connections::show_the_lossy_pair)),
    full("task_api_shows_only_allowed_fields", Shared(task_api::shows_only_allowed_fields)),
    full("task_api_limits_each_reader", Shared(task_api::limits_each_reader)),
    full("task_api_outlives_its_listener", Destructive(task_api::outlives_its_listener)).matrix(),
    full("task_api_serves_traefik_and_prometheus", OwnLab(task_api::serves_traefik_and_prometheus)),
    full("left_state_fails_its_own_case", OwnLab(runner::self_test::left_state_fails_its_own_case)),
    full("status_names_faults_of_servers", Shared(status::names_faults_of_servers)).timed(),
    full("access_is_as_the_manual_says", Destructive(access::is_as_the_manual_says)),
    full("errors_of_tasks_stay_with_the_managers", Shared(access::leaks::stay_with_the_managers)),
    full("monitoring_names_everyday_mistakes", Destructive(mistakes::are_named)).timed(),
    full("monitoring_names_absent_work", Destructive(absent_work::is_named)),
    full("monitoring_acknowledges_warnings", Destructive(false_alarms::are_warnings_and_can_be_acknowledged)),
    full("monitoring_blames_only_a_dead_node", Destructive(false_alarms::a_dead_node_is_one_finding)),
    gate("monitoring_wait_gates_a_deploy", Shared(waiting::gates_a_deploy)),
    full("monitoring_wait_accepts_long_jobs", Shared(waiting::accepts_periodic_services_and_long_jobs)),
    full("monitoring_is_quiet_in_routine_work", Destructive(routine::gives_no_finding)),
    full("monitoring_alerts_fire_in_prometheus", Destructive(alerts::fire_in_prometheus)),
    full("monitoring_lists_jobs_usage_and_history", Shared(reports::list_jobs_usage_and_history)),
    full("monitoring_web_ui_handles_300_services", Destructive(large_web_ui::handles_300_services)).in_a_browser(),
];
