//! Questions to upstreams, and the answers.

use std::net::IpAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::{Acquire, Release};
use std::time::Instant;

use hickory_proto::op::Message;

use super::local::Ports;
use crate::dns::resolv_conf::ENGINE_RESOLVER;

/// Question to a set of upstreams; the key of the cache and of the questions under way.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::dns) struct Question {
    pub(super) servers: Arc<[IpAddr]>,
    /// Network namespace to ask from; the host's if `None`.
    pub(super) sandbox: Option<PathBuf>,
    /// Lower case, without the root label.
    pub(super) name: Box<[u8]>,
    pub(super) kind: u16,
    /// EDNS is sent to upstreams if the client uses EDNS; the value is the client's DNSSEC flag
    /// (`DO`).
    pub(super) edns: Option<bool>,
    pub(super) checking_disabled: bool,
    pub(super) recursion_desired: bool,
    /// Ports of the upstreams.
    pub(super) ports: Ports,
}

impl Question {
    /// True if the engine's resolver is asked. Such answers are not cached, whatever lifetime they
    /// give: containers come and go at any moment.
    pub(super) fn is_local(&self) -> bool {
        *self.servers == [ENGINE_RESOLVER]
    }
}

/// Answer of an upstream.
#[derive(Debug)]
pub(in crate::dns) struct UpstreamAnswer {
    pub(super) message: Message,
    /// Length of the message in bytes.
    pub(super) size: usize,
    pub(super) at: Instant,
    /// Task and second for which network policy has last noted this answer.
    pub(super) admitted: AtomicU64,
}

impl UpstreamAnswer {
    pub(in crate::dns) fn has_records(&self) -> bool {
        !self.message.answers.is_empty()
    }

    /// Returns the addresses at the end of the CNAME records; `None` for an answer without records, and for a
    /// cached one that the same task has had in this second.
    pub(in crate::dns) fn addresses_new_to(&self, endpoint_index: u32) -> Option<Vec<IpAddr>> {
        let records = &self.message.answers;
        let is_new =
            !records.is_empty() && self.admitted.load(Acquire) != self.stamp(endpoint_index);
        is_new.then(|| {
            records.iter().filter_map(|it| Some(it.data.ip_addr()?.to_canonical())).collect()
        })
    }

    pub(in crate::dns) fn mark_admitted(&self, endpoint_index: u32) {
        self.admitted.store(self.stamp(endpoint_index), Release);
    }

    fn stamp(&self, endpoint_index: u32) -> u64 {
        (self.at.elapsed().as_secs() + 1) << u32::BITS | u64::from(endpoint_index)
    }
}

/// Returns an unpredictable message id, so that replies cannot be forged by guessing.
pub(in crate::dns) fn random_id() -> u16 {
    Message::query().metadata.id
}
