//! Pax records, which extend the header of a tar entry. The library cannot read a value with a newline.

use std::collections::BTreeMap;
use std::ffi::{OsStr, OsString};
use std::io;
use std::os::unix::ffi::OsStrExt as _;

use super::acl::{ACCESS_ACL, DEFAULT_ACL};
use super::dumpdir::first_missing;
use super::handle::{Attributes, Time};
use super::sparse::DataMap;
use super::tar_header::{decimal, invalid};

/// Start of the records with extended attributes, including ACLs.
const XATTR_PREFIX: &str = "SCHILY.xattr.";
/// Start of a comment that repeats these attributes as JSON, with their exact names.
const XATTR_COMMENT: &str = "swarmnet.xattrs=";
/// Start of a comment with the ids of root in the containers of the exporting engine.
const ROOT_COMMENT: &str = "swarmnet.root=";
const XATTRS_MAX: usize = 1 << 14;
const NANOSECONDS: i64 = 1_000_000_000;

pub(super) type Record = (String, Vec<u8>);

/// What the records say about an entry.
#[derive(Default)]
pub(super) struct Pax {
    pub(super) path: Option<Vec<u8>>,
    pub(super) link: Option<Vec<u8>>,
    pub(super) size: Option<u64>,
    pub(super) uid: Option<u32>,
    pub(super) gid: Option<u32>,
    pub(super) modified: Option<Time>,
    pub(super) extended: BTreeMap<OsString, Vec<u8>>,
    /// By the name of the attribute that holds such an ACL.
    pub(super) acl_texts: BTreeMap<&'static str, String>,
    pub(super) root_ids: Option<(u32, u32)>,
    /// First file that an incremental archive lists in this directory, but does not contain.
    pub(super) missing_file: Option<Vec<u8>>,
    pub(super) sparse_name: Option<Vec<u8>>,
    pub(super) sparse_size: Option<u64>,
    pub(super) sparse_version: u32,
    pub(super) sparse_map: DataMap,
    sparse_offset: u64,
    has_exact_xattrs: bool,
}

impl Pax {
    pub(super) fn parse(mut bytes: &[u8]) -> io::Result<Self> {
        let mut pax = Self::default();
        while bytes.first().is_some_and(|byte| *byte != 0) {
            let (key, value) = take_record(&mut bytes).ok_or_else(|| invalid("pax record"))?;
            if let Some(name) = key.strip_prefix(XATTR_PREFIX.as_bytes()) {
                if !pax.has_exact_xattrs {
                    pax.extended.insert(unescape(name), value.to_vec());
                }
            } else if !value.is_empty() {
                pax.set(key, value)?;
            }
            if pax.extended.len() > XATTRS_MAX {
                return Err(invalid("number of attributes"));
            }
        }
        Ok(pax)
    }

    fn set(&mut self, key: &[u8], value: &[u8]) -> io::Result<()> {
        let text = String::from_utf8_lossy(value);
        match key {
            b"path" => self.path = Some(value.to_vec()),
            b"linkpath" => self.link = Some(value.to_vec()),
            b"size" => self.size = Some(decimal(value)?),
            b"uid" => self.uid = Some(decimal(value)?),
            b"gid" => self.gid = Some(decimal(value)?),
            b"mtime" => self.modified = parse_time(&text),
            b"comment" => self.read_comment(&text).map_err(|_| invalid("comment"))?,
            b"SCHILY.acl.access" => drop(self.acl_texts.insert(ACCESS_ACL, text.into())),
            b"SCHILY.acl.default" => drop(self.acl_texts.insert(DEFAULT_ACL, text.into())),
            b"GNU.dumpdir" => self.missing_file = first_missing(value)?,
            b"GNU.sparse.name" => self.sparse_name = Some(value.to_vec()),
            b"GNU.sparse.size" | b"GNU.sparse.realsize" => self.sparse_size = Some(decimal(value)?),
            b"GNU.sparse.major" => self.sparse_version = decimal(value)?,
            b"GNU.sparse.offset" => self.sparse_offset = decimal(value)?,
            b"GNU.sparse.numbytes" => self.sparse_map.push(self.sparse_offset, decimal(value)?)?,
            b"GNU.sparse.map" => {
                let mut numbers = value.split(|byte| *byte == b',');
                while let Some(offset) = numbers.next() {
                    let length = numbers.next().unwrap_or_default();
                    self.sparse_map.push(decimal(offset)?, decimal(length)?)?;
                }
            }
            b"GNU.volume.filename" => return Err(continued()),
            _ => {}
        }
        Ok(())
    }

    fn read_comment(&mut self, text: &str) -> serde_json::Result<()> {
        if let Some(json) = text.strip_prefix(XATTR_COMMENT) {
            self.extended = serde_json::from_str::<Vec<_>>(json)?.into_iter().collect();
            self.has_exact_xattrs = true;
        } else if let Some(json) = text.strip_prefix(ROOT_COMMENT) {
            self.root_ids = Some(serde_json::from_str(json)?);
        }
        Ok(())
    }
}

pub(super) fn continued() -> io::Error {
    io::Error::other(
        "the input is one part of a multi-volume archive: extract all parts, and pack them again",
    )
}

/// Takes `LENGTH KEY=VALUE\n` from the start.
fn take_record<'b>(bytes: &mut &'b [u8]) -> Option<(&'b [u8], &'b [u8])> {
    let space = bytes.iter().position(|byte| *byte == b' ')?;
    let (record, rest) = bytes.split_at_checked(decimal(&bytes[..space]).ok()?)?;
    *bytes = rest;
    let mut parts = record.get(space + 1..)?.strip_suffix(b"\n")?.splitn(2, |byte| *byte == b'=');
    parts.next().zip(parts.next())
}

fn unescape(name: &[u8]) -> OsString {
    match str::from_utf8(name) {
        Ok(text) => text.replace("%3D", "=").replace("%25", "%").into(),
        Err(_) => OsStr::from_bytes(name).into(),
    }
}

/// Reads seconds with an optional fraction.
fn parse_time(text: &str) -> Option<Time> {
    let (seconds, fraction) = text.split_once('.').unwrap_or((text, ""));
    let seconds: i64 = seconds.parse().ok()?;
    let fraction = i64::from(format!("{fraction:0<9.9}").parse::<u32>().ok()?);
    if text.starts_with('-') && fraction > 0 {
        return Some((seconds.checked_sub(1)?, NANOSECONDS - fraction));
    }
    Some((seconds, fraction))
}

pub(super) fn records(
    attributes: &Attributes,
    root_ids: Option<(u32, u32)>,
) -> io::Result<Vec<Record>> {
    let time = match attributes.modified {
        (seconds @ ..0, fraction @ 1..) => {
            format!("-{}.{:09}", -(seconds + 1), NANOSECONDS - fraction)
        }
        (seconds, fraction) => format!("{seconds}.{fraction:09}"),
    };
    let comment = |start, json| ("comment".to_owned(), format!("{start}{json}").into_bytes());
    let mut records = vec![("mtime".to_owned(), time.into_bytes())];
    if let Some(ids) = root_ids {
        records.push(comment(ROOT_COMMENT, serde_json::to_string(&ids)?));
    }
    if !attributes.extended.is_empty() {
        records.push(comment(XATTR_COMMENT, serde_json::to_string(&attributes.extended)?));
    }
    for (name, value) in &attributes.extended {
        let name = name.to_string_lossy().replace('%', "%25").replace('=', "%3D");
        records.push((format!("{XATTR_PREFIX}{name}"), value.clone()));
    }
    Ok(records)
}
