//! Cases about the Docker Engine beside swarmnet: its API and socket, plain containers.

pub(crate) mod attach;
pub(crate) mod callers;
pub(crate) mod compose;
pub(crate) mod cut_streams;
pub(crate) mod docker_socket;
pub(crate) mod elsewhere;
pub(crate) mod engine_contract;
pub(crate) mod pass_through;
pub(crate) mod specs;
pub(crate) mod standby;
pub(crate) mod versions;

use swarmnet_tests::harness::engine::Engine::V28;

use crate::network::statements;
use crate::runner::case::Body::{Destructive, OwnLab, Shared};
use crate::runner::case::{Case, full, gate, on_request};
use crate::services::jobs;

#[rustfmt::skip]
pub(crate) const CASES: &[Case] = &[
    gate("seven_specs_reach_their_containers", Shared(specs::seven_reach_their_containers)).matrix(),
    gate("plain_containers_meet_across_nodes", Shared(attach::plain_containers_meet_across_nodes)).matrix(),
    full("plain_containers_are_refused_in_dockers_words", Shared(attach::plain_containers_are_refused_in_dockers_words)).matrix(),
    full("plain_containers_keep_their_address", Shared(attach::plain_containers_keep_their_address)).matrix(),
    full("plain_containers_connect_and_disconnect", Shared(attach::plain_containers_connect_and_disconnect)).matrix(),
    full("plain_containers_publish_ports", Shared(attach::plain_containers_publish_ports)).matrix(),
    gate("local_commands_go_to_the_engine", Shared(pass_through::local_commands_go_to_the_engine)).matrix(),
    full("versions_a_prune_spares_named_volumes", Shared(versions::a_prune_spares_named_volumes)).matrix(),
    full("versions_newer_wishes_reach_the_engine", Shared(versions::newer_wishes_reach_the_engine)).matrix(),
    full("containers_of_other_nodes_are_at_hand", Shared(elsewhere::containers_are_at_hand)).matrix(),
    full("a_manager_stops_one_replica", Shared(elsewhere::a_manager_stops_one_replica)),
    full("callers_in_containers_reach_only_their_node", Destructive(callers::in_containers_reach_only_their_node)),
    full("cut_streams_are_complete_or_fail", Destructive(cut_streams::are_complete_or_fail)),
    full("cut_streams_are_not_confused_with_early_ends", Shared(cut_streams::are_not_confused_with_early_ends)).matrix(),
    full("exec_logs_and_build_pass_through", Shared(pass_through::exec_logs_and_build_pass_through)).matrix(),
    full("containers_stop_without_the_daemon_but_do_not_start", Shared(standby::containers_can_be_stopped_but_not_started)).matrix().timed(),
    full("an_engine_that_stops_loses_its_tasks_until_it_is_back", Shared(pass_through::one_that_stops_loses_its_tasks_until_it_is_back)).matrix(),
    full("the_engine_keeps_its_contract", OwnLab(engine_contract::holds)).matrix(),
    full("jobs_keep_their_exit_code_while_the_engine_restarts", Destructive(jobs::keep_their_exit_code_while_the_engine_restarts)).matrix(),
    full("compose_works_as_on_the_engine", Shared(compose::works_as_on_the_engine)),
    full("an_engine_in_its_own_swarm_is_refused", Destructive(pass_through::one_in_its_own_swarm_is_refused)),
    full("the_docker_socket_is_the_swarms_in_containers", Shared(docker_socket::is_the_swarms_in_containers)),
    full("the_docker_socket_is_given_back_and_taken_again", Shared(docker_socket::is_given_back_and_taken_again)),
    full("the_docker_socket_outlives_the_engine", Shared(docker_socket::outlives_the_engine)),
    full("statements_of_plain_containers", Shared(statements::containers::plain_containers)),
    full("statements_of_engine_settings", Shared(statements::engines::other_settings)),
    full("features_of_engine_28", Destructive(statements::engines::newer_features)).on(&[V28]),
    on_request("firewall_backends_of_engine_29", Destructive(statements::engines::firewall_backends)).alone(),
];
