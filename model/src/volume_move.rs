//! Pure: the messages of `swarmnet volume`, between the command, its manager, and the nodes that have the copies.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::id::{MoveId, NodeId};
use crate::{SecretText, Task};

const INCOMING: &str = ".swarmnet-incoming-";
const SET_ASIDE: &str = ".swarmnet-outdated-";
const REPLACED: &str = ".swarmnet-replaced-";
/// First byte of the last line that a receiving node writes; a [`PassOutcome`] follows as JSON.
pub const OUTCOME_MARK: u8 = b'=';
/// Bytes of a line that a receiving node writes. The longest path needs a quarter of it.
pub const SIGNATURE_LINE_BYTES_MAX: u64 = 1 << 20;

/// An export or import travels in frames, each after its length in four bytes. The last frame has this bit in its
/// length, and contains a [`StreamOutcome`] as JSON. A stream without it is broken.
pub const LAST_FRAME: u32 = 1 << 31;
/// Bit of a frame with a line for the user. Only a receiver that has asked for such frames gets them.
pub const NOTE_FRAME: u32 = 1 << 30;
/// Two empty blocks, which follow only a complete export. An import refuses an archive without them.
pub const END_OF_ARCHIVE: [u8; 1_024] = [0; 1_024];
pub const FRAME_BYTES_MAX: usize = 256 << 10;

pub type StreamOutcome = Result<(), String>;

/// Number of changes that a pass has made to the copy, or the reason for its failure.
pub type PassOutcome = Result<u64, String>;

/// Copy of a volume while a move writes it. It has a name of its own, so that no task gets half a copy.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct IncomingCopy {
    pub volume: String,
    pub id: MoveId,
    #[serde(default)]
    pub purpose: Purpose,
}

/// Decides what happens to data that the target has under the volume's name.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Purpose {
    /// The data is set aside as outdated.
    #[default]
    Move,
    /// Tasks use the data until they stop. It is then set aside, and never pruned.
    Replace,
    /// There must be no such data.
    Import,
}

impl IncomingCopy {
    pub fn name(&self) -> String {
        format!("{}{INCOMING}{}", self.volume, self.id)
    }

    /// Returns the name for what the volume held on the target before.
    pub fn name_set_aside(&self) -> String {
        let mark = if self.purpose == Purpose::Replace { REPLACED } else { SET_ASIDE };
        format!("{}{mark}{}", self.volume, self.id)
    }
}

/// Returns the volume and the state of a copy whose name a move has made.
pub fn origin(name: &str) -> Option<(&str, CopyState)> {
    let before = |mark, state| Some((name.rsplit_once(mark)?.0, state));
    before(INCOMING, CopyState::Incomplete)
        .or_else(|| before(SET_ASIDE, CopyState::Outdated))
        .or_else(|| before(REPLACED, CopyState::Unused))
}

/// Request of a manager to a node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum VolumeCommand {
    /// Answer: [`VolumeFacts`] by name, for the volumes that exist.
    Inspect {
        volumes: Vec<String>,
        /// True if the facts about files are not needed, which take time to read.
        #[serde(default)]
        skips_files: bool,
        /// True if the node answers only when each further write would change the [`ChangeTimes`].
        #[serde(default)]
        flushes: bool,
    },
    /// Checks that a task could start on the node.
    Check(Box<TaskCheck>),
    /// Answer: the [`ChangedFiles`] since the pass with [`Extent::Baseline`]; null if all files must be compared.
    Changes {
        copy: IncomingCopy,
    },
    /// Removes the containers of ended tasks that mount the volume, and with `removes_volume` the volume.
    Release {
        volume: String,
        removes_volume: bool,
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
    Send(PassRequest),
    Receive(PassRequest),
    /// Writes a tar archive of the named volume, without the blocks that end it.
    Export(String),
    /// Like `Export`, but first writes the whole archive to the node's disk. Meanwhile it sends only empty frames.
    Spool(String),
    Import(ImportPass),
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ImportPass {
    #[serde(flatten)]
    pub copy: IncomingCopy,
    #[serde(default)]
    pub strip_components: u32,
    /// Sent as true, and never read. Without it, a node of the previous release sends no notes and does not wait.
    #[serde(default)]
    pub wants_notes: bool,
    #[serde(default)]
    pub allows_missing_files: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PassRequest {
    #[serde(flatten)]
    pub copy: IncomingCopy,
    #[serde(default)]
    pub extent: Extent,
}

/// Files that a pass compares.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Extent {
    #[default]
    All,
    /// All files. The source notes those that are equal on both nodes.
    Baseline,
    /// Digests of paths, including all their directories.
    Only(BTreeSet<u64>),
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChangedFiles {
    pub paths: BTreeSet<u64>,
    /// Their share of the work of a whole pass, in thousandths.
    pub per_mille: u32,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TaskCheck {
    pub task: Task,
    /// The service's own registry credentials, and newer ones.
    pub logins: [Option<SecretText>; 2],
    /// User and group id of root in the containers of the source.
    pub root: (u32, u32),
    /// False in a dry run.
    pub pulls: bool,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct VolumeFacts {
    /// Space on disk.
    pub bytes: u64,
    pub labels: BTreeMap<String, String>,
    /// Names of the running containers that can write the volume, and are no tasks.
    pub standalone_writers: Vec<String>,
    /// Names of the running containers that mount the volume read-only, and are no tasks.
    pub standalone_readers: Vec<String>,
    /// Time of the newest modification, in seconds since 1970.
    pub modified: i64,
    /// Digest of the names, sizes and times of all files.
    pub fingerprint: u64,
    /// `None` from the previous release.
    pub change_times: Option<ChangeTimes>,
    /// User and group id of root in the node's containers.
    pub root: (u32, u32),
    /// Running containers of tasks that mount the volume, whatever the managers know about them.
    pub containers: Vec<TaskContainer>,
    /// Space that the volume's disk can spare for a spool; 0 from a version that cannot spool.
    pub spare_bytes: u64,
}

/// Summary of the change times (ctime) of all files and directories of a volume.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChangeTimes {
    pub digest: u64,
    /// Seconds since 1970, and nanoseconds.
    pub latest: (i64, i64),
    pub latest_path: String,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct TaskContainer {
    pub name: String,
    pub task_id: String,
    pub is_writer: bool,
    /// Paths in the container at which a volume with a generated name has files.
    pub anonymous_data: Vec<String>,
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
    /// Targets by volume, as a dry run has chosen them.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub targets: BTreeMap<String, NodeId>,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub update_constraint: bool,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub dry_run: bool,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub discard_anonymous_volumes: bool,
}

/// Body of `POST /swarm/volumes/export`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "PascalCase")]
pub struct ExportRequest {
    pub volume: String,
    pub from: Option<String>,
    pub stop: bool,
    /// True if the stopped volume is streamed, without a temporary copy on its node.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub no_spool: bool,
    /// True if the volume is exported even if it changes meanwhile, or if data of it is missing or hidden.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub force: bool,
}

/// Body of `POST /swarm/volumes/import`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "PascalCase")]
pub struct ImportRequest {
    pub volume: String,
    pub node: String,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub replace: bool,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub strip_components: Option<u32>,
    /// True if the archive may list files that it does not contain.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub allow_missing_files: bool,
}

/// Body of `POST /swarm/volumes/choose` and `prune`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "PascalCase")]
pub struct CopyReference {
    pub volume: String,
    pub node: String,
}

/// Answer to `POST /swarm/volumes/accept` and `POST /swarm/volumes/choose`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub struct Acceptance {
    pub warnings: Vec<String>,
}

/// Element of `GET /swarm/volumes/prune`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct PrunableCopy {
    pub name: String,
    pub volume: String,
    pub node: String,
    #[serde(rename = "NodeID")]
    pub node_id: NodeId,
    /// `None` if the copy must be kept.
    pub current_node: Option<String>,
}

/// Line of the answer to a [`MoveRequest`]. The last line is `Done` or `Failed`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum MoveProgress {
    Step(String),
    /// Only in a dry run.
    #[serde(rename_all = "PascalCase")]
    Planned {
        volume: String,
        to: NodeId,
    },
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
