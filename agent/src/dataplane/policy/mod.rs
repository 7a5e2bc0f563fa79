//! Network policy of this node's endpoints.
//!
//! Owns: the maps `ep_policies`, `policy_rules`, `egress_rules`, `resolved`, `flow_names` and `dns_names`; the
//! computation of identities. Does not own: the entries with the identities of other nodes' endpoints (`overlay`),
//! the meaning of labels (`model/src/policy`).
//!
//! The id of a policy is a hash of its rules. A change writes the new rules, then the id of each endpoint, and
//! then removes the old rules; so no packet meets half of a policy.

pub mod apply;
pub mod desired;
pub mod identity;
pub mod lookups;
pub mod observe;
pub mod plan;
pub mod resolved;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use swarmnet_ebpf::abi::{EgressKey, EpPolicy, FlowName, RuleKey};

/// State of network policy in the kernel: desired or observed.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct State {
    /// Joined endpoints, by endpoint index. Other entries of the array are neither read nor cleared: no device leads there.
    pub endpoints: BTreeMap<u32, EpPolicy>,
    pub rules: BTreeSet<Rule>,
    /// Names of these endpoints, by hash. They stay in the map for the flows of former endpoints.
    pub names: BTreeMap<u64, FlowName>,
}

/// Entry of one of the two maps of rules.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Rule {
    Peer(RuleKey),
    Prefix(EgressKey),
}

impl Rule {
    fn policy(&self) -> u64 {
        let (Self::Peer(RuleKey { policy, .. }) | Self::Prefix(EgressKey { policy, .. })) = self;
        *policy
    }
}
