//! Command line arguments of `swarmnet daemon`.

use std::path::PathBuf;

use clap::{Args, ValueEnum};

use super::common::path;

/// Maker of the VXLAN packets to other nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Encapsulation {
    /// eBPF where possible: faster, and past the firewall's output rules
    Auto,
    /// Always the kernel's VXLAN device: the firewall and IPsec see every outgoing packet
    Kernel,
}

/// Way of the clients of published ports.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Firewall {
    /// Through the firewall if the node has rules that may concern them
    Auto,
    /// Always through the firewall
    Always,
    /// Past the firewall
    Bypass,
}

/// How programs are put on devices.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum AttachMode {
    /// tcx where the kernel has it, else clsact
    Auto,
    /// tcx only
    Tcx,
    /// clsact even where tcx exists
    Clsact,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum LogFormat {
    Text,
    Json,
}

/// Options of the daemon. All are optional, so that file and defaults can complete them.
#[derive(Args, Clone, Debug, Default)]
pub(crate) struct DaemonArgs {
    /// File with options [default: /etc/swarmnet/swarmnet.toml, if it exists]
    #[arg(long, value_name = "FILE", env = "SWARMNET_CONFIG", value_parser = path)]
    pub(crate) config: Option<PathBuf>,
    /// Socket the docker command line talks to [default: /run/swarmnet/docker.sock]
    #[arg(long, value_name = "PATH", env = "SWARMNET_SOCKET")]
    pub(crate) socket: Option<String>,
    /// Socket of the Docker Engine [default: unix:///var/run/docker.sock]
    #[arg(long, value_name = "URL", env = "SWARMNET_ENGINE")]
    pub(crate) engine: Option<String>,
    /// Directory of certificates, Raft log and journals [default: /var/lib/swarmnet]
    #[arg(long, value_name = "DIR", env = "SWARMNET_STATE_DIR")]
    pub(crate) state_dir: Option<String>,
    /// Socket the engine's network plugin calls come in [default: /run/docker/plugins/swarmnet.sock]
    #[arg(long, value_name = "PATH", env = "SWARMNET_PLUGIN_SOCKET")]
    pub(crate) plugin_socket: Option<String>,
    /// Mounted BPF file system [default: /sys/fs/bpf]
    #[arg(long, value_name = "DIR", env = "SWARMNET_BPFFS")]
    pub(crate) bpffs: Option<String>,
    /// How programs are put on devices [default: auto]
    #[arg(long, value_name = "MODE", env = "SWARMNET_ATTACH_MODE", ignore_case = true)]
    pub(crate) attach_mode: Option<AttachMode>,
    /// Maker of the VXLAN packets to other nodes [default: auto]
    #[arg(long, value_name = "MODE", env = "SWARMNET_ENCAPSULATION", ignore_case = true)]
    pub(crate) encapsulation: Option<Encapsulation>,
    /// Whether the node's firewall filters published ports [default: auto; bypass on an upgraded node]
    #[arg(long, value_name = "MODE", env = "SWARMNET_FIREWALL", ignore_case = true)]
    pub(crate) firewall: Option<Firewall>,
    /// UDP port at which other nodes reach this one on encrypted networks [default: 7946]
    #[arg(long, value_name = "PORT", env = "SWARMNET_ENCRYPTION_PORT")]
    pub(crate) encryption_port: Option<String>,
    /// Whether new containers reach IPv6 addresses outside; the node then forwards IPv6 [default: false]
    #[arg(long, value_name = "BOOL", env = "SWARMNET_IPV6_EGRESS", num_args = 0..=1, default_missing_value = "true")]
    pub(crate) ipv6_egress: Option<String>,
    /// Program that moves a floating address to this node by the API of a cloud [default: none]
    #[arg(long, value_name = "FILE", env = "SWARMNET_FLOATING_HOOK")]
    pub(crate) floating_hook: Option<String>,
    /// Address of this node into which the cloud translates floating IPv4 addresses [default: none]
    #[arg(long, value_name = "ADDRESS", env = "SWARMNET_FLOATING_ANCHOR")]
    pub(crate) floating_anchor: Option<String>,
    /// Whether images that swarmnet has pulled are removed when no service needs them [default: true]
    #[arg(long, value_name = "BOOL", env = "SWARMNET_IMAGE_CLEANUP")]
    pub(crate) image_cleanup: Option<String>,
    /// Time for which an unused image stays while the disk has room [default: 168h]
    #[arg(long, value_name = "DURATION", env = "SWARMNET_IMAGE_MAX_AGE")]
    pub(crate) image_max_age: Option<String>,
    /// Log filter, such as `info` or `warn,swarmnet_agent=debug` [default: info,openraft=off]
    #[arg(long, value_name = "FILTER", env = "SWARMNET_LOG")]
    pub(crate) log: Option<String>,
    /// Form of log lines [default: text]
    #[arg(long, value_name = "FORMAT", env = "SWARMNET_LOG_FORMAT", ignore_case = true)]
    pub(crate) log_format: Option<LogFormat>,
    /// Published ports that this node does not serve, such as `5432,8000-8010/udp` [default: none]
    #[arg(long, value_name = "PORTS", env = "SWARMNET_CLOSED_PORTS", num_args = 1..)]
    pub(crate) closed_ports: Vec<String>,
    /// Clients that may reach published ports of this node, such as `10.0.0.0/8` [default: all]
    #[arg(long, value_name = "PREFIXES", env = "SWARMNET_ALLOWED_CLIENTS", num_args = 1..)]
    pub(crate) allowed_clients: Vec<String>,
    /// Addresses that containers of this node have for egress [default: a free range]
    #[arg(long, value_name = "PREFIX", env = "SWARMNET_GATEWAY_POOL")]
    pub(crate) gateway_pool: Option<String>,
    /// Open connections for which the tables have room, from the next boot on [default: by the memory]
    #[arg(long, value_name = "NUMBER", env = "SWARMNET_MAX_CONNECTIONS")]
    pub(crate) max_connections: Option<String>,
    /// Where Prometheus gets metrics, such as `127.0.0.1:9324` [default: only on the daemon's own socket]
    #[arg(long, value_name = "ADDRESS", env = "SWARMNET_METRICS_ADDR")]
    pub(crate) metrics_addr: Option<String>,
    /// Where browsers get the web UI, such as `10.0.0.1:8443` [default: only on the daemon's own socket]
    #[arg(long, value_name = "ADDRESS", env = "SWARMNET_PAGE_ADDR")]
    pub(crate) page_addr: Option<String>,
    /// Whether exec, cp, logs, inspect, captures and port forwarding on this manager reach tasks of other nodes [default: true]
    #[arg(long, value_name = "BOOL", env = "SWARMNET_REMOTE_CONTAINERS")]
    pub(crate) remote_containers: Option<String>,
    /// Where docker clients with a certificate reach the swarm by TCP, such as `:2376` [default: nowhere]
    #[arg(long, value_name = "ADDRESS", env = "SWARMNET_TLS_ADDR")]
    pub(crate) tls_addr: Option<String>,
    /// Authority that has signed the clients' certificates
    #[arg(long, value_name = "FILE", env = "SWARMNET_TLSCACERT")]
    pub(crate) tlscacert: Option<String>,
    /// Certificate of this node for tls-addr
    #[arg(long, value_name = "FILE", env = "SWARMNET_TLSCERT")]
    pub(crate) tlscert: Option<String>,
    /// Key of this certificate
    #[arg(long, value_name = "FILE", env = "SWARMNET_TLSKEY")]
    pub(crate) tlskey: Option<String>,
    /// Take down this node's data plane and exit: for removing swarmnet from a machine
    #[arg(long)]
    pub(crate) cleanup: bool,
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
