//! Command line arguments of `swarmnet image`.

use clap::Subcommand;

use super::common::{DaemonSocket, ListQuery};

#[derive(Debug, Subcommand)]
pub(crate) enum ImageAction {
    /// Copy an image from this manager to the nodes that lack it
    ///
    /// From then on, new tasks with this tag run this image, and no registry overrides it.
    /// Exits with 1 if a node is down or cannot load the image. Nodes of another platform are skipped.
    #[command(
        after_help = "Example:\n  swarmnet image push shop-web:7\n  swarmnet image push shop-web:7 --node node03"
    )]
    Push {
        /// Name and tag of the image
        image: String,
        /// Copy only to this node, and let others fetch the image when they need it; can be repeated
        #[arg(long = "node", value_name = "NAME")]
        nodes: Vec<String>,
        #[command(flatten)]
        daemon: DaemonSocket,
    },
    /// List the pushed images, their services, and the nodes that have them
    #[command(visible_alias = "list", after_help = "Example:\n  swarmnet image ls")]
    Ls {
        #[command(flatten)]
        query: ListQuery,
    },
    /// Return a pushed tag to its registry
    ///
    /// New tasks pull the tag again. Running tasks keep their image, and no image is deleted.
    #[command(after_help = "Example:\n  swarmnet image release shop-web:7")]
    Release {
        /// Name and tag of the image
        image: String,
        #[command(flatten)]
        daemon: DaemonSocket,
    },
}
