//! Pure: tells the clone of a node from a node that has a new address.
//!
//! Both call with the node's certificate from another address than that of the open session. After a change of address
//! that session falls silent, and the caller is admitted. If its heartbeats go on, there are two hosts.
//!
//! A proven clone stays refused for as long as it keeps calling, even without the original: its volumes are old, and the
//! original may only be rebooting. Only the present leader knows the clones.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;

use swarmnet_model::NodeId;
use tokio::time::Instant;

use crate::judge::ClonedNode;

/// Time after the first call in which a heartbeat may still come from the caller's own last session.
const IN_FLIGHT: Duration = Duration::from_secs(1);
/// Time after its last call for which a host is remembered. The remedy of the finding names it.
const REMEMBERED: Duration = Duration::from_secs(60);
/// Most remembered hosts. Further ones are refused only while the original has its session.
const CLAIMS_MAX: usize = 1_024;

/// Answer to a host that asks for a session.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Admission {
    Admitted,
    /// The node may still be alive at its previous address; the caller tries again.
    Undecided,
    Refused {
        original: IpAddr,
    },
}

/// Host with the session of a node, whose heartbeats are on time.
#[derive(Clone, Copy)]
pub(super) struct Holder {
    pub(super) source: IpAddr,
    pub(super) heard: Instant,
}

struct Claim {
    first_call: Instant,
    last_call: Instant,
    /// Address of the other host, once both have been alive together.
    original: Option<IpAddr>,
}

/// Hosts that have asked for the session of another host, by node and source address.
#[derive(Default)]
pub(super) struct Clones {
    claims: BTreeMap<(NodeId, IpAddr), Claim>,
}

impl Clones {
    /// Notes a request for a session, and decides on it.
    pub(super) fn admit(
        &mut self,
        node: &NodeId,
        source: IpAddr,
        holder: Option<Holder>,
        now: Instant,
    ) -> Admission {
        self.claims.retain(|_, claim| now < claim.last_call + REMEMBERED);
        let key = (node.clone(), source);
        let known = self.claims.remove(&key);
        let first_call = known.as_ref().map_or(now, |claim| claim.first_call);
        let rival = holder.filter(|holder| holder.source != source);
        let proven = rival.filter(|rival| rival.heard >= first_call + IN_FLIGHT);
        let original = proven.map(|rival| rival.source).or(known.and_then(|claim| claim.original));
        if rival.is_none() && original.is_none() {
            // Heartbeats of the new session say nothing about earlier callers, which may have been this very host.
            self.claims.retain(|(id, _), claim| id != node || claim.original.is_some());
            return Admission::Admitted;
        }
        if self.claims.len() < CLAIMS_MAX {
            self.claims.insert(key, Claim { first_call, last_call: now, original });
        }
        original.map_or(Admission::Undecided, |original| Admission::Refused { original })
    }

    /// True if this host has asked for the node's session in vain.
    pub(super) fn contains(&self, node: &NodeId, source: IpAddr) -> bool {
        self.claims.contains_key(&(node.clone(), source))
    }

    pub(super) fn forget(&mut self, node: NodeId, source: IpAddr) {
        self.claims.remove(&(node, source));
    }

    /// Returns the proven clones that still call.
    pub(super) fn refused(&self, now: Instant) -> Vec<ClonedNode> {
        let calling = self.claims.iter().filter(|(_, claim)| now < claim.last_call + REMEMBERED);
        let refused = calling.filter_map(|((id, clone), claim)| {
            Some(ClonedNode { id: id.clone(), original: claim.original?, clone: *clone })
        });
        refused.collect()
    }
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;

    use super::*;

    const OLD: IpAddr = IpAddr::V4(Ipv4Addr::new(10, 0, 0, 1));
    const NEW: IpAddr = IpAddr::V4(Ipv4Addr::new(10, 0, 0, 2));

    fn old_host(heard: Instant) -> Option<Holder> {
        Some(Holder { source: OLD, heard })
    }

    #[test]
    fn a_node_with_a_new_address_is_admitted_when_its_old_session_is_silent() {
        let mut clones = Clones::default();
        let node = NodeId::from_text("n1");
        let start = Instant::now();
        assert_eq!(clones.admit(&node, OLD, old_host(start), start), Admission::Admitted);
        assert_eq!(clones.admit(&node, NEW, old_host(start), start), Admission::Undecided);
        let later = start + IN_FLIGHT;
        assert_eq!(clones.admit(&node, NEW, old_host(start), later), Admission::Undecided);
        assert_eq!(clones.admit(&node, NEW, None, later), Admission::Admitted);
        assert!(!clones.contains(&node, NEW));
    }

    #[test]
    fn a_clone_is_named_and_stays_refused_until_it_stops_calling() {
        let mut clones = Clones::default();
        let node = NodeId::from_text("n1");
        let start = Instant::now();
        clones.admit(&node, NEW, old_host(start), start);
        assert_eq!(clones.refused(start), []);

        let later = start + IN_FLIGHT;
        let refused = Admission::Refused { original: OLD };
        assert_eq!(clones.admit(&node, NEW, old_host(later), later), refused);
        let cloned = ClonedNode { id: node.clone(), original: OLD, clone: NEW };
        assert_eq!(clones.refused(later), [cloned]);

        assert_eq!(clones.admit(&node, NEW, None, later), refused, "the original reboots");
        assert_eq!(clones.admit(&node, OLD, None, later), Admission::Admitted);
        assert_eq!(clones.admit(&node, NEW, None, later), refused);
        assert_eq!(clones.admit(&node, NEW, None, later + REMEMBERED), Admission::Admitted);
    }
}
