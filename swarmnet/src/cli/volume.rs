//! Command line arguments of `swarmnet volume`.

use clap::{Args, Subcommand};

use super::common::{DaemonQuery, DaemonSocket};

#[derive(Debug, Subcommand)]
pub(crate) enum VolumeAction {
    /// List the local volumes of services, with node, size, writers and other copies
    #[command(
        alias = "list",
        after_help = "Example:\n  swarmnet volume ls\n  swarmnet volume ls -o json"
    )]
    Ls(DaemonQuery),
    /// Move a volume to another node, together with the tasks that use it
    ///
    /// The volume is copied while its tasks run. They stop for the last changes and the verification, and start on
    /// the new node. The old copy is kept. If the command is interrupted before that, the tasks go on where they were.
    #[command(
        override_usage = "swarmnet volume move [OPTIONS] VOLUME [NODE]\n       swarmnet volume move [OPTIONS] --from NODE [NODE]",
        after_help = "Example:\n  swarmnet volume move shop_data node03\n  swarmnet volume move --from node01 node03"
    )]
    Move(VolumeMoveArgs),
    /// Accept that a volume was lost with its node, so that `swarmnet status` no longer reports it
    #[command(after_help = "Example:\n  swarmnet volume accept shop_data")]
    Accept {
        /// Name of the volume
        volume: String,
        #[command(flatten)]
        daemon: DaemonSocket,
    },
}

#[derive(Args, Debug)]
pub(crate) struct VolumeMoveArgs {
    /// Node that has the volume. Without VOLUME, all its volumes move, one slot at a time
    #[arg(long, value_name = "NODE")]
    pub(crate) from: Option<String>,
    /// Name of the volume. With --from and no further argument, this is the target
    #[arg(required_unless_present = "from")]
    pub(crate) volume: Option<String>,
    /// Target; by default the active node with the fewest volumes that can run the tasks
    pub(crate) node: Option<String>,
    #[command(flatten)]
    pub(crate) daemon: DaemonSocket,
}
