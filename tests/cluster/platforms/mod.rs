//! Cases about the platforms on top of a swarm, and the hosts below it.

pub(crate) mod awkward;
pub(crate) mod products;
pub(crate) mod status_traffic;

use crate::runner::case::Body::{Destructive, OwnLab, Shared};
use crate::runner::case::{Case, full};

#[rustfmt::skip]
pub(crate) const CASES: &[Case] = &[
    full("awkward_hosts_have_every_piece_and_serve", OwnLab(awkward::hosts_have_every_piece_and_serve)),
    full("awkward_hosts_keep_every_piece_after_a_reboot", OwnLab(awkward::hosts_keep_every_piece_after_a_reboot)),
    full("the_swarm_answers_by_tcp", Destructive(products::the_swarm_answers_by_tcp)),
    full("status_names_broken_traffic", Destructive(status_traffic::is_named)),
    full("a_swarm_at_the_loopback_address_reaches_its_ports", Destructive(products::a_swarm_at_the_loopback_address_reaches_its_ports)),
    full("a_task_finds_its_peers_before_it_listens", Shared(products::a_task_finds_its_peers_before_it_listens)),
    full("a_forced_update_runs_a_short_job_everywhere", Shared(products::a_forced_update_runs_a_short_job_everywhere)),
    full("check_config_names_unfit_hosts", Shared(products::check_config_names_unfit_hosts)),
    full("a_task_is_connected_by_hand", Shared(products::a_task_is_connected_by_hand)).matrix(),
    full("checks_of_a_host_overlap_and_leave_nothing", Shared(products::checks_of_a_host_overlap_and_leave_nothing)),
    full("host_gateway_is_the_engines", Shared(products::host_gateway_is_the_engines)),
];
