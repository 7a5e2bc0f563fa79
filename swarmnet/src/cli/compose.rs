//! Command line arguments of `swarmnet compose`.

use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, Subcommand};

use super::common::{DaemonSocket, duration};

#[derive(Debug, Subcommand)]
pub(crate) enum ComposeAction {
    /// Deploy the project as a stack and wait for its services to start
    ///
    /// Run it on a manager that has Docker Compose v2. Exits with 1 and the cause if a service does not start.
    #[command(
        after_help = "Example:\n  swarmnet compose deploy --build\n  swarmnet compose deploy -f prod.yaml -p shop"
    )]
    Deploy(DeployArgs),
    /// Print the stack file for the project; notes go to standard error
    #[command(
        after_help = "Example:\n  swarmnet compose convert > stack.yml\n  docker compose config --format json | swarmnet compose convert -"
    )]
    Convert {
        /// Read the output of `docker compose config --format json` from standard input
        #[arg(value_parser = ["-"], conflicts_with_all = ["files", "project_name", "profiles", "env_files"])]
        input: Option<String>,
        #[command(flatten)]
        project: ProjectArgs,
    },
}

#[derive(Args, Debug)]
pub(crate) struct ProjectArgs {
    /// Compose file; can be repeated
    #[arg(short, long = "file", value_name = "FILE")]
    pub(crate) files: Vec<PathBuf>,
    /// Name of the stack [default: the name of the project]
    #[arg(short, long, value_name = "STACK")]
    pub(crate) project_name: Option<String>,
    /// Enable a profile; can be repeated
    #[arg(long = "profile", value_name = "NAME")]
    pub(crate) profiles: Vec<String>,
    /// Read variables from this file instead of .env; can be repeated
    #[arg(long = "env-file", value_name = "FILE")]
    pub(crate) env_files: Vec<PathBuf>,
    #[command(flatten)]
    pub(crate) daemon: DaemonSocket,
}

#[derive(Args, Debug)]
pub(crate) struct DeployArgs {
    #[command(flatten)]
    pub(crate) project: ProjectArgs,
    /// Rebuild all images; by default, only missing images are built
    #[arg(long)]
    pub(crate) build: bool,
    /// Send your registry logins to the nodes, for private images
    #[arg(long)]
    pub(crate) with_registry_auth: bool,
    /// Maximum time to wait for the services
    #[arg(long, value_name = "DURATION", value_parser = duration, default_value = "10m")]
    pub(crate) timeout: Duration,
}
