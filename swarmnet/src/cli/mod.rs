//! Command line of swarmnet: the commands here, their arguments in a file each.

mod backup;
mod ban;
mod checks;
mod common;
mod compose;
pub(crate) mod confirm;
mod daemon;
mod debug;
mod docker_socket;
pub(crate) mod help;
mod image;
mod migrate;
pub(crate) mod options;
pub(crate) mod output;
mod policy;
mod port;
#[cfg(test)]
mod reference_tests;
mod settings;
mod setup;
mod volume;

use std::path::PathBuf;

use clap::{Parser, Subcommand};
use clap_complete::Shell;

pub(crate) use backup::{BackupArgs, RestoreArgs};
pub(crate) use ban::{BanCommand, NewBans};
pub(crate) use checks::{
    CheckConfigArgs, ConnectivityAction, ConnectivityArgs, StatsArgs, StatusArgs,
};
pub(crate) use common::{DaemonQuery, DaemonSocket, ListFormat, ListQuery, Output};
pub(crate) use compose::{ComposeAction, ProjectArgs};
pub(crate) use daemon::{
    AttachMode, DaemonArgs, Encapsulation, Firewall, LogFormat, PluginStandbyArgs,
};
pub(crate) use debug::{
    BundleArgs, CaptureArgs, ClientArgs, DebugArgs, DebugView, DnsArgs, FlowsArgs, TaskArgs,
    TraceArgs, ViewArgs,
};
pub(crate) use docker_socket::{DockerSocketAction, DockerSocketArgs};
pub(crate) use image::ImageAction;
pub(crate) use migrate::MigrateArgs;
pub(crate) use policy::{PolicyAction, SwarmFlowsArgs};
pub(crate) use port::{ForwardArgs, PortAction};
pub(crate) use settings::{NamedSetting, SettingsAction, SettingsArgs};
pub(crate) use setup::SetupArgs;
pub(crate) use volume::{VolumeAction, VolumeMoveArgs};

/// Docker Swarm mode with an eBPF data plane.
///
/// The daemon runs alongside the Docker Engine. Manage clusters, nodes and services with the Docker
/// CLI, either through /var/run/docker.sock (after `swarmnet docker-socket take`) or through the
/// daemon's own socket (`export DOCKER_HOST=unix:///run/swarmnet/docker.sock`).
#[derive(Debug, Parser)]
#[command(
    name = "swarmnet",
    version,
    subcommand_required = true,
    arg_required_else_help = true,
    after_help = "Example:\n  swarmnet status\n  swarmnet debug trace web db:5432"
)]
pub(crate) struct Cli {
    #[command(subcommand)]
    pub(crate) command: Command,
}

#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Run the daemon on this node
    ///
    /// You can also set options in the configuration file (`state-dir = "/var/lib/swarmnet"`) or
    /// the environment (SWARMNET_STATE_DIR). Flags override the environment, which overrides the
    /// file. Stopping the daemon does not affect containers or connections.
    #[command(after_help = "Example:\n  swarmnet daemon --engine unix:///var/run/docker.sock")]
    Daemon(Box<DaemonArgs>),
    /// Install or upgrade swarmnet over SSH and create a swarm
    ///
    /// Checks all hosts before making changes. Run it again to resume, to add a host, or to upgrade
    /// to newer release files. Upgrades proceed one node at a time and stop at the first unhealthy
    /// node.
    #[command(
        after_help = "Example:\n  swarmnet setup --managers 3 root@host1 root@host2 root@host3"
    )]
    Setup(SetupArgs),
    /// Choose whether swarmnet or the Docker Engine serves /var/run/docker.sock
    #[command(after_help = "Example:\n  swarmnet docker-socket take\n  \
                            swarmnet docker-socket release")]
    DockerSocket {
        #[command(subcommand)]
        action: DockerSocketAction,
    },
    /// Check that this machine meets the requirements, before or after installation
    ///
    /// Prints one line per check: ✓ passed, ! warning, ✗ failed. Warnings and failures include a
    /// fix. Makes no changes. Exits with 1 if a check fails.
    #[command(after_help = "Example:\n  swarmnet check-config")]
    CheckConfig(CheckConfigArgs),
    /// Show problems in the swarm and how to fix them
    ///
    /// Works on any node; only managers show details about services. ✗ is a fault, ! is a warning, and … is in
    /// progress. Exits with 1 if there is a fault or --wait times out.
    #[command(
        after_help = "Example:\n  swarmnet status\n  swarmnet status shop_web\n  swarmnet status --wait 60\n  swarmnet status --wait 300 shop\n  swarmnet status --since 12h"
    )]
    Status(StatusArgs),
    /// List jobs with their last result and next run (managers only)
    #[command(after_help = "Example:\n  swarmnet jobs")]
    Jobs(ListQuery),
    /// Show CPU, memory and limited bandwidth by service and node (managers only)
    #[command(
        after_help = "Example:\n  swarmnet stats\n  swarmnet stats db\n  swarmnet stats --nodes"
    )]
    Stats(StatsArgs),
    /// Deploy a Docker Compose project, or convert it to a stack file
    #[command(after_help = "Example:\n  swarmnet compose deploy --build")]
    Compose {
        #[command(subcommand)]
        action: ComposeAction,
    },
    /// Copy images to the nodes without a registry
    #[command(after_help = "Example:\n  swarmnet image push shop-web:7")]
    Image {
        #[command(subcommand)]
        action: ImageAction,
    },
    /// Trace connections, inspect tasks and capture packets
    #[command(after_help = "Example:\n  swarmnet debug lb\n  swarmnet debug drops -o json")]
    Debug(DebugArgs),
    /// Test connectivity between nodes
    #[command(after_help = "Example:\n  swarmnet connectivity test")]
    Connectivity(ConnectivityArgs),
    /// Forward a port to a service, or manage this node's published ports
    #[command(after_help = "Example:\n  swarmnet port take 80")]
    Port {
        #[command(subcommand)]
        action: PortAction,
    },
    /// Show connections across the swarm, with network policy verdicts
    ///
    /// Run it on a manager. Counters start when a node boots. Bytes are estimated from samples.
    #[command(
        after_help = "Example:\n  swarmnet flows --to shop_db\n  swarmnet flows --denied --follow"
    )]
    Flows(SwarmFlowsArgs),
    /// Block clients from this node's published ports and tasks
    #[command(after_help = "Example:\n  swarmnet ban add 203.0.113.7 --for 1h")]
    Ban {
        #[command(subcommand)]
        action: BanCommand,
    },
    /// List, change or suggest network policies (managers only)
    #[command(
        after_help = "Example:\n  swarmnet policy set apps isolate=stacks trusted=traefik\n  swarmnet policy suggest shop"
    )]
    Policy {
        #[command(subcommand)]
        action: PolicyAction,
    },
    /// List or change swarm settings (managers only)
    #[command(after_help = "Example:\n  swarmnet settings\n  swarmnet settings set rebalance true")]
    Settings(SettingsArgs),
    /// List, move, back up and restore local volumes (managers only)
    #[command(
        after_help = "Example:\n  swarmnet volume ls\n  swarmnet volume move shop_data node03"
    )]
    Volume {
        #[command(subcommand)]
        action: VolumeAction,
    },
    /// Back up the swarm to an encrypted file
    ///
    /// Run it on a manager. The backup contains services, networks, secrets, configs and the
    /// swarm's keys, but no volumes.
    #[command(
        after_help = "Example:\n  swarmnet backup --key-file /etc/swarmnet/backup.key /var/backups/swarm.backup"
    )]
    Backup(BackupArgs),
    /// Restore a swarm from a backup after losing all managers
    ///
    /// Run it on a node that is not in a swarm. It reads the backup key, or a key file, from
    /// standard input. Workers reconnect automatically, and their containers keep running.
    #[command(
        after_help = "Example:\n  swarmnet restore /var/backups/swarm.backup </etc/swarmnet/backup.key"
    )]
    Restore(RestoreArgs),
    /// Migrate a running Docker swarm, with its services, networks, secrets and configs
    ///
    /// Run it on every node, managers last. The migration starts when you confirm the plan on the
    /// last manager. Each container restarts once. Exits with 1 if something cannot be migrated or
    /// differs afterwards.
    #[command(
        after_help = "Example:\n  swarmnet migrate --check\n  swarmnet migrate\n  swarmnet migrate --back"
    )]
    Migrate(MigrateArgs),
    /// Print the version
    #[command(after_help = "Example:\n  swarmnet version")]
    Version,
    /// Print a shell completion script
    #[command(after_help = "Example:\n  swarmnet completion bash > \
                      /usr/share/bash-completion/completions/swarmnet")]
    Completion {
        /// Target shell
        shell: Shell,
    },
    /// Enable IPv4 forwarding for container traffic only, until the next reboot
    #[command(after_help = "Example:\n  swarmnet enable-forwarding")]
    EnableForwarding,
    /// Write the man pages of all commands, for packages
    #[command(hide = true, after_help = "Example:\n  swarmnet man-pages /usr/share/man/man1")]
    ManPages {
        /// Existing directory to write them to
        directory: PathBuf,
    },
    /// Handle network plugin requests while the daemon is down; started by the daemon
    #[command(
        hide = true,
        after_help = "Example:\n  swarmnet plugin-standby /var/lib/swarmnet \
                      /run/swarmnet/plugin-standby.sock /run/docker/plugins/swarmnet.sock"
    )]
    PluginStandby(PluginStandbyArgs),
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory;

    use super::*;

    fn all(command: &clap::Command) -> Vec<clap::Command> {
        let below = command.get_subcommands().flat_map(all);
        std::iter::once(command.clone()).chain(below).collect()
    }

    #[test]
    fn the_definition_is_consistent() {
        Cli::command().debug_assert();
    }

    #[test]
    fn every_command_explains_itself_with_an_example() {
        for mut command in all(&Cli::command()) {
            let help = command.render_long_help().to_string();
            assert!(help.contains("Example:\n  swarmnet"), "{}: {help}", command.get_name());
            assert!(command.get_about().is_some(), "{}", command.get_name());
        }
    }

    #[test]
    fn the_labs_command_line_is_understood() {
        let line = "swarmnet daemon --socket /run/swarmnet/docker.sock --engine \
                    unix:///run/docker.sock --state-dir /var/lib/swarmnet --plugin-socket \
                    /run/docker/plugins/swarmnet.sock --bpffs /sys/fs/bpf --attach-mode clsact";
        let cli = Cli::try_parse_from(line.split_whitespace()).unwrap();
        let Command::Daemon(args) = cli.command else { panic!("{cli:?}") };
        assert_eq!(args.attach_mode, Some(AttachMode::Clsact));
        assert_eq!(args.engine.as_deref(), Some("unix:///run/docker.sock"));
    }

    #[test]
    fn lists_may_be_repeated_and_sockets_may_be_urls() {
        let line = "swarmnet daemon --closed-ports 5432 22 --closed-ports 80 --attach-mode TCX";
        let cli = Cli::try_parse_from(line.split(' ')).unwrap();
        let Command::Daemon(args) = cli.command else { panic!("{cli:?}") };
        assert_eq!(args.closed_ports, ["5432", "22", "80"]);
        let cli = Cli::try_parse_from(["swarmnet", "status", "--socket", "unix:///a.sock"]);
        let Command::Status(args) = cli.unwrap().command else { panic!("another command") };
        assert_eq!(args.query.daemon.socket, std::path::Path::new("/a.sock"));
    }
}
