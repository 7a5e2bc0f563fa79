//! Reads network policy from the maps.

use swarmnet_ebpf::map::{EgressRules, EpPolicies, FlowNames, MapError, Maps, PolicyRules};

use super::{Rule, State};

/// Returns the endpoints and names of `desired` as the maps have them; with `has_rules`, all rules, too.
///
/// # Errors
/// A map could not be read.
pub fn observe(maps: &Maps, desired: &State, has_rules: bool) -> Result<State, MapError> {
    let mut state = State::default();
    for endpoint_index in desired.endpoints.keys() {
        state
            .endpoints
            .extend(maps.get::<EpPolicies>(endpoint_index)?.map(|entry| (*endpoint_index, entry)));
    }
    for hash in desired.names.keys() {
        state.names.extend(maps.get::<FlowNames>(hash)?.map(|name| (*hash, name)));
    }
    // The kernel walks all buckets of an empty map, too.
    if has_rules || !desired.rules.is_empty() {
        state.rules.extend(maps.entries::<PolicyRules>()?.into_keys().map(Rule::Peer));
        state.rules.extend(maps.entries::<EgressRules>()?.into_keys().map(Rule::Prefix));
    }
    Ok(state)
}
