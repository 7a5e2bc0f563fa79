//! Pure: the copies of volumes that `swarmnet volume prune` may remove.
//!
//! Only a move proves that the current copy has all the data of an outdated one. Every other decision that gives up a
//! copy passes through [`keep_given_up_copies`].

use super::service_volumes::ServiceVolumes;
use super::volume_users::VolumeUsers;
use crate::volume_move::{CopyState, origin};
use crate::{Node, Tables, VolumeRecords};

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
            let is_unique = state == CopyState::Outdated && !is_moved_away(records, volume, node);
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

/// True if the records show that a move has copied all the data of a host. A restored backup may not know the host.
fn is_moved_away(records: &VolumeRecords, volume: &str, node: &Node) -> bool {
    let mut homes = records.former_homes.iter().filter(|home| !home.has_unique_data);
    homes.any(|home| home.volume == volume && home.hostname == node.hostname())
}

/// Decision about a volume that may leave data behind.
#[derive(Clone, Copy)]
pub enum Decision<'n> {
    /// The copy of this node is the current one.
    Choice(&'n Node),
    /// An archive on this node is the current copy.
    Import(&'n Node),
    /// The tasks continue with whatever they find.
    Loss,
    /// A move will set aside the copy of this node.
    MoveTo(&'n Node),
    /// A move has copied the data of this node.
    MoveFrom(&'n Node),
}

/// Protects from every prune the copies that may have data which the current copy lacks after a decision. `tables` are
/// from before the decision.
pub fn keep_given_up_copies(
    tables: &Tables,
    records: &mut VolumeRecords,
    volume: &str,
    decision: Decision<'_>,
) {
    let before = tables.volume_records();
    let is_unique =
        |node: &Node| node.may_have_data_in(volume) && before.successor(volume, &node.id).is_none();
    let (replaced, is_continued) = match decision {
        Decision::Choice(node) => {
            let users = VolumeUsers::of(tables);
            let is_current = users.current(volume, None).is_some_and(|home| home.id == node.id);
            let replaced = ServiceVolumes::of(tables).replaced_by(volume, node);
            (replaced, is_current && !before.is_in_doubt(volume))
        }
        Decision::Import(node) => (ServiceVolumes::of(tables).replaced_by(volume, node), false),
        Decision::Loss => (Vec::new(), false),
        Decision::MoveTo(node) => (vec![node], true),
        Decision::MoveFrom(node) => {
            // The protection ends, unless it is for data that an earlier move has set aside there.
            let is_set_aside = |name| origin(name) == Some((volume, CopyState::Outdated));
            let is_kept = !is_moved_away(before, volume, node) && node.volumes().any(is_set_aside);
            return records.note_former_home(volume, node.hostname(), is_kept);
        }
    };
    for node in replaced.into_iter().filter(|node| is_unique(node)) {
        records.keep_copies(volume, node.hostname());
    }
    if !is_continued {
        // The copy that had replaced those of the former homes is given up, and may never return.
        for home in before.former_homes.iter().filter(|home| home.volume == volume) {
            records.keep_copies(volume, &home.hostname);
        }
    }
}
