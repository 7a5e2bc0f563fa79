//! Extracts a tar archive into a new copy of a volume. The archive is not trusted: each entry becomes changes
//! like those of a move, which touch only files inside the copy.

use std::cell::Cell;
use std::ffi::OsStr;
use std::io::{self, ErrorKind, Read};
use std::os::unix::ffi::OsStrExt as _;
use std::path::{Component, Path, PathBuf};

use nix::libc::{S_IFCHR, S_IFIFO};
use tar::{Archive, Entry, EntryType};

use super::archive::{Budgeted, Change, ENTRY_BYTES_MAX, TAR_BLOCK_BYTES};
use super::export::{XATTR_COMMENT, XATTR_PREFIX};
use super::handle::{Attributes, Handle, PERMISSION_BITS, Time, about, is_local_attribute};
use super::receive::{apply, resolve};
use super::walk::{BLOCK_BYTES, Kind, ROOT, ZEROS};

const UNREADABLE_RECORD: &str =
    "has an attribute that cannot be read: create the archive without --acls and --xattrs";
/// Mode of a directory that the archive only implies.
const DIRECTORY_MODE: u32 = 0o755;

pub(super) fn extract(root: &Handle, mut input: impl Read) -> io::Result<()> {
    let budget = Cell::new(ENTRY_BYTES_MAX);
    for entry in Archive::new(Budgeted(&mut input, &budget)).entries()? {
        // The library's text may quote the input.
        let mut entry = entry.map_err(|_| {
            io::Error::other("the input is not a complete, uncompressed tar archive")
        })?;
        let name = entry.path()?.into_owned();
        // The budget bounds only the headers, which the library keeps in memory.
        budget.set(usize::MAX);
        extract_entry(root, &volume_path(&name), &mut entry).map_err(about(&name))?;
        budget.set(ENTRY_BYTES_MAX);
    }
    // The library stops at the first of the two empty blocks that end an archive, and also at the end of the input.
    let mut last_block = [0; TAR_BLOCK_BYTES];
    if input.read_exact(&mut last_block).is_err() || last_block != ZEROS[..TAR_BLOCK_BYTES] {
        return Err(truncated());
    }
    io::copy(&mut input, &mut io::sink()).map(drop)
}

fn truncated() -> io::Error {
    io::Error::other("the archive is truncated")
}

/// Removes a leading slash, as tar does. `apply` refuses a path with `..`.
fn volume_path(name: &Path) -> PathBuf {
    let components =
        name.components().filter(|part| !matches!(part, Component::RootDir | Component::CurDir));
    Path::new(ROOT).components().chain(components).collect()
}

fn extract_entry(root: &Handle, path: &Path, entry: &mut Entry<'_, impl Read>) -> io::Result<()> {
    if entry.header().entry_type() == EntryType::XGlobalHeader {
        return Ok(());
    }
    let kind = kind_of(entry)?;
    let attributes = attributes_of(entry)?;
    create_parents(root, path, attributes.modified)?;
    match apply(root, path, &Change::Create(kind.clone()), &[]) {
        Err(error)
            if error.kind() == ErrorKind::AlreadyExists
                && kind == Kind::Directory
                && is_directory(root, path) => {}
        created => created?,
    }
    match kind {
        Kind::HardLink(_) => return Ok(()),
        Kind::File => write_content(root, path, entry)?,
        Kind::Directory | Kind::Symlink(_) | Kind::Special { .. } => {}
    }
    apply(
        root,
        path,
        &Change::Set { size: entry.size(), accessed: attributes.modified, attributes },
        &[],
    )
}

fn is_directory(root: &Handle, path: &Path) -> bool {
    resolve(root, path)
        .and_then(|(parent, name)| parent.child(name))
        .is_ok_and(|handle| handle.metadata.is_dir())
}

fn create_parents(root: &Handle, path: &Path, modified: Time) -> io::Result<()> {
    let parents = path.ancestors().skip(1).filter(|parent| parent.starts_with(ROOT));
    let missing: Vec<_> = parents.take_while(|parent| !is_directory(root, parent)).collect();
    for parent in missing.into_iter().rev() {
        apply(root, parent, &Change::Create(Kind::Directory), &[])?;
        let attributes = Attributes { mode: DIRECTORY_MODE, modified, ..root.attributes()? };
        apply(root, parent, &Change::Set { size: 0, accessed: modified, attributes }, &[])?;
    }
    Ok(())
}

/// Writes the blocks that are not all zeros, so that a sparse file stays sparse.
fn write_content(root: &Handle, path: &Path, entry: &mut Entry<'_, impl Read>) -> io::Result<()> {
    let size = entry.size();
    let mut buffer = vec![0; BLOCK_BYTES];
    for offset in (0..size).step_by(BLOCK_BYTES) {
        let length = usize::try_from(size - offset).unwrap_or(usize::MAX).min(BLOCK_BYTES);
        let block = &mut buffer[..length];
        entry.read_exact(block).map_err(|_| truncated())?;
        if *block != ZEROS[..length] {
            apply(root, path, &Change::Write { offset }, block)?;
        }
    }
    Ok(())
}

#[expect(clippy::wildcard_enum_match_arm, reason = "the library's list of types is open")]
fn kind_of(entry: &Entry<'_, impl Read>) -> io::Result<Kind> {
    let header = entry.header();
    let link = entry.link_name()?.unwrap_or_default().into_owned();
    Ok(match header.entry_type() {
        EntryType::Directory => Kind::Directory,
        EntryType::Regular | EntryType::Continuous | EntryType::GNUSparse => Kind::File,
        EntryType::Symlink => Kind::Symlink(link.into()),
        EntryType::Link => Kind::HardLink(volume_path(&link).into()),
        EntryType::Fifo => Kind::Special { format: S_IFIFO, device: 0 },
        // Device 0 is none: overlayfs marks deleted files so.
        EntryType::Char
            if (header.device_major()?, header.device_minor()?) == (Some(0), Some(0)) =>
        {
            Kind::Special { format: S_IFCHR, device: 0 }
        }
        _ => {
            return Err(io::Error::other(
                "is a device or of an unknown type: remove it with tar --delete",
            ));
        }
    })
}

fn attributes_of(entry: &mut Entry<'_, impl Read>) -> io::Result<Attributes> {
    let header = entry.header();
    let id = |number: u64| {
        u32::try_from(number).map_err(|_| io::Error::other("its owner is out of range"))
    };
    let mut attributes = Attributes {
        owner: (id(header.uid()?)?, id(header.gid()?)?),
        mode: header.mode()? & PERMISSION_BITS,
        modified: (header.mtime()?.cast_signed(), 0),
        extended: Vec::new(),
    };
    for record in entry.pax_extensions()?.into_iter().flatten() {
        // The library cannot read a record with a newline, such as an ACL as text.
        let record = record.map_err(|_| io::Error::other(UNREADABLE_RECORD))?;
        let key = record.key_bytes();
        let text = record.value().unwrap_or_default();
        if let Some(json) = text.strip_prefix(XATTR_COMMENT).filter(|_| key == b"comment") {
            // In an export, only the same attributes follow.
            attributes.extended = serde_json::from_str(json)?;
            break;
        } else if let Some(name) = key.strip_prefix(XATTR_PREFIX.as_bytes()) {
            attributes
                .extended
                .push((OsStr::from_bytes(name).to_owned(), record.value_bytes().to_vec()));
        } else if key == b"mtime" {
            attributes.modified = parse_time(text).unwrap_or(attributes.modified);
        } else if key.starts_with(b"GNU.sparse.") {
            return Err(io::Error::other(
                "is a sparse file in pax format: create the archive without --sparse",
            ));
        }
    }
    attributes.extended.retain(|(name, _)| !is_local_attribute(name));
    Ok(attributes)
}

/// Reads seconds with an optional fraction.
fn parse_time(text: &str) -> Option<Time> {
    let (seconds, fraction) = text.split_once('.').unwrap_or((text, ""));
    Some((seconds.parse().ok()?, format!("{fraction:0<9.9}").parse::<u32>().ok()?.into()))
}
