//! Command line arguments of `swarmnet daemon`.

use std::net::Ipv4Addr;
use std::path::PathBuf;

use clap::{ArgAction, Args, ValueEnum};
use swarmnet_agent::dataplane::kernel::loader::Attach;

use super::common::path;

/// Maker of the VXLAN packets to other nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Encapsulation {
    /// Use eBPF where possible: faster, but bypasses the firewall's output rules
    Auto,
    /// Always the kernel's VXLAN device: the firewall and IPsec see every outgoing packet
    Kernel,
}

/// Way of the clients of published ports.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Firewall {
    /// Use the input and forward rules, if the firewall has any
    Auto,
    /// Always use the firewall
    Always,
    /// Use only the forward rules, as Docker does
    Forward,
    /// Bypass the firewall
    Bypass,
}

/// How programs are put on devices.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum AttachMode {
    /// tcx if the kernel supports it, otherwise clsact
    Auto,
    /// tcx only
    Tcx,
    /// clsact, even if tcx is supported
    Clsact,
}

impl From<AttachMode> for Attach {
    fn from(mode: AttachMode) -> Self {
        match mode {
            AttachMode::Auto => Self::Auto,
            AttachMode::Tcx => Self::Tcx,
            AttachMode::Clsact => Self::Clsact,
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum LogFormat {
    Text,
    Json,
}

/// Options of the daemon. All are optional, so that file and defaults can complete them.
#[derive(Args, Clone, Debug, Default)]
pub(crate) struct DaemonArgs {
    /// Configuration file [default: /etc/swarmnet/swarmnet.toml, if it exists]
    #[arg(long, value_name = "FILE", env = "SWARMNET_CONFIG", value_parser = path)]
    pub(crate) config: Option<PathBuf>,
    /// Socket for the Docker CLI [default: /run/swarmnet/docker.sock]
    #[arg(long, value_name = "PATH", env = "SWARMNET_SOCKET")]
    pub(crate) socket: Option<String>,
    /// Socket of the Docker Engine [default: unix:///var/run/docker.sock]
    #[arg(long, value_name = "URL", env = "SWARMNET_ENGINE")]
    pub(crate) engine: Option<String>,
    /// Directory for certificates, the Raft log and journals [default: /var/lib/swarmnet]
    #[arg(long, value_name = "DIR", env = "SWARMNET_STATE_DIR")]
    pub(crate) state_dir: Option<String>,
    /// Network plugin socket [default: /run/docker/plugins/swarmnet.sock]
    #[arg(long, value_name = "PATH", env = "SWARMNET_PLUGIN_SOCKET")]
    pub(crate) plugin_socket: Option<String>,
    /// Mounted BPF file system [default: /sys/fs/bpf]
    #[arg(long, value_name = "DIR", env = "SWARMNET_BPFFS")]
    pub(crate) bpffs: Option<String>,
    /// How eBPF programs attach to interfaces [default: auto]
    #[arg(long, value_name = "MODE", env = "SWARMNET_ATTACH_MODE", ignore_case = true)]
    pub(crate) attach_mode: Option<AttachMode>,
    /// How VXLAN packets are encapsulated [default: auto]
    #[arg(long, value_name = "MODE", env = "SWARMNET_ENCAPSULATION", ignore_case = true)]
    pub(crate) encapsulation: Option<Encapsulation>,
    /// Whether the node's firewall filters published ports [default: auto]
    #[arg(long, value_name = "MODE", env = "SWARMNET_FIREWALL", ignore_case = true)]
    pub(crate) firewall: Option<Firewall>,
    /// UDP port of WireGuard, for encryption between nodes [default: 7946]
    #[arg(long, value_name = "PORT", env = "SWARMNET_ENCRYPTION_PORT")]
    pub(crate) encryption_port: Option<String>,
    /// Let new containers reach external IPv6 addresses; enables IPv6 forwarding [default: false]
    #[arg(long, value_name = "BOOL", env = "SWARMNET_IPV6_EGRESS", num_args = 0..=1, default_missing_value = "true")]
    pub(crate) ipv6_egress: Option<String>,
    /// Executable that assigns a floating address to this node through a cloud API [default: none]
    #[arg(long, value_name = "FILE", env = "SWARMNET_FLOATING_HOOK")]
    pub(crate) floating_hook: Option<String>,
    /// Local address that the cloud translates floating IPv4 addresses to [default: none]
    #[arg(long, value_name = "ADDRESS", env = "SWARMNET_FLOATING_ANCHOR")]
    pub(crate) floating_anchor: Option<String>,
    /// Remove images pulled by swarmnet once no service needs them [default: true]
    #[arg(long, value_name = "BOOL", env = "SWARMNET_IMAGE_CLEANUP")]
    pub(crate) image_cleanup: Option<String>,
    /// How long to keep unused images, unless disk space is low [default: 168h]
    #[arg(long, value_name = "DURATION", env = "SWARMNET_IMAGE_MAX_AGE")]
    pub(crate) image_max_age: Option<String>,
    /// Log filter, such as `info` or `warn,swarmnet_agent=debug` [default: info,openraft=off]
    #[arg(long, value_name = "FILTER", env = "SWARMNET_LOG")]
    pub(crate) log: Option<String>,
    /// Log format [default: text]
    #[arg(long, value_name = "FORMAT", env = "SWARMNET_LOG_FORMAT", ignore_case = true)]
    pub(crate) log_format: Option<LogFormat>,
    /// Published ports that this node does not serve, such as `5432,8000-8010/udp` [default: none]
    #[arg(long, value_name = "PORTS", env = "SWARMNET_CLOSED_PORTS", num_args = 1..)]
    pub(crate) closed_ports: Vec<String>,
    /// Clients allowed to reach this node's published ports, such as `10.0.0.0/8` [default: all]
    #[arg(long, value_name = "PREFIXES", env = "SWARMNET_ALLOWED_CLIENTS", num_args = 1..)]
    pub(crate) allowed_clients: Vec<String>,
    /// Address range for container egress on this node [default: a free range]
    #[arg(long, value_name = "PREFIX", env = "SWARMNET_GATEWAY_POOL")]
    pub(crate) gateway_pool: Option<String>,
    /// Capacity of the connection tables; applies after a reboot [default: based on memory]
    #[arg(long, value_name = "NUMBER", env = "SWARMNET_MAX_CONNECTIONS")]
    pub(crate) max_connections: Option<String>,
    /// Listen address for Prometheus metrics, such as `127.0.0.1:9324` [default: daemon socket only]
    #[arg(long, value_name = "ADDRESS", env = "SWARMNET_METRICS_ADDR")]
    pub(crate) metrics_addr: Option<String>,
    /// Listen address for the web UI, such as `10.0.0.1:8443` [default: daemon socket only]
    #[arg(long, value_name = "ADDRESS", env = "SWARMNET_UI_ADDR")]
    pub(crate) ui_addr: Option<String>,
    /// Who reaches the containers and volumes of other nodes through this manager: `auto` for all callers except those in containers, `true` for all, `false` for none, which also stops image push [default: auto]
    #[arg(long, value_name = "MODE", env = "SWARMNET_REMOTE_CONTAINERS")]
    pub(crate) remote_containers: Option<String>,
    /// Listen address for the Docker API with mutual TLS, such as `:2376` [default: none]
    #[arg(long, value_name = "ADDRESS", env = "SWARMNET_TLS_ADDR")]
    pub(crate) tls_addr: Option<String>,
    /// CA that signed the client certificates
    #[arg(long, value_name = "FILE", env = "SWARMNET_TLSCACERT")]
    pub(crate) tlscacert: Option<String>,
    /// TLS certificate for tls-addr
    #[arg(long, value_name = "FILE", env = "SWARMNET_TLSCERT")]
    pub(crate) tlscert: Option<String>,
    /// Private key for tlscert
    #[arg(long, value_name = "FILE", env = "SWARMNET_TLSKEY")]
    pub(crate) tlskey: Option<String>,
    /// Remove this node's data plane and exit; used to uninstall swarmnet
    #[arg(long)]
    pub(crate) cleanup: bool,
    /// Replace this node's advertise or data path address and exit; applies when the daemon restarts
    #[arg(long, value_names = ["OLD", "NEW"], num_args = 2, action = ArgAction::Set, conflicts_with = "cleanup")]
    pub(crate) replace_addr: Vec<Ipv4Addr>,
}

#[derive(Args, Clone, Debug)]
pub(crate) struct PluginStandbyArgs {
    /// Directory with the plugin's journal
    pub(crate) state_dir: PathBuf,
    /// Socket that the next daemon uses to stop this process
    pub(crate) control: PathBuf,
    /// Path of the plugin's socket
    pub(crate) plugin_socket: PathBuf,
    /// Respond immediately instead of waiting for the daemon to close standard input
    #[arg(long)]
    pub(crate) now: bool,
}
