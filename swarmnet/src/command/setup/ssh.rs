//! Commands and API calls on a host, as root, through the system's `ssh`.

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::Context as _;
use serde::de::DeserializeOwned;
use serde_json::Value;
use swarmnet_docker_client::transport::{request, send_over};
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, BufReader};
use tokio::process::Command;
use tokio::time::timeout;

use super::process::{self, BYTES_MAX, read};
use crate::command::api::understand;

/// Time limit of a short command; a person may have to answer a question of ssh.
pub(super) const SHORT: Duration = Duration::from_secs(180);
const DAEMON: &str = "/run/swarmnet/docker.sock";
/// Line after which the output of a script begins: start-up files of the login shell may print, too.
const MARKER: &str = "swarmnet-setup-output";
const MESSAGE_CHARS_MAX: usize = 1_000;
/// Runs the script `$0` as root, with the addresses of the connection as `$1`.
const AS_ROOT: &str = r#"set -- sh -ec "$0" sh "$SSH_CONNECTION"; [ "$(id -u)" = 0 ] || set -- sudo -n -- "$@"; exec "$@""#;
/// All commands share a connection: one password, and no rate limit of a firewall is reached.
const OPTIONS: [&str; 7] = [
    "ControlMaster=auto",
    "ControlPersist=300",
    "ConnectTimeout=20",
    "ServerAliveInterval=10",
    "RequestTTY=no",
    "RemoteCommand=none",
    "ClearAllForwardings=yes",
];

/// Host that the user has named.
pub(super) struct Host {
    pub(super) name: String,
    config: Option<PathBuf>,
    control_socket: PathBuf,
}

impl Host {
    pub(super) fn new(name: &str, config: Option<&Path>, control_socket: PathBuf) -> Self {
        Self { name: name.to_owned(), config: config.map(Path::to_owned), control_socket }
    }

    fn ssh(&self) -> Command {
        let mut ssh = Command::new("ssh");
        if let Some(config) = &self.config {
            ssh.arg("-F").arg(config);
        }
        ssh.arg("-S")
            .arg(&self.control_socket)
            .args(OPTIONS.iter().flat_map(|option| ["-o", option]));
        ssh
    }

    fn as_root(&self, script: &str) -> Command {
        // tcsh, as a login shell, refuses a line break in quotes.
        let script =
            format!("PATH=$PATH:/usr/sbin:/sbin; echo {MARKER}; {}", script.replace('\n', "; "));
        let line = format!("sh -c {} {}", quoted(AS_ROOT), quoted(&script));
        let mut ssh = self.ssh();
        ssh.args(["--", &self.name, &line]);
        ssh
    }

    /// Returns the output of a shell script. Process lists show the script, but not its input.
    pub(super) async fn run(
        &self,
        script: &str,
        input: &[u8],
        limit: Duration,
    ) -> anyhow::Result<String> {
        let output =
            process::output_with_cause(&mut self.as_root(script), input, limit, login_message)
                .await?;
        let output = String::from_utf8_lossy(&output);
        let own = output.split_once(&format!("{MARKER}\n")).map(|(_, own)| own.to_owned());
        own.with_context(|| format!("this login cannot run commands: {}", output.trim()))
    }

    pub(super) async fn get<T: DeserializeOwned>(&self, path: &str) -> anyhow::Result<T> {
        self.call(&format!("GET {path}"), None).await
    }

    pub(super) async fn post<T: DeserializeOwned>(
        &self,
        path: &str,
        body: &Value,
    ) -> anyhow::Result<T> {
        self.call(&format!("POST {path}"), Some(body)).await
    }

    /// Calls the host's swarmnet daemon as `docker -H ssh://…` does.
    async fn call<T: DeserializeOwned>(
        &self,
        line: &str,
        body: Option<&Value>,
    ) -> anyhow::Result<T> {
        // systemd holds the socket open also while the daemon cannot start.
        let script = format!(
            "systemctl --quiet is-active swarmnet || {{ echo swarmnet does not run: see journalctl -u swarmnet >&2; exit 1; }}; \
             exec docker -H unix://{DAEMON} system dial-stdio"
        );
        let (_ssh, stdin, stdout, stderr) = process::spawn(&mut self.as_root(&script))?;
        let call = async {
            let (mut stdout, mut login) = (BufReader::new(stdout.take(BYTES_MAX)), Vec::new());
            while stdout.read_until(b'\n', &mut login).await? > 0
                && !login.trim_ascii_end().ends_with(MARKER.as_bytes())
            {}
            match send_over(tokio::io::join(stdout, stdin), request(line, body)?).await {
                Ok(response) => understand(response).await,
                Err(error) => Err(error)
                    .context(String::from_utf8_lossy(&read(stderr).await?).trim().to_owned()),
            }
        };
        timeout(SHORT, call).await.context("the daemon did not respond")?
    }

    pub(super) async fn disconnect(&self) {
        // A host that was never reached has no connection.
        let _ =
            process::output(self.ssh().args(["-O", "exit", "--", &self.name]), &[], SHORT).await;
    }
}

/// Returns what a login has printed in place of running the script. The script's own output may have a join token.
fn login_message(output: &str) -> String {
    let shown = output.chars().filter(|it| *it == '\n' || !it.is_control()).take(MESSAGE_CHARS_MAX);
    if output.contains(MARKER) { String::new() } else { shown.collect() }
}

/// Returns a text as one word of a shell.
pub(super) fn quoted(text: &str) -> String {
    format!("'{}'", text.replace('\'', r"'\''"))
}

/// Returns a destination of ssh as the URL of a Docker context.
pub(super) fn url(destination: &str) -> String {
    let (user, host) = destination.split_at(destination.rfind('@').map_or(0, |at| at + 1));
    if destination.starts_with("ssh://") {
        destination.to_owned()
    } else if host.parse::<std::net::Ipv6Addr>().is_ok() {
        format!("ssh://{user}[{host}]")
    } else {
        format!("ssh://{destination}")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_quoted_text_passes_a_shell_unchanged() {
        let text = r#"it's "$HOME" `id` \ ;"#;
        let line = format!("printf %s {}", quoted(text));
        let printed = process::output(Command::new("sh").args(["-c", &line]), &[], SHORT).await;
        assert_eq!(printed.unwrap(), text.as_bytes());
    }

    #[test]
    fn every_destination_has_a_url() {
        assert_eq!(
            ["a", "me@fd00::1", "ssh://me@a:2"].map(url),
            ["ssh://a", "ssh://me@[fd00::1]", "ssh://me@a:2"]
        );
    }
}
