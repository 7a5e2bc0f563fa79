//! Extracts a tar archive into a new copy of a volume. The archive is not trusted: each entry becomes changes
//! like those of a move, which touch only files inside the copy.

use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::fs;
use std::io::{self, ErrorKind, Read};
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::fs::{MetadataExt as _, chown};
use std::path::{Path, PathBuf};

use nix::libc::{S_IFCHR, S_IFIFO};
use tar::EntryType;
use xxhash_rust::xxh3::xxh3_128;

use super::acl::{self, ACCESS_ACL, DEFAULT_ACL};
use super::archive::Change;
use super::budget::Memory;
use super::compression::decompress;
use super::dumpdir::{DUMPED_DIRECTORY, incremental};
use super::export::ROOT_NAME;
use super::handle::{Attributes, Handle, Time, is_local_attribute};
use super::notes::{Notes, escaped, printable};
use super::owners::Shift;
use super::receive::{apply, resolve};
use super::sparse::DataMap;
use super::tar_reader::{Member, TarReader};
use super::walk::{BLOCK_BYTES, DEPTH_MAX, Kind, ROOT, ZEROS};

/// Mode of a directory that the archive only implies.
const DIRECTORY_MODE: u32 = 0o755;
const APPLE_DOUBLE_PREFIX: &[u8] = b"._";
const XATTR_NAME_BYTES_MAX: usize = 255;
const XATTR_VALUE_BYTES_MAX: usize = 64 << 10;
const REMEMBERED_DEVICES_MAX: usize = 1 << 16;

#[derive(Clone, Copy, Default)]
pub(super) struct ImportOptions {
    pub(super) strip_components: u32,
    pub(super) allows_missing_files: bool,
    /// Host ids of root in the containers of this node's engine.
    pub(super) root_ids: (u32, u32),
}

struct Import<'i> {
    root: &'i Handle,
    strip: usize,
    shift: Shift,
    notes: Notes,
    /// Digests of the paths of skipped devices, whose hard links are skipped too.
    devices: BTreeSet<u128>,
    has_entries: bool,
    /// Value of `--strip-components` that would remove the top directory of the latest entry.
    top_components: usize,
}

/// Returns notes for the user, of one line each.
pub(super) fn extract(
    root: &Handle,
    input: impl Read,
    options: ImportOptions,
    memory: Memory<'_>,
) -> io::Result<Vec<String>> {
    let mut reader = TarReader::new(decompress(input, memory)?);
    let first = reader.next_member()?.ok_or_else(|| {
        io::Error::other("the archive has no entries: check the command that created it")
    })?;
    let is_export = first.name == ROOT_NAME;
    let mut import = Import {
        root,
        strip: options.strip_components as usize,
        shift: Shift { source: first.root_ids, target: options.root_ids },
        notes: Notes::default(),
        devices: BTreeSet::new(),
        has_entries: false,
        top_components: 0,
    };
    // The archive may have no entry for this directory, whose owner must exist in the containers.
    if fs::metadata(root.path())?.uid() < options.root_ids.0 {
        chown(root.path(), Some(options.root_ids.0), Some(options.root_ids.1))?;
    }
    let mut next = Some(first);
    while let Some(member) = next {
        if let Some(missing) = &member.missing_file
            && !options.allows_missing_files
        {
            return Err(incremental(&member.name, missing));
        }
        import.extract_member(&member, &mut reader).map_err(|error| {
            let reason = escaped(&error.to_string());
            io::Error::new(error.kind(), format!("{}: {reason}", printable(&member.name)))
        })?;
        next = reader.next_member()?;
    }
    let mut notes = import.notes.lines();
    if reader.finish()? {
        notes.push("ignored the data after the end of the archive".to_owned());
    }
    if !import.has_entries {
        return Err(io::Error::other(match import.strip {
            0 => "the archive has no entries except device files".to_owned(),
            strip => format!("the archive has no entries left after --strip-components {strip}"),
        }));
    }
    notes.extend(import.layout_note(is_export)?);
    Ok(notes)
}

impl Import<'_> {
    fn extract_member(
        &mut self,
        member: &Member,
        reader: &mut TarReader<impl Read>,
    ) -> io::Result<()> {
        let depth = components(&member.name).count();
        let path = self.volume_path(&member.name)?;
        let is_root = path == Path::new(ROOT);
        let kind = self.kind_of(member)?;
        let is_stripped = self.strip > 0 && depth <= self.strip;
        // The directory whose content becomes the volume still gives it its owner and mode.
        if is_stripped && (depth < self.strip || kind != Some(Kind::Directory)) {
            if kind != Some(Kind::Directory) {
                self.notes.add("skipped because of --strip-components", &member.name);
            }
            return Ok(());
        }
        if is_root && kind != Some(Kind::Directory) {
            return Err(io::Error::other("is the root of the volume, but not a directory"));
        }
        let Some(kind) = kind else { return self.skip_device(member, &path) };
        self.devices.remove(&digest(&path));
        self.has_entries |= !is_stripped;
        if let Some(dots) = components(&member.name).skip(self.strip).position(|part| part != ".") {
            self.top_components = self.strip + dots + 1;
        }
        let attributes = self.attributes_of(member, &kind, is_root)?;
        create_parents(self.root, &path, attributes.modified)?;
        create(self.root, &path, &kind)?;
        match kind {
            Kind::HardLink(_) => return Ok(()),
            Kind::File => write_content(self.root, &path, &member.map, reader)?,
            Kind::Directory | Kind::Symlink(_) | Kind::Special { .. } => {}
        }
        let change = Change::Set { size: member.size, accessed: attributes.modified, attributes };
        apply(self.root, &path, &change, &[])
    }

    fn skip_device(&mut self, member: &Member, path: &Path) -> io::Result<()> {
        self.notes.add("skipped device files", &member.name);
        if self.devices.len() < REMEMBERED_DEVICES_MAX {
            self.devices.insert(digest(path));
        }
        if open(self.root, path).is_ok() { remove(self.root, path) } else { Ok(()) }
    }

    /// `apply` refuses a path with `..`.
    fn volume_path(&self, name: &[u8]) -> io::Result<PathBuf> {
        let mut path = PathBuf::from(ROOT);
        path.extend(components(name).skip(self.strip).filter(|part| *part != "."));
        if path.components().count() > DEPTH_MAX + 1 {
            return Err(io::Error::other(format!("more than {DEPTH_MAX} levels of directories")));
        }
        Ok(path)
    }

    /// Returns `None` for a device.
    #[expect(clippy::wildcard_enum_match_arm, reason = "the library's list of types is open")]
    fn kind_of(&mut self, member: &Member) -> io::Result<Option<Kind>> {
        let header = &member.header;
        Ok(Some(match header.entry_type() {
            EntryType::Directory => Kind::Directory,
            EntryType::Regular if member.name.ends_with(b"/") => Kind::Directory,
            EntryType::Regular | EntryType::Continuous | EntryType::GNUSparse => Kind::File,
            EntryType::Symlink => Kind::Symlink(OsStr::from_bytes(&member.link).into()),
            EntryType::Link => match self.volume_path(&member.link)? {
                first if self.devices.contains(&digest(&first)) => return Ok(None),
                first => Kind::HardLink(first.into()),
            },
            EntryType::Fifo => Kind::Special { format: S_IFIFO, device: 0 },
            // Device 0 is none: overlayfs marks deleted files so.
            EntryType::Char
                if matches!(
                    (header.device_major(), header.device_minor()),
                    (Ok(Some(0)), Ok(Some(0)))
                ) =>
            {
                Kind::Special { format: S_IFCHR, device: 0 }
            }
            EntryType::Char | EntryType::Block => return Ok(None),
            other if other.as_byte() == DUMPED_DIRECTORY => Kind::Directory,
            _ => {
                self.notes.add("extracted entries of unknown types as files", &member.name);
                Kind::File
            }
        }))
    }

    fn attributes_of(
        &mut self,
        member: &Member,
        kind: &Kind,
        is_root: bool,
    ) -> io::Result<Attributes> {
        let mut attributes = member.attributes.clone();
        for (acl_name, text) in &member.acl_texts {
            if attributes.extended.iter().all(|(name, _)| name != acl_name) {
                let (value, is_complete) = acl::from_text(text);
                attributes.extended.push((acl_name.into(), value));
                if !is_complete {
                    self.notes.add(
                        "skipped ACL entries without a numeric id, which tar --xattrs would keep",
                        &member.name,
                    );
                }
            }
        }
        attributes.extended.retain(|(name, _)| !is_local_attribute(name));
        for (name, _) in
            attributes.extended.extract_if(.., |(name, value)| !can_hold(kind, name, value))
        {
            self.notes.add("skipped attributes that Linux cannot hold", name.as_bytes());
        }
        if !self.shift.apply(&mut attributes, is_root)? {
            self.notes.add("kept ids from outside the source's userns-remap range", &member.name);
        }
        Ok(attributes)
    }

    fn layout_note(&self, is_export: bool) -> io::Result<Option<String>> {
        // `docker run -v MISTYPED:/data … tar -c /data` writes such an archive.
        if !is_export && is_one_empty_directory(self.root.path())? {
            return Err(io::Error::other(
                "the archive has only an empty directory: check the command that created it",
            ));
        }
        let mut entries = fs::read_dir(self.root.path())?.flatten().peekable();
        if entries.peek().is_none() {
            return Ok(Some("the archive has no files, so the volume is empty".to_owned()));
        }
        let mut entries =
            entries.filter(|entry| !entry.file_name().as_bytes().starts_with(APPLE_DOUBLE_PREFIX));
        Ok(match (entries.next(), entries.next()) {
            (Some(top), None) if !is_export && top.file_type()?.is_dir() => Some(format!(
                "all files are in the directory {}: if they belong at the top of the volume, import again \
                 with --replace --strip-components {}",
                printable(top.file_name().as_bytes()),
                self.top_components
            )),
            _ => None,
        })
    }
}

/// True if a directory is empty, or only leads to an empty one.
fn is_one_empty_directory(mut directory: PathBuf) -> io::Result<bool> {
    loop {
        let entries: Vec<_> = fs::read_dir(&directory)?.take(2).collect::<io::Result<_>>()?;
        match entries.as_slice() {
            [] => return Ok(true),
            [only] if only.file_type()?.is_dir() => directory = only.path(),
            _ => return Ok(false),
        }
    }
}

/// Splits a name as GNU tar does: `.` counts, and leading or repeated slashes do not.
fn components(name: &[u8]) -> impl Iterator<Item = &OsStr> {
    name.split(|byte| *byte == b'/').filter(|part| !part.is_empty()).map(OsStr::from_bytes)
}

fn digest(path: &Path) -> u128 {
    xxh3_128(path.as_os_str().as_bytes())
}

fn can_hold(kind: &Kind, name: &OsStr, value: &[u8]) -> bool {
    let fits_kind = match &*name.to_string_lossy() {
        ACCESS_ACL => !matches!(kind, Kind::Symlink(_)),
        DEFAULT_ACL => *kind == Kind::Directory,
        text if text.starts_with("user.") => {
            !matches!(kind, Kind::Symlink(_) | Kind::Special { .. })
        }
        text => text.starts_with("trusted.") || text.starts_with("security."),
    };
    fits_kind && name.len() <= XATTR_NAME_BYTES_MAX && value.len() <= XATTR_VALUE_BYTES_MAX
}

fn open(root: &Handle, path: &Path) -> io::Result<Handle> {
    resolve(root, path).and_then(|(parent, name)| parent.child(name))
}

fn is_directory(root: &Handle, path: &Path) -> bool {
    open(root, path).is_ok_and(|handle| handle.metadata.is_dir())
}

/// Creates a file, in the place of an earlier one with this name.
fn create(root: &Handle, path: &Path, kind: &Kind) -> io::Result<()> {
    let change = Change::Create(kind.clone());
    match apply(root, path, &change, &[]) {
        Err(error) if error.kind() == ErrorKind::AlreadyExists => {}
        created => return created,
    }
    let earlier = open(root, path)?.metadata;
    let stays = match kind {
        Kind::Directory => earlier.is_dir(),
        Kind::HardLink(first) => open(root, first.as_ref())?.metadata.ino() == earlier.ino(),
        Kind::File | Kind::Symlink(_) | Kind::Special { .. } => false,
    };
    if stays { Ok(()) } else { remove(root, path).and_then(|()| apply(root, path, &change, &[])) }
}

fn remove(root: &Handle, path: &Path) -> io::Result<()> {
    let handle = open(root, path)?;
    if handle.metadata.is_dir() && fs::read_dir(handle.path())?.next().is_some() {
        return Err(io::Error::other("would replace a directory that is not empty"));
    }
    apply(root, path, &Change::Remove, &[])
}

fn create_parents(root: &Handle, path: &Path, modified: Time) -> io::Result<()> {
    let parents = path.ancestors().skip(1).filter(|parent| parent.starts_with(ROOT));
    let missing: Vec<_> = parents.take_while(|parent| !is_directory(root, parent)).collect();
    for parent in missing.into_iter().rev() {
        if open(root, parent).is_ok() {
            return Err(io::Error::other("its path leads through a symbolic link or a file"));
        }
        apply(root, parent, &Change::Create(Kind::Directory), &[])?;
        // The owner has changed since `root` was opened.
        let owner = open(root, Path::new(ROOT))?.attributes()?.owner;
        let attributes = Attributes { owner, mode: DIRECTORY_MODE, modified, extended: Vec::new() };
        apply(root, parent, &Change::Set { size: 0, accessed: modified, attributes }, &[])?;
    }
    Ok(())
}

/// Writes the blocks that are not all zeros, so that a file is sparse even if its entry is not.
fn write_content(
    root: &Handle,
    path: &Path,
    map: &DataMap,
    reader: &mut TarReader<impl Read>,
) -> io::Result<()> {
    let mut buffer = vec![0; BLOCK_BYTES];
    for region in &map.0 {
        for offset in region.clone().step_by(BLOCK_BYTES) {
            let length =
                usize::try_from(region.end - offset).unwrap_or(usize::MAX).min(BLOCK_BYTES);
            let block = &mut buffer[..length];
            reader.read_data(block)?;
            if *block != ZEROS[..length] {
                apply(root, path, &Change::Write { offset }, block)?;
            }
        }
    }
    Ok(())
}
