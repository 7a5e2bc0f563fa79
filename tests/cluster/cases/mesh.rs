//! Cases about published ports and the routing mesh.

use crate::runner::case::Body::{Destructive, OwnLab, Shared};
use crate::runner::case::{Case, full, gate, on_request};
use crate::{
    client_port, connections, fallback, floating, host_ports, ipv6, locality, mesh, neighbours,
    publish, statements, uplinks,
};

#[rustfmt::skip]
pub(super) const CASES: &[Case] = &[
    gate("the_client_address_survives_the_mesh", Shared(mesh::the_client_address_survives)),
    full("a_host_port_without_a_number_gets_one", Shared(mesh::a_host_port_without_a_number_gets_one)),
    gate("udp_is_answered_through_the_mesh", Shared(mesh::udp_is_answered)),
    full("hosts_reach_ports_by_every_name", Shared(mesh::hosts_reach_ports_by_every_name)),
    gate("large_answers_pass_the_tunnel", Shared(mesh::large_answers_pass)),
    full("ipv6_visitors_reach_published_ports", Shared(ipv6::visitors_reach_published_ports)),
    full("ipv6_apps_see_real_addresses", Shared(ipv6::apps_see_real_addresses)),
    full("ipv6_containers_reach_the_outside_on_request", Shared(ipv6::containers_reach_the_outside_on_request)),
    gate("labels_say_who_may_reach_a_port", Shared(publish::labels_say_who_may_reach_a_port)),
    full("labels_say_where_a_port_answers", Shared(publish::labels_say_where_a_port_answers)),
    gate("ports_of_programs_stay_with_them", Shared(host_ports::stay_with_their_programs)),
    full("ports_are_shared_by_address", Shared(host_ports::are_shared_by_address)),
    full("ports_are_closed_without_a_manager", Shared(host_ports::are_closed_without_a_manager)),
    full("ports_of_the_swarm_are_refused", Shared(host_ports::of_the_swarm_are_refused)),
    full("a_client_port_serves_through_every_node", Shared(client_port::serves_through_every_node)),
    gate("uplinks_a_second_card_answers", Shared(uplinks::a_second_card_answers)),
    full("uplinks_local_containers_reach_published_ports", Shared(uplinks::local_containers_reach_published_ports)),
    full("uplinks_addresses_move_with_their_connections", Shared(uplinks::addresses_move_with_their_connections)),
    full("neighbours_may_call_from_a_published_port", Shared(neighbours::may_call_from_a_published_port)),
    gate("neighbours_cannot_speak_as_a_node", Shared(neighbours::cannot_speak_as_a_node)),
    full("flushed_firewalls_disturb_nothing", Shared(mesh::flushed_firewalls_disturb_nothing)),
    full("an_unpublished_port_ends_its_connections", Shared(mesh::an_unpublished_port_ends_its_connections)),
    full("scaling_down_loses_no_request", Shared(mesh::scaling_down_loses_no_request)),
    full("statements_of_published_ports", Shared(statements::ports::published_ports)),
    full("the_mesh_works_on_clsact", OwnLab(fallback::the_mesh_works_on_clsact)),
    full("connections_through_all_nodes_are_served_at_once", Shared(connections::through_all_nodes_are_served_at_once)).timed(),
    full("connections_are_served_while_tasks_come_and_go", Shared(connections::are_served_while_tasks_come_and_go)).timed(),
    full("uplinks_nodes_meet_by_addresses_that_no_device_holds", Destructive(uplinks::nodes_meet_by_addresses_that_no_device_holds)),
    full("uplinks_packets_between_containers_take_the_data_path_address", Destructive(uplinks::packets_between_containers_take_the_data_path_address)),
    gate("floating_serves_only_the_ports_of_its_services", Shared(floating::serving::serves_only_the_ports_of_its_services)),
    full("floating_is_left_to_a_foreign_host", Shared(floating::serving::is_left_to_a_foreign_host)),
    full("floating_is_moved_by_a_hook", Destructive(floating::serving::is_moved_by_a_hook)),
    gate("floating_keeps_connections_without_the_only_manager", Destructive(floating::failover::keeps_connections_without_the_only_manager)),
    full("floating_moves_within_a_second", Destructive(floating::failover::moves_within_a_second)).timed(),
    full("floating_leaves_a_node_whose_daemon_stays_away", Shared(floating::failover::leaves_a_node_whose_daemon_stays_away)),
    full("floating_handover_loses_no_request", Destructive(floating::handover::loses_no_request)),
    full("floating_keeps_connections_with_substitute_ports", Destructive(floating::handover::keeps_connections_with_substitute_ports)),
    on_request("floating_stays_for_ten_busy_minutes", Shared(floating::failover::stays_for_ten_busy_minutes)),
    gate("locality_prefers_near_tasks_while_there_are_some", Shared(locality::prefers_near_tasks_while_there_are_some)),
    full("floating_stays_off_nodes_outside_the_tunnel", Destructive(floating::failover::stays_off_nodes_outside_the_tunnel)),
];
