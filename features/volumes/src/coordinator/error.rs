//! Reasons why a command about volumes fails. The user reads their texts.

use std::io;
use std::time::Duration;

use swarmnet_model::name::shell_word;
use swarmnet_model::{CallError, Code, ServiceId};

use super::swarm::NodeError;

#[derive(Debug, thiserror::Error)]
pub enum MoveError {
    #[error(transparent)]
    Manager(#[from] CallError),
    #[error("{}", .0.message)]
    Refused(CallError),
    /// Other commands have had the volume, or all places, for as long as this one could wait.
    #[error("{reason}{}", time_waited(*.waited))]
    Busy { reason: String, waited: Duration },
    #[error("task {task} cannot start on {cause}")]
    CannotStart { task: String, cause: Box<Self> },
    #[error(
        "task {task} cannot start on {host}: its volume {volume} has options on the source. Create it there, too"
    )]
    LacksVolume { task: String, host: String, volume: String },
    #[error("task {task} has failed: {reason}")]
    StartFailed { task: String, reason: String, has_any_run: bool },
    #[error("a task has changed the data there. To copy it back, run `swarmnet volume move` again")]
    Written,
    #[error("moving back failed: {0}")]
    NotMovedBack(Box<Self>),
    #[error("the stream was interrupted ({0})")]
    Stream(#[from] io::Error),
    #[error(
        "task {task} writes volume {volume} on {host}. Add --replace, or stop it first: docker service scale {service}=0"
    )]
    InUse { task: String, service: String, volume: String, host: String },
    #[error(
        "the constraints of service {service} exclude {host}. Import on a node that they admit, give {host} the labels that they need, or scale the service to 0, change them, and import again"
    )]
    Excluded { service: String, host: String },
    #[error(
        "{data}, which a move would lose. Save them, and mount a named volume there: docker cp {}:{} - >saved.tar. \
         To proceed without them, add --discard-anonymous-volumes",
        shell_word(.data.container.as_str()), shell_word(.data.path.as_str())
    )]
    LostByMove { data: AnonymousData },
    #[error(
        "task {task} has a database in an anonymous volume, which a move would lose. Save it, and mount a named \
         volume there. To proceed without it, add --discard-anonymous-volumes"
    )]
    AnonymousDatabase { task: String },
    #[error(
        "task {task} waits for its bind mount {path}, which cannot move. Scale the service to 0, copy the directory \
         to the target, and move the volume. Then scale it up, and run: swarmnet volume accept {service}"
    )]
    Directory { task: String, path: String, service: String },
    #[error("{0}, which a restart would lose: upgrade swarmnet on that node first")]
    LostByRestart(AnonymousData),
    #[error("{0}, which cannot follow it to another node: import on its own node")]
    LostByImport(AnonymousData),
    #[error(
        "{0}, which hides that part of the volume from the export. Save them with a dump or `docker cp`, \
         and mount a named volume at that path. To export the volume without them, add --force"
    )]
    HiddenFromExport(AnonymousData),
    #[error(
        "{0}, which would hide the imported files at that path. Save its files with a dump or `docker cp`, \
         and mount a named volume there. To import the volume as it is, scale the service to 0 first"
    )]
    HidesImport(AnonymousData),
    #[error(
        "{what} changed during the export. For a consistent archive, add --stop. To accept an inconsistent one, add --force"
    )]
    Changed { what: String },
    #[error("{host} is not active, so the stopped tasks could not start there. Choose another node, or run: docker node update --availability active {}", shell_word(.host))]
    NotActive { host: String },
    #[error(
        "service {service} also writes volume {volume} on {host}: import there, or move both volumes first"
    )]
    OtherVolume { service: String, volume: String, host: String },
    #[error(
        "{cause}. The volume on {host} may already have the archive's data: repeat the import with --replace"
    )]
    MayBeImported { host: String, cause: Box<Self> },
    #[error("the archive is incomplete: {0}")]
    Incomplete(Box<Self>),
    /// The data is in place, but its users do not run again.
    #[error("{done}, but {cause}")]
    NotRestarted { done: &'static str, cause: Box<Self> },
    #[error("it is not an outdated copy of a volume whose current copy is known")]
    NotPrunable,
    #[error("it was modified later than the current copy on {host}")]
    NewerThanCurrent { host: String },
    #[error("{host}: {error}")]
    Node { host: String, error: NodeError },
    #[error("no other active node can take volume {volume}")]
    NoTarget { volume: String },
    #[error("the command was interrupted")]
    ClientLeft,
    #[error("the daemon is stopping")]
    DaemonStops,
    #[error("this node is no longer a manager")]
    Demoted,
    #[error("the move has expired, because the leader was unreachable")]
    Expired,
    #[error("{host} is down")]
    NodeDown { host: String },
    #[error("no such volume on the node")]
    VolumeRemoved,
    #[error("the standalone container {container} can write the volume on {host}: stop it first")]
    StandaloneWriter { container: String, host: String },
    #[error("container {container} uses volume {volume} on {host}: stop it first")]
    Reader { container: String, volume: String, host: String },
    #[error("{from} or {to} aborted the copy ({error}): see `swarmnet status`, and try again")]
    BrokenOff { from: String, to: String, error: io::Error },
    #[error("the copy has stalled for {} s: check the disks of {from} and {to}", .after.as_secs())]
    Stalled { from: String, to: String, after: Duration },
    /// Failure of a pass, in the words of the target.
    #[error("{reason}")]
    Pass { reason: String },
    #[error(
        "the copies keep differing: a process is still writing, or the target's file system loses attributes"
    )]
    KeepsDiffering,
    #[error("after {} s, {blocker}", .after.as_secs())]
    TimedOut { after: Duration, blocker: Blocker },
    /// Failure after which the source still has the volumes.
    #[error("{volumes} stays on {host}: {cause}")]
    Aborted { volumes: String, host: String, cause: Box<Self> },
    /// Failure without a leader, so that the commit may or may not have happened.
    #[error("{cause}; `swarmnet volume ls` shows where {volumes} is")]
    Undecided { volumes: String, cause: Box<Self> },
}

/// Files that a task has outside of its named volumes.
#[derive(Debug, thiserror::Error)]
#[error("container {container} on {host} has files in an anonymous volume at {path}")]
pub struct AnonymousData {
    pub(super) container: String,
    pub(super) host: String,
    pub(super) path: String,
}

/// Condition that a move waits for.
#[derive(Debug, thiserror::Error)]
pub enum Blocker {
    #[error("the tasks have not stopped")]
    UsersRun,
    #[error("container {container} on {host} is still running")]
    ContainerRuns { container: String, host: String },
    #[error("{host} has not reported the volume")]
    Unreported { host: String },
    #[error("task {task} is not running: see `docker service ps --no-trunc {service}`")]
    NotRunning { task: String, service: ServiceId },
}

fn time_waited(waited: Duration) -> String {
    match waited.as_secs() / 60 {
        0 => String::new(),
        minutes => format!(": gave up after {minutes} minutes"),
    }
}

/// Returns the error for a request that cannot be carried out as it is.
pub(super) fn invalid_request(message: impl Into<String>) -> CallError {
    CallError::api(Code::InvalidArgument, message)
}
