//! `swarmnet volume export` and `import`.

use std::fs::File;
use std::io::{self, IsTerminal as _, Write as _};
use std::os::fd::AsFd as _;
use std::path::Path;

use anyhow::{Context as _, anyhow, bail, ensure};
use swarmnet_model::volume_move::{CopyReference, ExportRequest, FRAME_BYTES_MAX};
use swarmnet_volumes::coordinator::Frame;
use tokio::io::{AsyncReadExt as _, AsyncWrite, split};

use super::api::{runtime, stream};

/// Two empty blocks. An import refuses an archive without them.
const END_OF_ARCHIVE: [u8; 1_024] = [0; 1_024];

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
    if !request.stop {
        eprintln!(
            "WARNING: the copy may be inconsistent if a task writes to the volume meanwhile; --stop prevents that"
        );
    }
    loop {
        match Frame::read(&mut daemon)
            .await
            .context("the archive is incomplete: the daemon closed the connection")?
        {
            Frame::Data(data) => write(&data)?,
            Frame::Last(Ok(())) => return write(&END_OF_ARCHIVE),
            Frame::Last(Err(reason)) => bail!("the archive is incomplete: {reason}"),
        }
    }
}

pub(super) fn import(socket: &Path, copy: &CopyReference) -> anyhow::Result<()> {
    ensure!(
        !io::stdin().is_terminal(),
        "the archive must come from standard input: redirect a file or use a pipe"
    );
    let runtime = runtime()?;
    let imported = runtime.block_on(read_archive(socket, copy));
    // A read of standard input cannot be cancelled.
    runtime.shutdown_background();
    imported
}

async fn read_archive(socket: &Path, copy: &CopyReference) -> anyhow::Result<()> {
    let (mut from_daemon, to_daemon) =
        split(stream(socket, "POST /swarm/volumes/import", copy).await?);
    let answer = tokio::select! {
        biased;
        answer = Frame::read(&mut from_daemon) => answer,
        Err(error) = send_input(to_daemon) => Err(error),
    };
    match answer {
        Ok(Frame::Last(outcome)) => {
            outcome.map_err(|reason| anyhow!("the import failed: {reason}"))
        }
        Ok(Frame::Data(_)) | Err(_) => {
            bail!("the daemon closed the connection; `swarmnet volume ls` shows the current copy")
        }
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
