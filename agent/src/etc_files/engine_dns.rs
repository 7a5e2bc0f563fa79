//! DNS settings of the Docker Engine, which count for each container without settings of its own:
//! `dns`, `dns-search` and `dns-opts` in `daemon.json`, or the same options of `dockerd`.
//!
//! The engine's API does not show them, so command line and file are read. The same holds for `hosts`,
//! `host-gateway-ip` and `log-opts`.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::Read as _;
use std::path::PathBuf;

use nix::ifaddrs::getifaddrs;
use serde::Deserialize;
use swarmnet_ebpf::abi::NEXT_HOP;
use swarmnet_model::task::container::DnsConfig;

/// File with the process id of the engine.
const PID_FILE: &str = "/run/docker.pid";
/// The engine's configuration file, unless `--config-file` names another.
const CONFIG_FILE: &str = "/etc/docker/daemon.json";
/// Most bytes that are read of a file.
const FILE_MAX: u64 = 1 << 20;

/// Reads the DNS settings of an engine.
#[derive(Clone, Debug)]
pub struct EngineDns {
    pub(crate) pid_file: PathBuf,
    pub(crate) config_file: PathBuf,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "kebab-case")]
struct DaemonJson {
    dns: Option<Vec<String>>,
    dns_search: Option<Vec<String>>,
    dns_opts: Option<Vec<String>>,
    hosts: Option<Vec<String>>,
    host_gateway_ip: Option<String>,
    host_gateway_ips: Option<Vec<String>>,
    bridge: Option<String>,
    log_driver: Option<String>,
    log_opts: Option<BTreeMap<String, String>>,
}

impl Default for EngineDns {
    fn default() -> Self {
        Self { pid_file: PID_FILE.into(), config_file: CONFIG_FILE.into() }
    }
}

impl EngineDns {
    /// Returns the settings; empty where there are none.
    pub fn read(&self) -> DnsConfig {
        self.settings(&self.command_line())
    }

    /// Returns the addresses at which the engine serves its API, which stand in the same places.
    pub fn hosts(&self) -> Vec<String> {
        let command_line = self.command_line();
        let words: Vec<&str> = command_line.split('\0').collect();
        [
            values(&words, "-H"),
            values(&words, "--host"),
            self.file(&words).hosts.unwrap_or_default(),
        ]
        .concat()
    }

    /// Returns the addresses for which `host-gateway` stands: those of the engine's option, else that of its
    /// bridge, else the default gateway of tasks.
    pub fn host_gateway(&self) -> Vec<String> {
        let command_line = self.command_line();
        let words: Vec<&str> = command_line.split('\0').collect();
        let DaemonJson { host_gateway_ip, host_gateway_ips, bridge, .. } = self.file(&words);
        let mut given = values(&words, "--host-gateway-ip");
        given.extend(
            host_gateway_ips
                .into_iter()
                .flatten()
                .chain(host_gateway_ip)
                .filter(|it| !it.is_empty()),
        );
        if !given.is_empty() {
            return given;
        }
        let bridge = [values(&words, "--bridge"), values(&words, "-b")].concat().pop().or(bridge);
        let bridge = bridge.as_deref().filter(|name| !name.is_empty()).unwrap_or("docker0");
        let mut of_bridge =
            getifaddrs().into_iter().flatten().filter(|it| it.interface_name == bridge);
        let address = of_bridge.find_map(|it| Some(it.address?.as_sockaddr_in()?.ip()));
        vec![address.unwrap_or(NEXT_HOP).to_string()]
    }

    /// True if the engine's process is found, and has neither a log driver nor log options.
    pub(crate) fn has_default_logging(&self, command_line: &str) -> bool {
        let words: Vec<&str> = command_line.split('\0').collect();
        let file = self.file(&words);
        !command_line.is_empty()
            && values(&words, "--log-driver").is_empty()
            && values(&words, "--log-opt").is_empty()
            && file.log_driver.is_none()
            && file.log_opts.is_none_or(|options| options.is_empty())
    }

    fn file(&self, words: &[&str]) -> DaemonJson {
        let config_file = values(words, "--config-file").pop().map(PathBuf::from);
        let text = read(config_file.as_ref().unwrap_or(&self.config_file)).unwrap_or_default();
        // The engine accepts a byte order mark.
        serde_json::from_str(text.trim_start_matches('\u{feff}')).unwrap_or_default()
    }

    /// Returns the command line of the engine's process; empty if there is none.
    pub(crate) fn command_line(&self) -> String {
        let pid = read(&self.pid_file).and_then(|text| text.trim().parse::<u32>().ok());
        // Without a number, the path would be that of the kernel's command line.
        pid.and_then(|pid| read(&format!("/proc/{pid}/cmdline").into())).unwrap_or_default()
    }

    /// Returns the settings of an engine with this command line, whose words end with zero bytes.
    pub(crate) fn settings(&self, command_line: &str) -> DnsConfig {
        let words: Vec<&str> = command_line.trim_end_matches('\0').split('\0').collect();
        let file = self.file(&words);
        let setting = |option: &str, of_file: Option<Vec<String>>| {
            let given = values(&words, option);
            if given.is_empty() { of_file.unwrap_or_default() } else { given }
        };
        DnsConfig {
            nameservers: setting("--dns", file.dns),
            search: setting("--dns-search", file.dns_search),
            options: setting("--dns-opt", file.dns_opts),
        }
    }
}

/// Returns the values of an option, written `--option value` or `--option=value`.
fn values(words: &[&str], option: &str) -> Vec<String> {
    let mut found = Vec::new();
    let mut words = words.iter();
    while let Some(word) = words.next() {
        match word.strip_prefix(option) {
            Some("") => found.extend(words.next().map(|value| (*value).to_owned())),
            Some(rest) => found.extend(rest.strip_prefix('=').map(str::to_owned)),
            None => {}
        }
    }
    found
}

fn read(path: &PathBuf) -> Option<String> {
    let mut text = String::new();
    File::open(path).ok()?.take(FILE_MAX).read_to_string(&mut text).ok()?;
    Some(text)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn options_of_the_engine_and_its_file_are_read() {
        let folder = tempfile::tempdir().unwrap();
        let config_file = folder.path().join("daemon.json");
        let of_engine = EngineDns { pid_file: "/nowhere".into(), config_file: config_file.clone() };
        assert_eq!(of_engine.read(), DnsConfig::default(), "no engine and no file");
        let text = r#"{"dns": ["192.0.2.1"], "dns-search": ["corp.test"], "debug": true}"#;
        std::fs::write(&config_file, text).unwrap();
        let strings = |words: &[&str]| words.iter().map(|word| (*word).to_owned()).collect();
        let settings = DnsConfig {
            nameservers: strings(&["192.0.2.1"]),
            search: strings(&["corp.test"]),
            options: Vec::new(),
        };
        assert_eq!(of_engine.read(), settings);
        let words = ["dockerd", "--dns", "192.0.2.2", "--dns=192.0.2.3", "--dns-opt=rotate"];
        let settings = DnsConfig {
            nameservers: strings(&["192.0.2.2", "192.0.2.3"]),
            options: strings(&["rotate"]),
            ..settings
        };
        assert_eq!(of_engine.settings(&words.join("\0")), settings);
        let elsewhere = of_engine.settings("dockerd\0--config-file\0/nowhere/daemon.json");
        assert_eq!(elsewhere, DnsConfig::default());
    }

    #[test]
    fn the_host_gateway_is_the_option_or_the_address_of_the_bridge() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let of_engine = EngineDns { pid_file: "/nowhere".into(), config_file: file.path().into() };
        for (text, address) in [
            (r#"{"host-gateway-ip": "192.0.2.1"}"#, "192.0.2.1"),
            (r#"{"host-gateway-ips": ["192.0.2.2"]}"#, "192.0.2.2"),
            (r#"{"bridge": "lo"}"#, "127.0.0.1"),
            (r#"{"bridge": "none"}"#, "169.254.1.1"),
        ] {
            std::fs::write(&file, text).unwrap();
            assert_eq!(of_engine.host_gateway(), [address]);
        }
    }

    #[test]
    fn any_log_setting_of_the_engine_is_noticed() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let of_engine = EngineDns { pid_file: "/nowhere".into(), config_file: file.path().into() };
        for (command_line, text, is_default) in [
            ("dockerd\0--log-level=warn", r#"{"log-opts": {}}"#, true),
            ("dockerd", "", true),
            ("", "{}", false),
            ("dockerd\0--log-opt\0max-size=1g", "{}", false),
            ("dockerd\0--log-driver=json-file", "{}", false),
            ("dockerd", r#"{"log-driver": "json-file"}"#, false),
            ("dockerd", "\u{feff}{\"log-opts\": {\"max-file\": \"2\"}}", false),
        ] {
            std::fs::write(&file, text).unwrap();
            assert_eq!(of_engine.has_default_logging(command_line), is_default, "{text}");
        }
    }

    #[test]
    fn a_list_that_is_null_leaves_the_others() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let text = r#"{"dns": ["192.0.2.1"], "dns-opts": null, "hosts": null}"#;
        std::fs::write(&file, text).unwrap();
        let of_engine = EngineDns { pid_file: "/nowhere".into(), config_file: file.path().into() };
        assert_eq!(of_engine.read().nameservers, ["192.0.2.1"]);
    }
}
