//! Reply of an upstream: its bytes, and the positions of the records in them.
//!
//! Only addresses and their names are interpreted, so records of every type pass unchanged.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::ops::Range;
use std::sync::atomic::Ordering::{Acquire, Relaxed, Release};
use std::sync::atomic::{AtomicU64, AtomicUsize};
use std::time::Instant;

use super::question::Content;
use crate::dns::message::{A, AAAA, HEADER, OPT_TYPE, Query, RESPONSE, Rcode, SRV, TRUNCATED};
use crate::dns::name::{self, NAME_MAX};

/// Bytes of a record's TTL and data length, which precede its data.
const TTL_AND_LENGTH: usize = 6;
/// Bytes between a record's name and its data: type, class, TTL and data length.
const FIXED_FIELDS: usize = 10;
/// Bits of a compression pointer that hold the position.
const POINTER_POSITION: u16 = 0x3fff;
/// Labels that precede the domain in the name of an SRV record: `_service._protocol`.
const SERVICE_LABELS: usize = 2;

/// Reply of an upstream.
#[derive(Debug)]
pub(in crate::dns) struct UpstreamAnswer {
    /// The message, up to the end of its last complete record.
    pub(super) bytes: Box<[u8]>,
    /// Position of the first record.
    pub(super) question_end: usize,
    pub(super) records: Box<[Record]>,
    /// The upstream has set `TC`, or the message ends before its last record.
    pub(super) is_truncated: bool,
    pub(super) at: Instant,
    /// Number of replies that were written from this answer.
    uses: AtomicUsize,
    /// Task and second for which network policy has last noted this answer.
    admitted: AtomicU64,
}

/// Section of a message, in the order of the counts in the header.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Section {
    Answer,
    Authority,
    Additional,
}

/// Record in the bytes of a message.
#[derive(Clone, Debug)]
pub(super) struct Record {
    pub(super) section: Section,
    pub(super) kind: u16,
    pub(super) ttl: u32,
    /// Position of the name, which begins the record.
    start: usize,
    /// Position of the data, which ends the record.
    pub(super) data: Range<usize>,
}

/// Bytes of a message that are still unread.
struct Reader<'a>(&'a [u8]);

impl<'a> Reader<'a> {
    fn take(&mut self, count: usize) -> Option<&'a [u8]> {
        self.0.split_off(..count)
    }

    fn u16(&mut self) -> Option<u16> {
        Some(u16::from_be_bytes(*self.take(2)?.first_chunk()?))
    }

    /// Skips the name of a record.
    fn pass_name(&mut self) -> Option<()> {
        loop {
            match *self.take(1)?.first()? {
                0 => return Some(()),
                label @ 1..=63 => self.take(usize::from(label))?,
                0xc0..=0xff => return self.take(1).map(drop),
                _ => return None,
            };
        }
    }
}

impl Section {
    pub(super) const ALL: [Self; 3] = [Self::Answer, Self::Authority, Self::Additional];

    /// Returns the position of the section's number of records in the header.
    pub(super) fn count_position(self) -> Range<usize> {
        match self {
            Self::Answer => 6..8,
            Self::Authority => 8..10,
            Self::Additional => 10..12,
        }
    }
}

impl Record {
    pub(super) fn ttl_position(&self) -> Range<usize> {
        let start = self.data.start - TTL_AND_LENGTH;
        start..start + size_of::<u32>()
    }

    pub(super) fn is_address(&self) -> bool {
        matches!((self.kind, self.data.len()), (A, 4) | (AAAA, 16))
    }
}

impl UpstreamAnswer {
    /// Reads a message; `None` if it is not the reply to the query with this content and id.
    pub(super) fn read(message: &[u8], content: &Content, id: u16) -> Option<Self> {
        let (header, body) = message.split_first_chunk::<HEADER>()?;
        if header[..2] != id.to_be_bytes() || header[2] & RESPONSE == 0 {
            return None;
        }
        let question = content.question_section();
        let is_error_or_truncated = header[3] & 0x0f != 0 || header[2] & TRUNCATED != 0;
        if header[4..6] == [0, 0] && is_error_or_truncated {
            // Some servers omit the question from such replies, but clients need it.
            let completed = [&header[..4], &[0, 1, 0, 0, 0, 0, 0, 0], &question[..]].concat();
            return Self::read(&completed, content, id);
        }
        let (name, kind_and_class) = body.get(..question.len())?.split_at(content.name.len());
        let is_same_question = header[4..6] == [0, 1]
            && name.eq_ignore_ascii_case(&content.name)
            && question.ends_with(kind_and_class);
        if !is_same_question {
            return None;
        }
        let question_end = HEADER + question.len();
        let mut records = Vec::new();
        let is_complete = read_records(message, question_end, &mut records).is_some();
        let end = records.last().map_or(question_end, |record| record.data.end);
        Some(Self {
            bytes: message[..end].into(),
            question_end,
            records: records.into(),
            is_truncated: header[2] & TRUNCATED != 0 || !is_complete,
            at: Instant::now(),
            uses: AtomicUsize::new(0),
            admitted: AtomicU64::new(0),
        })
    }

    pub(super) fn has_code(&self, code: Rcode) -> bool {
        self.bytes[3] & 0x0f == code as u8
    }

    /// True if the next upstream must be asked. As in Docker, every other reply is final.
    pub(super) fn is_failure(&self) -> bool {
        // An extended code is about EDNS between this resolver and the upstream. It is the first
        // byte of the OPT record's TTL.
        let has_extended_code =
            self.records.iter().any(|record| record.kind == OPT_TYPE && record.ttl >> 24 != 0);
        self.has_code(Rcode::Failed) || self.has_code(Rcode::Refused) || has_extended_code
    }

    pub(super) fn section(&self, section: Section) -> impl Iterator<Item = &Record> {
        self.records.iter().filter(move |record| record.section == section)
    }

    pub(super) fn data_of(&self, record: &Record) -> &[u8] {
        &self.bytes[record.data.clone()]
    }

    pub(super) fn have_same_name(&self, first: &Record, second: &Record) -> bool {
        let encoded = |record: &Record| &self.bytes[record.start..record.data.start - FIXED_FIELDS];
        encoded(first) == encoded(second)
            || self.name_of(first).is_some_and(|name| Some(name) == self.name_of(second))
    }

    /// Returns the name of a record in lower case, without the root label; `None` if it is malformed.
    fn name_of(&self, record: &Record) -> Option<Vec<u8>> {
        let mut name = Vec::new();
        let mut start = record.start;
        let mut reader = Reader(&self.bytes[start..]);
        while name.len() <= NAME_MAX {
            match *reader.0.first()? {
                0 => return Some(name.to_ascii_lowercase()),
                length @ 1..=63 => name.extend(reader.take(1 + usize::from(length))?),
                0xc0..=0xff => {
                    let target = usize::from(reader.u16()? & POINTER_POSITION);
                    // Each pointer must lead further back, which rules out a loop.
                    if target >= start {
                        return None;
                    }
                    start = target;
                    reader = Reader(&self.bytes[start..]);
                }
                _ => return None,
            }
        }
        None
    }

    /// Returns the memory that the answer occupies, in bytes.
    pub(super) fn size(&self) -> usize {
        self.bytes.len() + size_of_val(&*self.records)
    }

    /// Counts a use of the answer; returns the number of earlier uses.
    pub(super) fn count_use(&self) -> usize {
        self.uses.fetch_add(1, Relaxed)
    }

    pub(in crate::dns) fn has_records(&self) -> bool {
        self.section(Section::Answer).next().is_some()
    }

    /// Returns the addresses in the answer section; `None` for an answer without records, and for a
    /// cached one that the same task has had in this second.
    pub(in crate::dns) fn addresses_new_to(&self, endpoint_index: u32) -> Option<Vec<IpAddr>> {
        if !self.has_records() || self.admitted.load(Acquire) == self.stamp(endpoint_index) {
            return None;
        }
        Some(self.section(Section::Answer).filter_map(|record| self.address_in(record)).collect())
    }

    /// Returns the addresses in the additional section by name, within the domain that was asked
    /// for. The owner of one domain must not be able to assign addresses to the names of another.
    pub(in crate::dns) fn additional_addresses(
        &self,
        query: &Query,
    ) -> BTreeMap<Vec<u8>, Vec<IpAddr>> {
        let domain = domain_of(query);
        let mut by_name: BTreeMap<Vec<u8>, Vec<IpAddr>> = BTreeMap::new();
        for record in self.section(Section::Additional) {
            if let Some(address) = self.address_in(record)
                && let Some(owner) = self.name_of(record)
                && (owner == domain || name::before(&owner, domain).is_some())
            {
                by_name.entry(owner).or_default().push(address);
            }
        }
        by_name
    }

    pub(in crate::dns) fn mark_admitted(&self, endpoint_index: u32) {
        self.admitted.store(self.stamp(endpoint_index), Release);
    }

    fn address_in(&self, record: &Record) -> Option<IpAddr> {
        let data = self.data_of(record);
        match record.kind {
            A => Some(IpAddr::from(<[u8; 4]>::try_from(data).ok()?)),
            AAAA => Some(IpAddr::from(<[u8; 16]>::try_from(data).ok()?).to_canonical()),
            _ => None,
        }
    }

    fn stamp(&self, endpoint_index: u32) -> u64 {
        (self.at.elapsed().as_secs() + 1) << u32::BITS | u64::from(endpoint_index)
    }
}

/// Returns the name of a query, for an SRV query without its service and protocol.
fn domain_of(query: &Query) -> &[u8] {
    if query.kind != SRV {
        return query.name();
    }
    let prefix =
        name::labels(query.name()).take(SERVICE_LABELS).take_while(|label| label.starts_with(b"_"));
    let prefix_length: usize = prefix.map(|label| 1 + label.len()).sum();
    &query.name()[prefix_length..]
}

/// Adds the complete records from `start` on; `None` if the header announces more.
fn read_records(message: &[u8], start: usize, records: &mut Vec<Record>) -> Option<()> {
    let mut reader = Reader(&message[start..]);
    for section in Section::ALL {
        for _ in 0..Reader(&message[section.count_position()]).u16()? {
            let start = message.len() - reader.0.len();
            reader.pass_name()?;
            let kind = reader.u16()?;
            let _class = reader.u16()?;
            let ttl = u32::from_be_bytes(*reader.take(size_of::<u32>())?.first_chunk()?);
            let length = usize::from(reader.u16()?);
            reader.take(length)?;
            let end = message.len() - reader.0.len();
            records.push(Record { section, kind, ttl, start, data: end - length..end });
        }
    }
    Some(())
}
