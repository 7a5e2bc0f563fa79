//! Writes a volume as a tar archive that GNU tar reads.
//!
//! The blocks that end an archive are left to the command, which writes them only after a complete export.

use std::io::{self, Read as _, Seek as _, SeekFrom, Write};
use std::os::unix::ffi::OsStrExt as _;
use std::path::Path;

use nix::libc::{S_IFBLK, S_IFCHR, S_IFIFO, major, minor};
use tar::{Builder, EntryType, Header};

use super::archive::TAR_BLOCK_BYTES;
use super::handle::Handle;
use super::pax;
use super::sparse::DataMap;
use super::walk::{Entry, Kind, ROOT, walk};

/// Name of the first entry, by which an import recognizes an export: tar programs write `./`.
pub(super) const ROOT_NAME: &[u8] = b".";
const LONG_NAME_ENTRY: &[u8] = b"././@LongLink";

/// `root_ids` are the host ids of root in the containers of this node's engine.
pub(super) fn write_archive(
    root: &Handle,
    output: &mut impl Write,
    root_ids: (u32, u32),
) -> io::Result<()> {
    let mut root_ids = (root_ids != (0, 0)).then_some(root_ids);
    walk(root, |entry| write_entry(entry, root_ids.take(), output))
}

fn write_entry(
    entry: &Entry<'_>,
    root_ids: Option<(u32, u32)>,
    output: &mut impl Write,
) -> io::Result<()> {
    let Some(kind) = entry_type(&entry.kind) else { return Ok(()) };
    let (extensions, mut header) = headers(entry, kind, root_ids)?;
    output.write_all(&extensions)?;
    if entry.kind == Kind::File {
        return write_file(entry.handle, header, output);
    }
    header.set_cksum();
    output.write_all(header.as_bytes())
}

fn write_file(handle: &Handle, mut header: Header, output: &mut impl Write) -> io::Result<()> {
    let mut file = handle.content(false)?;
    let map = DataMap::of_file(&file, handle.metadata.len())?;
    let mut map_blocks = Vec::new();
    if map.data_bytes() < map.end()
        && let Some(fields) = header.as_gnu_mut()
    {
        map_blocks = map.write_gnu(fields);
        header.set_entry_type(EntryType::GNUSparse);
    }
    header.set_size(map.data_bytes());
    header.set_cksum();
    output.write_all(header.as_bytes())?;
    output.write_all(&map_blocks)?;
    for region in map.0 {
        // The header has the size. A file that a writer shortens meanwhile is filled up with zeros, as tar does.
        let length = region.end - region.start;
        file.seek(SeekFrom::Start(region.start))?;
        let content = (&file).take(length).chain(io::repeat(0));
        io::copy(&mut content.take(length.next_multiple_of(TAR_BLOCK_BYTES as u64)), output)?;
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

/// Returns the blocks before the header, and the header without its checksum.
fn headers(
    entry: &Entry<'_>,
    kind: EntryType,
    root_ids: Option<(u32, u32)>,
) -> io::Result<(Vec<u8>, Header)> {
    let attributes = entry.handle.attributes()?;
    let mut builder = Builder::new(Vec::new());
    let records = pax::records(&attributes, root_ids)?;
    builder.append_pax_extensions(
        records.iter().map(|(key, value)| (key.as_str(), value.as_slice())),
    )?;

    let mut header = Header::new_gnu();
    header.set_entry_type(kind);
    header.set_mode(attributes.mode);
    header.set_uid(attributes.owner.0.into());
    header.set_gid(attributes.owner.1.into());
    header.set_mtime(attributes.modified.0.try_into().unwrap_or_default());
    header.set_size(0);
    let link = match &entry.kind {
        Kind::Symlink(target) => target.as_bytes(),
        Kind::HardLink(first) => archive_name(first.as_ref()),
        Kind::Special { device, .. } => {
            header.set_device_major(major(*device))?;
            header.set_device_minor(minor(*device))?;
            &[]
        }
        Kind::Directory | Kind::File => &[],
    };
    let fields = header.as_old_mut();
    set_name(&mut builder, EntryType::GNULongLink, &mut fields.linkname, link)?;
    set_name(&mut builder, EntryType::GNULongName, &mut fields.name, archive_name(entry.path))?;
    Ok((std::mem::take(builder.get_mut()), header))
}

/// Stores a name byte for byte, which the library does not. A long name gets an entry of its own.
fn set_name(
    builder: &mut Builder<Vec<u8>>,
    kind: EntryType,
    field: &mut [u8],
    name: &[u8],
) -> io::Result<()> {
    let length = name.len().min(field.len());
    field[..length].copy_from_slice(&name[..length]);
    if length == name.len() {
        return Ok(());
    }
    let data = [name, b"\0"].concat();
    let mut header = Header::new_gnu();
    header.as_old_mut().name[..LONG_NAME_ENTRY.len()].copy_from_slice(LONG_NAME_ENTRY);
    header.set_entry_type(kind);
    header.set_size(data.len() as u64);
    header.set_cksum();
    builder.append(&header, data.as_slice())
}

pub(super) fn archive_name(path: &Path) -> &[u8] {
    let inside = path.strip_prefix(ROOT).unwrap_or(path).as_os_str();
    if inside.is_empty() { ROOT_NAME } else { inside.as_bytes() }
}
