//! Pure: cache of upstream answers; bounded by lifetime, number and bytes.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use super::question::Question;
use super::upstream_answer::{Section, UpstreamAnswer};
use crate::dns::message::{OPT_TYPE, Rcode, SOA};

/// Most answers in the cache.
const ENTRIES_MAX: usize = 4_096;
/// Most bytes of all cached answers together.
const BYTES_MAX: usize = 4 << 20;
/// Most bytes of a cached answer, so that a few huge answers do not drive out the rest.
const ENTRY_BYTES_MAX: usize = 16 << 10;
/// Longest lifetime of an answer, even if the upstream allows more: an upstream's mistake should
/// pass within an hour.
const LIFE_MAX: Duration = Duration::from_secs(3_600);
/// Longest lifetime of a negative answer (RFC 2308 recommends at most hours; new names should be
/// found soon).
const NEGATIVE_LIFE_MAX: Duration = Duration::from_secs(300);

/// Cached answers by question, and the questions in the order in which their answers expire.
#[derive(Debug, Default)]
pub(super) struct Cache {
    entries: BTreeMap<Arc<Question>, (Instant, Arc<UpstreamAnswer>)>,
    ends: BTreeSet<(Instant, Arc<Question>)>,
    bytes: usize,
}

impl Cache {
    /// Returns the cached answer, unless expired.
    pub(super) fn get(&self, question: &Question, now: Instant) -> Option<Arc<UpstreamAnswer>> {
        let (end, found) = self.entries.get(question)?;
        (now < *end).then(|| Arc::clone(found))
    }

    /// Stores an answer for its lifetime; entries that expire soonest make room.
    pub(super) fn put(&mut self, question: &Arc<Question>, found: &Arc<UpstreamAnswer>) {
        let Some(life) = life_of(found, question.content.kind) else { return };
        if life.is_zero() || found.size() > ENTRY_BYTES_MAX {
            return;
        }
        let end = found.at + life;
        self.remove(question);
        self.bytes += found.size();
        self.ends.insert((end, Arc::clone(question)));
        self.entries.insert(Arc::clone(question), (end, Arc::clone(found)));
        while self.entries.len() > ENTRIES_MAX || self.bytes > BYTES_MAX {
            let Some((_, first)) = self.ends.first().cloned() else { return };
            self.remove(&first);
        }
    }

    fn remove(&mut self, question: &Arc<Question>) {
        if let Some((end, found)) = self.entries.remove(question) {
            self.bytes -= found.size();
            self.ends.remove(&(end, Arc::clone(question)));
        }
    }
}

/// Returns how long an answer may be cached; `None` for errors and truncated messages.
fn life_of(found: &UpstreamAnswer, kind: u16) -> Option<Duration> {
    let is_good = found.has_code(Rcode::Good);
    if found.is_truncated || !(is_good || found.has_code(Rcode::NoSuchName)) {
        return None;
    }
    // The records of all sections are passed on. The TTL field of an OPT record holds flags.
    let records = found.records.iter().filter(|record| record.kind != OPT_TYPE);
    let shortest = records.map(|record| record.ttl).min();
    let positive = shortest.map(|ttl| Duration::from_secs(ttl.into()).min(LIFE_MAX));
    if is_good && found.section(Section::Answer).any(|record| record.kind == kind) {
        return positive;
    }
    // A negative answer lasts as long as the zone's SOA record says (RFC 2308), and no longer than
    // the CNAME records that lead to the name.
    let soa = found.section(Section::Authority).find(|record| record.kind == SOA)?;
    let minimum = u32::from_be_bytes(*found.data_of(soa).last_chunk()?);
    let negative = soa.ttl.min(minimum);
    let negative = Duration::from_secs(negative.into()).min(NEGATIVE_LIFE_MAX);
    Some(positive.map_or(negative, |positive| positive.min(negative)))
}
