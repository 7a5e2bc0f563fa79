//! Combines flags, environment, file and defaults into a checked configuration. Flags win over
//! `SWARMNET_*` variables, variables over the file, the file over the defaults.

pub(crate) mod firewall_mode;
mod retired;

use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::ValueEnum;
use ipnetwork::Ipv4Network;
use swarmnet_agent::dataplane::inputs::node_rules::{BadPort, NodeRules};
use swarmnet_agent::firewall::read::foreign::FirewallMode;
use swarmnet_engine_api::RemoteContainers;
use swarmnet_model::labels::value::{check_prefix_lengths, prefixes};
use swarmnet_model::spelling;
use toml::Spanned;

use crate::cli::options;
use crate::cli::{AttachMode, DaemonArgs, Encapsulation, Firewall, LogFormat};
use crate::encoding;
use crate::tcp::api::TcpApi;
use retired::RetiredOption;

const DEFAULT_FILE: &str = "/etc/swarmnet/swarmnet.toml";
const DEFAULT_SOCKET: &str = "/run/swarmnet/docker.sock";
const DEFAULT_ENGINE: &str = "unix:///var/run/docker.sock";
const DEFAULT_STATE_DIR: &str = "/var/lib/swarmnet";
const DEFAULT_PLUGIN_SOCKET: &str = "/run/docker/plugins/swarmnet.sock";
const DEFAULT_BPFFS: &str = "/sys/fs/bpf";
/// openraft is off because it logs every step, and an error for each message to an unreachable
/// manager; `manager::raft` logs the important events.
const DEFAULT_LOG: &str = "info,openraft=off";

/// Keys of the file: the flags without leading dashes.
const KEYS: [&str; 27] = [
    "socket",
    "engine",
    "state-dir",
    "plugin-socket",
    "bpffs",
    "attach-mode",
    "encapsulation",
    "firewall",
    "encryption-port",
    "ipv6-egress",
    "floating-hook",
    "floating-anchor",
    "image-cleanup",
    "image-max-age",
    "log",
    "log-format",
    "closed-ports",
    "allowed-clients",
    "gateway-pool",
    "max-connections",
    "metrics-addr",
    "ui-addr",
    "remote-containers",
    "tls-addr",
    "tlscacert",
    "tlscert",
    "tlskey",
];

/// Prefix lengths of a gateway pool: enough addresses for the tasks of a node, and for a pause
/// before an address is reused.
const POOL_PREFIXES: RangeInclusive<u8> = 12..=24;
/// Values of `max-connections`: from the smallest flow tables to about 3 GB of them.
const CONNECTIONS: RangeInclusive<u32> = 25_000..=4_000_000;
/// Private ranges of RFC 1918 and RFC 6598, which hide no server on the internet.
const PRIVATE: [&str; 4] = ["10.0.0.0/8", "172.16.0.0/12", "192.168.0.0/16", "100.64.0.0/10"];

/// Checked configuration of the daemon.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Config {
    pub(crate) socket: PathBuf,
    /// Usual path of the engine's socket; swarmnet may answer there instead.
    pub(crate) docker_socket: PathBuf,
    /// Path at which the engine itself answers while this daemon runs.
    pub(crate) engine: PathBuf,
    pub(crate) state_dir: PathBuf,
    pub(crate) plugin_socket: PathBuf,
    pub(crate) bpffs: PathBuf,
    pub(crate) attach_mode: AttachMode,
    pub(crate) log: String,
    pub(crate) log_format: LogFormat,
    pub(crate) node_rules: NodeRules,
    /// Value of the option, if it is given. `firewall_mode` has the mode that applies.
    pub(crate) firewall: Option<FirewallMode>,
    /// `None` to serve the API only on the socket.
    pub(crate) tcp_api: Option<TcpApi>,
    pub(crate) remote_containers: RemoteContainers,
    pub(crate) image_cleanup: bool,
    pub(crate) image_max_age: Duration,
    /// `None` to choose a free range.
    pub(crate) gateway_pool: Option<Ipv4Network>,
    /// `None` to serve metrics only on the API socket.
    pub(crate) metrics_addr: Option<SocketAddr>,
    /// `None` to serve the web UI only on the API socket.
    pub(crate) ui_addr: Option<SocketAddr>,
    pub(crate) retired_options: Vec<RetiredOption>,
    /// Refusal of a very short prefix in `allowed-clients`. The daemon starts nevertheless, because packages are
    /// upgraded unattended.
    pub(crate) short_prefix: Option<String>,
}

/// Reason why the options are invalid.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ConfigError {
    #[error("reading {path}")]
    Unreadable { path: PathBuf, source: io::Error },
    #[error("{path}, line {line}: {reason}")]
    Encoding { path: PathBuf, line: usize, reason: &'static str },
    #[error("{path} cannot be read: one option per line, such as log = \"info\"")]
    NotToml { path: PathBuf, source: Box<toml::de::Error> },
    #[error("{path}: unknown key `{key}`{suggestion}")]
    UnknownKey { path: PathBuf, key: String, suggestion: String },
    #[error("{path}: `{key}` must be a string, such as {key} = \"…\"")]
    NotText { path: PathBuf, key: String },
    #[error("{path}: `{key}` is set twice")]
    Twice { path: PathBuf, key: String },
    #[error("`{value}` is not a valid value for {key}: use one of {choices}")]
    NoChoice { key: &'static str, value: String, choices: String },
    #[error("closed-ports")]
    Ports(#[from] BadPort),
    #[error("allowed-clients: {0}")]
    Clients(String),
    #[error(
        "gateway-pool `{value}`: use a free private range of /12 to /24, such as 192.168.240.0/20"
    )]
    Pool { value: String },
    #[error("max-connections `{value}`: use a number from 25000 to 4000000")]
    Connections { value: String },
    #[error(
        "{key} `{value}`: use an address of this node with a port, such as 127.0.0.1:9324, or :9324 for all \
         its addresses"
    )]
    Address { key: &'static str, value: String },
    #[error("encryption-port `{value}`: use a free UDP port, such as 7946")]
    EncryptionPort { value: String },
    #[error("floating-anchor `{value}`: use an IPv4 address of this node, such as 10.19.0.5")]
    Anchor { value: String },
    #[error("image-max-age `{value}`: use a duration of at least a second, such as 7d or 30m")]
    ImageMaxAge { value: String },
    #[error(
        "tls-addr needs {key}: the API is served only with TLS, and only to clients with a certificate"
    )]
    NoTlsFile { key: &'static str },
    #[error("ipv6-egress: this kernel has no IPv6")]
    NoIpv6,
    #[error("{key} must be an absolute path, not `{value}`")]
    Relative { key: &'static str, value: String },
    #[error(
        "engine `{value}`: only a unix socket on this machine can be used, such as \
         unix:///var/run/docker.sock"
    )]
    NoUnixSocket { value: String },
    #[error(
        "{path} is set as both swarmnet's socket and the Docker Engine's: leave `socket` as it is; \
         `swarmnet docker-socket take` makes swarmnet listen on the engine's path"
    )]
    OwnSocket { path: PathBuf },
}

impl Config {
    /// Combines flags (with the environment, merged by clap), file and defaults.
    ///
    /// # Errors
    /// `ConfigError` names the key.
    pub(crate) fn load(args: &DaemonArgs) -> Result<Self, ConfigError> {
        let mut config = Self::merge(args, &read_file(args.config.as_deref())?)?;
        let retired = variable_names().filter_map(|name| RetiredOption::of_variable(&name));
        config.retired_options.extend(retired);
        Ok(config)
    }

    /// Works like [`Self::load`] without the file, for a file that cannot be used.
    ///
    /// # Errors
    /// `ConfigError` names the flag.
    pub(crate) fn without_file(args: &DaemonArgs) -> Result<Self, ConfigError> {
        Self::merge(args, &FileOptions::default())
    }

    fn merge(args: &DaemonArgs, file: &FileOptions) -> Result<Self, ConfigError> {
        let text = |flag: &Option<String>, key: &str, default: &str| {
            given(flag.as_ref(), key, file).unwrap_or_else(|| default.to_owned())
        };
        let socket = absolute("socket", &text(&args.socket, "socket", DEFAULT_SOCKET))?;
        let docker_socket = engine_socket(text(&args.engine, "engine", DEFAULT_ENGINE))?;
        let engine = engine_beside(&docker_socket);
        if [&docker_socket, &engine].into_iter().any(|other| is_same(&socket, other)) {
            return Err(ConfigError::OwnSocket { path: socket });
        }
        Ok(Self {
            socket,
            docker_socket,
            engine,
            state_dir: absolute(
                "state-dir",
                &text(&args.state_dir, "state-dir", DEFAULT_STATE_DIR),
            )?,
            plugin_socket: absolute(
                "plugin-socket",
                &text(&args.plugin_socket, "plugin-socket", DEFAULT_PLUGIN_SOCKET),
            )?,
            bpffs: absolute("bpffs", &text(&args.bpffs, "bpffs", DEFAULT_BPFFS))?,
            attach_mode: choice("attach-mode", args.attach_mode, file, AttachMode::Auto)?,
            log: options::log_filter(&text(&args.log, "log", DEFAULT_LOG)),
            log_format: choice("log-format", args.log_format, file, LogFormat::Text)?,
            node_rules: node_rules(args, file)?,
            firewall: firewall(args, file)?,
            tcp_api: tcp_api(args, file)?,
            remote_containers: remote_containers(args, file)?,
            image_cleanup: switch("image-cleanup", args.image_cleanup.as_ref(), file)?
                .unwrap_or(true),
            image_max_age: image_max_age(text(&args.image_max_age, "image-max-age", "168h"))?,
            gateway_pool: gateway_pool(args, file)?,
            metrics_addr: address("metrics-addr", args.metrics_addr.as_ref(), file)?,
            ui_addr: address("ui-addr", args.ui_addr.as_ref(), file)?,
            retired_options: file.retired.clone(),
            short_prefix: list(&args.allowed_clients, "allowed-clients", file)
                .and_then(|text| check_prefix_lengths(&text).err())
                .map(|reason| ConfigError::Clients(reason).to_string()),
        })
    }
}

/// Returns the option from the flag or the file; an empty value counts as not given.
fn given(flag: Option<&String>, key: &str, file: &FileOptions) -> Option<String> {
    let values = flag.cloned().into_iter().chain(file.get(key));
    values.map(|value| spelling::bare(&value).to_owned()).find(|value| !value.is_empty())
}

/// Returns a list from the flags or the file. An empty list counts as given, because it may override the file.
fn list(flags: &[String], key: &str, file: &FileOptions) -> Option<String> {
    match flags {
        [] => file.get(key),
        flags => Some(flags.join(",")),
    }
}

fn node_rules(args: &DaemonArgs, file: &FileOptions) -> Result<NodeRules, ConfigError> {
    let closed = list(&args.closed_ports, "closed-ports", file).unwrap_or_default();
    let allowed =
        list(&args.allowed_clients, "allowed-clients", file).map(|text| spelling::list(&text));
    let allowed = allowed.filter(|text| text != "all");
    let prefixes = allowed.map(|text| prefixes(&text).map_err(ConfigError::Clients)).transpose()?;
    let encapsulation = choice("encapsulation", args.encapsulation, file, Encapsulation::Auto)?;
    let port = given(args.encryption_port.as_ref(), "encryption-port", file).map(|value| {
        let port = value.trim_end_matches("/udp").parse().ok().filter(|port| *port != 0);
        port.ok_or(ConfigError::EncryptionPort { value })
    });
    let hook = given(args.floating_hook.as_ref(), "floating-hook", file).and_then(options::wanted);
    let anchor = given(args.floating_anchor.as_ref(), "floating-anchor", file);
    let anchor = anchor.and_then(options::wanted).map(|value| {
        let is_usable = |it: &Ipv4Addr| !it.is_unspecified() && !it.is_loopback();
        value.parse().ok().filter(is_usable).ok_or(ConfigError::Anchor { value })
    });
    Ok(NodeRules {
        floating_anchor: anchor.transpose()?,
        floating_hook: hook.map(|path| absolute("floating-hook", &path)).transpose()?,
        encryption_port: port.transpose()?,
        max_connections: max_connections(args, file)?,
        ipv6_egress: ipv6_egress(args, file)?,
        kernel_encapsulates: encapsulation == Encapsulation::Kernel,
        closed: NodeRules::read_ports(&closed)?,
        allow: prefixes.unwrap_or_default(),
        ..NodeRules::default()
    })
}

fn firewall(args: &DaemonArgs, file: &FileOptions) -> Result<Option<FirewallMode>, ConfigError> {
    let is_given = args.firewall.is_some() || given(None, "firewall", file).is_some();
    Ok(is_given.then_some(match choice("firewall", args.firewall, file, Firewall::Auto)? {
        Firewall::Auto => FirewallMode::Auto,
        Firewall::Always => FirewallMode::Always,
        Firewall::Forward => FirewallMode::Forward,
        Firewall::Bypass => FirewallMode::Bypass,
    }))
}

fn tcp_api(args: &DaemonArgs, file: &FileOptions) -> Result<Option<TcpApi>, ConfigError> {
    let Some(addr) = address("tls-addr", args.tls_addr.as_ref(), file)? else { return Ok(None) };
    let path = |key: &'static str, flag: &Option<String>| {
        absolute(key, &given(flag.as_ref(), key, file).ok_or(ConfigError::NoTlsFile { key })?)
    };
    Ok(Some(TcpApi {
        addr,
        authority: path("tlscacert", &args.tlscacert)?,
        certificate: path("tlscert", &args.tlscert)?,
        key: path("tlskey", &args.tlskey)?,
    }))
}

fn image_max_age(value: String) -> Result<Duration, ConfigError> {
    spelling::read_duration(&value)
        .filter(|age| age.as_secs() > 0)
        .ok_or(ConfigError::ImageMaxAge { value })
}

fn ipv6_egress(args: &DaemonArgs, file: &FileOptions) -> Result<bool, ConfigError> {
    match switch("ipv6-egress", args.ipv6_egress.as_ref(), file)? {
        Some(true) if !Path::new("/proc/sys/net/ipv6").exists() => Err(ConfigError::NoIpv6),
        is_on => Ok(is_on.unwrap_or(false)),
    }
}

fn remote_containers(
    args: &DaemonArgs,
    file: &FileOptions,
) -> Result<RemoteContainers, ConfigError> {
    let key = "remote-containers";
    let value = given(args.remote_containers.as_ref(), key, file);
    let Some(value) = value.filter(|value| !value.eq_ignore_ascii_case("auto")) else {
        return Ok(RemoteContainers::HostCallers);
    };
    match boolean(&value) {
        Some(true) => Ok(RemoteContainers::AllCallers),
        Some(false) => Ok(RemoteContainers::NoCallers),
        None => Err(ConfigError::NoChoice { key, value, choices: "auto, true, false".to_owned() }),
    }
}

fn switch(
    key: &'static str,
    flag: Option<&String>,
    file: &FileOptions,
) -> Result<Option<bool>, ConfigError> {
    let Some(value) = given(flag, key, file) else { return Ok(None) };
    match boolean(&value) {
        Some(is_on) => Ok(Some(is_on)),
        None => Err(ConfigError::NoChoice { key, value, choices: "true, false".to_owned() }),
    }
}

fn boolean(text: &str) -> Option<bool> {
    match text.to_lowercase().as_str() {
        "false" | "no" | "off" | "0" => Some(false),
        "true" | "yes" | "on" | "1" => Some(true),
        _ => None,
    }
}

fn gateway_pool(args: &DaemonArgs, file: &FileOptions) -> Result<Option<Ipv4Network>, ConfigError> {
    let value = given(args.gateway_pool.as_ref(), "gateway-pool", file).and_then(options::wanted);
    let Some(value) = value else { return Ok(None) };
    let pool = value.parse().ok().and_then(|pool: Ipv4Network| {
        let pool = Ipv4Network::new(pool.network(), pool.prefix()).ok()?;
        let is_private =
            PRIVATE.iter().any(|range| pool.is_subnet_of(range.parse().expect("a prefix")));
        (POOL_PREFIXES.contains(&pool.prefix()) && is_private).then_some(pool)
    });
    pool.map(Some).ok_or(ConfigError::Pool { value })
}

fn max_connections(args: &DaemonArgs, file: &FileOptions) -> Result<Option<u32>, ConfigError> {
    let read = |value: String| {
        let number = value.parse().ok().filter(|number| CONNECTIONS.contains(number));
        number.ok_or(ConfigError::Connections { value })
    };
    given(args.max_connections.as_ref(), "max-connections", file).map(read).transpose()
}

fn address(
    key: &'static str,
    flag: Option<&String>,
    file: &FileOptions,
) -> Result<Option<SocketAddr>, ConfigError> {
    let value = given(flag, key, file).and_then(options::wanted);
    let read = |value: String| options::listener(&value).ok_or(ConfigError::Address { key, value });
    value.map(read).transpose()
}

/// Options of the file.
#[derive(Debug, Default)]
struct FileOptions {
    /// Keys with their values.
    known: Vec<(String, String)>,
    retired: Vec<RetiredOption>,
}

impl FileOptions {
    fn parse(path: &Path, text: &str) -> Result<Self, ConfigError> {
        let mut known: Vec<(String, String)> = Vec::new();
        let mut retired = Vec::new();
        for (name, value) in table(path, text)? {
            if let Some(option) = RetiredOption::of_key(&name) {
                retired.push(option);
                continue;
            }
            let (path, key) = (path.to_owned(), options::key(&name));
            if !KEYS.contains(&key.as_str()) {
                let suggestion = suggestion(&key);
                return Err(ConfigError::UnknownKey { path, key: name, suggestion });
            }
            if known.iter().any(|(other, _)| *other == key) {
                return Err(ConfigError::Twice { path, key });
            }
            match options::text(&key, &value) {
                Some(text) => known.push((key, text)),
                None => return Err(ConfigError::NotText { path, key }),
            }
        }
        Ok(Self { known, retired })
    }

    fn get(&self, key: &str) -> Option<String> {
        self.known.iter().find(|(known, _)| known == key).map(|(_, text)| text.clone())
    }
}

/// Parses the file as TOML, with or without quotes around texts.
fn table(path: &Path, text: &str) -> Result<toml::Table, ConfigError> {
    let unreadable = |text: &str, offset: usize, reason| {
        let line = text[..offset].matches('\n').count() + 1;
        ConfigError::Encoding { path: path.to_owned(), line, reason }
    };
    if let Some(offset) = text.find('\0') {
        return Err(unreadable(text, offset, spelling::ZERO_BYTE));
    }
    let parse = |text: String| {
        let entries: BTreeMap<Spanned<String>, toml::Value> = toml::from_str(&text)?;
        Ok::<_, toml::de::Error>((entries, text))
    };
    let (entries, parsed_text) = parse(text.to_owned())
        .or_else(|error| parse(options::quoted(text)).map_err(|_| Box::new(error)))
        .map_err(|source| ConfigError::NotToml { path: path.to_owned(), source })?;
    let mut table = toml::Table::new();
    for (name, value) in entries {
        if value.to_string().contains(char::REPLACEMENT_CHARACTER) {
            return Err(unreadable(&parsed_text, name.span().start, spelling::INVALID_CHARACTER));
        }
        table.insert(name.into_inner(), value);
    }
    Ok(table)
}

/// Reads the file. A missing file is an error only if the user has named it.
fn read_file(named: Option<&Path>) -> Result<FileOptions, ConfigError> {
    let named = named.filter(|path| !path.as_os_str().is_empty());
    let path = named.unwrap_or(Path::new(DEFAULT_FILE));
    match fs::read(path) {
        Ok(bytes) => {
            let text = encoding::decode(&bytes).map_err(|damaged| ConfigError::Encoding {
                path: path.to_owned(),
                line: damaged.line,
                reason: encoding::DAMAGED_UTF_16,
            })?;
            FileOptions::parse(path, &text)
        }
        Err(error) if named.is_none() && error.kind() == io::ErrorKind::NotFound => {
            Ok(FileOptions::default())
        }
        Err(source) => Err(ConfigError::Unreadable { path: path.to_owned(), source }),
    }
}

fn absolute(key: &'static str, value: &str) -> Result<PathBuf, ConfigError> {
    options::path(value).ok_or_else(|| ConfigError::Relative { key, value: value.to_owned() })
}

/// True if both paths lead to the same place, such as below `/run` and `/var/run`.
fn is_same(a: &Path, b: &Path) -> bool {
    let directory = |path: &Path| path.parent().and_then(|parent| parent.canonicalize().ok());
    a == b
        || (a.file_name() == b.file_name()
            && directory(a).is_some_and(|at| Some(at) == directory(b)))
}

fn engine_socket(value: String) -> Result<PathBuf, ConfigError> {
    options::path(&value).ok_or(ConfigError::NoUnixSocket { value })
}

/// Returns the path at which the engine answers beside its usual socket: `docker-engine.sock` for
/// `docker.sock`, in the same directory.
pub(crate) fn engine_beside(usual: &Path) -> PathBuf {
    let stem = usual.file_stem().unwrap_or_default().to_string_lossy();
    let extension = usual.extension().map(|text| format!(".{}", text.to_string_lossy()));
    usual.with_file_name(format!("{stem}-engine{}", extension.unwrap_or_default()))
}

fn choice<T: ValueEnum>(
    key: &'static str,
    flag: Option<T>,
    file: &FileOptions,
    default: T,
) -> Result<T, ConfigError> {
    let (None, Some(text)) = (&flag, given(None, key, file)) else {
        return Ok(flag.unwrap_or(default));
    };
    T::from_str(&text, true).map_err(|_| ConfigError::NoChoice {
        key,
        value: text,
        choices: T::value_variants()
            .iter()
            .filter_map(ValueEnum::to_possible_value)
            .map(|value| value.get_name().to_owned())
            .collect::<Vec<_>>()
            .join(", "),
    })
}

/// Returns `, did you mean …` for a key close to a known key, else the list of keys.
fn suggestion(key: &str) -> String {
    match nearest(key) {
        Some(known) => format!(", did you mean `{known}`?"),
        None => format!(": known are {}", KEYS.join(", ")),
    }
}

fn nearest(key: &str) -> Option<&'static str> {
    let nearest = KEYS.into_iter().min_by_key(|known| distance(key, known));
    nearest.filter(|known| distance(key, known) <= 3)
}

/// Returns the names of this process's environment variables.
pub(crate) fn variable_names() -> impl Iterator<Item = String> {
    std::env::vars_os().filter_map(|(name, _)| name.into_string().ok())
}

/// Returns misspelt `SWARMNET_` variables with the options they resemble. Variables that resemble
/// no option are ignored: they may belong to other programs.
pub(crate) fn misspelt(names: impl Iterator<Item = String>) -> Vec<(String, &'static str)> {
    let of_ours = names.filter(|name| name.starts_with("SWARMNET_"));
    let known = |key: &str| KEYS.contains(&key) || key == "config";
    let alike = |name: String| {
        let key = options::key(&name);
        nearest(&key).filter(|_| !known(&key)).map(|option| (name, option))
    };
    of_ours.filter_map(alike).collect()
}

/// Returns the number of single-character edits between two texts (Levenshtein distance).
fn distance(a: &str, b: &str) -> usize {
    let mut row: Vec<usize> = (0..=b.chars().count()).collect();
    for (i, x) in a.chars().enumerate() {
        let mut diagonal = row[0];
        row[0] = i + 1;
        for (j, y) in b.chars().enumerate() {
            let replaced = diagonal + usize::from(x != y);
            diagonal = row[j + 1];
            row[j + 1] = replaced.min(row[j] + 1).min(diagonal + 1);
        }
    }
    row[row.len() - 1]
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    fn file(text: &str) -> Result<FileOptions, ConfigError> {
        FileOptions::parse(Path::new("/etc/s.toml"), text)
    }

    #[test]
    fn without_any_option_the_defaults_hold() {
        let config = Config::merge(&DaemonArgs::default(), &FileOptions::default()).unwrap();
        assert_eq!(config.socket, Path::new("/run/swarmnet/docker.sock"));
        assert_eq!(config.docker_socket, Path::new("/var/run/docker.sock"));
        assert_eq!(config.engine, Path::new("/var/run/docker-engine.sock"));
        assert_eq!(config.plugin_socket, Path::new("/run/docker/plugins/swarmnet.sock"));
        assert_eq!(config.attach_mode, AttachMode::Auto);
    }

    #[test]
    fn flags_win_over_the_file_and_the_file_over_defaults() {
        let file = file("engine = \"/a.sock\"\nstate-dir = \"/s\"\nattach-mode = \"clsact\"");
        let args = DaemonArgs { engine: Some("unix:///b.sock".into()), ..DaemonArgs::default() };
        let config = Config::merge(&args, &file.unwrap()).unwrap();
        assert_eq!(config.docker_socket, Path::new("/b.sock"));
        assert_eq!(config.state_dir, Path::new("/s"));
        assert_eq!(config.attach_mode, AttachMode::Clsact);
    }

    #[test]
    fn an_unknown_key_is_refused_with_a_suggestion() {
        let error = file("statedir = \"/s\"").unwrap_err().to_string();
        assert_eq!(error, "/etc/s.toml: unknown key `statedir`, did you mean `state-dir`?");
        let error = file("colour = \"red\"").unwrap_err().to_string();
        assert!(error.starts_with("/etc/s.toml: unknown key `colour`: known are socket, "));
    }

    #[test]
    fn the_packages_file_shows_every_key_with_a_value_that_is_accepted() {
        let text = include_str!("../../../packaging/swarmnet.toml");
        let shown = text.lines().filter_map(|line| line.strip_prefix('#'));
        let shown: Vec<_> = shown.filter(|line| line.starts_with(char::is_alphabetic)).collect();
        let keys = shown.iter().map(|line| line.split_once(" = ").unwrap().0);
        assert_eq!(keys.collect::<BTreeSet<_>>(), KEYS.into());
        let file = file(&shown.join("\n")).unwrap();
        Config::merge(&DaemonArgs::default(), &file).unwrap();
        assert_eq!(FileOptions::parse(Path::new("/"), text).unwrap().known, []);
    }

    #[test]
    fn options_are_understood_as_people_type_them() {
        let text = "Closed_Ports = [5432, \"22/TCP\"]\nallowed-clients = \"10.0.0.7 10.1.0.0/16\"\n\
                    SWARMNET_ENGINE = unix:/run/docker.sock\nlog = warning\nlog-format = JSON # short\n\
                    metrics-addr = :9324\nui-addr = off\ngateway-pool = \"10.9.0.1/20\"";
        let typed = Config::merge(&DaemonArgs::default(), &file(text).unwrap()).unwrap();
        let text = "closed-ports = \"5432,22/tcp\"\nallowed-clients = \"10.0.0.7,10.1.0.0/16\"\n\
                    engine = \"unix:///run/docker.sock\"\nlog = \"warn\"\nlog-format = \"json\"\n\
                    metrics-addr = \"0.0.0.0:9324\"\ngateway-pool = \"10.9.0.0/20\"";
        assert_eq!(typed, Config::merge(&DaemonArgs::default(), &file(text).unwrap()).unwrap());
        let empty = DaemonArgs { log: Some(String::new()), ..DaemonArgs::default() };
        assert_eq!(Config::merge(&empty, &file("log = \"warn\"").unwrap()).unwrap().log, "warn");
        let all = Config::merge(&empty, &file("allowed-clients = \"all\"").unwrap()).unwrap();
        assert_eq!(all.node_rules.allow, []);
    }

    #[test]
    fn a_short_prefix_is_reported_and_stops_no_daemon() {
        let file = file("allowed-clients = \"198.51.100.0/2\"").unwrap();
        let config = Config::merge(&DaemonArgs::default(), &file).unwrap();
        assert_eq!(config.node_rules.allow, prefixes("192.0.0.0/2").unwrap());
        assert!(config.short_prefix.unwrap().starts_with("allowed-clients: 198.51.100.0/2 means"));
    }

    #[test]
    fn a_retired_option_is_reported_and_has_no_effect() {
        for name in ["page-addr", "PAGE_ADDR"] {
            let file = file(&format!("{name} = :8443\nlog = warn")).unwrap();
            let config = Config::merge(&DaemonArgs::default(), &file).unwrap();
            assert_eq!((config.ui_addr, config.log.as_str()), (None, "warn"));
            let expected = RetiredOption { name: name.into(), replacement: "ui-addr".into() };
            assert_eq!(config.retired_options, [expected]);
        }
    }

    #[test]
    fn a_file_from_windows_is_read() {
        let utf16 = "\u{feff}log = \"warn\"\r\n".encode_utf16().flat_map(u16::to_le_bytes);
        for bytes in [utf16.collect(), b"# B\xfcro\r\nlog = warn\r\n".to_vec()] {
            let saved = tempfile::NamedTempFile::new().unwrap();
            fs::write(&saved, bytes).unwrap();
            assert_eq!(read_file(Some(saved.path())).unwrap().get("log").unwrap(), "warn");
        }
    }

    #[test]
    fn options_that_were_appended_to_a_comment_in_utf_16_are_refused() {
        let utf16 = "\u{feff}log = info\r\n# end".encode_utf16().flat_map(u16::to_le_bytes);
        for appended in ["\nclosed-ports = 22\n", "\r\nclosed-ports = 22\n"] {
            let saved = tempfile::NamedTempFile::new().unwrap();
            fs::write(&saved, Vec::from_iter(utf16.clone().chain(appended.bytes()))).unwrap();
            let error = read_file(Some(saved.path())).unwrap_err().to_string();
            assert!(error.ends_with(&format!("line 2: {}", encoding::DAMAGED_UTF_16)), "{error}");
        }
    }

    #[test]
    fn a_comment_in_windows_1252_changes_no_value() {
        for bytes in [
            b"# \xfc = \xe9\nstate-dir = \"/m\xc3\xbcller\" # caf\xe9\n".as_slice(),
            b"# \xfc = \xe9\nstate-dir = /m\xc3\xbcller # caf\xe9\n",
        ] {
            let options = file(&encoding::decode(bytes).unwrap()).unwrap();
            assert_eq!(options.get("state-dir").unwrap(), "/müller");
        }
    }

    #[test]
    fn an_unreadable_value_is_refused_with_its_line() {
        for (bytes, line, reason) in [
            (b"# \xfc\nstate-dir = \"/m\xfcller\"".as_slice(), 2, spelling::INVALID_CHARACTER),
            (b"log = a # b\r\n\r\nstate-dir = /m\xfcller\r\n", 3, spelling::INVALID_CHARACTER),
            (b"#\0\n\0l\0o\0g\0=\0a\0", 1, spelling::ZERO_BYTE),
        ] {
            let error = file(&encoding::decode(bytes).unwrap()).unwrap_err().to_string();
            assert_eq!(error, format!("/etc/s.toml, line {line}: {reason}"));
        }
    }

    #[test]
    fn ipv6_egress_is_a_switch() {
        let is_on = |text: &str| {
            let file = FileOptions::parse(Path::new("options"), text).unwrap();
            ipv6_egress(&DaemonArgs::default(), &file).ok()
        };
        let texts = ["", "ipv6-egress = true", "ipv6_egress = \"No\"", "ipv6-egress = \"nat\""];
        assert_eq!(texts.map(is_on), [Some(false), Some(true), Some(false), None]);
    }

    #[test]
    fn containers_reach_other_nodes_only_if_the_option_is_true() {
        for (text, expected) in [
            ("", Some(RemoteContainers::HostCallers)),
            ("remote-containers = \"Auto\"", Some(RemoteContainers::HostCallers)),
            ("remote-containers = true", Some(RemoteContainers::AllCallers)),
            ("remote-containers = \"off\"", Some(RemoteContainers::NoCallers)),
            ("remote-containers = \"some\"", None),
        ] {
            let value = remote_containers(&DaemonArgs::default(), &file(text).unwrap());
            assert_eq!(value.ok(), expected, "{text}");
        }
    }

    #[test]
    fn images_are_removed_unless_the_option_is_off() {
        for (text, expected) in [("", true), ("image-cleanup = false", false)] {
            let config = Config::merge(&DaemonArgs::default(), &file(text).unwrap()).unwrap();
            assert_eq!(config.image_cleanup, expected);
        }
    }

    #[test]
    fn the_kernel_encapsulates_only_on_request() {
        for (text, expected) in [("", false), ("encapsulation = \"kernel\"", true)] {
            let config = Config::merge(&DaemonArgs::default(), &file(text).unwrap()).unwrap();
            assert_eq!(config.node_rules.kernel_encapsulates, expected);
        }
    }

    #[test]
    fn the_encryption_port_is_a_udp_port() {
        let port = |text| Config::merge(&DaemonArgs::default(), &file(text).unwrap()).ok();
        let texts =
            ["", "encryption-port = 51820", "encryption-port = 0", "encryption-port = 70000"];
        let ports = texts.map(|text| port(text).map(|config| config.node_rules.encryption_port()));
        assert_eq!(ports, [Some(7946), Some(51_820), None, None]);
    }

    #[test]
    fn a_refusal_names_the_right_form_once() {
        for text in ["closed-ports = \"http\"", "allowed-clients = \"\"", "metrics-addr = 9324"] {
            let refused = Config::merge(&DaemonArgs::default(), &file(text).unwrap()).unwrap_err();
            let told = format!("{:#}", anyhow::Error::from(refused));
            assert_eq!(told.matches("such as").count(), 1, "{told}");
        }
    }

    #[test]
    fn wrong_values_are_named() {
        let merged = |args: DaemonArgs, text: &str| {
            Config::merge(&args, &file(text).unwrap()).unwrap_err().to_string()
        };
        let tcp = DaemonArgs { engine: Some("tcp://h:2375".into()), ..DaemonArgs::default() };
        assert!(merged(tcp, "").starts_with("engine `tcp://h:2375`: only a unix socket"));
        let relative = DaemonArgs { socket: Some("x.sock".into()), ..DaemonArgs::default() };
        assert_eq!(merged(relative, ""), "socket must be an absolute path, not `x.sock`");
        let own =
            DaemonArgs { socket: Some("/var/run/docker.sock".into()), ..DaemonArgs::default() };
        assert!(merged(own, "").contains("docker-socket take"));
        assert!(
            merged(DaemonArgs::default(), "max-connections = 9")
                .starts_with("max-connections `9`: use a")
        );
        for pool in ["10.9.0.0", "10.9.0.0/28", "8.8.0.0/20", "here"] {
            let error = merged(DaemonArgs::default(), &format!("gateway-pool = \"{pool}\""));
            assert!(error.starts_with(&format!("gateway-pool `{pool}`: use a free")), "{error}");
        }
        assert_eq!(
            merged(DaemonArgs::default(), "attach-mode = \"xdp\""),
            "`xdp` is not a valid value for attach-mode: use one of auto, tcx, clsact"
        );
        assert_eq!(
            file("socket = [\"/a\", \"/b\"]").unwrap_err().to_string(),
            "/etc/s.toml: `socket` must be a string, such as socket = \"…\""
        );
        let twice = file("state_dir = \"/s\"\nstate-dir = \"/t\"").unwrap_err().to_string();
        assert_eq!(twice, "/etc/s.toml: `state-dir` is set twice");
    }

    #[test]
    fn a_variable_that_looks_like_an_option_is_named() {
        let names = ["SWARMNET_CLOSED_PORT", "SWARMNET_LOG", "SWARMNET_CONFIG", "SWARMNET_VERSION"];
        let found = misspelt(names.into_iter().map(str::to_owned));
        assert_eq!(found, [("SWARMNET_CLOSED_PORT".to_owned(), "closed-ports")]);
    }

    #[test]
    fn distance_counts_edits() {
        assert_eq!(distance("socket", "socket"), 0);
        assert_eq!(distance("sokcet", "socket"), 2);
        assert_eq!(distance("", "log"), 3);
    }
}
