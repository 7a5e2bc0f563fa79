//! Cases about managers and nodes: membership, elections, certificates, restarts and upgrades.

pub(crate) mod addresses;
pub(crate) mod faults;
pub(crate) mod form;
pub(crate) mod nodes;
pub(crate) mod quorum;
pub(crate) mod survive;
pub(crate) mod trust;

use crate::firewall;
use crate::mesh::{floating, local_callers};
use crate::network::{networks, statements};
use crate::runner::case::Body::{Destructive, Forming, OwnLab, Shared, Upgrade};
use crate::runner::case::{Case, full, gate, on_request};

#[rustfmt::skip]
pub(crate) const CASES: &[Case] = &[
    gate("a_node_outside_a_swarm_says_so", Forming(form::a_node_outside_a_swarm_says_so)),
    gate("networks_come_from_the_clusters_pools", Forming(networks::come_from_the_clusters_pools)),
    gate("init_and_join_print_dockers_texts", Forming(form::init_and_join_print_dockers_texts)),
    gate("nodes_are_listed_as_docker_lists_them", Forming(form::nodes_are_listed_as_docker_lists_them)),
    gate("a_new_swarm_warns_of_nothing", Forming(form::a_new_swarm_warns_of_nothing)),
    full("wrong_tokens_are_refused", Shared(form::wrong_tokens_are_refused)),
    full("a_worker_refuses_manager_commands", Shared(form::a_worker_refuses_manager_commands)),
    full("nodes_stop_without_a_lost_request", Destructive(nodes::stop_without_a_lost_request)),
    full("nodes_drain_without_a_lost_request", Shared(nodes::drain_without_a_lost_request)),
    full("nodes_hand_over_only_floating_addresses_by_hand", Destructive(nodes::hand_over_only_floating_addresses_by_hand)),
    gate("nodes_change_their_role_in_place", Shared(nodes::change_their_role_in_place)),
    full("nodes_are_removed", Shared(nodes::are_removed)),
    full("nodes_that_manage_may_leave", Shared(nodes::that_manage_may_leave)).timed(),
    full("nodes_that_manage_may_lose_their_log", Shared(nodes::that_manage_may_lose_their_log)).timed(),
    full("nodes_that_vanish_are_replaced", Shared(nodes::that_vanish_are_replaced)).timed(),
    full("nodes_that_manage_may_move_together", Shared(nodes::that_manage_may_move_together)),
    full("nodes_that_manage_may_be_lost", Shared(nodes::that_manage_may_be_lost)),
    full("nodes_find_the_manager_of_a_backup", Shared(nodes::find_the_manager_of_a_backup)),
    full("nodes_may_all_get_other_addresses", Shared(nodes::may_all_get_other_addresses)),
    full("nodes_follow_an_address_that_is_not_replaced_directly", Destructive(addresses::are_followed_or_reported)),
    full("nodes_trust_a_new_authority", Destructive(trust::in_a_new_authority)),
    full("nodes_need_their_key_when_locked", Shared(trust::in_a_manager_that_is_unlocked)),
    full("statements_of_a_new_swarm", Shared(statements::new_swarm::shows_its_settings)),
    full("statements_of_recovery", Shared(statements::recovery::after_faults)),
    full("an_old_view_removes_no_backend", Destructive(survive::an_old_view_removes_no_backend)),
    gate("a_killed_daemon_loses_no_request", Shared(survive::a_killed_daemon_loses_no_request)),
    full("a_server_that_is_back_soon_keeps_its_containers", Shared(survive::a_server_that_is_back_soon_keeps_its_containers)),
    full("an_upgrade_with_other_layouts_cuts_nothing", Shared(survive::an_upgrade_with_other_layouts_cuts_nothing)),
    full("a_restarted_manager_keeps_its_state", Shared(survive::a_restarted_manager_keeps_its_state)),
    full("leaving_removes_everything", Shared(form::leaving_removes_everything)),
    on_request("silence_after_a_cut", Shared(statements::recovery::silence_after_a_cut)),
    full("a_quorum_is_more_than_half_of_the_managers", OwnLab(quorum::is_more_than_half_of_the_managers)),
    full("faults_of_managers_lose_no_write", OwnLab(faults::lose_no_write)).alone(),
    // Tasks are replaced if a daemon needs more than 15 seconds to restart, and the last release is unoptimized.
    full("mixed_versions", Upgrade(statements::recovery::mixed_versions)).timed(),
    full("mixed_versions_and_rules", Upgrade(firewall::upgrade::keeps_filtering)),
    full("mixed_versions_and_local_callers", Upgrade(local_callers::keep_their_connections_in_an_upgrade)),
    full("mixed_versions_and_floating", Upgrade(floating::upgrade::keeps_one_holder)),
];
