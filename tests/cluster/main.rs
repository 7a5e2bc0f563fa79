//! What users are promised, tried on a real cluster: the stock docker CLI, real Docker Engines, the
//! real data path. Needs root; makes its own lab and removes it.
//!
//! Three labs share the cases (`run.rs`): most of a case's time is waiting for containers. Two have the
//! Docker Engine that is installed here, one has that of Debian 13; what depends on the engine runs
//! with both. A case finds a formed swarm or forms it, and leaves no service behind. A word on the command
//! line selects the cases whose name contains it. With `KEEP=1` the labs stay up; with `LAB_SUFFIX=x`
//! their names end in `-x`, so that two runs do not disturb each other.
#![expect(clippy::unwrap_used, clippy::disallowed_methods, reason = "a test that runs commands")]

mod attach;
mod bad_input;
mod bad_specs;
mod churn;
mod client_port;
mod compose;
mod connections;
mod connectivity;
mod datagrams;
mod docker_socket;
mod egress;
mod elsewhere;
mod encryption;
mod engine;
mod events;
mod fallback;
mod faults;
mod faults_client;
mod files;
mod form;
mod frames;
mod global;
mod guard;
mod host_ports;
mod ipv6;
mod ipv6_networks;
mod ipv6_servers;
mod jobs;
mod labels;
mod logs;
mod mesh;
mod moving;
mod mtu;
mod names;
mod names_client;
mod neighbours;
mod networks;
mod nodes;
mod observe;
mod overlay;
mod own_networks;
mod page;
mod pages;
mod publish;
mod quorum;
mod registry;
mod restart;
mod run;
mod schedule;
mod screenshot;
mod service;
mod specs;
mod stacks;
mod standby;
mod statements;
mod states;
mod status;
mod survive;
mod trace;
mod trust;
mod tutorial;
mod update_flags;
mod updates;
mod uplinks;
mod versions;
mod vip;
mod vip_client;

use std::process::ExitCode;

use swarmnet_tests::harness::lab::{self, Lab};

type Case = (&'static str, fn(&Lab));

/// In this order, in a lab that has no swarm yet.
const FORMING: &[Case] = &[
    ("a_node_outside_a_swarm_says_so", form::a_node_outside_a_swarm_says_so),
    ("networks_come_from_the_clusters_pools", networks::come_from_the_clusters_pools),
    ("init_and_join_print_dockers_texts", form::init_and_join_print_dockers_texts),
    ("nodes_are_listed_as_docker_lists_them", form::nodes_are_listed_as_docker_lists_them),
    ("a_new_swarm_warns_of_nothing", form::a_new_swarm_warns_of_nothing),
];

/// What depends on the Docker Engine. In any order, in two labs: each has another engine.
const ENGINES: &[Case] = &[
    ("the_tutorial_shows_what_its_commands_print", tutorial::shows_what_its_commands_print),
    ("seven_specs_reach_their_containers", specs::seven_reach_their_containers),
    ("tasks_and_local_containers_are_apart", egress::tasks_and_local_containers_are_apart),
    (
        "a_task_that_asks_for_no_network_is_on_the_bridge",
        own_networks::a_task_that_asks_for_no_network_is_on_the_bridge,
    ),
    ("plain_containers_meet_across_nodes", attach::plain_containers_meet_across_nodes),
    (
        "plain_containers_are_refused_in_dockers_words",
        attach::plain_containers_are_refused_in_dockers_words,
    ),
    ("plain_containers_keep_their_address", attach::plain_containers_keep_their_address),
    ("plain_containers_connect_and_disconnect", attach::plain_containers_connect_and_disconnect),
    ("plain_containers_publish_ports", attach::plain_containers_publish_ports),
    ("networks_are_listed_where_their_tasks_are", networks::are_listed_where_their_tasks_are),
    ("services_and_tasks_are_found_by_name", names::services_and_tasks_are_found_by_name),
    ("other_names_are_asked_of_the_upstream", names::other_names_are_asked_of_the_upstream),
    ("names_are_answered_while_daemons_restart", names::names_are_answered_while_daemons_restart),
    ("names_are_found_at_dockers_address", names::dockers_address_is_the_resolvers),
    ("names_a_task_finds_its_own_address_first", names::a_task_finds_its_own_address_first),
    ("local_commands_go_to_the_engine", engine::local_commands_go_to_the_engine),
    ("versions_a_prune_spares_named_volumes", versions::a_prune_spares_named_volumes),
    ("versions_newer_wishes_reach_the_engine", versions::newer_wishes_reach_the_engine),
    ("containers_of_other_nodes_are_at_hand", elsewhere::containers_are_at_hand),
    ("exec_logs_and_build_pass_through", engine::exec_logs_and_build_pass_through),
    ("files_reach_only_the_tasks_that_use_them", files::reach_only_the_tasks_that_use_them),
    (
        "containers_stop_without_the_daemon_but_do_not_start",
        standby::containers_can_be_stopped_but_not_started,
    ),
    (
        "an_engine_that_stops_loses_its_tasks_until_it_is_back",
        engine::one_that_stops_loses_its_tasks_until_it_is_back,
    ),
];

/// Only with the engine of Debian 13. Engine 20.10 starts no privileged container on a machine that lacks
/// any capability, such as a container of a CI service.
const NEWER_ENGINE: &[Case] =
    &[("labels_give_devices_and_privileges", labels::containers::give_devices_and_privileges)];

/// In any order, in any lab. The first ones take long.
const CASES: &[Case] = &[
    ("status_names_faults_of_services", status::names_faults_of_services),
    ("a_move_outlives_power_cuts", moving::faults::outlives_power_cuts),
    ("a_move_keeps_locked_managers", moving::faults::keeps_locked_managers),
    ("a_move_keeps_all_objects", moving::whole::on_the_installed_engine),
    ("a_move_works_on_engine_26", moving::whole::on_engine_26),
    ("a_move_names_its_obstacles", moving::obstacles::are_named),
    ("pages_have_commands_that_work", pages::commands_work),
    ("wrong_tokens_are_refused", form::wrong_tokens_are_refused),
    ("a_worker_refuses_manager_commands", form::a_worker_refuses_manager_commands),
    ("a_service_is_created_listed_and_removed", service::is_created_listed_and_removed),
    ("a_published_port_answers_everywhere", service::a_published_port_answers_everywhere),
    ("scaling_spreads_tasks_over_nodes", service::scaling_spreads_tasks_over_nodes),
    ("schedule_constraints_choose_nodes", schedule::constraints_choose_nodes),
    ("schedule_a_changed_label_moves_tasks", schedule::a_changed_label_moves_tasks),
    ("schedule_what_is_used_up_is_told", schedule::what_is_used_up_is_told),
    ("schedule_preferences_spread_tasks", schedule::preferences_spread_tasks),
    ("an_image_is_pulled_from_a_registry", service::an_image_is_pulled_from_a_registry),
    ("images_of_a_registry_with_a_password", registry::with_a_password),
    ("a_rollback_restores_the_previous_spec", service::a_rollback_restores_the_previous_spec),
    ("every_update_flag_changes_what_it_names", update_flags::every_one_changes_what_it_names),
    ("both_docker_clis_work", service::both_docker_clis_work),
    ("the_client_address_survives_the_mesh", mesh::the_client_address_survives),
    ("a_host_port_without_a_number_gets_one", mesh::a_host_port_without_a_number_gets_one),
    ("udp_is_answered_through_the_mesh", mesh::udp_is_answered),
    ("hosts_reach_ports_by_every_name", mesh::hosts_reach_ports_by_every_name),
    ("large_answers_pass_the_tunnel", mesh::large_answers_pass),
    ("a_stack_runs_encrypted_or_says_why_not", encryption::a_stack_runs_encrypted_or_says_why_not),
    ("networks_keep_away_from_the_routes_of_nodes", networks::keep_away_from_the_routes_of_nodes),
    ("ipv6_visitors_reach_published_ports", ipv6::visitors_reach_published_ports),
    ("ipv6_apps_see_real_addresses", ipv6::apps_see_real_addresses),
    ("ipv6_containers_reach_the_outside_on_request", ipv6::containers_reach_the_outside_on_request),
    ("ipv6_networks_carry_both_versions", ipv6_networks::carry_both_versions),
    ("ipv6_servers_form_a_swarm", ipv6_servers::form_a_swarm),
    ("labels_say_who_may_reach_a_port", publish::labels_say_who_may_reach_a_port),
    ("labels_say_where_a_port_answers", publish::labels_say_where_a_port_answers),
    ("ports_of_programs_stay_with_them", host_ports::stay_with_their_programs),
    ("ports_are_shared_by_address", host_ports::are_shared_by_address),
    ("ports_are_closed_without_a_manager", host_ports::are_closed_without_a_manager),
    ("ports_of_the_swarm_are_refused", host_ports::of_the_swarm_are_refused),
    ("a_client_port_serves_through_every_node", client_port::serves_through_every_node),
    ("uplinks_a_second_card_answers", uplinks::a_second_card_answers),
    (
        "uplinks_local_containers_reach_published_ports",
        uplinks::local_containers_reach_published_ports,
    ),
    (
        "uplinks_addresses_move_with_their_connections",
        uplinks::addresses_move_with_their_connections,
    ),
    (
        "a_service_on_the_host_network_listens_on_its_nodes",
        own_networks::a_service_on_the_host_network_listens_on_its_nodes,
    ),
    ("a_stack_uses_the_host_network", own_networks::a_stack_uses_the_host_network),
    (
        "a_service_has_addresses_of_the_local_network",
        own_networks::a_service_has_addresses_of_the_local_network,
    ),
    (
        "what_cannot_be_on_the_host_network_is_refused",
        own_networks::what_cannot_be_on_the_host_network_is_refused,
    ),
    ("neighbours_may_call_from_a_published_port", neighbours::may_call_from_a_published_port),
    ("neighbours_cannot_speak_as_a_node", neighbours::cannot_speak_as_a_node),
    ("internal_networks_have_no_way_out", egress::internal_networks_have_no_way_out),
    ("tasks_reach_the_outside_by_their_node", egress::tasks_reach_the_outside_by_their_node),
    ("tasks_reach_their_host_by_the_gateway", egress::tasks_reach_their_host_by_the_gateway),
    ("flushed_firewalls_disturb_nothing", mesh::flushed_firewalls_disturb_nothing),
    ("an_unpublished_port_ends_its_connections", mesh::an_unpublished_port_ends_its_connections),
    ("scaling_down_loses_no_request", mesh::scaling_down_loses_no_request),
    ("tasks_talk_over_an_overlay", overlay::tasks_talk_over_an_overlay),
    ("ipsec_policies_are_asked_about_overlay_frames", overlay::ipsec_policies_are_asked),
    ("tasks_reach_a_vip", overlay::tasks_reach_a_vip),
    ("a_vip_is_reached_from_every_node_and_by_itself", vip::is_reached_from_everywhere),
    ("a_vip_without_backends_refuses_at_once", vip::without_backends_refuses_at_once),
    ("a_service_may_be_on_several_networks", vip::on_several_networks),
    ("a_task_may_be_on_more_networks_than_sockets_know", vip::on_many_networks),
    ("a_dnsrr_service_has_no_vip", vip::a_dnsrr_service_has_none),
    ("udp_moves_to_a_living_backend", vip::udp_moves_to_a_living_backend),
    ("udp_reaches_each_next_task_from_one_socket", datagrams::reach_each_next_task_from_one_socket),
    (
        "udp_broadcasts_reach_the_containers_of_a_network",
        datagrams::of_a_broadcast_reach_the_containers_of_a_network,
    ),
    ("connections_outlive_changes_around_them", vip::connections_outlive_changes),
    ("a_rolling_update_loses_no_request", vip::a_rolling_update_loses_no_request),
    ("updates_with_health_checks_lose_no_request", updates::with_health_checks_lose_no_request),
    ("updates_wait_until_a_task_is_healthy", updates::wait_until_a_task_is_healthy),
    ("updates_pause_or_roll_back_on_failure", updates::pause_or_roll_back_on_failure),
    ("updates_have_a_deadline", updates::have_a_deadline),
    ("updates_say_for_what_they_wait", updates::say_for_what_they_wait),
    ("updates_stop_first_where_a_host_port_is_held", updates::stop_first_where_a_host_port_is_held),
    ("nodes_drain_without_a_lost_request", nodes::drain_without_a_lost_request),
    ("nodes_change_their_role_in_place", nodes::change_their_role_in_place),
    ("nodes_are_removed", nodes::are_removed),
    ("nodes_that_manage_may_leave", nodes::that_manage_may_leave),
    ("nodes_that_manage_may_lose_their_log", nodes::that_manage_may_lose_their_log),
    ("nodes_that_vanish_are_replaced", nodes::that_vanish_are_replaced),
    ("nodes_that_manage_may_move_together", nodes::that_manage_may_move_together),
    ("nodes_that_manage_may_be_lost", nodes::that_manage_may_be_lost),
    ("nodes_find_the_manager_of_a_backup", nodes::find_the_manager_of_a_backup),
    ("nodes_may_all_get_other_addresses", nodes::may_all_get_other_addresses),
    ("nodes_trust_a_new_authority", trust::in_a_new_authority),
    ("nodes_need_their_key_when_locked", trust::in_a_manager_that_is_unlocked),
    ("networks_keep_what_they_were_made_with", networks::keep_what_they_were_made_with),
    ("networks_in_use_stay_and_name_their_users", networks::in_use_stay_and_name_their_users),
    ("networks_tell_their_tasks_when_full", networks::tell_their_tasks_when_they_are_full),
    ("networks_of_a_service_can_change", networks::of_a_service_can_change),
    ("networks_of_the_mesh_can_be_replaced", networks::of_the_mesh_can_be_replaced),
    ("networks_may_have_the_underlays_subnet", networks::may_have_the_underlays_subnet),
    ("networks_can_be_filtered_and_pruned", networks::can_be_filtered_and_pruned),
    ("bad_network_requests_get_dockers_answers", networks::wrong_requests),
    ("foreign_tunnel_packets_are_counted", guard::foreign_tunnel_packets_are_counted),
    ("a_task_can_only_speak_for_itself", guard::a_task_can_only_speak_for_itself),
    ("rogue_frames_of_a_task_reach_nobody", guard::rogue_frames_of_a_task_reach_nobody),
    ("the_connectivity_test_names_the_hop", connectivity::names_the_hop),
    ("new_tasks_fit_the_narrowest_route", mtu::new_tasks_fit_the_narrowest_route),
    ("names_need_nothing_of_the_host", names::names_need_nothing_of_the_host),
    ("names_lead_to_a_member_before_it_is_healthy", names::a_member_is_found_before_it_is_healthy),
    ("names_are_found_beside_a_task_that_floods", names::found_beside_a_task_that_floods),
    ("names_of_two_stacks_are_kept_apart", names::a_name_of_two_stacks_is_that_of_the_own),
    ("stacks_are_deployed_and_updated", stacks::are_deployed_and_updated),
    ("stacks_come_and_go_without_a_pause", stacks::come_and_go_without_a_pause),
    ("files_are_made_and_shown_in_dockers_words", files::are_made_and_shown_in_dockers_words),
    (
        "files_that_change_roll_out_without_a_lost_request",
        files::that_change_roll_out_without_a_lost_request,
    ),
    ("files_are_rotated_by_one_update", files::are_rotated_by_one_update),
    ("logs_come_from_all_nodes", logs::come_from_all_nodes),
    ("logs_are_followed_with_new_tasks", logs::are_followed_with_new_tasks),
    ("logs_of_jobs_and_of_tasks_that_begin_again", logs::of_jobs_and_of_tasks_that_begin_again),
    ("logs_tell_of_a_node_that_is_away", logs::tell_of_a_node_that_is_away),
    (
        "logs_of_terminals_and_unreadable_drivers",
        logs::of_terminals_and_of_drivers_that_cannot_be_read,
    ),
    ("logs_wait_for_slow_readers", logs::wait_for_slow_readers),
    ("events_tell_what_happens_to_the_cluster", events::tell_what_happens_to_the_cluster),
    ("events_are_followed_as_they_come", events::are_followed_as_they_come),
    ("compose_works_as_on_the_engine", compose::works_as_on_the_engine),
    ("an_engine_in_its_own_swarm_is_refused", engine::one_in_its_own_swarm_is_refused),
    ("the_docker_socket_is_the_swarms_in_containers", docker_socket::is_the_swarms_in_containers),
    (
        "the_docker_socket_is_given_back_and_taken_again",
        docker_socket::is_given_back_and_taken_again,
    ),
    ("the_docker_socket_outlives_the_engine", docker_socket::outlives_the_engine),
    ("labels_keep_visitors_and_addresses", labels::containers::keep_visitors_and_addresses),
    ("labels_start_after_a_healthy_service", labels::starts::start_after_a_healthy_service),
    ("labels_run_jobs_by_the_clock", labels::starts::run_jobs_by_the_clock),
    ("labels_move_tasks_to_an_empty_node", labels::placement::move_tasks_to_an_empty_node),
    ("tasks_stay_with_their_volumes", labels::placement::tasks_stay_with_their_volumes),
    ("old_images_are_removed", registry::old_images_are_removed),
    ("a_replicated_job_ends", jobs::a_replicated_job_ends),
    ("a_global_job_ends_on_every_node", jobs::a_global_job_ends_on_every_node),
    ("a_failing_job_is_tried_again", jobs::a_failing_job_is_tried_again),
    ("bad_jobs_are_refused", jobs::bad_jobs_are_refused),
    ("a_container_removed_by_hand_is_replaced", restart::a_container_removed_by_hand_is_replaced),
    ("restart_policies_are_kept", restart::restart_policies_are_kept),
    ("task_history_is_limited", restart::history_is_limited),
    ("states_of_tasks_on_their_way_are_shown", states::of_tasks_on_their_way_are_shown),
    ("states_of_ended_tasks_are_shown", states::of_ended_tasks_are_shown),
    ("states_of_a_removed_nodes_tasks_are_shown", states::of_a_removed_nodes_tasks_are_shown),
    ("global_services_follow_what_becomes_of_nodes", global::follows_what_becomes_of_the_nodes),
    ("global_services_are_on_a_new_node_at_once", global::is_on_a_new_node_at_once),
    ("bad_service_requests_get_dockers_answers", bad_input::service_requests),
    ("bad_fields_of_a_spec_are_named", bad_specs::every_field_is_named),
    ("bad_versions_and_bodies_change_nothing", bad_specs::versions_and_bodies),
    ("an_unknown_image_is_rejected_and_retried", bad_input::an_unknown_image),
    ("a_daemon_that_cannot_work_says_why", bad_input::a_daemon_that_cannot_work),
    ("statements_of_a_new_swarm", statements::new_swarm::shows_its_settings),
    ("statements_of_frames_between_nodes", statements::wire::frames_between_nodes),
    ("statements_of_plain_containers", statements::containers::plain_containers),
    ("statements_of_names", statements::names::names_of_services),
    ("statements_of_networks_with_the_same_name", statements::networks::same_names),
    ("statements_of_node_networks", statements::networks::node_networks),
    ("statements_of_published_ports", statements::ports::published_ports),
    ("statements_of_engine_settings", statements::engines::other_settings),
    ("statements_of_recovery", statements::recovery::after_faults),
    ("debug_commands_name_what_they_show", observe::debug_commands),
    ("the_page_shows_the_swarm", page::shows_the_swarm),
    ("a_trace_tells_where_a_connection_ends", trace::tells_where_a_connection_ends),
    ("a_killed_daemon_loses_no_request", survive::a_killed_daemon_loses_no_request),
    (
        "a_server_that_is_back_soon_keeps_its_containers",
        survive::a_server_that_is_back_soon_keeps_its_containers,
    ),
    (
        "an_upgrade_with_other_layouts_cuts_nothing",
        survive::an_upgrade_with_other_layouts_cuts_nothing,
    ),
    ("a_restarted_manager_keeps_its_state", survive::a_restarted_manager_keeps_its_state),
    ("the_mesh_works_on_clsact", fallback::the_mesh_works_on_clsact),
    ("leaving_removes_everything", form::leaving_removes_everything),
];

/// Only if the command line has the whole name: these cases take minutes, or need a program that
/// `make test` does not have. `docs/developing.md` has their commands.
const ON_REQUEST: &[Case] = &[
    ("silence_after_a_cut", statements::recovery::silence_after_a_cut),
    ("a_hundred_networks", statements::networks::a_hundred),
    ("mixed_versions", statements::recovery::mixed_versions),
    ("features_of_engine_28", statements::engines::newer_features),
    ("a_move_works_on_engine_28", moving::whole::on_engine_28),
    ("a_move_waits_for_a_busy_engine", moving::faults::waits_for_a_busy_engine),
    ("outage_of_a_move", moving::outage::is_short),
    ("firewall_backends_of_engine_29", statements::engines::firewall_backends),
];

/// In this order, with the machine for themselves: they judge times. The last ones take the lab apart.
const LAST: &[Case] = &[
    ("status_names_faults_of_servers", status::names_faults_of_servers),
    ("no_answer_is_wrong_under_churn", churn::every_answer_is_right),
    (
        "connections_through_all_nodes_are_served_at_once",
        connections::through_all_nodes_are_served_at_once,
    ),
    (
        "connections_are_served_while_tasks_come_and_go",
        connections::are_served_while_tasks_come_and_go,
    ),
    (
        "uplinks_nodes_meet_by_addresses_that_no_device_holds",
        uplinks::nodes_meet_by_addresses_that_no_device_holds,
    ),
    (
        "uplinks_packets_between_containers_take_the_data_path_address",
        uplinks::packets_between_containers_take_the_data_path_address,
    ),
    ("a_quorum_is_more_than_half_of_the_managers", quorum::is_more_than_half_of_the_managers),
    ("faults_of_managers_lose_no_write", faults::lose_no_write),
];

fn main() -> ExitCode {
    // This program starts itself inside hosts and tasks of the lab, to look and to send from there.
    let own: Vec<String> = std::env::args().skip(1).collect();
    match own.split_first() {
        Some((first, rest)) if first == datagrams::SEND => return datagrams::send_for_ever(rest),
        Some((first, rest)) if first == datagrams::ASK_ALL => return datagrams::ask_all(rest),
        Some((first, rest)) if first == frames::VERB => return frames::send_all(rest),
        Some((first, rest)) if first == names_client::ASK => return names_client::ask_once(rest),
        Some((first, rest)) if first == statements::listener::VERB => {
            return statements::listener::listen(rest);
        }
        Some((first, _)) if first == names_client::SERVE => return names_client::serve(),
        Some((first, rest)) if first == names_client::FLOOD => return names_client::flood(rest),
        Some((first, rest)) if first == faults_client::VERB => return faults_client::run(rest),
        Some((first, _)) if first == page::VERB => return page::run(),
        Some((first, rest)) if first == screenshot::VERB => return screenshot::run(rest),
        Some((first, rest)) if first == "probe" => return churn::probe(rest),
        _ => {}
    }
    let (requested, ignored): (Vec<_>, Vec<_>) =
        chosen(ON_REQUEST).into_iter().partition(|(name, _)| own.iter().any(|word| word == name));
    let any = [requested, chosen(CASES)].concat();
    let selected = [chosen(FORMING), chosen(ENGINES), chosen(NEWER_ENGINE), any, chosen(LAST)];
    if std::env::args().any(|a| a == "--list") {
        selected.iter().flatten().for_each(|(name, _)| println!("{name}: test"));
        return ExitCode::SUCCESS;
    }
    let [_, twice, ..] = &selected;
    let count = selected.iter().map(Vec::len).sum::<usize>() + twice.len();
    println!("\nrunning {count} tests");
    ignored.iter().for_each(|(name, _)| println!("test {name} ... ignored, runs on request"));
    lab::stop_on_signal();
    let failed = run::all(&selected);
    let result = if failed == 0 { "ok" } else { "FAILED" };
    let (passed, ignored) = (count - failed, ignored.len());
    println!("\ntest result: {result}. {passed} passed; {failed} failed; {ignored} ignored\n");
    if failed == 0 { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

/// Returns the cases that the words of the command line choose.
fn chosen(cases: &'static [Case]) -> Vec<&'static Case> {
    let words: Vec<String> = std::env::args().skip(1).filter(|a| !a.starts_with('-')).collect();
    let wanted =
        |name: &str| words.is_empty() || words.iter().any(|word| name.contains(word.as_str()));
    cases.iter().filter(|(name, _)| wanted(name)).collect()
}
