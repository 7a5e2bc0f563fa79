//! POSIX ACLs: the text in an archive, and the extended attribute in which Linux keeps them.

use std::io;

pub(super) const ACCESS_ACL: &str = "system.posix_acl_access";
pub(super) const DEFAULT_ACL: &str = "system.posix_acl_default";
const VERSION: [u8; 4] = 2_u32.to_le_bytes();
/// Tag and permissions of 16 bits each, and an id.
const ENTRY_BYTES: usize = 8;
const OWNER: u16 = 0x01;
const USER: u16 = 0x02;
const OWNING_GROUP: u16 = 0x04;
const GROUP: u16 = 0x08;
const MASK: u16 = 0x10;
const OTHER: u16 = 0x20;
const NO_ID: u32 = u32::MAX;
const PERMISSIONS: [(char, u16); 3] = [('r', 4), ('w', 2), ('x', 1)];

/// Returns the attribute, and whether it has all entries: a name without an id has no meaning on this node.
pub(super) fn from_text(text: &str) -> (Vec<u8>, bool) {
    let lines = text.split([',', '\n']).filter(|line| !line.is_empty());
    let mut entries: Vec<_> = lines.map(parse_entry).collect();
    entries.sort_unstable();
    let mut value = VERSION.to_vec();
    for (tag, id, permissions) in entries.iter().flatten() {
        value.extend(tag.to_le_bytes());
        value.extend(permissions.to_le_bytes());
        value.extend(id.to_le_bytes());
    }
    (value, !entries.contains(&None))
}

fn parse_entry(line: &str) -> Option<(u16, u32, u16)> {
    let mut fields = line.split('#').next()?.trim().split(':');
    let class = fields.next()?;
    let name = fields.next()?;
    let letters = fields.next()?;
    // bsdtar and star append the id.
    let id = fields.next().unwrap_or(name).parse().ok();
    let (tag, id) = match (class, name) {
        ("user", "") => (OWNER, NO_ID),
        ("user", _) => (USER, id?),
        ("group", "") => (OWNING_GROUP, NO_ID),
        ("group", _) => (GROUP, id?),
        ("mask", _) => (MASK, NO_ID),
        ("other", _) => (OTHER, NO_ID),
        _ => return None,
    };
    let granted = PERMISSIONS.iter().filter(|(letter, _)| letters.contains(*letter));
    Some((tag, id, granted.map(|(_, bit)| bit).sum()))
}

/// Replaces each id in an attribute. `map` also learns whether it is the id of a group.
pub(super) fn map_ids(
    value: &mut [u8],
    mut map: impl FnMut(u32, bool) -> io::Result<u32>,
) -> io::Result<()> {
    let entries = value.get_mut(VERSION.len()..).unwrap_or_default();
    for [low, high, _, _, id @ ..] in entries.as_chunks_mut::<ENTRY_BYTES>().0 {
        if let tag @ (USER | GROUP) = u16::from_le_bytes([*low, *high]) {
            *id = map(u32::from_le_bytes(*id), tag == GROUP)?.to_le_bytes();
        }
    }
    Ok(())
}
