//! Pure: the container part of a task spec.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::secrets::file_object::FileReference;

/// Container of a task. Empty vectors and `None` leave the choice to the image.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ContainerSpec {
    pub image: String,
    pub labels: BTreeMap<String, String>,
    /// Replaces the image's entry point.
    pub command: Vec<String>,
    /// Arguments of the entry point.
    pub args: Vec<String>,
    pub hostname: Option<String>,
    /// Environment variables, `K=V`.
    pub env: Vec<String>,
    pub dir: Option<String>,
    pub user: Option<String>,
    pub groups: Vec<String>,
    pub init: Option<bool>,
    pub tty: bool,
    pub open_stdin: bool,
    pub read_only: bool,
    pub stop_signal: Option<String>,
    pub stop_grace_period: Option<Duration>,
    pub healthcheck: Option<Healthcheck>,
    /// Entries of `/etc/hosts` in the form of the CLI, `IP name`.
    pub hosts: Vec<String>,
    pub dns: DnsConfig,
    pub mounts: Vec<Mount>,
    /// Secrets and configs that the container reads.
    pub files: Vec<FileReference>,
    pub sysctls: BTreeMap<String, String>,
    pub capability_add: Vec<String>,
    pub capability_drop: Vec<String>,
    pub ulimits: Vec<Ulimit>,
    pub oom_score_adj: Option<i64>,
    /// Security options in the engine's form: `no-new-privileges=true`, `seccomp=…`.
    pub security_options: Vec<String>,
}

/// True if a container with these added and dropped capabilities has NET_ADMIN, as the engine decides it.
pub fn has_net_admin(added: &[String], dropped: &[String]) -> bool {
    let has = |list: &[String], name: &str| {
        list.iter().any(|it| it.to_ascii_uppercase().trim_start_matches("CAP_") == name)
    };
    if has(added, "ALL") { !has(dropped, "NET_ADMIN") } else { has(added, "NET_ADMIN") }
}

impl ContainerSpec {
    /// Returns the container's image, and the images that it mounts, except those named by a template.
    pub fn images(&self) -> impl Iterator<Item = &str> {
        let mounts =
            self.mounts.iter().filter(|mount| matches!(mount.kind, MountKind::Image { .. }));
        let mounted =
            mounts.map(|mount| mount.source.as_str()).filter(|source| !source.contains("{{"));
        std::iter::once(self.image.as_str()).chain(mounted)
    }

    /// True if the user has switched IPv6 off in the container.
    pub fn disables_ipv6(&self) -> bool {
        self.sysctls.get("net.ipv6.conf.all.disable_ipv6").is_some_and(|value| value != "0")
    }
}

/// Health check of a container; `test` as in Docker (`["NONE"]`, `["CMD", …]`, `["CMD-SHELL", x]`).
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Healthcheck {
    pub test: Vec<String>,
    pub interval: Option<Duration>,
    pub timeout: Option<Duration>,
    pub start_period: Option<Duration>,
    pub start_interval: Option<Duration>,
    /// Failed checks in a row until the container is unhealthy; 0 means the engine's default.
    pub retries: u32,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct DnsConfig {
    pub nameservers: Vec<String>,
    pub search: Vec<String>,
    pub options: Vec<String>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Ulimit {
    pub name: String,
    pub soft: i64,
    pub hard: i64,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct LogDriver {
    pub name: String,
    pub options: BTreeMap<String, String>,
}

/// Mount of a container; the API refuses options that belong to another kind.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Mount {
    pub kind: MountKind,
    pub source: String,
    pub target: String,
    pub read_only: bool,
    pub consistency: Option<String>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum MountKind {
    Bind {
        propagation: Option<String>,
        non_recursive: bool,
        create_mountpoint: bool,
        #[serde(default)]
        read_only_non_recursive: bool,
        #[serde(default)]
        read_only_force_recursive: bool,
    },
    Volume {
        no_copy: bool,
        labels: BTreeMap<String, String>,
        driver: Option<LogDriver>,
        subpath: Option<String>,
    },
    Tmpfs {
        size_bytes: Option<i64>,
        mode: Option<u32>,
        /// Options of one or two words: `noexec`, `uid` and `1000`.
        #[serde(default)]
        options: Vec<Vec<String>>,
    },
    /// Root file system of an image.
    Image { subpath: Option<String> },
    /// Named pipe of Windows, which engines on Linux refuse.
    Npipe,
}
