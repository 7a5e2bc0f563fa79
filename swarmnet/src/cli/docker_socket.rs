//! Command line arguments of `swarmnet docker-socket`.

use std::path::PathBuf;

use clap::{Args, Subcommand};

use super::common::path;

#[derive(Debug, Subcommand)]
pub(crate) enum DockerSocketAction {
    /// Let swarmnet answer there, in front of the engine
    ///
    /// Docker commands without DOCKER_HOST and containers that mount the socket then reach the swarm.
    /// What is not about the swarm goes on to the engine, whose own socket stands beside:
    /// /var/run/docker-engine.sock. No container restarts, no running command is cut off, and it holds
    /// over reboots. Containers that mounted the socket before reach the engine until they restart.
    #[command(after_help = "Example:\n  swarmnet docker-socket take")]
    Take(DockerSocketArgs),
    /// Give the path back to the engine; works without a daemon, too
    #[command(after_help = "Example:\n  swarmnet docker-socket release")]
    Release(DockerSocketArgs),
    /// Apply the stored choice again: for the engine's systemd unit, before containers start
    #[command(after_help = "Example:\n  swarmnet docker-socket apply")]
    Apply(DockerSocketArgs),
}

/// Paths of the sockets, with the same defaults as for the daemon.
#[derive(Args, Debug)]
pub(crate) struct DockerSocketArgs {
    /// The daemon's file with options [default: /etc/swarmnet/swarmnet.toml, if it exists]
    #[arg(long, value_name = "FILE", env = "SWARMNET_CONFIG", value_parser = path)]
    pub(crate) config: Option<PathBuf>,
    /// The daemon's own socket [default: /run/swarmnet/docker.sock]
    #[arg(long, value_name = "PATH", env = "SWARMNET_SOCKET")]
    pub(crate) socket: Option<String>,
    /// Usual socket of the Docker Engine [default: unix:///var/run/docker.sock]
    #[arg(long, value_name = "URL", env = "SWARMNET_ENGINE")]
    pub(crate) engine: Option<String>,
    /// Directory of the daemon's state [default: /var/lib/swarmnet]
    #[arg(long, value_name = "DIR", env = "SWARMNET_STATE_DIR")]
    pub(crate) state_dir: Option<String>,
    /// Keep an earlier choice: for packages
    #[arg(long)]
    pub(crate) unless_chosen: bool,
}
