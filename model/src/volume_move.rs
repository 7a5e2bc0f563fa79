//! Pure: the messages of `swarmnet volume`, between the command, its manager, and the nodes that have the copies.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::id::{MoveId, NodeId};

const INCOMING: &str = ".swarmnet-incoming-";
const SET_ASIDE: &str = ".swarmnet-outdated-";
/// First byte of the last line that a receiving node writes; a [`PassOutcome`] follows as JSON.
pub const OUTCOME_MARK: u8 = b'=';
/// Bytes of a line that a receiving node writes. The longest path needs a quarter of it.
pub const SIGNATURE_LINE_BYTES_MAX: u64 = 1 << 20;

/// Number of changes that a pass has made to the copy, or the reason for its failure.
pub type PassOutcome = Result<u64, String>;

/// Copy of a volume while a move writes it. It has a name of its own, so that no task gets half a copy.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct IncomingCopy {
    pub volume: String,
    pub id: MoveId,
}

impl IncomingCopy {
    pub fn name(&self) -> String {
        format!("{}{INCOMING}{}", self.volume, self.id)
    }

    /// Returns the name for what the volume held on the target before.
    pub fn name_set_aside(&self) -> String {
        format!("{}{SET_ASIDE}{}", self.volume, self.id)
    }
}

/// Returns the volume and the state of a copy whose name a move has made.
pub fn origin(name: &str) -> Option<(&str, CopyState)> {
    let before = |mark, state| Some((name.rsplit_once(mark)?.0, state));
    before(INCOMING, CopyState::Incomplete).or_else(|| before(SET_ASIDE, CopyState::Outdated))
}

/// Request of a manager to a node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum VolumeCommand {
    /// Answer: [`VolumeFacts`] by name, for the volumes that exist.
    Inspect {
        volumes: Vec<String>,
    },
    /// Creates an empty copy, if the node has room for so many bytes.
    Prepare {
        copy: IncomingCopy,
        bytes: u64,
    },
    /// Gives the copy the name of its volume. Answer: the new name of the data that was there before, if any.
    Activate {
        copy: IncomingCopy,
        labels: BTreeMap<String, String>,
    },
    Discard {
        copy: IncomingCopy,
    },
}

/// A node's part in one pass over a volume.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum VolumePass {
    Send(IncomingCopy),
    Receive(IncomingCopy),
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct VolumeFacts {
    /// Space on disk.
    pub bytes: u64,
    pub labels: BTreeMap<String, String>,
    /// Names of the running containers that can write the volume, and are no tasks.
    pub standalone_writers: Vec<String>,
}

/// Body of `POST /swarm/volumes/move`. Nodes have their host names or ids.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "PascalCase")]
pub struct MoveRequest {
    /// `None`: all volumes of `from`.
    pub volume: Option<String>,
    pub from: Option<String>,
    /// `None`: a node that can run the users.
    pub to: Option<String>,
}

/// Line of the answer to a [`MoveRequest`]. The last line is `Done` or `Failed`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum MoveProgress {
    Step(String),
    #[serde(rename_all = "PascalCase")]
    Sent {
        bytes: u64,
        total: u64,
    },
    Done,
    Failed(String),
}

/// Element of `GET /swarm/volumes`: a volume on a node where tasks use it, or would.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct ListedVolume {
    pub name: String,
    pub node: String,
    #[serde(rename = "NodeID")]
    pub node_id: NodeId,
    /// `None` if the node has not answered in time.
    pub bytes: Option<u64>,
    /// Names of the tasks that run and can write it.
    pub writers: Vec<String>,
    pub moving_to: Option<String>,
    pub other_copies: Vec<OtherCopy>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct OtherCopy {
    pub name: String,
    pub node: String,
    pub state: CopyState,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum CopyState {
    Outdated,
    Incomplete,
    /// No task uses the copy, and the swarm does not know its age.
    Unused,
}

/// Returns a size as `docker system df` writes it, such as `1.5GB`.
pub fn size_text(bytes: u64) -> String {
    let units = [(1e12, "TB"), (1e9, "GB"), (1e6, "MB"), (1e3, "kB")];
    let unit = units.into_iter().find(|(size, _)| bytes as f64 >= *size);
    unit.map_or(format!("{bytes}B"), |(size, name)| format!("{:.1}{name}", bytes as f64 / size))
}
