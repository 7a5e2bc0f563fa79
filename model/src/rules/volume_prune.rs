//! Pure: the copies of volumes that `swarmnet volume prune` may remove.

use super::service_volumes::ServiceVolumes;
use crate::volume_move::{CopyState, origin};
use crate::{Node, Tables};

/// Copy that is outdated or incomplete.
pub struct StaleCopy<'t> {
    /// Name in the engine, which differs from `volume` for data that a move has set aside.
    pub name: &'t str,
    pub volume: &'t str,
    pub node: &'t Node,
    /// Node with the current copy. Without one, the stale copy may be the best that exists.
    pub current: Option<&'t Node>,
    pub state: CopyState,
}

/// Returns the volume to which a copy belongs, and its state if it is not the current copy.
pub fn classify<'n>(tables: &Tables, name: &'n str, node: &Node) -> (&'n str, CopyState) {
    let is_outdated = tables.volume_records().successor(name, &node.id).is_some();
    origin(name)
        .unwrap_or((name, if is_outdated { CopyState::Outdated } else { CopyState::Unused }))
}

pub fn stale_copies(tables: &Tables) -> Vec<StaleCopy<'_>> {
    let volumes = ServiceVolumes::of(tables);
    let records = tables.volume_records();
    let mut stale = Vec::new();
    for node in tables.nodes.values() {
        for name in node.volumes() {
            let (volume, state) = classify(tables, name, node);
            if state == CopyState::Unused {
                continue;
            }
            let successor = records.successor(name, &node.id);
            let mut homes = volumes.homes(volume).into_iter();
            let current = homes.find(|home| successor.is_none_or(|id| *id == home.id));
            let is_unique = state == CopyState::Outdated
                && records.former_homes.iter().any(|home| {
                    home.has_unique_data
                        && home.volume == volume
                        && home.hostname == node.hostname()
                });
            let current = current.filter(|home| {
                !is_unique
                    && !records.is_in_doubt(volume)
                    && (home.has_data_in(volume) || !node.has_data_in(name))
            });
            stale.push(StaleCopy { name, volume, node, current, state });
        }
    }
    stale
}
