//! Pure: the swarm's records about local volumes: moves, outdated copies, and volumes lost with their nodes.
//!
//! ```text
//!   Begin ─► Copying ─ Stop ─► Stopping ─ scheduler ─► Stopped ─ Commit ─► the source's copies are outdated
//!               └──────────────────┴──────────────────────┴─ Abort, or no renewal ─► nothing has changed
//! ```

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::clock::Timestamp;
use crate::id::{MoveId, NodeId, ServiceId};
use crate::limits::VOLUME_RECORDS_MAX;

/// Events that stay in the store, for a manager that applies many entries at once.
const EVENTS_MAX: usize = 32;

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct VolumeRecords {
    pub moves: Vec<VolumeMove>,
    pub outdated: Vec<OutdatedCopy>,
    /// The oldest first.
    pub lost: Vec<LostVolume>,
    #[serde(default, skip_serializing)]
    pub left: Vec<LeftCopy>,
    /// The oldest first.
    #[serde(default, skip_serializing)]
    pub suspended: Vec<SuspendedMark>,
    #[serde(default, skip_serializing)]
    pub consents: Vec<Consent>,
    /// Volumes whose sole writers wait for a decision of the operator. Only a restore and the removal of a node add
    /// entries, at most one for each volume that the nodes have used. Unnamed data is listed under its key.
    #[serde(default, skip_serializing)]
    pub held: BTreeMap<String, Hold>,
    /// The oldest first.
    #[serde(default, skip_serializing)]
    pub former_homes: Vec<FormerHome>,
    /// By the name of the service, so that a record outlasts `docker stack rm`.
    #[serde(default, skip_serializing)]
    pub original_replicas: BTreeMap<String, OriginalReplica>,
    /// The oldest first. Each manager copies them into its history.
    #[serde(default, skip_serializing)]
    pub events: Vec<VolumeEvent>,
}

/// Slot that was the sole writer of some volumes before its service was scaled up. It stays bound to them, and the
/// copies of the added replicas never become the current ones.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OriginalReplica {
    pub slot: u64,
    pub volumes: BTreeSet<String>,
}

/// Decision of `volume accept` that a service may start without the copy on a node. It lasts while the service's
/// constraints exclude that node, or until the released tasks have started.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Consent {
    pub volume: String,
    pub node: NodeId,
    pub service: ServiceId,
    /// False only in stored records that a constraint has caused, which release no task.
    pub is_loss_accepted: bool,
}

/// Reason why the swarm does not know a current copy, although the operator has not given up the data.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Hold {
    /// The operator has removed the node. The hold ends if the host joins again with the data.
    NodeRemoved { hostname: String },
    /// The host has joined as a new node, without the volume.
    NodeReplaced { hostname: String },
    /// After a restore, the node has no task with the volume, which may therefore have moved since the backup.
    Restored { hostname: String },
}

/// Host from which a volume has moved. Unlike [`OutdatedCopy`], this record outlasts the copy and the node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FormerHome {
    pub volume: String,
    pub hostname: String,
    /// True if the host may have writes that the current copy lacks, so no prune removes its copies.
    pub has_unique_data: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct VolumeEvent {
    pub time: Timestamp,
    pub volume: String,
    pub text: String,
}

/// Copy that may have the newest data, although the sole writer has been sent to another node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LeftCopy {
    pub volume: String,
    pub node: NodeId,
    /// After a restore, it is unknown whether the data has moved since the backup.
    #[serde(default)]
    pub is_from_restore: bool,
}

/// [`OutdatedCopy`] of which one node has been removed. It applies again if the host rejoins, with a new id.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SuspendedMark {
    pub volume: String,
    pub hostname: String,
    pub successor_hostname: String,
}

/// Move of volumes that tasks use together. With the same node at both ends, it only locks a volume.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct VolumeMove {
    pub id: MoveId,
    pub volumes: BTreeSet<String>,
    pub from: NodeId,
    pub to: NodeId,
    pub phase: MovePhase,
    /// Time of the last call of the manager that copies.
    pub renewed_at: Timestamp,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum MovePhase {
    /// The users of the volumes run.
    Copying,
    /// The users are told to stop, and new ones get no node.
    Stopping,
    /// No task has the volumes at either node, and the scheduler has no assignment under way.
    Stopped,
}

/// Copy of a volume that no task gets, because the volume has gone on elsewhere.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct OutdatedCopy {
    pub volume: String,
    pub node: NodeId,
    /// Node with the present copy.
    pub successor: NodeId,
    /// Time after the creation of all tasks that have used this copy.
    pub since: Timestamp,
}

/// Volume whose last writer was on a node that has been removed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct LostVolume {
    pub volume: String,
    pub hostname: String,
}

/// Write request about volumes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum VolumeCall {
    /// Begins the move of a volume, and of those that its users write. The reply has the id.
    Begin {
        volume: String,
        from: NodeId,
        to: NodeId,
    },
    Renew(MoveId),
    Stop(MoveId),
    Commit(MoveId),
    Abort(MoveId),
    /// Locks a volume against moves. `Stop` then stops its users on the node, and `Abort` ends the lock.
    Lock {
        volume: String,
        node: NodeId,
    },
    /// A step of a move that also changes the constraints that pin the users to the source.
    WithPins(Box<Self>),
    /// Makes the copy of a node the current one, and the others outdated.
    Choose {
        volume: String,
        node: NodeId,
    },
    /// Like `Choose` for the volume of a lock, but only if the lock has not expired.
    Import {
        lock: MoveId,
        node: NodeId,
    },
    /// Adds an event to the history.
    Report {
        volume: String,
        text: String,
    },
    /// Ends the fault about a volume that is lost or left behind, or the wait for it. A service stands for its data.
    AcceptLoss {
        volume: String,
    },
}

impl VolumeMove {
    pub fn is_lock(&self) -> bool {
        self.from == self.to
    }
}

impl VolumeRecords {
    /// Notes a copy whose relation to the current copy the restored records do not tell.
    pub fn doubt(&mut self, volume: &str, node: &NodeId) {
        self.note_left(LeftCopy {
            volume: volume.to_owned(),
            node: node.clone(),
            is_from_restore: true,
        });
    }

    pub fn note_left(&mut self, copy: LeftCopy) {
        self.left.retain(|known| known.volume != copy.volume || known.node != copy.node);
        if self.left.len() < VOLUME_RECORDS_MAX {
            self.left.push(copy);
        }
    }

    /// True while the user has to decide whether the current copy has the right data.
    pub fn is_in_doubt(&self, volume: &str) -> bool {
        self.held.contains_key(volume)
            || self.loss_of(volume).is_some()
            || self.left.iter().any(|copy| copy.volume == volume)
    }

    /// True if the doubt is about data that a writer has gone on without, and so holds no task back.
    pub fn is_reported_missing(&self, volume: &str) -> bool {
        self.is_in_doubt(volume) && !self.held.contains_key(volume)
    }

    /// Ends the doubt about a volume.
    pub fn accept(&mut self, volume: &str) {
        self.held.remove(volume);
        self.lost.retain(|lost| lost.volume != volume);
        self.left.retain(|copy| copy.volume != volume);
    }

    pub fn consent(&self, volume: &str, node: &NodeId, service: &ServiceId) -> Option<&Consent> {
        self.consents.iter().find(|consent| {
            consent.is_loss_accepted
                && (consent.volume.as_str(), &consent.node, &consent.service)
                    == (volume, node, service)
        })
    }

    /// Adds a consent, in place of an earlier one for the same copy and service.
    pub fn note_consent(&mut self, consent: Consent) {
        self.consents.retain(|known| {
            (&known.volume, &known.node, &known.service)
                != (&consent.volume, &consent.node, &consent.service)
        });
        push_bounded(&mut self.consents, consent, VOLUME_RECORDS_MAX);
    }

    /// Returns the original replica of a service, if it is bound to this volume.
    pub fn original_slot(&self, service: &str, volume: &str) -> Option<u64> {
        let original = self.original_replicas.get(service)?;
        original.volumes.contains(volume).then_some(original.slot)
    }

    /// Protects the copies of a volume on a host from every prune.
    pub fn keep_copies(&mut self, volume: &str, hostname: &str) {
        if !self.keeps_copies(volume, hostname) {
            self.note_former_home(volume, hostname, true);
        }
    }

    pub fn keeps_copies(&self, volume: &str, hostname: &str) -> bool {
        let mut kept = self.former_homes.iter().filter(|home| home.has_unique_data);
        kept.any(|home| home.volume == volume && home.hostname == hostname)
    }

    pub fn note_former_home(&mut self, volume: &str, hostname: &str, has_unique_data: bool) {
        self.former_homes.retain(|home| home.volume != volume || home.hostname != hostname);
        let home = FormerHome {
            volume: volume.to_owned(),
            hostname: hostname.to_owned(),
            has_unique_data,
        };
        // There is room for the pruned copies beside all outdated ones.
        push_bounded(&mut self.former_homes, home, 2 * VOLUME_RECORDS_MAX);
    }

    pub fn note_event(&mut self, time: Timestamp, volume: &str, text: String) {
        push_bounded(
            &mut self.events,
            VolumeEvent { time, volume: volume.to_owned(), text },
            EVENTS_MAX,
        );
    }

    pub fn find(&self, id: &MoveId) -> Option<&VolumeMove> {
        self.moves.iter().find(|record| record.id == *id)
    }

    pub fn move_of(&self, volume: &str) -> Option<&VolumeMove> {
        self.moves.iter().find(|record| record.volumes.contains(volume))
    }

    /// Returns the node with the present copy, if that of `node` is outdated.
    pub fn successor(&self, volume: &str, node: &NodeId) -> Option<&NodeId> {
        let copy = self.outdated.iter().find(|copy| copy.volume == volume && copy.node == *node);
        copy.map(|copy| &copy.successor)
    }

    /// Notes that the copy of `to` takes the place of the copy of `from`.
    pub fn outdate(&mut self, volume: &str, [from, to]: [&NodeId; 2], since: Timestamp) {
        self.outdated.retain(|copy| copy.volume != volume || ![from, to].contains(&&copy.node));
        for older in
            self.outdated.iter_mut().filter(|copy| copy.volume == volume && copy.successor == *from)
        {
            older.successor = to.clone();
        }
        let volume = volume.to_owned();
        let node = from.clone();
        let successor = to.clone();
        self.outdated.push(OutdatedCopy { volume, node, successor, since });
    }

    pub fn loss_of(&self, volume: &str) -> Option<&LostVolume> {
        self.lost.iter().find(|lost| lost.volume == volume)
    }
}

/// Adds a record unless it is known, and removes the oldest beyond the limit.
fn push_bounded<T: PartialEq>(records: &mut Vec<T>, record: T, limit: usize) {
    if !records.contains(&record) {
        records.push(record);
        records.drain(..records.len().saturating_sub(limit));
    }
}
