//! Pure: checks the labels `swarmnet.policy.*`.

use std::collections::BTreeSet;
use std::net::IpAddr;

use crate::cluster::tables::Tables;
use crate::id::NetworkId;
use crate::labels::policy::{Entry, Peer, Ports};
use crate::labels::{
    BANDWIDTH_RECEIVE, BANDWIDTH_SEND, BadLabel, EGRESS, Labels, POLICY_PREFIX, ServiceLabels,
    with_prefix,
};
use crate::network::predefined::PredefinedNetwork;
use crate::node::Node;
use crate::service::{STACK_LABEL, ServiceSpec, stack_of};
use crate::task::Task;

/// Returns the labels of a service that apply to its running tasks: its policy, its limits and its stack.
pub fn for_nodes(labels: &ServiceLabels) -> ServiceLabels {
    let names = [STACK_LABEL, BANDWIDTH_SEND.name, BANDWIDTH_RECEIVE.name];
    let named = names.into_iter().filter_map(|name| labels.get_key_value(name));
    let lifted = labels.lifted_policies();
    let policy =
        with_prefix(labels, POLICY_PREFIX).filter(|(name, _)| !lifted.contains(&name.as_str()));
    let found = policy.chain(named);
    Labels::from_iter(found.map(|(name, value)| (name.clone(), value.clone()))).into()
}

/// Checks the stored policy of a service.
///
/// # Errors
/// `BadLabel` for the first fault.
pub fn check_service(spec: &ServiceSpec) -> Result<(), BadLabel> {
    refuse_all(
        &spec.task.container.labels,
        "no effect on a container: use --label, or `deploy: labels:` in a stack",
    )?;
    spec.labels.check(POLICY_PREFIX)?;
    check_egress(spec)
}

/// Checks that the egress policy of a service can hold.
///
/// # Errors
/// `BadLabel` with the networks that it needs.
pub fn check_egress(spec: &ServiceSpec) -> Result<(), BadLabel> {
    if spec.options().egress.is_some() && !can_limit_egress(spec) {
        return Err(BadLabel::new(
            EGRESS,
            "needs a service on an overlay network, and on no host, macvlan or other network of a node",
        ));
    }
    Ok(())
}

fn names(callers: &Option<Vec<Entry>>) -> impl Iterator<Item = &str> {
    let peers = callers.iter().flatten().map(|entry| &entry.peer);
    peers.filter_map(|peer| if let Peer::Name(name) = peer { Some(name.as_str()) } else { None })
}

/// True for a name that reads like a keyword or a port.
pub(super) fn is_keyword(name: &str) -> bool {
    ["all", "any", "internet", "none"].contains(&&*name.to_lowercase())
        || Ports::parse(name).is_some()
}

/// Refuses new callers with such names. Stored ones keep their meaning.
///
/// # Errors
/// `BadLabel` with both ways to write the entry.
pub fn check_callers(
    label: &str,
    new: &Option<Vec<Entry>>,
    stored: Option<&Option<Vec<Entry>>>,
) -> Result<(), BadLabel> {
    let is_new = |name: &&str| stored.into_iter().flat_map(names).all(|it| it != *name);
    let Some(name) = names(new).filter(|it| is_keyword(it)).find(is_new) else { return Ok(()) };
    let ways =
        format!("use *:80 for any caller on a port, or service/{name} for a service of this name");
    Err(BadLabel::new(label, format!("{name:?} is not a valid caller: {ways}")))
}

/// Checks an object on which policy labels would have no effect.
///
/// # Errors
/// `BadLabel` with `reason`.
pub fn refuse_all(labels: &Labels, reason: &str) -> Result<(), BadLabel> {
    with_prefix(labels, POLICY_PREFIX)
        .next()
        .map_or(Ok(()), |(label, _)| Err(BadLabel::new(label, reason)))
}

/// True if the tasks leave only by swarmnet's gateway. Without networks and ports, they are on the engine's bridge.
pub(super) fn can_limit_egress(spec: &ServiceSpec) -> bool {
    spec.task.predefined != Some(PredefinedNetwork::Host)
        && spec.task.node_networks.is_empty()
        && !(spec.task.networks.is_empty() && spec.endpoint.ports.is_empty())
}

impl Node {
    /// Returns the addresses of the node, to which neither `internet` nor a DNS name leads.
    pub fn own_addresses(&self) -> BTreeSet<IpAddr> {
        let on_uplinks = self.host_network().into_iter().flat_map(|host| &host.addresses);
        on_uplinks.map(|it| it.ip()).chain([self.status.addr, self.data_path_addr()]).collect()
    }
}

impl Tables {
    /// Returns the present labels of a task's service.
    pub fn service_labels<'t>(&'t self, task: &'t Task) -> &'t ServiceLabels {
        self.services
            .get(&task.service_id)
            .map_or(&task.service_labels, |service| &service.spec.labels)
    }

    /// Returns the services that a policy of their own stack names without the stack.
    pub fn stack_callers(&self) -> BTreeSet<String> {
        let specs = || self.services.values().map(|it| &it.spec);
        let allowed = specs().map(|it| (stack_of(&it.labels), &it.options().allow));
        let networks = self.networks.values().map(|it| &it.spec.labels);
        let lists = allowed.chain(networks.map(|it| (stack_of(it), &it.options().trusted)));
        let named = BTreeSet::from_iter(lists.flat_map(|(stack, entries)| {
            names(entries).filter_map(move |name| Some(format!("{}_{name}", stack?)))
        }));
        specs().map(|it| &it.name).filter(|name| named.contains(*name)).cloned().collect()
    }

    pub fn is_isolated(&self, network: &NetworkId) -> bool {
        self.networks.get(network).is_some_and(|it| it.spec.labels.options().isolate.is_some())
    }
}
