//! Pure: (desired, observed) → actions on network policy.
//!
//! An endpoint has its policy before its first packet, because the labels arrive with the task
//! (`AssignedTask::policy`). A view that was read from disk never changes the policy.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use swarmnet_ebpf::abi::{EpPolicy, FlowName, POLICY_OF_NODES};

use super::{Rule, State};

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Action {
    AddRules(Vec<Rule>),
    Endpoint(u32, EpPolicy),
    Name(u64, Box<FlowName>),
    RemoveRules(Vec<Rule>),
}

impl fmt::Display for Action {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::AddRules(rules) => write!(f, "{} rules set", rules.len()),
            Self::Endpoint(endpoint_index, entry) => write!(
                f,
                "endpoint {endpoint_index} set name=#{:016x} policy={:x}",
                entry.identity.name, entry.policy
            ),
            Self::Name(hash, name) => write!(f, "name set #{hash:016x} {}", name.name()),
            Self::RemoveRules(rules) => write!(f, "{} rules remove", rules.len()),
        }
    }
}

/// Returns the changes that turn `observed` into `desired`. An endpoint keeps its entry if the view lacks its task,
/// or is not `current`: the view on disk may be older than the maps, and bring back a removed permission.
pub fn plan(desired: &State, observed: &State, is_current: bool) -> Vec<Action> {
    let choose = |endpoint_index: &u32, wanted: &EpPolicy| {
        let is_same = |it: &&EpPolicy| {
            (it.identity.task, it.identity.vni) == (wanted.identity.task, wanted.identity.vni)
        };
        let kept = observed
            .endpoints
            .get(endpoint_index)
            .filter(is_same)
            .filter(|_| !is_current || wanted.identity.name == 0);
        *kept.unwrap_or(wanted)
    };
    let endpoints: BTreeMap<u32, EpPolicy> = desired
        .endpoints
        .iter()
        .map(|(endpoint_index, it)| (*endpoint_index, choose(endpoint_index, it)))
        .collect();
    let ids = |endpoints: &BTreeMap<u32, EpPolicy>| {
        endpoints
            .values()
            .map(|it| it.policy)
            .chain([POLICY_OF_NODES.into()])
            .collect::<BTreeSet<_>>()
    };
    let (used, known) = (ids(&endpoints), ids(&desired.endpoints));
    let is_used = |rule: &&Rule| used.contains(&rule.policy());
    let missing: Vec<_> =
        desired.rules.difference(&observed.rules).filter(is_used).copied().collect();
    let is_surplus = |rule: &&Rule| {
        !is_used(rule) || known.contains(&rule.policy()) && !desired.rules.contains(rule)
    };
    let surplus: Vec<_> = observed.rules.iter().filter(is_surplus).copied().collect();

    let mut actions = Vec::from_iter((!missing.is_empty()).then_some(Action::AddRules(missing)));
    let changed = endpoints
        .into_iter()
        .filter(|(endpoint_index, entry)| observed.endpoints.get(endpoint_index) != Some(entry));
    actions.extend(changed.map(|(endpoint_index, entry)| Action::Endpoint(endpoint_index, entry)));
    let names = desired.names.iter().filter(|(hash, name)| observed.names.get(hash) != Some(name));
    actions.extend(names.map(|(hash, name)| Action::Name(*hash, Box::new(*name))));
    actions.extend((!surplus.is_empty()).then_some(Action::RemoveRules(surplus)));
    actions
}
