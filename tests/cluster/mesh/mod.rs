//! Cases about published ports and the routing mesh.

pub(crate) mod bans;
pub(crate) mod client_port;
pub(crate) mod connections;
pub(crate) mod fallback;
pub(crate) mod floating;
pub(crate) mod host_ports;
pub(crate) mod ipv6;
pub(crate) mod local_callers;
pub(crate) mod locality;
pub(crate) mod neighbours;
pub(crate) mod paths;
pub(crate) mod port_updates;
pub(crate) mod private_ports;
pub(crate) mod publish;
pub(crate) mod uplinks;

use swarmnet_tests::harness::variant::Variant::{Awkward, Mixed};

use crate::network::statements;
use crate::runner::case::Body::{Destructive, OwnLab, Shared};
use crate::runner::case::{Case, full, gate, on_request};

#[rustfmt::skip]
pub(crate) const CASES: &[Case] = &[
    gate("the_client_address_survives_the_mesh", Shared(paths::the_client_address_survives)).also_with(Awkward).also_with(Mixed),
    full("a_host_port_without_a_number_gets_one", Shared(paths::a_host_port_without_a_number_gets_one)),
    full("udp_is_answered_through_the_mesh", Shared(paths::udp_is_answered)).also_with(Awkward),
    full("hosts_reach_ports_by_every_name", Shared(paths::hosts_reach_ports_by_every_name)),
    full("local_callers_reach_ports_on_a_configured_node", Destructive(local_callers::reach_ports_on_a_configured_node)),
    full("local_callers_obey_the_output_rules_of_the_node", Destructive(local_callers::obey_the_output_rules_of_the_node)),
    full("local_callers_may_send_before_the_port_is_published", Shared(local_callers::may_send_before_the_port_is_published)),
    full("local_callers_with_a_firewall_see_the_vip", Shared(local_callers::with_a_firewall_see_the_vip)),
    full("large_answers_pass_the_tunnel", Shared(paths::large_answers_pass)).also_with(Awkward),
    full("ipv6_clients_reach_published_ports", Shared(ipv6::clients_reach_published_ports)).also_with(Awkward),
    full("ipv6_apps_see_real_addresses", Shared(ipv6::apps_see_real_addresses)),
    full("ipv6_containers_reach_the_outside_on_request", Shared(ipv6::containers_reach_the_outside_on_request)),
    full("labels_say_who_may_reach_a_port", Shared(publish::labels_say_who_may_reach_a_port)),
    full("labels_say_where_a_port_answers", Shared(publish::labels_say_where_a_port_answers)),
    full("private_ports_keep_a_database_from_the_internet", Destructive(private_ports::keep_a_database_from_the_internet)),
    full("bans_hold_at_every_entry_node", Destructive(bans::hold_at_every_entry_node)),
    full("bans_have_lists_aliases_and_a_setting", Destructive(bans::have_lists_aliases_and_a_setting)),
    full("bans_hold_with_a_failing_disk", Destructive(bans::hold_with_a_failing_disk)),
    full("bans_come_from_fail2ban", Destructive(bans::come_from_fail2ban)).timed(),
    full("ports_at_one_address_allow_the_binds_that_docker_allows", Destructive(host_ports::at_one_address_allow_the_binds_that_docker_allows)),
    full("ports_of_programs_stay_with_them", Shared(host_ports::stay_with_their_programs)),
    full("ports_are_refused_to_later_programs", Destructive(host_ports::are_refused_to_later_programs)),
    full("ports_are_shared_by_address", Shared(host_ports::are_shared_by_address)),
    full("ports_are_closed_without_a_manager", Shared(host_ports::are_closed_without_a_manager)),
    full("a_client_port_serves_through_every_node", Shared(client_port::serves_through_every_node)),
    full("uplinks_a_second_card_answers", Shared(uplinks::a_second_card_answers)),
    full("uplinks_local_containers_reach_published_ports", Shared(uplinks::local_containers_reach_published_ports)),
    full("uplinks_addresses_move_with_their_connections", Shared(uplinks::addresses_move_with_their_connections)),
    full("neighbours_may_call_from_a_published_port", Shared(neighbours::may_call_from_a_published_port)),
    full("neighbours_cannot_speak_as_a_node", Shared(neighbours::cannot_speak_as_a_node)),
    full("flushed_firewalls_disturb_nothing", Shared(paths::flushed_firewalls_disturb_nothing)),
    full("an_unpublished_port_ends_its_connections", Shared(paths::an_unpublished_port_ends_its_connections)),
    full("updated_ports_lead_only_to_versions_that_ask_for_them", Shared(port_updates::lead_only_to_versions_that_ask_for_them)),
    full("scaling_down_loses_no_request", Shared(paths::scaling_down_loses_no_request)),
    full("statements_of_published_ports", Shared(statements::ports::published_ports)),
    full("the_mesh_works_on_clsact", OwnLab(fallback::the_mesh_works_on_clsact)),
    full("connections_through_all_nodes_are_served_at_once", Shared(connections::through_all_nodes_are_served_at_once)).alone(),
    full("connections_are_served_while_tasks_come_and_go", Shared(connections::are_served_while_tasks_come_and_go)).alone(),
    full("uplinks_nodes_meet_by_addresses_that_no_device_holds", Destructive(uplinks::nodes_meet_by_addresses_that_no_device_holds)),
    full("uplinks_packets_between_containers_take_the_data_path_address", Destructive(uplinks::packets_between_containers_take_the_data_path_address)).also_with(Awkward),
    gate("floating_serves_only_the_ports_of_its_services", Shared(floating::serving::serves_only_the_ports_of_its_services)).also_with(Mixed),
    full("floating_is_left_to_a_foreign_host", Shared(floating::serving::is_left_to_a_foreign_host)),
    full("floating_in_a_cloud_stays_with_a_node_that_can_serve", OwnLab(floating::cloud::stays_with_a_node_that_can_serve)).in_a_cloud(),
    full("floating_in_a_cloud_passes_a_failing_hook", OwnLab(floating::cloud::passes_a_failing_hook_and_outlives_its_nodes)).in_a_cloud(),
    full("floating_in_a_cloud_may_be_on_an_interface", OwnLab(floating::cloud::may_be_on_an_interface_and_share_a_port)).in_a_cloud(),
    full("floating_in_a_cloud_may_be_translated", OwnLab(floating::cloud::may_be_translated)).in_a_cloud(),
    full("floating_in_a_cloud_is_moved_by_the_example_hooks", OwnLab(floating::cloud::is_moved_by_the_example_hooks)).in_a_cloud(),
    full("floating_ports_may_be_in_host_mode_and_shared", Shared(floating::ports::may_be_in_host_mode_and_share_a_number)),
    full("floating_has_one_holder_with_one_broken_path", Destructive(floating::half_failures::one_broken_path_leaves_one_holder)),
    full("floating_leaves_a_switch_port_that_passes_nothing", Destructive(floating::half_failures::leaves_a_switch_port_that_passes_nothing)),
    full("floating_copies_a_connection_beside_many_flows", Destructive(floating::half_failures::copies_a_connection_beside_many_flows)).alone(),
    full("floating_keeps_connections_without_the_only_manager", Destructive(floating::failover::keeps_connections_without_the_only_manager)),
    full("floating_moves_within_a_second", Destructive(floating::failover::moves_within_a_second)).alone(),
    full("floating_leaves_a_node_whose_daemon_stays_away", Shared(floating::failover::leaves_a_node_whose_daemon_stays_away)),
    full("floating_addresses_prefer_different_nodes", Destructive(floating::addresses_prefer_different_nodes)),
    full("floating_handover_loses_no_request", Destructive(floating::handover::loses_no_request)),
    full("floating_keeps_connections_with_substitute_ports", Destructive(floating::handover::keeps_connections_with_substitute_ports)),
    on_request("floating_stays_for_ten_busy_minutes", Shared(floating::failover::stays_for_ten_busy_minutes)),
    full("locality_prefers_near_tasks_while_there_are_some", Shared(locality::prefers_near_tasks_while_there_are_some)),
    full("floating_stays_off_nodes_outside_the_tunnel", Destructive(floating::failover::stays_off_nodes_outside_the_tunnel)),
];
