//! One pass over a volume: carries the target's signature to the source, and the source's changes to the target.

use std::io;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use swarmnet_model::volume_move::{OUTCOME_MARK, PassOutcome, SIGNATURE_LINE_BYTES_MAX};
use tokio::io::{
    AsyncBufReadExt as _, AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _, BufReader,
    BufWriter, split,
};
use tokio::time::sleep;

use super::error::MoveError;
use super::swarm::ByteStream;

pub const BUFFER_BYTES: usize = 256 << 10;
/// Time without any byte after which a pass fails. The target is silent while it waits for its disk.
pub(super) const STALL: Duration = Duration::from_secs(300);

/// Returns the number of changes. Adds the bytes of the changes to `sent`.
pub(super) async fn carry(
    source: impl ByteStream,
    target: impl ByteStream,
    sent: &AtomicU64,
    [from, to]: [&str; 2],
) -> Result<u64, MoveError> {
    let (from_source, to_source) = split(source);
    let (from_target, to_target) = split(target);
    let lines = AtomicU64::new(0);
    let broken = |error| MoveError::BrokenOff { from: from.to_owned(), to: to.to_owned(), error };
    // The outcome comes first: a target that has failed also breaks the stream of changes.
    tokio::select! {
        biased;
        outcome = signature(from_target, to_source, &lines) => {
            outcome.map_err(broken)?.map_err(|reason| MoveError::Pass { reason })
        }
        Err(error) = changes(from_source, to_target, sent) => Err(broken(error)),
        () = stalled(|| sent.load(Ordering::Relaxed) + lines.load(Ordering::Relaxed)) => {
            Err(MoveError::Stalled { from: from.to_owned(), to: to.to_owned(), after: STALL })
        }
    }
}

async fn signature(
    target: impl AsyncRead + Unpin,
    source: impl AsyncWrite + Unpin,
    lines: &AtomicU64,
) -> io::Result<PassOutcome> {
    let mut target = BufReader::with_capacity(BUFFER_BYTES, target);
    let mut source = BufWriter::with_capacity(BUFFER_BYTES, source);
    let mut line = Vec::new();
    loop {
        line.clear();
        (&mut target).take(SIGNATURE_LINE_BYTES_MAX).read_until(b'\n', &mut line).await?;
        match line.as_slice() {
            [OUTCOME_MARK, outcome @ .., b'\n'] => return Ok(serde_json::from_slice(outcome)?),
            [.., b'\n'] => source.write_all(&line).await?,
            _ => return Err(io::ErrorKind::UnexpectedEof.into()),
        }
        lines.fetch_add(1, Ordering::Relaxed);
        if !target.buffer().contains(&b'\n') {
            source.flush().await?;
        }
    }
}

/// Ends only with an error: the source keeps its connection until the pass is over.
async fn changes(
    mut source: impl AsyncRead + Unpin,
    mut target: impl AsyncWrite + Unpin,
    sent: &AtomicU64,
) -> io::Result<()> {
    let mut buffer = vec![0; BUFFER_BYTES];
    loop {
        let length = source.read(&mut buffer).await?;
        if length == 0 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        target.write_all(&buffer[..length]).await?;
        sent.fetch_add(length as u64, Ordering::Relaxed);
    }
}

async fn stalled(progress: impl Fn() -> u64) {
    loop {
        let before = progress();
        sleep(STALL).await;
        if progress() == before {
            return;
        }
    }
}
