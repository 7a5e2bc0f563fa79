//! `swarmnet volume export` and `import`.

use std::fs::File;
use std::io::{self, IsTerminal as _, Write as _};
use std::os::fd::AsFd as _;
use std::path::Path;

use anyhow::{Context as _, anyhow, bail, ensure};
use swarmnet_model::volume_move::{END_OF_ARCHIVE, ExportRequest, FRAME_BYTES_MAX, ImportRequest};
use swarmnet_volumes::coordinator::Frame;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, split};

use super::api::{runtime, stream};

pub(super) fn export(socket: &Path, request: &ExportRequest) -> anyhow::Result<()> {
    ensure!(
        !io::stdout().is_terminal(),
        "refusing to write the archive to a terminal: redirect it to a file or a pipe"
    );
    runtime()?.block_on(write_archive(socket, request))
}

async fn write_archive(socket: &Path, request: &ExportRequest) -> anyhow::Result<()> {
    // The standard library's handle would look for line ends in the archive.
    let mut output = File::from(io::stdout().as_fd().try_clone_to_owned()?);
    // The cause becomes text, because a closed pipe is a failure here, unlike in other commands.
    let mut write = |data: &[u8]| {
        output.write_all(data).map_err(|error| anyhow!("the archive is incomplete: {error}"))
    };
    let mut daemon = stream(socket, "POST /swarm/volumes/export", request).await?;
    loop {
        match Frame::read(&mut daemon)
            .await
            .context("the archive is incomplete: the daemon closed the connection")?
        {
            Frame::Data(data) => write(&data)?,
            Frame::Last(Ok(())) => return write(&END_OF_ARCHIVE),
            Frame::Last(Err(reason)) => bail!(reason),
            Frame::Note(text) => eprintln!("{text}"),
        }
    }
}

pub(super) fn import(socket: &Path, request: &ImportRequest) -> anyhow::Result<()> {
    ensure!(
        !io::stdin().is_terminal(),
        "the archive must come from standard input: redirect a file or use a pipe"
    );
    let runtime = runtime()?;
    let imported = runtime.block_on(read_archive(socket, request));
    // A read of standard input cannot be cancelled.
    runtime.shutdown_background();
    imported
}

async fn read_archive(socket: &Path, request: &ImportRequest) -> anyhow::Result<()> {
    let (from_daemon, to_daemon) =
        split(stream(socket, "POST /swarm/volumes/import", request).await?);
    let answer = tokio::select! {
        biased;
        answer = print_notes(from_daemon) => answer,
        Err(error) = send_input(to_daemon) => Err(error),
    };
    match answer {
        Ok(Frame::Last(outcome)) => {
            outcome.map_err(|reason| anyhow!("the import failed: {reason}"))
        }
        Ok(Frame::Data(_) | Frame::Note(_)) | Err(_) => {
            bail!("the daemon closed the connection; `swarmnet volume ls` shows the current copy")
        }
    }
}

/// Returns the first frame that is not a note.
async fn print_notes(mut daemon: impl AsyncRead + Unpin) -> io::Result<Frame> {
    loop {
        let frame = Frame::read(&mut daemon).await?;
        let Frame::Note(text) = frame else { return Ok(frame) };
        eprintln!("{text}");
    }
}

async fn send_input(mut daemon: impl AsyncWrite + Unpin) -> io::Result<()> {
    let mut input = tokio::io::stdin();
    let mut buffer = vec![0; FRAME_BYTES_MAX];
    loop {
        match input.read(&mut buffer).await {
            Ok(0) => return Frame::Last(Ok(())).write(&mut daemon).await,
            Ok(length) => Frame::Data(buffer[..length].to_vec()).write(&mut daemon).await?,
            Err(error) => {
                return Frame::Last(Err(format!("standard input: {error}")))
                    .write(&mut daemon)
                    .await;
            }
        }
    }
}
