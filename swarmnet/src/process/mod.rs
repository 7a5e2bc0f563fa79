//! The daemon as a process: its memory, its log and its supervisor.

pub(crate) mod free_memory;
pub(crate) mod log_queue;
pub(crate) mod malloc;
pub(crate) mod supervisor;
pub(crate) mod telemetry;
