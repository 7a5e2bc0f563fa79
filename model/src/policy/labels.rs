//! Pure: checks the labels `swarmnet.policy.*`.

use crate::cluster::tables::Tables;
use crate::id::NetworkId;
use crate::labels::{BadLabel, EGRESS, Labels, POLICY_PREFIX, ServiceLabels, with_prefix};
use crate::network::predefined::PredefinedNetwork;
use crate::service::{STACK_LABEL, ServiceSpec};
use crate::task::Task;

/// Returns the labels of a service that the nodes of its tasks need: its policy and its stack.
pub fn for_nodes(labels: &Labels) -> ServiceLabels {
    let found = with_prefix(labels, POLICY_PREFIX).chain(labels.get_key_value(STACK_LABEL));
    Labels::from_iter(found.map(|(name, value)| (name.clone(), value.clone()))).into()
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
    spec.labels.check(POLICY_PREFIX)?;
    if spec.options().egress.is_some() && !can_limit_egress(spec) {
        return Err(BadLabel::new(
            EGRESS,
            "needs a service on an overlay network, and on no host, macvlan or other network of a node",
        ));
    }
    Ok(())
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

impl Tables {
    /// Returns the present labels of a task's service.
    pub fn service_labels<'t>(&'t self, task: &'t Task) -> &'t ServiceLabels {
        self.services
            .get(&task.service_id)
            .map_or(&task.service_labels, |service| &service.spec.labels)
    }

    pub fn is_isolated(&self, network: &NetworkId) -> bool {
        self.networks.get(network).is_some_and(|it| it.spec.labels.options().isolate.is_some())
    }

    /// True if the task may run only on a node that enforces network policy.
    pub fn has_policy(&self, task: &Task) -> bool {
        self.service_labels(task).options().restricts()
            || task.spec.networks.iter().any(|it| self.is_isolated(&it.network_id))
    }
}
