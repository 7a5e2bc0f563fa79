//! Sends a request to this node's daemon through the API socket.

use std::io::{self, BufRead as _, BufReader, Read, Write};
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context as _, bail};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use swarmnet_model::limits::MEMBERSHIP_CALL;

/// Time limit for an answer: longer than the daemon needs in any case, including its calls to the
/// engine.
const PATIENCE: Duration = MEMBERSHIP_CALL.saturating_add(Duration::from_secs(15));
/// Most bytes of an answer; all objects of a large cluster take less.
const ANSWER_BYTES_MAX: u64 = 1 << 30;
const JSON: &str = "Content-Type: application/json\r\n";

#[derive(Deserialize)]
struct ErrorAnswer {
    message: String,
}

/// Time limit for a ping, which a working daemon answers at once.
const PING_PATIENCE: Duration = Duration::from_secs(3);

/// Checks whether the daemon answers: an open socket is not enough, because a supervisor may hold
/// it while no daemon runs.
///
/// # Errors
/// No connection, or no answer in time.
pub(super) fn ping(socket: &Path) -> io::Result<()> {
    match exchange(socket, "GET /_ping", "", &[], PING_PATIENCE) {
        Ok(answer) if answer.is_empty() => Err(io::ErrorKind::UnexpectedEof.into()),
        Ok(_) => Ok(()),
        Err(error) if error.kind() == io::ErrorKind::WouldBlock => {
            Err(io::Error::other("its socket is open, but nobody answers"))
        }
        Err(error) => Err(error),
    }
}

/// Sends `request` (method and path) with a body.
///
/// # Errors
/// The daemon's refusal with its own text, or a failed connection.
pub(super) fn ask<T: DeserializeOwned>(
    socket: &Path,
    request: &str,
    body: &[u8],
) -> anyhow::Result<T> {
    send(socket, request, "", body)
}

/// Calls the daemon like [`ask`], with a JSON body.
pub(super) fn ask_json<T: DeserializeOwned>(
    socket: &Path,
    request: &str,
    body: &impl Serialize,
) -> anyhow::Result<T> {
    send(socket, request, JSON, &serde_json::to_vec(body)?)
}

/// Calls the daemon like [`ask_json`], and returns each line of the answer as it arrives, without a time limit.
pub(super) fn follow<T: DeserializeOwned>(
    socket: &Path,
    request: &str,
    body: &impl Serialize,
) -> anyhow::Result<impl Iterator<Item = anyhow::Result<T>>> {
    let body = serde_json::to_vec(body)?;
    let mut stream =
        open(socket, request, JSON, body.len(), PATIENCE).with_context(|| asking(socket))?;
    stream.write_all(&body)?;
    let (mut answer, mut head) = (BufReader::new(stream.take(ANSWER_BYTES_MAX)), Vec::new());
    while !head.ends_with(b"\r\n\r\n")
        && answer.read_until(b'\n', &mut head).with_context(|| asking(socket))? > 0
    {}
    if understand::<()>(&head).is_err() {
        answer.read_to_end(&mut head)?;
        understand::<()>(&head)?;
    }
    answer.get_ref().get_ref().set_read_timeout(None)?;
    Ok(answer.lines().map_while(Result::ok).map(|line| Ok(serde_json::from_str(&line)?)))
}

fn asking(socket: &Path) -> String {
    format!("asking the daemon at {} (is it running? --socket names another)", socket.display())
}

fn send<T: DeserializeOwned>(
    socket: &Path,
    request: &str,
    headers: &str,
    body: &[u8],
) -> anyhow::Result<T> {
    let answer =
        exchange(socket, request, headers, body, PATIENCE).with_context(|| asking(socket))?;
    understand(&answer)
}

/// Returns the whole answer to a request. Uses HTTP/1.0, so that the daemon sends no chunks and
/// closes the connection at the end.
fn exchange(
    socket: &Path,
    request: &str,
    headers: &str,
    body: &[u8],
    patience: Duration,
) -> io::Result<Vec<u8>> {
    let mut stream = open(socket, request, headers, body.len(), patience)?;
    // A daemon that refuses may not read the whole body; its answer counts.
    let sent = stream.write_all(body);
    let mut answer = Vec::new();
    let read = stream.take(ANSWER_BYTES_MAX).read_to_end(&mut answer);
    if answer.is_empty() {
        sent.and(read)?;
    }
    Ok(answer)
}

/// Connects, and writes the head of a request.
fn open(
    socket: &Path,
    request: &str,
    headers: &str,
    length: usize,
    patience: Duration,
) -> io::Result<UnixStream> {
    let mut stream = UnixStream::connect(socket)?;
    stream.set_read_timeout(Some(patience))?;
    stream.set_write_timeout(Some(patience))?;
    write!(
        stream,
        "{request} HTTP/1.0\r\n{headers}Host: swarmnet\r\nContent-Length: {length}\r\n\r\n"
    )?;
    Ok(stream)
}

/// Returns the JSON body of an HTTP/1.0 answer, or the refusal in it.
pub(super) fn understand<T: DeserializeOwned>(answer: &[u8]) -> anyhow::Result<T> {
    let split = answer.windows(4).position(|window| window == b"\r\n\r\n");
    let (head, body) = answer.split_at(split.map_or(answer.len(), |at| at + 4));
    let head = String::from_utf8_lossy(head);
    if head.split_whitespace().nth(1) == Some("200") {
        let body = if body.is_empty() { b"null" } else { body };
        return serde_json::from_slice(body).context("the daemon's answer cannot be read");
    }
    match serde_json::from_slice::<ErrorAnswer>(body) {
        Ok(refusal) => bail!("{}", refusal.message),
        Err(_) => bail!("the daemon answered {:?}", head.lines().next().unwrap_or_default()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_daemons_refusal_is_told_in_its_words() {
        let worker =
            b"HTTP/1.0 503 Service Unavailable\r\nA: b\r\n\r\n{\"message\":\"no manager\"}";
        let refused = |answer: &[u8]| understand::<Vec<u8>>(answer).unwrap_err().to_string();
        assert_eq!(refused(worker), "no manager");
        assert_eq!(
            refused(b"HTTP/1.0 200 OK\r\n\r\nnonsense"),
            "the daemon's answer cannot be read"
        );
        assert_eq!(refused(b""), "the daemon answered \"\"");
        let good = understand::<Vec<u8>>(b"HTTP/1.0 200 OK\r\n\r\n[1,2]");
        assert_eq!(good.unwrap(), [1, 2]);
    }
}
