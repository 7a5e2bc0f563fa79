//! Sends a request to this node's daemon through the API socket, and waits for the answer.

use std::io;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use futures::StreamExt as _;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{from_value, to_value};
use swarmnet_docker_client::transport::{Request, Response, Upgraded, request, send, upgrade};
use swarmnet_model::limits::{MEMBERSHIP_CALL, VOLUME_WAIT_MAX};
use tokio::net::UnixStream;
use tokio::runtime::{Builder, Runtime};
use tokio::time::timeout;

/// Time limit for an answer: longer than the daemon needs in any case, including its calls to the
/// engine.
const TIMEOUT: Duration = MEMBERSHIP_CALL.saturating_add(Duration::from_secs(15));
/// Time limit for a ping, which a working daemon answers at once.
const PING_TIMEOUT: Duration = Duration::from_secs(3);

pub(super) fn runtime() -> io::Result<Runtime> {
    Builder::new_current_thread().enable_all().build()
}

/// Checks whether the daemon answers: an open socket is not enough, because a supervisor may hold
/// it while no daemon runs.
pub(super) fn ping(socket: &Path) -> io::Result<()> {
    runtime()?.block_on(within(PING_TIMEOUT, send(socket, request("GET /_ping", None)?))).map(drop)
}

/// Sends a request such as `GET /swarm` with a body.
///
/// # Errors
/// The daemon's refusal with its own text, or a failed connection.
pub(super) fn ask<T: DeserializeOwned>(
    socket: &Path,
    line: &str,
    body: &[u8],
) -> anyhow::Result<T> {
    let request = request(line, None)?.map(|_| body.to_vec().into());
    runtime()?.block_on(async { understand(open(socket, request).await?).await })
}

/// Calls the daemon like [`ask`], with a JSON body.
pub(super) fn ask_json<T: DeserializeOwned>(
    socket: &Path,
    line: &str,
    body: &impl Serialize,
) -> anyhow::Result<T> {
    let request = request(line, Some(&to_value(body)?))?;
    runtime()?.block_on(async { understand(open(socket, request).await?).await })
}

/// Sends a volume command without a time limit, and says so if it has to wait for other ones.
pub(super) fn ask_in_turn<T: DeserializeOwned>(
    socket: &Path,
    line: &str,
    body: &impl Serialize,
) -> anyhow::Result<T> {
    let body = to_value(body)?;
    let ask = async |line: &str| {
        send(socket, request(line, Some(&body))?).await.with_context(|| asking(socket))
    };
    runtime()?.block_on(async {
        let mut response = ask(&format!("{line}?wait=false")).await?;
        if response.status == 409 {
            let minutes = VOLUME_WAIT_MAX.as_secs() / 60;
            eprintln!("{}: waiting for up to {minutes} minutes", response.message().await);
            response = ask(line).await?;
        }
        understand(response).await
    })
}

/// Calls the daemon like [`ask_json`], and returns each line of the answer as it arrives, without a time limit.
pub(super) fn follow<T: DeserializeOwned>(
    socket: &Path,
    line: &str,
    body: &impl Serialize,
) -> anyhow::Result<impl Iterator<Item = anyhow::Result<T>>> {
    let runtime = runtime()?;
    let response = runtime.block_on(open(socket, request(line, Some(&to_value(body)?))?))?;
    ensure!(response.status == 200, "{}", runtime.block_on(response.message()));
    let mut lines = response.json_lines();
    Ok(std::iter::from_fn(move || runtime.block_on(lines.next())?.ok())
        .map(|it| Ok(from_value(it)?)))
}

/// Calls the daemon like [`ask_json`], and returns the connection as a stream of bytes.
pub(super) async fn stream(
    socket: &Path,
    line: &str,
    body: &impl Serialize,
) -> anyhow::Result<Upgraded> {
    let request = request(line, Some(&to_value(body)?))?;
    let connection = UnixStream::connect(socket).await.with_context(|| asking(socket))?;
    Ok(within(TIMEOUT, upgrade(connection, request)).await?)
}

async fn open(socket: &Path, request: Request) -> anyhow::Result<Response> {
    within(TIMEOUT, send(socket, request)).await.with_context(|| asking(socket))
}

fn asking(socket: &Path) -> String {
    format!(
        "connecting to the daemon at {} (is it running? use --socket for another path)",
        socket.display()
    )
}

async fn within<T>(limit: Duration, call: impl Future<Output = io::Result<T>>) -> io::Result<T> {
    timeout(limit, call)
        .await
        .map_err(|_| io::Error::other("its socket is open, but it does not respond"))?
}

/// Returns the JSON body of a response, or the refusal in it.
pub(super) async fn understand<T: DeserializeOwned>(response: Response) -> anyhow::Result<T> {
    ensure!(response.status == 200, "{}", response.message().await);
    within(TIMEOUT, response.json()).await.context("invalid response from the daemon")
}

#[cfg(test)]
mod tests {
    use std::io::{Read as _, Write as _};
    use std::os::unix::net::UnixListener;

    use super::*;

    /// Asks a daemon that gives this answer.
    fn asked(body: &[u8], answer: &str) -> Result<Vec<u8>, String> {
        let folder = tempfile::tempdir().unwrap();
        let socket = folder.path().join("socket");
        let listener = UnixListener::bind(&socket).unwrap();
        std::thread::scope(|threads| {
            threads.spawn(|| {
                let (mut client, _) = listener.accept().unwrap();
                assert!(client.read(&mut [0; 1024]).unwrap() > 0);
                client.write_all(answer.as_bytes()).unwrap();
            });
            ask(&socket, "POST /swarm", body).map_err(|error| error.to_string())
        })
    }

    #[test]
    fn the_daemons_refusal_is_told_in_its_words() {
        let refused = |answer| asked(&[], answer).unwrap_err();
        let worker = "HTTP/1.0 503 Service Unavailable\r\nA: b\r\n\r\n{\"message\":\"no manager\"}";
        assert_eq!(refused(worker), "no manager");
        assert_eq!(refused("HTTP/1.0 200 OK\r\n\r\nnonsense"), "invalid response from the daemon");
        assert!(refused("").starts_with("connecting to the daemon at"));
        assert_eq!(asked(b"a", "HTTP/1.0 200 OK\r\n\r\n[1,2]").unwrap(), [1, 2]);
    }
}
