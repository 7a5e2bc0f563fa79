//! Command line arguments of swarmnet.

use std::net::IpAddr;
use std::path::PathBuf;

use clap::{Args, Parser, Subcommand, ValueEnum};
use clap_complete::Shell;
use swarmnet_model::NodePort;

pub(crate) use crate::daemon_args::{AttachMode, DaemonArgs, Encapsulation, LogFormat};
use crate::move_args::MoveArgs;
use crate::options;
use crate::settings_args::SettingsArgs;
use crate::socket_args::{DaemonSocket, path};

/// Docker Swarm mode with an eBPF data plane.
///
/// The daemon runs beside a Docker Engine. Clusters, nodes and services are managed with the docker
/// command line: over /var/run/docker.sock once swarmnet has taken it (`swarmnet docker-socket take`), or
/// over the daemon's own socket (`export DOCKER_HOST=unix:///run/swarmnet/docker.sock`).
#[derive(Debug, Parser)]
#[command(
    name = "swarmnet",
    version,
    subcommand_required = true,
    arg_required_else_help = true,
    after_help = "Example:\n  swarmnet daemon\n  \
                  docker -H unix:///run/swarmnet/docker.sock swarm init"
)]
pub(crate) struct Cli {
    #[command(subcommand)]
    pub(crate) command: Command,
}

#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Run the daemon of this node
    ///
    /// Options may also stand in the file (one per line, `state-dir = "/var/lib/swarmnet"`) or in
    /// the environment (SWARMNET_STATE_DIR). Flags win over the environment, the environment over
    /// the file, the file over the defaults. Stopping the daemon leaves containers and flows alone.
    #[command(after_help = "Example:\n  swarmnet daemon --engine unix:///var/run/docker.sock")]
    Daemon(Box<DaemonArgs>),
    /// Choose whether swarmnet or the Docker Engine answers at /var/run/docker.sock
    #[command(after_help = "Example:\n  swarmnet docker-socket take\n  \
                            swarmnet docker-socket release")]
    DockerSocket {
        #[command(subcommand)]
        action: DockerSocketAction,
    },
    /// Check whether this machine has what swarmnet needs, before or after its installation
    ///
    /// One line for each check: ✓ is good, ! is worth a look, ✗ must be mended. Each of the last two has a remedy.
    /// Nothing is changed. Exits with 1 if something must be mended.
    #[command(after_help = "Example:\n  swarmnet check-config")]
    CheckConfig(CheckConfigArgs),
    /// Show the problems of the swarm, each with a remedy
    ///
    /// Works on any server of the swarm. Every server looks at itself and at its ways to the others. The worst comes
    /// first: ✗ does not work, ! may soon not work. Exits with 1 if something does not work.
    #[command(after_help = "Example:\n  swarmnet status\n  swarmnet status --wait 60")]
    Status(StatusArgs),
    /// Look into this node's data plane; changes nothing
    #[command(after_help = "Example:\n  swarmnet debug lb\n  swarmnet debug drops -o json")]
    Debug(DebugArgs),
    /// Test how the nodes of the cluster reach each other
    #[command(after_help = "Example:\n  swarmnet connectivity test")]
    Connectivity(ConnectivityArgs),
    /// Choose whether a published port belongs to its service or to a program on this server
    #[command(after_help = "Example:\n  swarmnet port take 80")]
    Port {
        #[command(subcommand)]
        action: PortAction,
    },
    /// List or change the settings of the swarm, on a manager
    #[command(after_help = "Example:\n  swarmnet settings\n  swarmnet settings set rebalance true")]
    Settings(SettingsArgs),
    /// Write all objects of the swarm into one sealed file
    ///
    /// Services, networks, secrets, configs and the keys of the swarm, as they are at this moment. Run it on a
    /// manager. Volumes are not in it.
    #[command(after_help = "Example:\n  swarmnet backup /root/swarm.backup")]
    Backup(BackupArgs),
    /// Lead the swarm of a backup, when all its managers are lost
    ///
    /// Run it on a node that is in no swarm; it reads the key of the backup from standard input. Workers that
    /// still run find the new manager by themselves, and their containers run on.
    #[command(after_help = "Example:\n  swarmnet restore /root/swarm.backup")]
    Restore(RestoreArgs),
    /// Move a running Docker swarm to swarmnet, with its services, networks, secrets and configs
    ///
    /// Run it on every server, on the managers last. Nothing moves until the last manager has shown the plan and
    /// asked. Then each container stops and starts once. Exits with 1 if something cannot move, or differs afterwards.
    #[command(
        after_help = "Example:\n  swarmnet move --check\n  swarmnet move\n  swarmnet move --back"
    )]
    Move(MoveArgs),
    /// Print the version
    #[command(after_help = "Example:\n  swarmnet version")]
    Version,
    /// Print a completion script for a shell
    #[command(after_help = "Example:\n  swarmnet completion bash > \
                      /usr/share/bash-completion/completions/swarmnet")]
    Completion {
        /// Shell the script is for
        shell: Shell,
    },
    /// Let this server forward the IPv4 packets of containers, and no others, until its next boot
    #[command(after_help = "Example:\n  swarmnet enable-forwarding")]
    EnableForwarding,
    /// Write the man pages of all commands, for packages
    #[command(hide = true, after_help = "Example:\n  swarmnet man-pages /usr/share/man/man1")]
    ManPages {
        /// Existing directory to write them to
        directory: PathBuf,
    },
    /// Answer the engine's network plugin calls while no daemon runs; started by the daemon
    #[command(
        hide = true,
        after_help = "Example:\n  swarmnet plugin-standby /var/lib/swarmnet \
                      /run/swarmnet/plugin-standby.sock /run/docker/plugins/swarmnet.sock"
    )]
    PluginStandby(PluginStandbyArgs),
}

#[derive(Args, Clone, Debug)]
pub(crate) struct PluginStandbyArgs {
    /// Directory with the plugin's journal
    pub(crate) state_dir: PathBuf,
    /// Socket by which the next daemon ends this process
    pub(crate) control: PathBuf,
    /// Path of the plugin's socket
    pub(crate) plugin_socket: PathBuf,
    /// Answer at once, instead of after the end of the daemon at the other end of standard input
    #[arg(long)]
    pub(crate) now: bool,
}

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

#[derive(Args, Debug)]
pub(crate) struct CheckConfigArgs {
    /// The daemon's file with options [default: /etc/swarmnet/swarmnet.toml, if it exists]
    #[arg(long, value_name = "FILE", env = "SWARMNET_CONFIG", value_parser = path)]
    pub(crate) config: Option<PathBuf>,
}

#[derive(Args, Debug)]
pub(crate) struct ConnectivityArgs {
    #[command(subcommand)]
    pub(crate) action: ConnectivityAction,
}

#[derive(Debug, Subcommand)]
pub(crate) enum ConnectivityAction {
    /// Send frames of full size between every pair of nodes
    ///
    /// Run it on a manager. Every node sends VXLAN frames to every other one, as it sends those of
    /// tasks, and tells what came back: the round trip, lost frames, and the largest packet that the
    /// underlay carries in one piece. No container is started and nothing is changed. Exits with 1
    /// if a node is missing or a way does not carry full frames; each problem comes with the hop and
    /// a remedy.
    #[command(after_help = "Example:\n  swarmnet connectivity test\n  \
                            swarmnet connectivity test -o json")]
    Test(DaemonQuery),
}

#[derive(Args, Debug)]
pub(crate) struct StatusArgs {
    #[command(flatten)]
    pub(crate) query: DaemonQuery,
    /// Wait so long at most until everything works
    // Shown after `--output`, before `--socket`.
    #[arg(long, value_name = "SECONDS", value_parser = options::seconds, display_order = 0)]
    pub(crate) wait: Option<u64>,
}

#[derive(Debug, Subcommand)]
pub(crate) enum PortAction {
    /// Give a port to its service that this server keeps for a program
    ///
    /// A program that listens on a port keeps it when a service publishes the same one, also while the program or the
    /// server restarts. End the program for good, then run this: the port answers for the service at once.
    #[command(after_help = "Example:\n  swarmnet port take 80\n  swarmnet port take 53/udp")]
    Take {
        /// Port, such as 80 or 53/udp
        port: NodePort,
        #[command(flatten)]
        daemon: DaemonSocket,
    },
}

#[derive(Args, Debug)]
pub(crate) struct BackupArgs {
    /// File to write; an older one is replaced
    pub(crate) file: PathBuf,
    #[command(flatten)]
    pub(crate) daemon: DaemonSocket,
}

#[derive(Args, Debug)]
pub(crate) struct RestoreArgs {
    /// File that `swarmnet backup` wrote
    pub(crate) file: PathBuf,
    /// Address or interface by which other nodes reach this one [default: its only address]
    #[arg(long, value_name = "ADDR")]
    pub(crate) advertise_addr: Option<String>,
    #[command(flatten)]
    pub(crate) daemon: DaemonSocket,
}

#[derive(Args, Debug)]
pub(crate) struct DebugArgs {
    #[command(subcommand)]
    pub(crate) view: DebugView,
}

#[derive(Debug, Subcommand)]
pub(crate) enum DebugView {
    /// VIPs and published ports with their backends
    #[command(after_help = "Example:\n  swarmnet debug lb")]
    Lb(ViewArgs),
    /// Networks, endpoints and peers
    #[command(after_help = "Example:\n  swarmnet debug overlay -o json")]
    Overlay(ViewArgs),
    /// Published ports with their services, addresses and permitted clients
    #[command(after_help = "Example:\n  swarmnet debug ingress")]
    Ingress(ViewArgs),
    /// Dropped packets by reason, with cause and fix
    #[command(after_help = "Example:\n  swarmnet debug drops")]
    Drops(ViewArgs),
    /// Differences between the managers' plan and this server's kernel and containers
    ///
    /// What is being changed at the moment does not count. Exits with 1 if there is a difference.
    #[command(after_help = "Example:\n  swarmnet debug verify")]
    Verify(DaemonQuery),
    /// Path of a connection from server to server, and the point where it fails
    ///
    /// FROM is a container of a service (`web.1`), a service, a server, an address, or `outside`. Nothing is sent.
    /// Exits with 1 if the connection would not be made.
    #[command(
        after_help = "Example:\n  swarmnet debug trace web db:5432\n  swarmnet debug trace outside node01:30000"
    )]
    Trace(TraceArgs),
    /// Addresses of a DNS name for a container, and the name servers for all other names
    #[command(after_help = "Example:\n  swarmnet debug dns db --from web.1")]
    Dns(DnsArgs),
    /// IPv6 visitor behind an alias such as 250.1.2.3, or the alias of an IPv6 address
    #[command(after_help = "Example:\n  swarmnet debug client 250.1.2.3")]
    Client(ClientArgs),
    /// Traffic of the containers on this server, with dropped packets
    #[command(after_help = "Example:\n  swarmnet debug flows --follow")]
    Flows(FlowsArgs),
    /// History of a task: time of each state, and the servers that refuse the task
    #[command(after_help = "Example:\n  swarmnet debug task web.1")]
    Task(TaskArgs),
    /// Raft state of the managers: leader, term and log entries
    #[command(after_help = "Example:\n  swarmnet debug raft")]
    Raft(DaemonQuery),
    /// All of the above from all servers, in one file for somebody who helps
    ///
    /// It has names, addresses, labels, errors and counters; no environment, no secrets, no logs.
    #[command(after_help = "Example:\n  swarmnet debug bundle bundle.json")]
    Bundle(BundleArgs),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Output {
    Table,
    Json,
}

#[derive(Args, Debug)]
pub(crate) struct TraceArgs {
    /// Source of the connection
    pub(crate) from: String,
    /// Target of the connection: name or address, with a port unless a port is published
    #[arg(value_name = "TO[:PORT]")]
    pub(crate) to: String,
    /// Also open the connection, and show where packets are dropped
    #[arg(long)]
    pub(crate) live: bool,
    #[command(flatten)]
    pub(crate) query: DaemonQuery,
}

#[derive(Args, Debug)]
pub(crate) struct DnsArgs {
    /// DNS name to look up
    pub(crate) name: String,
    /// Container that sends the query, such as `web.1`, or a service
    #[arg(long, value_name = "TASK")]
    pub(crate) from: String,
    #[command(flatten)]
    pub(crate) query: DaemonQuery,
}

#[derive(Args, Debug)]
pub(crate) struct ClientArgs {
    /// Address from the log of an app, or IPv6 address of a visitor
    pub(crate) address: IpAddr,
    #[command(flatten)]
    pub(crate) query: DaemonQuery,
}

#[derive(Args, Debug)]
pub(crate) struct TaskArgs {
    /// Name such as `web.1`, or id
    pub(crate) task: String,
    #[command(flatten)]
    pub(crate) query: DaemonQuery,
}

#[derive(Args, Debug)]
pub(crate) struct BundleArgs {
    /// File to write; an existing file is replaced
    pub(crate) file: PathBuf,
    #[command(flatten)]
    pub(crate) daemon: DaemonSocket,
}

#[derive(Args, Debug)]
pub(crate) struct FlowsArgs {
    /// Show new traffic every two seconds
    #[arg(short, long)]
    pub(crate) follow: bool,
    #[command(flatten)]
    pub(crate) view: ViewArgs,
}

/// Arguments of commands that print an answer of the daemon.
#[derive(Args, Debug)]
pub(crate) struct DaemonQuery {
    /// Form of the output
    #[arg(short, long, value_name = "FORMAT", default_value = "table", ignore_case = true)]
    pub(crate) output: Output,
    #[command(flatten)]
    pub(crate) daemon: DaemonSocket,
}

#[derive(Args, Debug)]
pub(crate) struct ViewArgs {
    /// Form of the output
    #[arg(short, long, value_name = "FORMAT", default_value = "table", ignore_case = true)]
    pub(crate) output: Output,
    /// Directory of the daemon's state
    #[arg(
        long,
        value_name = "DIR",
        env = "SWARMNET_STATE_DIR",
        default_value = "/var/lib/swarmnet",
        value_parser = path
    )]
    pub(crate) state_dir: PathBuf,
    /// Mounted BPF file system
    #[arg(
        long,
        value_name = "DIR",
        env = "SWARMNET_BPFFS",
        default_value = "/sys/fs/bpf",
        value_parser = path
    )]
    pub(crate) bpffs: PathBuf,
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
