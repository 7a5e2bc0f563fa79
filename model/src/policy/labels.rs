//! Pure: reads and checks the labels `swarmnet.policy.*`.

use super::entry::Entry;
use crate::cluster::tables::Tables;
use crate::id::NetworkId;
use crate::labels::{self, BadLabel, Labels};
use crate::limits::POLICY_ENTRIES_MAX;
use crate::network::predefined::PredefinedNetwork;
use crate::service::{STACK_LABEL, ServiceSpec};
use crate::task::Task;

pub const PREFIX: &str = "swarmnet.policy.";
pub const ALLOW: &str = "swarmnet.policy.allow";
pub const EGRESS: &str = "swarmnet.policy.egress";
pub const ISOLATE: &str = "swarmnet.policy.isolate";
pub const TRUSTED: &str = "swarmnet.policy.trusted";
pub const MODE: &str = "swarmnet.policy.mode";

/// Returns the names of the policy labels, misspelt ones too.
pub fn names(all: &Labels) -> impl Iterator<Item = &str> {
    labels::names(all).filter(|name| name.starts_with(PREFIX.trim_end_matches('.')))
}

pub fn has_any(labels: &Labels) -> bool {
    names(labels).next().is_some()
}

/// Returns the labels of a service that the nodes of its tasks need: its policy and its stack.
pub fn for_nodes(labels: &Labels) -> Labels {
    let found = [ALLOW, EGRESS, MODE, STACK_LABEL]
        .into_iter()
        .filter_map(|name| labels.get_key_value(name));
    found.map(|(name, value)| (name.clone(), value.clone())).collect()
}

/// Reads the label [`ALLOW`], [`TRUSTED`] or [`EGRESS`]; no entries without the label.
///
/// # Errors
/// `BadLabel` with the first wrong entry. An empty value is wrong: it may be a variable that is not set.
pub fn entries<'l>(labels: &'l Labels, label: &str) -> Result<Vec<Entry<'l>>, BadLabel> {
    let Some(list) = labels.get(label).filter(|list| list.trim() != "none") else {
        return Ok(Vec::new());
    };
    let mut count = 0;
    let read = |text: &'l str| {
        let (entry, expected) = match label {
            EGRESS => (
                Entry::destination(text),
                "destination, such as 10.1.0.0/16, [2001:db8::1]:53/udp or internet:443",
            ),
            _ => (
                Entry::caller(text),
                "caller, such as proxy, api:5432/tcp, stack/shop or container/backup",
            ),
        };
        let entry = entry.ok_or_else(|| {
            BadLabel::new(label, format!("{text:?} is no {expected}; none stands alone"))
        })?;
        count += (entry.ports.first..=entry.ports.last).len();
        if count > POLICY_ENTRIES_MAX {
            return Err(BadLabel::new(
                label,
                format!("at most {POLICY_ENTRIES_MAX} entries; each port of a range counts"),
            ));
        }
        Ok(entry)
    };
    list.split(',').map(str::trim).map(read).collect()
}

fn check_values(labels: &Labels, object: &str, known: [&str; 3]) -> Result<(), BadLabel> {
    for label in names(labels) {
        let one_of = |words: [&str; 2]| match words.contains(&labels[label].as_str()) {
            true => Ok(()),
            false => Err(BadLabel::new(
                label,
                format!("{:?} is not {}", labels[label], words.join(" or ")),
            )),
        };
        match label {
            _ if !known.contains(&label) => Err(BadLabel::new(
                label,
                format!("unknown on a {object}, use one of {}", known.join(", ")),
            )),
            MODE => one_of(["audit", "enforce"]),
            ISOLATE => one_of(["stacks", "services"]),
            _ => entries(labels, label).map(drop),
        }?;
    }
    Ok(())
}

/// Checks the policy of a service.
///
/// # Errors
/// `BadLabel` for the first fault.
pub fn check_service(spec: &ServiceSpec) -> Result<(), BadLabel> {
    refuse_all(
        &spec.task.container.labels,
        "no effect on a container: use --label, or `deploy: labels:` in a stack",
    )?;
    check_values(&spec.labels, "service", [ALLOW, EGRESS, MODE])?;
    if spec.labels.contains_key(EGRESS) && !can_limit_egress(spec) {
        return Err(BadLabel::new(
            EGRESS,
            "needs a service on an overlay network, and on no host, macvlan or other network of a node",
        ));
    }
    Ok(())
}

/// Checks the policy of an overlay network.
///
/// # Errors
/// `BadLabel` for the first fault.
pub fn check_network(labels: &Labels) -> Result<(), BadLabel> {
    check_values(labels, "network", [ISOLATE, TRUSTED, MODE])
}

/// Checks an object on which policy labels would have no effect.
///
/// # Errors
/// `BadLabel` with `reason`.
pub fn refuse_all(labels: &Labels, reason: &str) -> Result<(), BadLabel> {
    names(labels).next().map_or(Ok(()), |label| Err(BadLabel::new(label, reason)))
}

/// True if the tasks leave only by swarmnet's gateway. Without networks and ports, they are on the engine's bridge.
pub(super) fn can_limit_egress(spec: &ServiceSpec) -> bool {
    spec.task.predefined != Some(PredefinedNetwork::Host)
        && spec.task.node_networks.is_empty()
        && !(spec.task.networks.is_empty() && spec.endpoint.ports.is_empty())
}

/// True if these labels of a service or network can deny a packet.
pub fn restricts(labels: &Labels) -> bool {
    [ALLOW, EGRESS, ISOLATE].iter().any(|label| labels.contains_key(*label))
}

impl Tables {
    /// Returns the present labels of a task's service.
    pub fn service_labels<'t>(&'t self, task: &'t Task) -> &'t Labels {
        self.services
            .get(&task.service_id)
            .map_or(&task.service_labels, |service| &service.spec.labels)
    }

    pub fn is_isolated(&self, network: &NetworkId) -> bool {
        self.networks.get(network).is_some_and(|it| it.spec.labels.contains_key(ISOLATE))
    }

    /// True if the task may run only on a node that enforces network policy.
    pub fn has_policy(&self, task: &Task) -> bool {
        restricts(self.service_labels(task))
            || task.spec.networks.iter().any(|it| self.is_isolated(&it.network_id))
    }
}
