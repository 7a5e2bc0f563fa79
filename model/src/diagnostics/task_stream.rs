//! Pure: requests and records of `swarmnet port forward` and `swarmnet debug capture`.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::num::NonZeroU16;
use std::time::Duration;

use ipnetwork::IpNetwork;
use serde::{Deserialize, Serialize};

use crate::id::{ServiceId, TaskId};
use crate::task::Task;

/// Bytes that are kept of a packet: a whole GSO packet, with the header of the link type.
pub const SNAPSHOT_BYTES: u32 = 66_000;
/// Bytes of the header of `LINKTYPE_LINUX_SLL`, with which `tcpdump -i any` begins each packet.
pub const SLL_BYTES: usize = 16;
/// Bytes of an encoded record.
pub const RECORD_BYTES_MAX: usize = 80_000;

/// Request for a connection to a task.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ForwardRequest {
    /// Service, or task such as `db.2`.
    pub target: String,
    pub port: NonZeroU16,
}

/// Request for the packets of tasks.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct CaptureRequest {
    /// Service, or task such as `web.2`.
    pub target: String,
    /// Service, task, address or prefix at the other end.
    pub peer: Option<String>,
    pub port: Option<NonZeroU16>,
}

/// Present and future tasks of a service, or of one slot.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct TaskSelector {
    pub service: ServiceId,
    /// Name such as `web.2`.
    pub task: Option<String>,
}

impl TaskSelector {
    pub fn selects(&self, task: &Task) -> bool {
        task.service_id == self.service
            && self.task.as_ref().is_none_or(|wanted| *wanted == task.name())
    }
}

/// Command of a manager to a task's node.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum StreamCommand {
    Connect { task: TaskId, port: NonZeroU16 },
    Capture(CaptureCommand),
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct CaptureCommand {
    pub tasks: TaskSelector,
    pub peer: Option<CapturePeer>,
    pub port: Option<NonZeroU16>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum CapturePeer {
    Prefix(IpNetwork),
    /// Full name of a service or task.
    Name(String),
}

/// Record in the stream of a capture. The client ends a capture by a half-close, and then reads the last records.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Record {
    /// Packets of this task follow.
    Started {
        task: TaskId,
        name: String,
        node: String,
    },
    Packet(Packet),
    /// Packets that the task's socket has dropped since the last such record.
    Dropped {
        task: TaskId,
        time: Duration,
        packets: u32,
    },
    /// Reason why the packets of a task or node are missing.
    Gap(String),
}

/// Facts about a packet; its bytes follow the record.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Packet {
    pub task: TaskId,
    /// Time since 1970, by the clock of the task's node.
    pub time: Duration,
    /// Bytes before a cut at [`SNAPSHOT_BYTES`].
    pub length: u32,
    pub is_outgoing: bool,
    /// Names of source and destination, as far as known.
    pub names: BTreeMap<IpAddr, String>,
}

impl Record {
    /// Returns a line of JSON, followed by the bytes of a packet.
    pub fn encode(&self, packet: &[u8]) -> Vec<u8> {
        [&serde_json::to_vec(self).expect("all keys are text"), &b"\n"[..], packet].concat()
    }

    /// Returns the record and the bytes of its packet.
    ///
    /// # Errors
    /// The record is damaged, or of a newer version.
    pub fn decode(bytes: &[u8]) -> serde_json::Result<(Self, &[u8])> {
        let mut parts = bytes.splitn(2, |byte| *byte == b'\n');
        Ok((
            serde_json::from_slice(parts.next().unwrap_or_default())?,
            parts.next().unwrap_or_default(),
        ))
    }
}
