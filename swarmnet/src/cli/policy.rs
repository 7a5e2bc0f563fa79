//! Command line arguments of `swarmnet policy` and `swarmnet flows`.

use std::time::Duration;

use clap::{Args, Subcommand};

use super::common::{DaemonSocket, ListQuery, duration};

#[derive(Debug, Subcommand)]
pub(crate) enum PolicyAction {
    /// Show whether each service's policy is enforced, audited or open, and why
    #[command(after_help = "Example:\n  swarmnet policy ls")]
    Ls(ListQuery),
    /// Set an overlay network's policy labels atomically; `docker network inspect` shows them
    #[command(
        after_help = "Example:\n  swarmnet policy set apps isolate=stacks trusted=traefik mode=audit"
    )]
    Set {
        /// Network name or ID
        network: String,
        /// isolate, trusted or mode, with a value
        #[arg(required = true, value_name = "LABEL=VALUE", value_parser = assignment)]
        labels: Vec<(String, String)>,
        #[command(flatten)]
        daemon: DaemonSocket,
    },
    /// Remove policy labels from an overlay network
    #[command(after_help = "Example:\n  swarmnet policy unset apps mode")]
    Unset {
        /// Network name or ID
        network: String,
        /// isolate, trusted or mode
        #[arg(required = true, value_name = "LABEL")]
        labels: Vec<String>,
        #[command(flatten)]
        daemon: DaemonSocket,
    },
    /// Print stack file labels that allow a stack's observed traffic
    #[command(after_help = "Example:\n  swarmnet policy suggest shop")]
    Suggest {
        /// Name of a stack or a standalone service
        stack: String,
        /// Only use flows seen in this period, such as 7d
        #[arg(long, value_name = "DURATION", value_parser = duration)]
        since: Option<Duration>,
        #[command(flatten)]
        daemon: DaemonSocket,
    },
}

#[derive(Args, Debug)]
pub(crate) struct SwarmFlowsArgs {
    /// Filter by source: a service (stack prefix optional), stack, container, or a client's address or prefix
    #[arg(long, value_name = "NAME")]
    pub(crate) from: Option<String>,
    /// Filter by destination, which can be an external DNS name, address or prefix
    #[arg(long, value_name = "NAME")]
    pub(crate) to: Option<String>,
    /// Only show flows that are denied, or would be outside audit mode
    #[arg(long)]
    pub(crate) denied: bool,
    /// Only show flows seen in this period, such as 10m; counts include older traffic
    #[arg(long, value_name = "DURATION", value_parser = duration)]
    pub(crate) since: Option<Duration>,
    /// Keep printing new flows every two seconds
    #[arg(short, long)]
    pub(crate) follow: bool,
    #[command(flatten)]
    pub(crate) query: ListQuery,
}

fn assignment(text: &str) -> Result<(String, String), &'static str> {
    let (label, value) =
        text.split_once('=').ok_or("expected LABEL=VALUE, such as isolate=stacks")?;
    Ok((label.to_owned(), value.to_owned()))
}
