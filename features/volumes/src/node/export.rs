//! Writes a volume as a tar archive that GNU tar reads.
//!
//! The blocks that end an archive are left to the command, which writes them only after a complete export.

use std::io::{self, Read as _, Write};
use std::path::Path;

use nix::libc::{S_IFBLK, S_IFCHR, S_IFIFO, major, minor};
use tar::{Builder, EntryType, Header};

use super::archive::TAR_BLOCK_BYTES;
use super::handle::{Attributes, Handle};
use super::walk::{Entry, Kind, ROOT, walk};

/// Start of the pax records with extended attributes, including ACLs.
pub(super) const XATTR_PREFIX: &str = "SCHILY.xattr.";
/// Start of a pax comment that repeats these attributes as JSON: the library cannot read a value with a newline.
pub(super) const XATTR_COMMENT: &str = "swarmnet.xattrs=";

pub(super) fn write_archive(root: &Handle, output: &mut impl Write) -> io::Result<()> {
    walk(root, |entry| write_entry(entry, output))
}

fn write_entry(entry: &Entry<'_>, output: &mut impl Write) -> io::Result<()> {
    let Some(kind) = entry_type(&entry.kind) else { return Ok(()) };
    output.write_all(&headers(entry, kind)?)?;
    if entry.kind == Kind::File {
        // The header has the size. A file that a writer shortens meanwhile is filled up with zeros, as tar does.
        let size = entry.handle.metadata.len();
        let content = entry.handle.content(false)?.take(size).chain(io::repeat(0));
        io::copy(&mut content.take(size.next_multiple_of(TAR_BLOCK_BYTES as u64)), output)?;
    }
    Ok(())
}

/// Returns `None` for a socket, which tar cannot hold.
fn entry_type(kind: &Kind) -> Option<EntryType> {
    Some(match kind {
        Kind::Directory => EntryType::Directory,
        Kind::File => EntryType::Regular,
        Kind::Symlink(_) => EntryType::Symlink,
        Kind::HardLink(_) => EntryType::Link,
        Kind::Special { format: S_IFIFO, .. } => EntryType::Fifo,
        Kind::Special { format: S_IFCHR, .. } => EntryType::Char,
        Kind::Special { format: S_IFBLK, .. } => EntryType::Block,
        Kind::Special { .. } => return None,
    })
}

fn headers(entry: &Entry<'_>, kind: EntryType) -> io::Result<Vec<u8>> {
    let attributes = entry.handle.attributes()?;
    let mut builder = Builder::new(Vec::new());
    let records = pax_records(&attributes)?;
    builder.append_pax_extensions(
        records.iter().map(|(key, value)| (key.as_str(), value.as_slice())),
    )?;

    let mut header = Header::new_gnu();
    header.set_entry_type(kind);
    header.set_mode(attributes.mode);
    header.set_uid(attributes.owner.0.into());
    header.set_gid(attributes.owner.1.into());
    header.set_mtime(attributes.modified.0.try_into().unwrap_or_default());
    header.set_size(if kind.is_file() { entry.handle.metadata.len() } else { 0 });
    let path = archive_path(entry.path);
    match &entry.kind {
        // The library would normalize a target that fits into the header.
        Kind::Symlink(target)
            if header.set_link_name_literal(target.as_encoded_bytes()).is_ok() =>
        {
            builder.append_data(&mut header, path, io::empty())?
        }
        Kind::Symlink(target) => builder.append_link(&mut header, path, target)?,
        Kind::HardLink(first) => {
            builder.append_link(&mut header, path, archive_path(first.as_ref()))?
        }
        Kind::Special { device, .. } => {
            header.set_device_major(major(*device))?;
            header.set_device_minor(minor(*device))?;
            builder.append_data(&mut header, path, io::empty())?;
        }
        Kind::Directory | Kind::File => builder.append_data(&mut header, path, io::empty())?,
    }
    Ok(std::mem::take(builder.get_mut()))
}

fn pax_records(attributes: &Attributes) -> io::Result<Vec<(String, Vec<u8>)>> {
    let (seconds, nanoseconds) = attributes.modified;
    let mut records =
        vec![("mtime".to_owned(), format!("{seconds}.{nanoseconds:09}").into_bytes())];
    if !attributes.extended.is_empty() {
        let comment = format!("{XATTR_COMMENT}{}", serde_json::to_string(&attributes.extended)?);
        records.push(("comment".to_owned(), comment.into_bytes()));
    }
    for (name, value) in &attributes.extended {
        records.push((format!("{XATTR_PREFIX}{}", name.display()), value.clone()));
    }
    Ok(records)
}

fn archive_path(path: &Path) -> &Path {
    let inside = path.strip_prefix(ROOT).unwrap_or(path);
    if inside.as_os_str().is_empty() { Path::new(".") } else { inside }
}
