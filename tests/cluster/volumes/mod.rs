//! Data in local volumes, through the operations of a year.

pub(crate) mod backups;
pub(crate) mod consent;
pub(crate) mod databases;
pub(crate) mod maintenance;
pub(crate) mod moves;
pub(crate) mod recipes;
pub(crate) mod recovery;
pub(crate) mod remedies;
pub(crate) mod shared;
pub(crate) mod snapshots;
mod tasks;
pub(crate) mod turns;
pub(crate) mod unnamed;

use crate::runner::case::Body::Destructive;
use crate::runner::case::{Case, full};

#[rustfmt::skip]
pub(crate) const CASES: &[Case] = &[
    full("databases_postgres_keeps_every_row", Destructive(databases::postgres_keeps_every_row)),
    full("databases_etcd_keeps_every_key", Destructive(databases::etcd_keeps_every_key)),
    full("databases_redis_cluster_keeps_every_key", Destructive(databases::redis_cluster_keeps_every_key)),
    full("databases_follow_the_page_to_a_new_node", Destructive(databases::follow_the_page_to_a_new_node)),
    full("volume_moves_keep_files_as_they_are", Destructive(moves::keep_files_as_they_are)).matrix(),
    full("volume_moves_name_their_blockers", Destructive(moves::name_their_blockers)),
    full("volume_moves_outlive_crashes", Destructive(moves::outlive_crashes)),
    full("databases_return_from_restic_and_tar", Destructive(databases::return_from_restic_and_tar)),
    full("volume_moves_change_nothing_if_tasks_cannot_start", Destructive(maintenance::change_nothing_if_tasks_cannot_start)),
    full("volume_moves_take_constraints_along", Destructive(maintenance::take_constraints_along)),
    full("volumes_on_an_excluded_node_are_brought_over", Destructive(maintenance::excluded_volumes_are_brought_over)),
    full("volumes_without_names_stay_with_their_tasks", Destructive(unnamed::stay_with_their_tasks)).matrix(),
    full("volumes_that_are_empty_hold_no_task", Destructive(consent::empty_volumes_hold_no_task)),
    full("volumes_outlast_scaling_and_a_fallback", Destructive(consent::data_outlasts_scaling_and_a_fallback)),
    full("volumes_on_shared_storage_keep_one_writer", Destructive(shared::writer_stays_while_its_node_answers)),
    full("snapshots_and_clones_leave_the_writer_with_its_data", Destructive(snapshots::leave_the_writer_with_its_data)),
    full("remedies_end_their_findings", Destructive(remedies::end_their_findings)),
    full("remedies_about_hosts_end_their_findings", Destructive(remedies::about_hosts_end_their_findings)),
    full("remedies_work_on_a_full_disk", Destructive(remedies::work_on_a_full_disk)),
    full("volume_moves_ask_report_and_copy_mapped_files", Destructive(maintenance::ask_report_and_copy_mapped_files)),
    full("volume_backups_need_constant_memory", Destructive(maintenance::backups_need_constant_memory)),
    full("volume_commands_take_turns", Destructive(turns::take_turns)),
    full("volume_imports_share_the_memory_for_decompression", Destructive(turns::share_the_memory_for_decompression)),
    full("volume_backups_restore_in_place_and_warn", Destructive(backups::restore_in_place_and_warn)),
    full("databases_recover_from_a_lost_node_and_swarm", Destructive(recovery::follow_the_guide)),
    full("databases_recover_at_new_addresses", Destructive(recovery::follow_the_guide_to_new_addresses)),
    full("recipes_for_dumps_survive_failures", Destructive(recipes::for_dumps_survive_failures)),
    full("recipes_for_volumes_survive_failures", Destructive(recipes::for_volumes_survive_failures)),
    full("recipes_keep_a_swarm_backup_with_its_key", Destructive(recipes::keep_a_swarm_backup_with_its_key)),
];
