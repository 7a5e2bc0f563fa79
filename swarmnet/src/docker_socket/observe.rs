//! Finds the sockets behind the two names.

use std::fs;
use std::io;
use std::os::unix::fs::{FileTypeExt, MetadataExt};
use std::path::Path;

use anyhow::{Context, bail};
use socket2::{Domain, SockAddr, Socket, Type};

use super::plan::{FileId, FoundSocket, SocketNames};
use crate::docker_socket::paths::Paths;

/// Looks up both names. Connects to a socket only if the files alone do not tell its owner, so
/// checks in a settled state disturb no program.
///
/// # Errors
/// A file at one of the paths is not a socket.
pub(super) fn read_names(paths: &Paths) -> anyhow::Result<SocketNames> {
    let (own, usual, aside) = (file(&paths.api)?, file(&paths.usual)?, file(&paths.aside)?);
    let is_own = |file: Option<FileId>| file.is_some() && file == own;
    let settled = usual == aside || is_own(usual);
    let found = |path: &Path, file: Option<FileId>| match file {
        None => Ok(FoundSocket::Nothing),
        Some(_) if is_own(file) => Ok(FoundSocket::Swarmnet),
        Some(file) if settled => Ok(FoundSocket::Engine { file, listens: true }),
        Some(file) => ask(path, &paths.api, file),
    };
    Ok(SocketNames { usual: found(&paths.usual, usual)?, aside: found(&paths.aside, aside)? })
}

/// Returns the socket at a path.
pub(super) fn file(path: &Path) -> anyhow::Result<Option<FileId>> {
    let metadata = match fs::metadata(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        other => other.with_context(|| format!("looking at {}", path.display()))?,
    };
    if !metadata.file_type().is_socket() {
        bail!("{} is in the way: it is not a socket", path.display());
    }
    Ok(Some(FileId { device: metadata.dev(), inode: metadata.ino() }))
}

/// True if a program accepts connections there, now or later.
pub(super) fn is_listened_to(path: &Path) -> bool {
    connect(path).is_ok()
}

/// Finds out whose socket it is. A socket keeps the path it was bound to, whatever the file's name,
/// so a socket left by an earlier swarmnet, or still held by the old process, is not mistaken for
/// the engine's.
fn ask(path: &Path, api: &Path, file: FileId) -> anyhow::Result<FoundSocket> {
    match connect(path) {
        Ok(Some(bound)) if bound.as_pathname() == Some(api) => Ok(FoundSocket::Nothing),
        Ok(_) => Ok(FoundSocket::Engine { file, listens: true }),
        Err(error) if error.kind() == io::ErrorKind::ConnectionRefused => {
            Ok(FoundSocket::Engine { file, listens: false })
        }
        Err(error) => Err(error)
            .with_context(|| format!("checking which process listens on {}", path.display())),
    }
}

/// Returns the address to which the listener was bound; `None` if its queue is full (a frozen
/// engine).
fn connect(path: &Path) -> io::Result<Option<SockAddr>> {
    let socket = Socket::new(Domain::UNIX, Type::STREAM, None)?;
    socket.set_nonblocking(true)?;
    match socket.connect(&SockAddr::unix(path)?) {
        Ok(()) => socket.peer_addr().map(Some),
        Err(error) if error.kind() == io::ErrorKind::WouldBlock => Ok(None),
        Err(error) => Err(error),
    }
}
