//! Serves the web UI of the swarm on a separate address, over HTTPS with a password.
//!
//! The web UI uses two files of the state directory, created at the first start: `page-password`, and
//! `page.pem` with a certificate and its key. Administrators may replace both.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context as _;
use rcgen::generate_simple_self_signed;
use swarmnet_engine_api::WebUiGate;
use swarmnet_manager::ids::OsIds;
use swarmnet_model::IdSource as _;
use swarmnet_model::id::base36;
use swarmnet_proto::transport::web_ui_acceptor;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

use crate::files::{self, PRIVATE};
use crate::tcp::accept;

const PASSWORD_FILE: &str = "page-password";
const CERTIFICATE_FILE: &str = "page.pem";
/// Shortest password; fewer characters could be guessed.
const PASSWORD_MIN: usize = 8;
/// Most connections; browsers open up to six each.
const CONNECTIONS_MAX: usize = 256;
const HANDSHAKE: Duration = Duration::from_secs(10);

/// Serves the web UI until cancelled. An error is logged and sent to `problem`, because the daemon is useful
/// without the web UI.
pub(crate) async fn serve(
    addr: SocketAddr,
    state_dir: PathBuf,
    api_socket: PathBuf,
    problem: watch::Sender<Option<String>>,
    stop: CancellationToken,
) {
    let serving = async {
        if let Err(error) = run(addr, &state_dir, api_socket).await {
            tracing::error!(
                %addr,
                error = format!("{error:#}"),
                "cannot serve the web UI; the daemon runs without it"
            );
            problem.send_replace(Some(format!("cannot serve the web UI: {error:#}")));
        }
    };
    stop.run_until_cancelled(serving).await.unwrap_or(());
}

async fn run(addr: SocketAddr, state_dir: &Path, api_socket: PathBuf) -> anyhow::Result<()> {
    files::ensure_directory(state_dir)?;
    let password = kept(&state_dir.join(PASSWORD_FILE), || Ok(new_password()))?.trim().to_owned();
    anyhow::ensure!(
        password.len() >= PASSWORD_MIN,
        "the password in {PASSWORD_FILE} is shorter than {PASSWORD_MIN} characters: write a longer one, or remove the file"
    );
    let pem = kept(&state_dir.join(CERTIFICATE_FILE), || new_certificate(addr))?;
    let acceptor = web_ui_acceptor(&pem).context("page.pem cannot be used")?;
    let listener = TcpListener::bind(addr).await.context("ui-addr cannot be used")?;
    let gate = Arc::new(WebUiGate::new(password, api_socket));
    tracing::info!(%addr, password = %state_dir.join(PASSWORD_FILE).display(), "serving the web UI");
    let answer = move |stream: TcpStream| {
        let (acceptor, gate) = (acceptor.clone(), Arc::clone(&gate));
        async move {
            let Ok(client) = stream.peer_addr() else { return };
            let client = client.ip().to_canonical();
            let Ok(Ok(stream)) = timeout(HANDSHAKE, acceptor.accept(stream)).await else { return };
            let is_http2 = stream.get_ref().1.alpn_protocol() == Some(b"h2".as_slice());
            if is_http2 {
                gate.serve_http2(stream, client).await;
            } else {
                gate.serve(stream, client).await;
            }
        }
    };
    accept::serve(listener, CONNECTIONS_MAX, answer).await;
    Ok(())
}

/// Returns the content of the file, after creating the file if missing.
fn kept(path: &Path, new: impl FnOnce() -> anyhow::Result<String>) -> anyhow::Result<String> {
    if let Some(text) = files::read(path, PRIVATE)? {
        return Ok(text);
    }
    let text = new()?;
    files::write(path, PRIVATE, &text)?;
    Ok(text)
}

fn new_password() -> String {
    format!("{}\n", base36(OsIds.bits()))
}

/// Returns a new self-signed certificate; browsers show a warning at the first visit.
fn new_certificate(addr: SocketAddr) -> anyhow::Result<String> {
    let host = nix::unistd::gethostname()?.to_string_lossy().into_owned();
    let made = generate_simple_self_signed([host, addr.ip().to_string()])?;
    Ok(made.cert.pem() + &made.signing_key.serialize_pem())
}
