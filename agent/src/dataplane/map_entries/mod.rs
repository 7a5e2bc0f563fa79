//! Entries of BPF maps as plain data, for the planners of all subsystems.
//!
//! Owns: the content of a large map in memory, the extent to which it is read, the changes between two contents,
//! and their texts in the log. Does not own: the layouts (the crate `ebpf`), the entries that a map should have.

pub mod changes;
pub mod log_text;
pub mod read_extent;
pub mod sorted_map;
