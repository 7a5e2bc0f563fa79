//! Command line arguments of `swarmnet volume`.

use clap::{Args, Subcommand};

use super::common::{DaemonSocket, ListQuery};

#[derive(Debug, Subcommand)]
pub(crate) enum VolumeAction {
    /// List the local volumes of services, with node, size, writers and other copies
    #[command(
        alias = "list",
        after_help = "Example:\n  swarmnet volume ls\n  swarmnet volume ls -o json"
    )]
    Ls(ListQuery),
    /// Move a volume to another node, together with the tasks that use it
    ///
    /// The target first pulls the images, and checks that it can start the tasks.
    /// The volume is copied while its tasks run. They stop for the final sync and verification,
    /// then start on the new node. The old copy is kept. If the move is interrupted, the tasks
    /// continue on the old node.
    #[command(
        override_usage = "swarmnet volume move [OPTIONS] VOLUME [NODE]\n       swarmnet volume move [OPTIONS] --from NODE [NODE]",
        after_help = "Example:\n  swarmnet volume move shop_data node03\n  swarmnet volume move --from node01 node03"
    )]
    Move(VolumeMoveArgs),
    /// Accept a volume's current data, so that its tasks stop waiting and `swarmnet status` stops reporting a loss
    ///
    /// Without NODE, the command ends a reported loss, or else lets waiting tasks start without the data. No copy is deleted.
    #[command(
        after_help = "Example:\n  swarmnet volume accept shop_data\n  swarmnet volume accept shop_db\n  swarmnet volume accept shop_data node02"
    )]
    Accept {
        /// Name of the volume; without NODE also of a service, for all the data for which its tasks wait
        volume: String,
        /// Make the copy on this node the current one, and mark the other copies as outdated
        node: Option<String>,
        #[command(flatten)]
        daemon: DaemonSocket,
    },
    /// Remove outdated volume copies and their stopped task containers
    ///
    /// A copy is kept if it may have data that the current copy lacks, or if the current copy cannot be checked.
    #[command(
        after_help = "Example:\n  swarmnet volume prune\n  swarmnet volume prune --yes shop_data"
    )]
    Prune {
        /// Only prune this volume
        volume: Option<String>,
        /// Do not ask for confirmation
        #[arg(short, long, alias = "force", short_alias = 'f')]
        yes: bool,
        #[command(flatten)]
        daemon: DaemonSocket,
    },
    /// Write a volume to standard output as a tar archive
    ///
    /// Without --stop, the export fails if a file changes meanwhile.
    /// The command waits while another one works on the volume, or while eight work in the swarm.
    #[command(
        after_help = "Example:\n  swarmnet volume export --stop shop_data >shop_data.$$ && mv shop_data.$$ shop_data.tar"
    )]
    Export {
        /// Name of the volume
        volume: String,
        /// Stop the tasks that use the volume while it is read, and wait until they run again
        #[arg(long)]
        stop: bool,
        /// Make no temporary copy on the node, and keep the tasks stopped until the whole archive has been read
        #[arg(long, requires = "stop")]
        no_spool: bool,
        /// Export the volume even if files change meanwhile, or its data is reported missing or hidden by an anonymous volume
        #[arg(long)]
        force: bool,
        /// Node to export from [default: the one with the current copy]
        #[arg(long, value_name = "NODE")]
        from: Option<String>,
        #[command(flatten)]
        daemon: DaemonSocket,
    },
    /// Restore a tar archive from standard input as the current copy of a volume
    ///
    /// The archive may be compressed with gzip or zstd. Without --replace, the volume must be empty or absent on the node.
    #[command(
        after_help = "Example:\n  swarmnet volume import shop_data node02 <shop_data.tar\n  swarmnet volume import --replace shop_data node01 <shop_data.tar.gz"
    )]
    Import {
        /// Name of the volume
        volume: String,
        /// Node to import to
        node: String,
        /// Stop the writers after the archive has been checked, set the old data aside, and start them again
        #[arg(long)]
        replace: bool,
        /// Remove this many leading components from each name, as tar does
        #[arg(long, value_name = "NUMBER")]
        strip_components: Option<u32>,
        /// Accept an archive of tar --listed-incremental that lists files that it does not contain, such as excluded ones
        #[arg(long)]
        allow_missing_files: bool,
        #[command(flatten)]
        daemon: DaemonSocket,
    },
}

#[derive(Args, Debug)]
pub(crate) struct VolumeMoveArgs {
    /// Source node. Without VOLUME, moves all its volumes, one slot at a time
    #[arg(long, value_name = "NODE")]
    pub(crate) from: Option<String>,
    /// Volume name, or the target node if it is the only argument with --from
    #[arg(required_unless_present = "from")]
    pub(crate) volume: Option<String>,
    /// Target; by default the active node with the fewest volumes that can run the tasks
    pub(crate) node: Option<String>,
    /// Also change the constraints that pin the services to the old node
    #[arg(long)]
    pub(crate) update_constraint: bool,
    /// Check the move and print its plan, without pulling or copying anything
    #[arg(long)]
    pub(crate) dry_run: bool,
    /// Move tasks even if they have files in anonymous volumes, which the new tasks will not get
    #[arg(long)]
    pub(crate) discard_anonymous_volumes: bool,
    /// Do not ask to confirm an automatically selected target
    #[arg(short, long)]
    pub(crate) yes: bool,
    #[command(flatten)]
    pub(crate) daemon: DaemonSocket,
}
