//! Checks the Docker Engine for the daemon: availability, and membership in a swarm of its own.
//!
//! Tasks belong to `agent`, pass-through to `engine-api`, and the calls of moves and other checks to
//! `docker-client`.

pub(crate) mod second_writers;
pub(crate) mod setup;

use std::path::{Path, PathBuf};
use std::time::Duration;

use serde::Deserialize;
use serde_json::Value;
use swarmnet_docker_client::objects::Info;
use swarmnet_docker_client::transport::{request, send};

pub(crate) const TIMEOUT: Duration = Duration::from_secs(5);
const DEFAULT_DATA_ROOT: &str = "/var/lib/docker";
/// File below the data directory that makes a starting engine return to its swarm.
const SWARM_STATE: &str = "swarm/docker-state.json";

/// State of the engine.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum EngineState {
    /// Ready for use.
    Ready {
        version: String,
        /// True if containers keep running while the engine restarts.
        live_restore: bool,
    },
    /// In a swarm of its own, whose routes and networks would conflict.
    InSwarm,
    Away {
        reason: String,
    },
}

/// Returns the state of the engine at this socket.
pub(crate) async fn ask(socket: &Path) -> EngineState {
    let info = async { send(socket, request("GET /info", None)?).await?.json().await };
    match tokio::time::timeout(TIMEOUT, info).await {
        Ok(Ok(info)) => understand(&info),
        Ok(Err(error)) => EngineState::Away { reason: error.to_string() },
        Err(_) => EngineState::Away { reason: "it does not answer".to_owned() },
    }
}

fn understand(info: &Value) -> EngineState {
    let Ok(info) = Info::deserialize(info) else {
        return EngineState::Away { reason: "its response is invalid".to_owned() };
    };
    if is_in_swarm(&info) {
        return EngineState::InSwarm;
    }
    EngineState::Ready { version: info.server_version, live_restore: info.live_restore_enabled }
}

pub(crate) fn is_in_swarm(info: &Info) -> bool {
    !matches!(info.swarm.local_node_state.as_str(), "" | "inactive")
}

/// Settings in the engine's `daemon.json`.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "kebab-case")]
pub(crate) struct EngineSettings {
    pub(crate) firewall_backend: Option<String>,
    pub(crate) live_restore: Option<bool>,
    data_root: Option<PathBuf>,
    authorization_plugins: Option<Vec<String>>,
}

impl EngineSettings {
    /// True if the engine will start with a swarm of its own, or with an authorization plugin.
    pub(crate) fn may_need_socket(&self) -> bool {
        let data_root = self.data_root.as_deref().unwrap_or(Path::new(DEFAULT_DATA_ROOT));
        let has_plugin = self.authorization_plugins.iter().flatten().next().is_some();
        has_plugin || data_root.join(SWARM_STATE).exists()
    }
}

/// Returns the engine's settings; none if the file is missing or cannot be read.
pub(crate) fn settings() -> EngineSettings {
    let bytes = std::fs::read("/etc/docker/daemon.json").unwrap_or_default();
    serde_json::from_slice(&bytes).unwrap_or_default()
}

/// Returns the problem with a remedy; `None` for a usable engine.
pub(crate) fn complaint(state: &EngineState, socket: &Path) -> Option<String> {
    match state {
        EngineState::Ready { .. } => None,
        EngineState::InSwarm => Some(in_swarm(socket)),
        EngineState::Away { reason } => Some(format!(
            "The Docker Engine at {} cannot be reached ({reason}). Start it (systemctl start \
             docker), or specify its socket with --engine. swarmnet connects as soon as it responds.",
            socket.display()
        )),
    }
}

/// Returns the error for users of `init` and `join`, and for the log.
pub(crate) fn in_swarm(socket: &Path) -> String {
    format!(
        "The Docker Engine of this node is part of a swarm of its own. Migrate that swarm with \
         \"swarmnet migrate\", or leave it with \"docker -H unix://{} swarm leave --force\" and try again.",
        PathBuf::from(socket).display()
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    fn understand(answer: &[u8]) -> EngineState {
        super::understand(&serde_json::from_slice(answer).unwrap_or_default())
    }

    #[test]
    fn an_engine_is_ready_unless_it_is_in_a_swarm() {
        let ready = r#"{"ServerVersion":"20.10.24","LiveRestoreEnabled":true,"Swarm":{"LocalNodeState":"inactive"}}"#;
        let version = "20.10.24".to_owned();
        assert_eq!(
            understand(ready.as_bytes()),
            EngineState::Ready { version, live_restore: true }
        );
        for state in ["active", "pending", "locked", "error"] {
            let body = ready.replace("inactive", state);
            assert_eq!(understand(body.as_bytes()), EngineState::InSwarm, "{state}");
        }
    }

    #[test]
    fn an_unreadable_answer_is_no_engine() {
        for bytes in [&b""[..], b"HTTP/1.0 200 OK\r\n\r\n", b"\r\n\r\nnonsense"] {
            assert!(matches!(understand(bytes), EngineState::Away { .. }));
        }
    }

    #[tokio::test]
    async fn a_missing_socket_is_explained_with_the_mend() {
        let socket = Path::new("/nonexistent/docker.sock");
        let text = complaint(&ask(socket).await, socket).unwrap();
        assert!(text.contains("/nonexistent/docker.sock") && text.contains("--engine"), "{text}");
    }
}
