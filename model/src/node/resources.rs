//! Pure: limits and reservations of a task.

use serde::{Deserialize, Serialize};

/// Limits and reservations: CPU in billionths of a core, memory in bytes; 0 means none.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Resources {
    pub limit_nano_cpus: i64,
    pub limit_memory_bytes: i64,
    pub limit_pids: i64,
    pub reserve_nano_cpus: i64,
    pub reserve_memory_bytes: i64,
    pub reserve_generic: Vec<GenericResource>,
    /// Swap on top of the memory limit; -1: without limit, `None`: the engine's default.
    pub swap_bytes: Option<i64>,
    /// Swappiness from 0 to 100; -1 and `None`: the engine's default.
    pub memory_swappiness: Option<i64>,
}

/// Resource of a node that the operator declares, by number or by name: `GPU=2`, `GPU=uuid1`.
///
/// A node has generic resources, a task spec reserves a part, and an assigned task holds that part.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum GenericResource {
    /// Number of units of a kind.
    Discrete { kind: String, value: i64 },
    /// Single unit of a kind, by name.
    Named { kind: String, value: String },
}

impl GenericResource {
    pub fn kind(&self) -> &str {
        match self {
            Self::Discrete { kind, .. } | Self::Named { kind, .. } => kind,
        }
    }
}

/// Docker's unit of CPU time in one CPU.
pub const NANO_CPUS: f64 = 1e9;
