//! Connection of a client, whose first request may have characters that belong percent-encoded.
//!
//! Scripts write `curl -g '…/services?filters={"name":["web"]}'`. The Docker Engine accepts that, and the
//! HTTP library here would answer 400 without a word.

use std::io::{self, Cursor};

use http::Request;
use tokio::io::{AsyncReadExt as _, Chain, Join, join};
use tokio::net::UnixStream;
use tokio::net::unix::{OwnedReadHalf, OwnedWriteHalf};

/// Most bytes that are read ahead.
const FIRST_BYTES_MAX: usize = 4 << 10;

pub(crate) type ClientStream = Join<Chain<Cursor<Vec<u8>>, OwnedReadHalf>, OwnedWriteHalf>;

/// Id of the process at the other end of a connection; an extension of each request.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct ClientProcess(pub(crate) Option<i32>);

impl ClientProcess {
    pub(crate) fn of_stream(stream: &UnixStream) -> Self {
        Self(stream.peer_cred().ok().and_then(|credentials| credentials.pid()))
    }

    pub(crate) fn of_request<B>(request: &Request<B>) -> Self {
        request.extensions().get().copied().unwrap_or_default()
    }
}

/// Waits for the first bytes of a client, and encodes its request line.
pub(crate) async fn open(stream: UnixStream) -> io::Result<ClientStream> {
    let (mut read, write) = stream.into_split();
    let mut first = Vec::with_capacity(FIRST_BYTES_MAX);
    read.read_buf(&mut first).await?;
    Ok(join(Cursor::new(encoded(&first)).chain(read), write))
}

fn encoded(bytes: &[u8]) -> Vec<u8> {
    let (line, rest) =
        bytes.split_at(bytes.iter().position(|it| *it == b'\n').unwrap_or(bytes.len()));
    let parts = line.chunks(1).map(|byte| match byte {
        b"\"" => b"%22",
        b"<" => b"%3C",
        b">" => b"%3E",
        other => other,
    });
    parts.chain([rest]).flatten().copied().collect()
}

#[cfg(test)]
mod tests {
    #[test]
    fn only_the_request_line_is_encoded() {
        let encoded = super::encoded(b"POST /a?b={\"<c>\"} HTTP/1.1\r\n\r\n{\"d\":1}");
        assert_eq!(encoded, b"POST /a?b={%22%3Cc%3E%22} HTTP/1.1\r\n\r\n{\"d\":1}");
    }
}
