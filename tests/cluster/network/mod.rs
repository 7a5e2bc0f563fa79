//! Cases about overlay networks, VIPs, DNS and egress.

pub(crate) mod bandwidth;
pub(crate) mod churn;
pub(crate) mod datagrams;
pub(crate) mod direct_routing;
pub(crate) mod egress;
pub(crate) mod egress_source;
pub(crate) mod encryption;
pub(crate) mod guard;
pub(crate) mod ipv6_networks;
pub(crate) mod ipv6_servers;
pub(crate) mod leftovers;
pub(crate) mod mtu;
pub(crate) mod names;
pub(crate) mod networks;
pub(crate) mod offloads;
pub(crate) mod overlay;
pub(crate) mod own_networks;
pub(crate) mod policy;
pub(crate) mod routing;
pub(crate) mod statements;
pub(crate) mod vip;

use swarmnet_tests::harness::variant::Variant::{Awkward, Direct, Mixed};

use crate::runner::case::Body::{Destructive, OwnLab, Shared, Upgrade};
use crate::runner::case::{Case, full, gate, on_request};

#[rustfmt::skip]
pub(crate) const CASES: &[Case] = &[
    full("tasks_and_local_containers_are_apart", Shared(egress::tasks_and_local_containers_are_apart)).matrix(),
    full("a_task_that_asks_for_no_network_is_on_the_bridge", Shared(own_networks::a_task_that_asks_for_no_network_is_on_the_bridge)).matrix(),
    full("networks_are_listed_where_their_tasks_are", Shared(networks::are_listed_where_their_tasks_are)).matrix(),
    gate("services_and_tasks_are_found_by_name", Shared(names::services_and_tasks_are_found_by_name)).matrix().also_with(Mixed),
    full("other_names_are_asked_of_the_upstream", Shared(names::other_names_are_asked_of_the_upstream)).matrix(),
    full("names_are_answered_while_daemons_restart", Shared(names::names_are_answered_while_daemons_restart)).matrix(),
    full("names_are_found_behind_a_kill_switch", Shared(names::are_found_behind_a_kill_switch)).matrix(),
    full("names_are_found_at_dockers_address", Shared(names::dockers_address_is_the_resolvers)).matrix(),
    full("names_a_task_finds_its_own_address_first", Shared(names::a_task_finds_its_own_address_first)).matrix(),
    full("a_stack_runs_encrypted_or_says_why_not", Shared(encryption::a_stack_runs_encrypted_or_says_why_not)),
    full("a_public_node_joins_only_if_it_can_encrypt", OwnLab(encryption::a_public_node_joins_only_if_it_can_encrypt)).in_a_cloud(),
    full("an_upgrade_at_public_addresses_loses_no_connection", Upgrade(encryption::an_upgrade_at_public_addresses_loses_no_connection)).in_a_cloud(),
    gate("ipv6_networks_carry_both_versions", Shared(ipv6_networks::carry_both_versions)).also_with(Awkward).also_with(Mixed),
    full("ipv6_servers_form_a_swarm", Destructive(ipv6_servers::form_a_swarm)),
    full("a_service_on_the_host_network_listens_on_its_nodes", Shared(own_networks::a_service_on_the_host_network_listens_on_its_nodes)),
    full("a_stack_uses_the_host_network", Shared(own_networks::a_stack_uses_the_host_network)),
    full("a_service_has_addresses_of_the_local_network", Shared(own_networks::a_service_has_addresses_of_the_local_network)),
    full("internal_networks_have_no_egress", Shared(egress::internal_networks_have_no_egress)),
    gate("tasks_reach_the_outside_by_their_node", Shared(egress::tasks_reach_the_outside_by_their_node)),
    full("egress_source_is_the_address_of_the_label", Shared(egress_source::is_the_address_of_the_label)),
    full("egress_source_follows_changes", Shared(egress_source::follows_changes)),
    full("egress_source_comes_from_stacks_and_networks", Shared(egress_source::comes_from_stacks_and_networks)).matrix(),
    full("egress_source_follows_routing_rules_of_both_ip_versions", Destructive(egress_source::routing::follows_the_rules_of_both_ip_versions)),
    full("egress_source_outlasts_the_daemon_and_a_reboot", Destructive(egress_source::outages::outlasts_the_daemon_and_a_reboot)),
    full("tasks_reach_their_host_by_the_gateway", Shared(egress::tasks_reach_their_host_by_the_gateway)),
    full("tasks_talk_over_an_overlay", Shared(overlay::tasks_talk_over_an_overlay)).also_with(Awkward),
    full("ipsec_policies_are_asked_about_overlay_frames", Shared(overlay::ipsec_policies_are_asked)),
    full("removed_services_leave_every_map", Destructive(leftovers::leave_every_map)),
    gate("tasks_reach_a_vip", Shared(overlay::tasks_reach_a_vip)).also_with(Awkward),
    full("a_vip_is_reached_from_every_node_and_by_itself", Shared(vip::is_reached_from_everywhere)).also_with(Mixed),
    full("a_vip_without_backends_refuses_at_once", Shared(vip::without_backends_refuses_at_once)),
    full("a_service_may_be_on_several_networks", Shared(vip::on_several_networks)),
    full("a_task_may_be_on_more_networks_than_sockets_know", Shared(vip::on_many_networks)),
    full("a_dnsrr_service_has_no_vip", Shared(vip::a_dnsrr_service_has_none)),
    full("udp_moves_to_a_living_backend", Shared(vip::udp_moves_to_a_living_backend)),
    full("udp_reaches_each_next_task_from_one_socket", Shared(datagrams::reach_each_next_task_from_one_socket)),
    full("udp_broadcasts_reach_the_containers_of_a_network", Shared(datagrams::of_a_broadcast_reach_the_containers_of_a_network)),
    full("connections_outlive_changes_around_them", Shared(vip::connections_outlive_changes)),
    full("a_rolling_update_loses_no_request", Shared(vip::a_rolling_update_loses_no_request)).also_with(Mixed),
    full("networks_keep_what_they_were_made_with", Shared(networks::keep_what_they_were_made_with)),
    full("networks_in_use_stay_and_name_their_users", Shared(networks::in_use_stay_and_name_their_users)),
    full("networks_of_the_mesh_can_be_replaced", Shared(networks::of_the_mesh_can_be_replaced)),
    full("networks_may_have_the_underlays_subnet", Shared(networks::may_have_the_underlays_subnet)),
    full("bad_network_requests_get_dockers_answers", Shared(networks::wrong_requests)),
    full("foreign_tunnel_packets_are_counted", Shared(guard::foreign_tunnel_packets_are_counted)),
    full("a_task_can_only_speak_for_itself", Shared(guard::a_task_can_only_speak_for_itself)),
    full("rogue_frames_of_a_task_reach_nobody", Shared(guard::rogue_frames_of_a_task_reach_nobody)),
    full("new_tasks_fit_the_narrowest_route", Shared(mtu::new_tasks_fit_the_narrowest_route)).also_with(Awkward),
    full(
        "tasks_exchange_full_size_packets_with_the_outside",
        Shared(mtu::tasks_exchange_full_size_packets_with_the_outside),
    ),
    full("names_need_nothing_of_the_host", Shared(names::names_need_nothing_of_the_host)),
    full("names_lead_to_a_member_before_it_is_healthy", Shared(names::a_member_is_found_before_it_is_healthy)),
    full("names_are_found_beside_a_task_that_floods", Shared(names::found_beside_a_task_that_floods)).alone(),
    full("names_of_two_stacks_are_kept_apart", Shared(names::a_name_of_two_stacks_is_that_of_the_own)),
    full("statements_of_frames_between_nodes", Shared(statements::wire::frames_between_nodes)),
    full("statements_of_names", Shared(statements::names::names_of_services)),
    full("statements_of_networks_with_the_same_name", Shared(statements::networks::same_names)),
    full("statements_of_node_networks", Shared(statements::networks::node_networks)),
    on_request("a_hundred_networks", Shared(statements::networks::a_hundred)),
    full("no_answer_is_wrong_under_churn", Shared(churn::every_answer_is_right)).alone(),
    full("hosts_become_no_routers", Destructive(routing::hosts_become_no_routers)),
    full("bulk_passes_cards_with_offloads", OwnLab(offloads::bulk_passes_on_every_path)).also_with(Direct),
    full("bandwidth_limits_change_without_a_restart", Shared(bandwidth::change_without_a_restart)),
    full("bandwidth_limits_cover_all_interfaces", Destructive(bandwidth::cover_all_interfaces)).also_with(Direct),
    full("bandwidth_limits_hold_against_tasks_and_outages", Destructive(bandwidth::hold_against_tasks_and_outages)),
    full("bandwidth_limits_leave_room_for_small_requests", Shared(bandwidth::leave_room_for_small_requests)).alone(),
    full("bandwidth_limits_block_no_other_task", Shared(bandwidth::block_no_other_task)),
    full("bandwidth_limits_lose_no_data_of_an_ended_job", Shared(bandwidth::lose_no_data_of_an_ended_job)),
    full("bandwidth_limits_apply_to_a_compose_project", Shared(bandwidth::apply_to_a_compose_project)),
    gate("direct_routing_omits_the_vxlan_header", Shared(direct_routing::omits_the_vxlan_header)).also_with(Mixed),
    full("direct_routing_is_the_default_without_tunnel_offload", Destructive(direct_routing::is_the_default_without_tunnel_offload)),
    full("direct_routing_keeps_the_mtu_clients_and_policies", Shared(direct_routing::keeps_the_mtu_clients_and_policies)),
    full("direct_routing_leaves_an_ambiguous_network_in_the_tunnel", Shared(direct_routing::leaves_an_ambiguous_network_in_the_tunnel)),
    full("direct_routing_leaves_an_encrypted_network_in_wireguard", Shared(direct_routing::leaves_an_encrypted_network_in_wireguard)),
    full("direct_routing_takes_no_frames_of_other_hosts", Shared(direct_routing::takes_no_frames_of_other_hosts)),
    full("direct_routing_breaks_no_connection", Destructive(direct_routing::breaks_no_connection)).timed(),
    full("direct_routing_in_a_cloud_falls_back", OwnLab(direct_routing::in_a_cloud_falls_back)).in_a_cloud(),
    full("direct_routing_works_with_the_last_release", Upgrade(direct_routing::works_with_the_last_release)),
    full("policy_is_written_from_observed_traffic", OwnLab(policy::page::is_written_from_observed_traffic)),
    full("policy_holds_for_every_kind_of_caller", Destructive(policy::rules::hold_for_every_kind_of_caller)),
    gate("policy_labels_mean_what_they_say", Shared(policy::trust::labels_mean_what_they_say)).also_with(Mixed),
    full("flows_count_a_download_at_both_ends", Shared(policy::outside::a_download_counts_at_both_ends)),
    full("policy_allows_egress_by_name", Destructive(policy::names::allow_egress)),
    full("policy_ends_open_connections_within_a_second", Shared(policy::rules::end_open_connections_within_a_second)).timed(),
    full("policy_has_no_wrong_verdict_under_churn", Destructive(policy::churn::no_verdict_is_wrong)),
];
