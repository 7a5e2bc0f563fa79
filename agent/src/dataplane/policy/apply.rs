//! Applies planned changes to the maps of network policy.

use swarmnet_ebpf::map::{EgressRules, EpPolicies, FlowNames, MapError, Maps, PolicyRules};

use super::Rule;
use super::plan::Action;

/// Applies an action.
///
/// # Errors
/// A map of rules is full, or the kernel refused. Callers without their rule are denied.
pub fn apply(maps: &Maps, action: &Action) -> Result<(), MapError> {
    match action {
        Action::AddRules(rules) => {
            let (mut peers, mut prefixes) = (Vec::new(), Vec::new());
            for rule in rules {
                match rule {
                    Rule::Peer(key) => peers.push((*key, 1)),
                    Rule::Prefix(key) => prefixes.push(key),
                }
            }
            let of_peers = maps.set_many::<PolicyRules>(peers);
            prefixes.into_iter().try_for_each(|key| maps.set::<EgressRules>(key, &1)).and(of_peers)
        }
        Action::Endpoint(endpoint_index, entry) => maps.set::<EpPolicies>(endpoint_index, entry),
        Action::Name(hash, name) => maps.set::<FlowNames>(hash, name),
        Action::RemoveRules(rules) => rules.iter().try_for_each(|rule| match rule {
            Rule::Peer(key) => maps.delete::<PolicyRules>(key).map(drop),
            Rule::Prefix(key) => maps.delete::<EgressRules>(key).map(drop),
        }),
    }
}
