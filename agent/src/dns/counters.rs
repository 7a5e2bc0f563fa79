//! Counters of the resolver since the daemon's start, for metrics.

use std::sync::atomic::{AtomicU64, Ordering};

use crate::dns::failed_lookups::FailedLookups;

/// Counters of a running resolver.
#[derive(Debug, Default)]
pub struct Counters {
    pub queries_udp: Counter,
    pub queries_tcp: Counter,
    pub answered: Counter,
    pub forwarded: Counter,
    /// Queries whose source address belongs to no attachment.
    pub strangers: Counter,
    /// Messages that may not be replied to, such as replies.
    pub not_queries: Counter,
    /// Queries to upstreams refused at the limit of a task, and TCP connections closed because the
    /// queue was full or they had waited too long.
    pub over_limit: Counter,
    /// Replies that the socket did not accept.
    pub unsent: Counter,
    pub failed_lookups: FailedLookups,
}

impl Counters {
    /// Returns the number of queries per outcome.
    pub fn outcomes(&self) -> Vec<(&'static str, u64)> {
        vec![
            ("answered", self.answered.get()),
            ("forwarded", self.forwarded.get()),
            ("over_limit", self.over_limit.get()),
            ("stranger", self.strangers.get()),
            ("unsent", self.unsent.get()),
        ]
    }
}

/// Counter that only grows.
#[derive(Debug, Default)]
pub struct Counter(AtomicU64);

impl Counter {
    pub fn add(&self, count: u64) {
        self.0.fetch_add(count, Ordering::Relaxed);
    }

    pub fn get(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }
}
