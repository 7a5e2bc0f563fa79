//! Command line arguments of `swarmnet docker-socket`.

use std::path::PathBuf;

use clap::{Args, Subcommand};

use super::common::path;

#[derive(Debug, Subcommand)]
pub(crate) enum DockerSocketAction {
    /// Serve the Docker socket from swarmnet
    ///
    /// Docker commands without DOCKER_HOST and containers that mount the socket then reach the
    /// swarm. Other requests are forwarded to the engine at /var/run/docker-engine.sock. The change
    /// persists across reboots and does not interrupt containers or running commands. Containers
    /// that already mount the socket use the engine until they restart.
    #[command(after_help = "Example:\n  swarmnet docker-socket take")]
    Take(DockerSocketArgs),
    /// Return the socket to the engine, even if the daemon is down
    #[command(after_help = "Example:\n  swarmnet docker-socket release")]
    Release(DockerSocketArgs),
    /// Reapply the saved choice; the engine's systemd unit runs this before containers start
    #[command(after_help = "Example:\n  swarmnet docker-socket apply")]
    Apply(DockerSocketArgs),
}

/// Paths of the sockets, with the same defaults as for the daemon.
#[derive(Args, Debug)]
pub(crate) struct DockerSocketArgs {
    /// Daemon configuration file [default: /etc/swarmnet/swarmnet.toml, if it exists]
    #[arg(long, value_name = "FILE", env = "SWARMNET_CONFIG", value_parser = path)]
    pub(crate) config: Option<PathBuf>,
    /// The daemon's own socket [default: /run/swarmnet/docker.sock]
    #[arg(long, value_name = "PATH", env = "SWARMNET_SOCKET")]
    pub(crate) socket: Option<String>,
    /// Standard Docker Engine socket [default: unix:///var/run/docker.sock]
    #[arg(long, value_name = "URL", env = "SWARMNET_ENGINE")]
    pub(crate) engine: Option<String>,
    /// Daemon state directory [default: /var/lib/swarmnet]
    #[arg(long, value_name = "DIR", env = "SWARMNET_STATE_DIR")]
    pub(crate) state_dir: Option<String>,
    /// Keep an earlier choice (for packages)
    #[arg(long)]
    pub(crate) unless_chosen: bool,
}
