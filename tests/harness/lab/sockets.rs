//! Requests to the sockets of a host. They start no process, so a case can poll them cheaply.

use std::io;
use std::path::PathBuf;

use futures::TryStreamExt as _;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use swarmnet_docker_client::objects::Created;
use swarmnet_docker_client::transport;

use super::{Lab, Ran};

/// Most characters of an answer that explain a failed case.
const NOTED_CHARACTERS_MAX: usize = 4_000;
/// Bytes before each piece of a command's output: its stream, three zeros, and its length.
const FRAME_HEADER_BYTES: usize = 8;
const STDERR_STREAM: u8 = 2;

/// Socket of a host with Docker's API.
#[derive(Clone, Copy, Debug)]
pub enum Socket {
    Daemon,
    /// Leads to the engine, also while the daemon has taken `/run/docker.sock`.
    Engine,
}

impl Lab {
    /// Posts a body to the manager's API socket, as no CLI would; returns the status and the answer.
    pub fn post(&self, path: &str, body: &str) -> (u16, String) {
        self.api("master", &format!("POST {path}"), body)
    }

    /// Sends a request such as `DELETE /networks/x` to the API socket of a host; returns the status
    /// and the answer. The status is 0 if there is no answer.
    pub fn api(&self, host: &str, request: &str, body: &str) -> (u16, String) {
        match self.send(host, Socket::Daemon, request, body) {
            Ok((status, answer)) => (status, String::from_utf8_lossy(&answer).trim().to_owned()),
            Err(error) => (0, error.to_string()),
        }
    }

    /// Reads an object or a list.
    ///
    /// # Errors
    /// The socket does not answer, or refuses the request.
    pub fn get<T: DeserializeOwned>(
        &self,
        host: &str,
        socket: Socket,
        path: &str,
    ) -> io::Result<T> {
        Ok(parse(&self.call(host, socket, &format!("GET {path}"), "")?))
    }

    /// Runs a command in a container, as `docker exec` at the host's engine does.
    pub fn exec(&self, host: &str, container: &str, args: &[&str]) -> Ran {
        let ran = self.try_exec(host, container, args).unwrap_or_else(|error| Ran {
            code: Some(1),
            stdout: String::new(),
            stderr: error.to_string(),
        });
        self.note_command(args, &ran);
        ran
    }

    fn try_exec(&self, host: &str, container: &str, args: &[&str]) -> io::Result<Ran> {
        let post = |path: String, body: Value| {
            self.call(host, Socket::Engine, &format!("POST {path}"), &body.to_string())
        };
        let command = json!({"Cmd": args, "AttachStdout": true, "AttachStderr": true});
        let Created { id } = parse(&post(format!("/containers/{container}/exec"), command)?);
        let (stdout, stderr) = split_streams(&post(format!("/exec/{id}/start"), json!({}))?);
        let ended: Value = self.get(host, Socket::Engine, &format!("/exec/{id}/json"))?;
        let code = ended["ExitCode"].as_i64().and_then(|code| code.try_into().ok());
        Ok(Ran { code, stdout, stderr })
    }

    /// Returns the body of a successful answer; a refusal is an error.
    pub(super) fn call(
        &self,
        host: &str,
        socket: Socket,
        line: &str,
        body: &str,
    ) -> io::Result<Vec<u8>> {
        let reason = match self.send(host, socket, line, body) {
            Ok((200..300, answer)) => return Ok(answer),
            Ok((status, answer)) => format!("{status} {}", String::from_utf8_lossy(&answer).trim()),
            Err(error) => error.to_string(),
        };
        Err(io::Error::other(format!("{line} on {host}: {reason}")))
    }

    fn send(
        &self,
        host: &str,
        socket: Socket,
        line: &str,
        body: &str,
    ) -> io::Result<(u16, Vec<u8>)> {
        let mut request = transport::request(line, None).expect(line);
        request.headers_mut().insert("content-type", "application/json".parse().unwrap());
        *request.body_mut() = body.to_owned().into();
        let path = self.socket_path(host, socket);
        let outcome = block_on(async {
            let response = transport::send(&path, request).await?;
            Ok((response.status, response.body.map_ok(Vec::from).try_concat().await?))
        });
        let answer = match &outcome {
            Ok((status, body)) => {
                format!("{status} {:.NOTED_CHARACTERS_MAX$}", String::from_utf8_lossy(body))
            }
            Err(error) => error.to_string(),
        };
        self.note(format!("{line} to the {socket:?} of {host}:\n{answer}"));
        outcome
    }

    fn socket_path(&self, host: &str, socket: Socket) -> PathBuf {
        let path = match socket {
            Socket::Daemon => "run/swarmnet/docker.sock",
            Socket::Engine => "run/lab-engine.sock",
        };
        format!("/var/lib/swarmnet-lab/{}/ns/{host}.root/{path}", self.name).into()
    }
}

/// Runs a request on a thread of its own, because the caller may be inside another runtime.
fn block_on<T: Send>(request: impl Future<Output = io::Result<T>> + Send) -> io::Result<T> {
    let run =
        || tokio::runtime::Builder::new_current_thread().enable_io().build()?.block_on(request);
    std::thread::scope(|scope| scope.spawn(run).join().unwrap())
}

/// An answer of another type is a fault, and no state that a case could wait out.
fn parse<T: DeserializeOwned>(answer: &[u8]) -> T {
    serde_json::from_slice(answer)
        .unwrap_or_else(|error| panic!("{error} in {}", String::from_utf8_lossy(answer)))
}

/// Returns stdout and stderr from the frames in which an engine sends both.
fn split_streams(mut frames: &[u8]) -> (String, String) {
    let mut stdout = Vec::new();
    let mut stderr = Vec::new();
    while let Some((header, rest)) = frames.split_first_chunk::<FRAME_HEADER_BYTES>() {
        let [stream, _, _, _, length @ ..] = *header;
        let (piece, later) = rest.split_at(rest.len().min(u32::from_be_bytes(length) as usize));
        let output = if stream == STDERR_STREAM { &mut stderr } else { &mut stdout };
        output.extend_from_slice(piece);
        frames = later;
    }
    (String::from_utf8_lossy(&stdout).into_owned(), String::from_utf8_lossy(&stderr).into_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn frames_are_joined_by_their_stream() {
        let frames = b"\x01\0\0\0\0\0\0\x02on\x02\0\0\0\0\0\0\x03two\x01\0\0\0\0\0\0\x01e";
        assert_eq!(split_streams(frames), ("one".to_owned(), "two".to_owned()));
    }
}
