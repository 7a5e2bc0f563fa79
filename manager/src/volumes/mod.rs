//! Pure: the nodes that have written local volumes.

pub(crate) mod original_replicas;
pub(crate) mod volume_memory;
