//! System calls of bpf(2) that aya does not offer: map batches, links that outlive the process, and
//! programs by their id.

#![expect(unsafe_code, reason = "bpf(2) takes raw pointers")]

mod refill;
pub(crate) mod test_run;

use std::ffi::CString;
use std::io;
use std::os::fd::{AsFd as _, AsRawFd as _, BorrowedFd, FromRawFd as _, OwnedFd};
use std::os::unix::ffi::OsStrExt as _;
use std::path::Path;

use self::refill::Refill;
use crate::map::MapSpec;

const MAP_CREATE: u32 = 0;
const MAP_LOOKUP: u32 = 1;
const MAP_UPDATE: u32 = 2;
const MAP_DELETE: u32 = 3;
const MAP_GET_NEXT_KEY: u32 = 4;
const OBJ_PIN: u32 = 6;
const OBJ_GET: u32 = 7;
const PROG_GET_FD_BY_ID: u32 = 13;
const MAP_GET_FD_BY_ID: u32 = 14;
const OBJ_GET_INFO: u32 = 15;
const MAP_LOOKUP_BATCH: u32 = 24;
const MAP_UPDATE_BATCH: u32 = 26;
const LINK_CREATE: u32 = 28;
const LINK_UPDATE: u32 = 29;

/// BPF_F_BEFORE without a relative program: first position.
pub(crate) const LINK_FIRST: u32 = 1 << 3;
/// BPF_LINK_TYPE_TCX.
pub(crate) const LINK_TCX: u32 = 11;
/// BPF_TCX_INGRESS.
pub(crate) const TCX_INGRESS: u32 = 46;
/// BPF_TCX_EGRESS.
pub(crate) const TCX_EGRESS: u32 = 47;

#[repr(C)]
#[derive(Default)]
struct CreateAttr {
    kind: u32,
    key_size: u32,
    value_size: u32,
    max_entries: u32,
    flags: u32,
    inner_map_fd: u32,
    numa_node: u32,
    name: [u8; 16],
}

#[repr(C)]
#[derive(Default)]
struct ElemAttr {
    map_fd: u32,
    pad: u32,
    key: u64,
    value: u64,
    flags: u64,
}

#[repr(C)]
#[derive(Default)]
struct BatchAttr {
    in_batch: u64,
    out_batch: u64,
    keys: u64,
    values: u64,
    count: u32,
    map_fd: u32,
    elem_flags: u64,
    flags: u64,
}

#[repr(C)]
#[derive(Default)]
struct ObjAttr {
    path: u64,
    fd: u32,
    flags: u32,
}

#[repr(C)]
#[derive(Default)]
struct ObjGetAttr {
    id: u32,
    next_id: u32,
    flags: u32,
    pad: u32,
}

#[repr(C)]
#[derive(Default)]
struct InfoAttr {
    fd: u32,
    len: u32,
    info: u64,
}

#[repr(C)]
#[derive(Default)]
struct LinkCreateAttr {
    prog_fd: u32,
    target: u32,
    attach_type: u32,
    flags: u32,
    relative: u32,
    pad: u32,
    revision: u64,
}

#[repr(C)]
#[derive(Default)]
struct LinkUpdateAttr {
    link_fd: u32,
    prog_fd: u32,
    flags: u32,
    old_prog_fd: u32,
}

/// Kernel's description of a map.
#[repr(C)]
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct MapInfo {
    pub(crate) kind: u32,
    pub(crate) id: u32,
    pub(crate) key_size: u32,
    pub(crate) value_size: u32,
    pub(crate) max_entries: u32,
    pub(crate) flags: u32,
}

/// Kernel's description of a link.
#[repr(C)]
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct LinkInfo {
    pub(crate) kind: u32,
    pub(crate) id: u32,
    pub(crate) prog_id: u32,
    pad: u32,
    /// For tcx: interface index, 0 if the device is gone. For cgroups: low half of the cgroup id.
    pub(crate) target: u32,
    target_high: u32,
}

impl LinkInfo {
    /// Returns the cgroup id of a cgroup link.
    pub(crate) fn cgroup_id(&self) -> u64 {
        u64::from(self.target) | (u64::from(self.target_high) << 32)
    }
}

/// Kernel's description of a program, up to its name.
#[repr(C)]
#[derive(Default)]
struct ProgInfo {
    before_name: [u64; 8],
    name: [u8; 16],
}

fn addr(bytes: &[u8]) -> u64 {
    bytes.as_ptr() as u64
}

fn addr_mut(bytes: &mut [u8]) -> u64 {
    bytes.as_mut_ptr() as u64
}

fn raw(fd: BorrowedFd<'_>) -> u32 {
    fd.as_raw_fd().cast_unsigned()
}

fn bpf<T>(cmd: u32, attr: &mut T) -> io::Result<i32> {
    // SAFETY: every attr type here and in `test_run` is repr(C), has no padding, is a prefix of union bpf_attr
    // for its command, and its pointers are valid for the length the kernel reads or writes.
    let rc = unsafe { libc::syscall(libc::SYS_bpf, cmd, std::ptr::from_mut(attr), size_of::<T>()) };
    i32::try_from(rc).ok().filter(|rc| *rc >= 0).ok_or_else(io::Error::last_os_error)
}

fn new_fd<T>(cmd: u32, attr: &mut T) -> io::Result<OwnedFd> {
    let fd = bpf(cmd, attr)?;
    // SAFETY: the kernel has just returned this descriptor, which has no other owner.
    Ok(unsafe { OwnedFd::from_raw_fd(fd) })
}

fn path_bytes(path: &Path) -> io::Result<CString> {
    CString::new(path.as_os_str().as_bytes()).map_err(io::Error::other)
}

/// Creates a map.
pub(crate) fn map_create(spec: &MapSpec) -> io::Result<OwnedFd> {
    let MapSpec { key_size, value_size, max_entries, flags, .. } = *spec;
    let kind = spec.kind as u32;
    let mut attr =
        CreateAttr { kind, key_size, value_size, max_entries, flags, ..Default::default() };
    attr.name.iter_mut().zip(spec.name.bytes()).for_each(|(to, byte)| *to = byte);
    new_fd(MAP_CREATE, &mut attr)
}

/// Reads one element; the length of `value` must be the kernel's value size (all CPUs for per-CPU
/// maps).
pub(crate) fn map_lookup(map: BorrowedFd<'_>, key: &[u8], value: &mut [u8]) -> io::Result<()> {
    let (key, value) = (addr(key), addr_mut(value));
    bpf(MAP_LOOKUP, &mut ElemAttr { map_fd: raw(map), key, value, ..Default::default() })?;
    Ok(())
}

/// Creates or replaces an element.
pub(crate) fn map_update(map: BorrowedFd<'_>, key: &[u8], value: &[u8]) -> io::Result<()> {
    const ANY: u64 = 0;
    write_element(map, key, value, ANY)
}

/// Creates an element; fails with `AlreadyExists` if the map has the key.
pub(crate) fn map_insert(map: BorrowedFd<'_>, key: &[u8], value: &[u8]) -> io::Result<()> {
    const NOEXIST: u64 = 1;
    write_element(map, key, value, NOEXIST)
}

fn write_element(map: BorrowedFd<'_>, key: &[u8], value: &[u8], flags: u64) -> io::Result<()> {
    static REFILL: Refill = Refill::new();
    let mut attr = ElemAttr { map_fd: raw(map), key: addr(key), value: addr(value), flags, pad: 0 };
    REFILL.retry(|| bpf(MAP_UPDATE, &mut attr).map(drop))
}

/// Removes an element.
pub(crate) fn map_delete(map: BorrowedFd<'_>, key: &[u8]) -> io::Result<()> {
    bpf(MAP_DELETE, &mut ElemAttr { map_fd: raw(map), key: addr(key), ..Default::default() })?;
    Ok(())
}

/// Writes the key after `key` into `next`; for `None`, the first key.
pub(crate) fn map_next_key(
    map: BorrowedFd<'_>,
    key: Option<&[u8]>,
    next: &mut [u8],
) -> io::Result<()> {
    let (key, value) = (key.map_or(0, addr), addr_mut(next));
    bpf(MAP_GET_NEXT_KEY, &mut ElemAttr { map_fd: raw(map), key, value, ..Default::default() })?;
    Ok(())
}

/// Creates or replaces `count` elements; returns the number of written elements, and the error if
/// some are missing.
pub(crate) fn map_update_batch(
    map: BorrowedFd<'_>,
    keys: &[u8],
    values: &[u8],
    count: u32,
) -> (u32, io::Result<()>) {
    let mut attr = BatchAttr {
        keys: addr(keys),
        values: addr(values),
        count,
        map_fd: raw(map),
        ..Default::default()
    };
    let result = bpf(MAP_UPDATE_BATCH, &mut attr).map(drop);
    let done = match result {
        Ok(()) => count,
        Err(_) if attr.count < count => attr.count,
        // If the call fails before the first element, the kernel can leave the count unchanged.
        Err(_) => 0,
    };
    (done, result)
}

/// Reads up to `count` elements after the position `cursor` (empty: from the start).
///
/// Returns the number of elements, and true at the end of the map; `cursor` moves on.
pub(crate) fn map_lookup_batch(
    map: BorrowedFd<'_>,
    cursor: &mut Vec<u8>,
    keys: &mut [u8],
    values: &mut [u8],
    count: u32,
) -> io::Result<(u32, bool)> {
    let mut out = vec![0_u8; 256];
    let mut attr = BatchAttr {
        in_batch: if cursor.is_empty() { 0 } else { addr(cursor) },
        out_batch: addr_mut(&mut out),
        keys: addr_mut(keys),
        values: addr_mut(values),
        count,
        map_fd: raw(map),
        ..Default::default()
    };
    match bpf(MAP_LOOKUP_BATCH, &mut attr) {
        Ok(_) => {
            *cursor = out;
            Ok((attr.count, false))
        }
        Err(error) if error.raw_os_error() == Some(libc::ENOENT) => Ok((attr.count, true)),
        Err(error) => Err(error),
    }
}

/// Pins an object at a path of a bpffs.
pub(crate) fn obj_pin(fd: BorrowedFd<'_>, path: &Path) -> io::Result<()> {
    let path = path_bytes(path)?;
    let path = path.as_ptr() as u64;
    bpf(OBJ_PIN, &mut ObjAttr { path, fd: raw(fd), flags: 0 })?;
    Ok(())
}

/// Opens a pinned object.
pub(crate) fn obj_get(path: &Path) -> io::Result<OwnedFd> {
    let path = path_bytes(path)?;
    let path = path.as_ptr() as u64;
    new_fd(OBJ_GET, &mut ObjAttr { path, ..Default::default() })
}

fn info<T: Default>(fd: BorrowedFd<'_>) -> io::Result<T> {
    let mut out = T::default();
    let len = u32::try_from(size_of::<T>()).map_err(io::Error::other)?;
    let info = std::ptr::from_mut(&mut out) as u64;
    bpf(OBJ_GET_INFO, &mut InfoAttr { fd: raw(fd), len, info })?;
    Ok(out)
}

/// Returns the kernel's description of a map.
pub(crate) fn map_info(map: BorrowedFd<'_>) -> io::Result<MapInfo> {
    info(map)
}

/// Returns the kernel's id of the map at an element of an array of maps.
pub(crate) fn inner_map_id(outer: BorrowedFd<'_>, element: u32) -> io::Result<u32> {
    let mut id = [0; 4];
    map_lookup(outer, &element.to_ne_bytes(), &mut id).map(|()| u32::from_ne_bytes(id))
}

/// Opens the map with an id.
pub(crate) fn map_by_id(id: u32) -> io::Result<OwnedFd> {
    new_fd(MAP_GET_FD_BY_ID, &mut ObjGetAttr { id, ..Default::default() })
}

/// Returns the kernel's description of a link.
pub(crate) fn link_info(link: BorrowedFd<'_>) -> io::Result<LinkInfo> {
    info(link)
}

/// Returns the name with which the program with an id was loaded, at most 15 characters. aya finds an id only
/// by opening every program of the machine.
pub(crate) fn prog_name(id: u32) -> io::Result<String> {
    let prog = new_fd(PROG_GET_FD_BY_ID, &mut ObjGetAttr { id, ..Default::default() })?;
    let ProgInfo { name, .. } = info(prog.as_fd())?;
    Ok(String::from_utf8_lossy(&name).trim_end_matches('\0').to_owned())
}

/// Attaches a program; `target` is an interface index or the descriptor of a cgroup.
pub(crate) fn link_create(
    prog: BorrowedFd<'_>,
    target: u32,
    attach_type: u32,
    flags: u32,
) -> io::Result<OwnedFd> {
    new_fd(
        LINK_CREATE,
        &mut LinkCreateAttr {
            prog_fd: raw(prog),
            target,
            attach_type,
            flags,
            ..Default::default()
        },
    )
}

/// Replaces the program of a link, atomically.
pub(crate) fn link_update(link: BorrowedFd<'_>, prog: BorrowedFd<'_>) -> io::Result<()> {
    bpf(
        LINK_UPDATE,
        &mut LinkUpdateAttr { link_fd: raw(link), prog_fd: raw(prog), ..Default::default() },
    )?;
    Ok(())
}
