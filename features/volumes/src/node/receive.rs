//! The target's part of a pass: writes the signature of its copy, and applies the source's changes behind it.
//! The source is not trusted: whatever it sends, only files inside the copy change.

use std::ffi::OsStr;
use std::fs::{self, File};
use std::io::{self, BufReader, BufWriter, Write};
use std::os::unix::fs::{FileExt as _, symlink};
use std::os::unix::net::UnixStream;
use std::path::{Component, Path};
use std::sync::OnceLock;
use std::thread;

use nix::fcntl::{PosixFadviseAdvice, posix_fadvise};
use nix::sys::stat::{Mode, SFlag, mknod};
use nix::sys::statvfs::statvfs;
use nix::unistd::syncfs;
use swarmnet_model::volume_move::{Extent, OUTCOME_MARK, PassOutcome, size_text};

use super::archive::{self, Change};
use super::handle::Handle;
use super::signature::{Digester, Line};
use super::walk::{BLOCK_BYTES, Entry, Kind, ROOT, block_buffer, blocks, walk_part};

/// Bytes that stay free on the target: a full disk would stop its other tasks, and its manager.
pub(super) const RESERVE_BYTES: u64 = 128 << 20;
/// Inodes that stay free, for the same reason; on a small disk, one of `RESERVE_SHARE`.
const RESERVE_INODES: u64 = 10_000;
const RESERVE_SHARE: u64 = 20;

/// Brings a copy up to date and onto the disk, and writes the outcome as the last line.
pub(super) fn receive(
    root: &Handle,
    digester: Digester,
    extent: &Extent,
    stream: &UnixStream,
) -> io::Result<()> {
    let applied = OnceLock::<PassOutcome>::new();
    thread::scope(|scope| {
        thread::Builder::new().spawn_scoped(scope, || apply_all(root, stream, &applied))?;
        answer(root, digester, extent, stream, &applied)
    })
}

/// Writes the signature, and then the outcome.
fn answer(
    root: &Handle,
    digester: Digester,
    extent: &Extent,
    stream: &UnixStream,
    applied: &OnceLock<PassOutcome>,
) -> io::Result<()> {
    let mut output = BufWriter::new(stream);
    let signed = sign(root, digester, extent, &mut output, || applied.get().is_some());
    let outcome = match (signed, applied.get()) {
        (Ok(()), _) => applied.wait().clone(),
        // A failed change also ends the signature, and is the better explanation.
        (Err(_), Some(Err(cause))) => Err(cause.clone()),
        (Err(error), _) => Err(error.to_string()),
    };
    writeln!(output, "{}{}", char::from(OUTCOME_MARK), serde_json::to_string(&outcome)?)?;
    output.flush()
}

/// Applies the changes, sets the outcome, and discards the rest of the stream.
fn apply_all(
    root: &Handle,
    stream: &UnixStream,
    applied: &OnceLock<PassOutcome>,
) -> io::Result<u64> {
    let input = BufReader::with_capacity(BLOCK_BYTES, stream);
    let changes = archive::read(input, |path, change, data| apply(root, path, change, data));
    let synced =
        changes.and_then(|changes| if changes == 0 { Ok(0) } else { sync(root).map(|()| changes) });
    applied.get_or_init(|| synced.map_err(|error| error.to_string()));
    // A source that cannot write would not read the signature, and the outcome would wait behind that.
    io::copy(&mut &*stream, &mut io::sink())
}

pub(super) fn sync(root: &Handle) -> io::Result<()> {
    Ok(syncfs(File::open(root.path())?)?)
}

/// Lets the disk work on a large file during the transfer, and not only in the final `sync`.
fn start_writeback(file: &File, offset: u64, length: u64) {
    const STEP_BYTES: u64 = 8 << 20;
    let start = offset - offset % STEP_BYTES;
    if offset + length >= start + STEP_BYTES {
        // Dirty pages stay in the cache despite this advice. `sync` reports the errors of the disk.
        let _ = posix_fadvise(
            file,
            start.cast_signed(),
            STEP_BYTES.cast_signed(),
            PosixFadviseAdvice::POSIX_FADV_DONTNEED,
        );
    }
}

pub(super) fn free_bytes(directory: &Path) -> io::Result<u64> {
    let disk = statvfs(directory)?;
    Ok(disk.blocks_available() * disk.fragment_size())
}

/// File systems without a fixed number of inodes report zero, and so have no reserve.
fn check_inodes(directory: &Path) -> io::Result<()> {
    let disk = statvfs(directory)?;
    let reserve = RESERVE_INODES.min(disk.files() / RESERVE_SHARE);
    if disk.files_available() < reserve {
        return Err(io::Error::other(format!(
            "the target's disk has fewer than {reserve} inodes left"
        )));
    }
    Ok(())
}

fn sign(
    root: &Handle,
    digester: Digester,
    extent: &Extent,
    output: &mut impl Write,
    has_ended: impl Fn() -> bool,
) -> io::Result<()> {
    let mut buffer = block_buffer();
    let mut write = |line: Line| {
        if has_ended() {
            Err(io::Error::other("the source has ended early"))
        } else {
            line.write(output)
        }
    };
    walk_part(root, &|path| digester.is_in(extent, path), |entry| {
        sign_entry(entry, digester, &mut buffer, &mut write)
    })?;
    write(Line::End)?;
    output.flush()
}

fn sign_entry(
    entry: &Entry<'_>,
    digester: Digester,
    buffer: &mut [u8],
    write: &mut impl FnMut(Line) -> io::Result<()>,
) -> io::Result<()> {
    let (kind, attributes) = digester.entry(entry)?;
    write(Line::Entry { path: entry.path.into(), kind, attributes })?;
    if entry.kind != Kind::File {
        return Ok(());
    }
    blocks(entry.handle, buffer, |offset, block| {
        write(Line::Block { offset, digest: digester.bytes(block) })
    })
}

pub(super) fn apply(root: &Handle, path: &Path, change: &Change, data: &[u8]) -> io::Result<()> {
    let (parent, name) = resolve(root, path)?;
    let inside = parent.path().join(name);
    if !matches!(change, Change::Remove) && free_bytes(&root.path())? < RESERVE_BYTES {
        let reserve = size_text(RESERVE_BYTES);
        return Err(io::Error::other(format!("the target's disk has less than {reserve} left")));
    }
    if matches!(change, Change::Create(_)) {
        check_inodes(&root.path())?;
    }
    match change {
        Change::Write { offset } => {
            let file = parent.child(name)?.content(true)?;
            file.write_all_at(data, *offset)?;
            start_writeback(&file, *offset, data.len() as u64);
            return Ok(());
        }
        Change::Set { size, accessed, attributes } => {
            let handle = parent.child(name)?;
            if handle.metadata.is_file() && handle.metadata.len() != *size {
                handle.content(true)?.set_len(*size)?;
            }
            return handle.set(attributes, *accessed);
        }
        Change::Remove if parent.child(name)?.metadata.is_dir() => fs::remove_dir_all(inside)?,
        Change::Remove => fs::remove_file(inside)?,
        Change::Create(Kind::Directory) => fs::create_dir(inside)?,
        Change::Create(Kind::File) => drop(File::create_new(inside)?),
        Change::Create(Kind::Symlink(target)) => symlink(target, inside)?,
        Change::Create(Kind::HardLink(first)) => {
            let (directory, first) = resolve(root, Path::new(first))?;
            fs::hard_link(directory.path().join(first), inside)?;
        }
        // Device 0 is none: overlayfs marks deleted files so.
        Change::Create(Kind::Special { format, device: 0 }) => {
            mknod(&inside, SFlag::from_bits_truncate(*format), Mode::empty(), 0)?;
        }
        Change::Create(Kind::Special { .. }) => {
            return Err(io::Error::other(
                "is a device file, which a move does not copy: delete it, and move again",
            ));
        }
        Change::End(_) => {}
    }
    parent.restore_times()
}

/// Opens the directory that holds a path, name by name, and returns it with the last name.
pub(super) fn resolve<'p>(root: &Handle, path: &'p Path) -> io::Result<(Handle, &'p OsStr)> {
    let outside = || io::Error::other("is outside the volume");
    let mut parent = root.child(OsStr::new("."))?;
    let mut last = OsStr::new(".");
    for (depth, component) in
        path.strip_prefix(ROOT).map_err(|_| outside())?.components().enumerate()
    {
        let Component::Normal(name) = component else { return Err(outside()) };
        if depth > 0 {
            parent = parent.child(last)?;
        }
        last = name;
    }
    if parent.metadata.is_dir() { Ok((parent, last)) } else { Err(outside()) }
}
