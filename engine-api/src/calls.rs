//! Pure: operations that a newer engine does by one request, and an older engine by several.

/// Operation that takes several requests to an older engine; a route sends them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Calls {
    /// `docker_routes/volume.rs`
    PruneVolumes,
    /// `docker_routes/stop.rs`
    Stop,
    /// `docker_routes/stop.rs`
    Restart,
    /// `docker_routes/stream_type.rs`
    NameStream,
    /// `docker_routes/attach.rs`
    ConnectAfterCreation,
}
