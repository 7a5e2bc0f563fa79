//! Pure: checks network policy in the writes of services and networks, and changes the policy of a network.

use std::collections::BTreeMap;

use swarmnet_model::labels::{BadLabel, NetworkLabels, POLICY_PREFIX, Place, TRUSTED, with_prefix};
use swarmnet_model::policy::labels;
use swarmnet_model::{CallError, Cluster, NetworkId, Tables};

use super::call::CallDecision;
use crate::store::Change;

const ONLY_OVERLAYS: &str =
    "only overlay networks have a policy; published ports have swarmnet.publish.allow";

/// Sets and removes policy labels of a network.
pub(super) fn set(
    tables: &Tables,
    id: &NetworkId,
    wanted: &BTreeMap<String, Option<String>>,
) -> Result<CallDecision, CallError> {
    let network =
        tables.kept_network(id).ok_or_else(|| CallError::not_found("network", id.as_str()))?;
    let mut labels = network.spec.labels.clone();
    for (label, value) in wanted {
        match value {
            _ if !label.starts_with(POLICY_PREFIX) => {
                return Err(BadLabel::new(label, "only policy labels can change").into());
            }
            Some(value) => drop(labels.insert(label.clone(), value.clone())),
            None if labels.remove(label).is_some() => {}
            None => return Err(BadLabel::new(label, "the network has no such label").into()),
        }
    }
    Place::Network.check_changes(&labels, &network.spec.labels)?;
    Ok(CallDecision::done(Change::SetNetworkLabels {
        id: id.clone(),
        expected: network.version,
        labels,
    }))
}

/// Checks the policy in the changes of a call. The first policy of a swarm sets [`Cluster::uses_policy`].
pub(super) fn admit(
    tables: &Tables,
    mut decision: CallDecision,
) -> Result<CallDecision, CallError> {
    let written = decision
        .changes
        .iter()
        .map(|change| check(tables, change))
        .collect::<Result<Vec<_>, _>>()?;
    if !written.contains(&true) {
        return Ok(decision);
    }
    // A second change of the cluster would conflict with one that the call has already.
    for change in &mut decision.changes {
        if let Change::PutCluster { cluster, .. } = change {
            cluster.uses_policy = true;
            return Ok(decision);
        }
    }
    if let Some(present) = tables.cluster.as_deref().filter(|cluster| !cluster.uses_policy) {
        let cluster = Box::new(Cluster { uses_policy: true, ..present.clone() });
        decision.changes.push(Change::PutCluster { cluster, expected: Some(present.version) });
    }
    Ok(decision)
}

/// Checks a change; returns true if it writes policy labels.
fn check(tables: &Tables, change: &Change) -> Result<bool, CallError> {
    if let Change::CreateService(service) | Change::UpdateService { service, .. } = change {
        labels::check_egress(&service.spec)?;
        Ok(with_prefix(&service.spec.labels, POLICY_PREFIX).next().is_some())
    } else if let Change::CreateNetwork(network) = change {
        labels::check_callers(TRUSTED.name, &network.spec.labels.options().trusted, None)?;
        check_network(&network.spec.labels, network.spec.ingress)
    } else if let Change::SetNetworkLabels { id, labels, .. } = change {
        let stored = tables.networks.get(id).map(|it| &it.spec.labels.options().trusted);
        labels::check_callers(TRUSTED.name, &labels.options().trusted, stored)?;
        check_network(labels, tables.ingress_network().is_some_and(|ingress| ingress.id == *id))
    } else {
        Ok(false)
    }
}

fn check_network(labels: &NetworkLabels, is_ingress: bool) -> Result<bool, CallError> {
    if is_ingress {
        labels::refuse_all(labels, ONLY_OVERLAYS)?;
    }
    Ok(with_prefix(labels, POLICY_PREFIX).next().is_some())
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use swarmnet_model::diagnostics::flows::{Flow, FlowId, FlowSum, NodeFlows, Verdict};
    use swarmnet_model::policy::suggest::Stack;
    use swarmnet_model::service::STACK_LABEL;

    use super::*;
    use crate::control::labels::check_changes;
    use crate::world::{World, service};

    fn create(
        tables: &Tables,
        words: &str,
        container_label: Option<&str>,
    ) -> Result<usize, String> {
        let mut new = service("new", &words.split(' ').collect::<Vec<_>>());
        new.spec
            .task
            .container
            .labels
            .extend(container_label.map(|it| (it.to_owned(), "a".to_owned())));
        check_changes(&new.spec, None).map_err(|error| error.to_string())?;
        let admitted = admit(tables, CallDecision::done(Change::CreateService(Box::new(new))));
        admitted.map(|it| it.changes.len()).map_err(|error| error.message)
    }

    #[test]
    fn the_first_policy_and_an_original_replica_are_stored_together() {
        let mut world = World::given(
            "node n1 volume=data wrote=data\nnode n2\nnetwork apps 10.0.1.0/24\nservice db net=apps volume=data",
        );
        let changes = world.updated("db", &["swarmnet.policy.egress=none", "replicas=2"]);
        let decision = CallDecision { changes, reply: swarmnet_model::Reply::Done };
        world.write(admit(&world.tables, decision).unwrap().changes);
        assert!(world.tables.cluster.as_ref().unwrap().uses_policy);
        assert_eq!(world.tables.volume_records().original_replicas.len(), 1);
    }

    #[test]
    fn a_policy_that_would_not_hold_is_refused() {
        let tables = World::given("node n1 manager\nnetwork apps 10.0.1.0/24").tables;
        for (words, on_container, reason) in [
            ("swarmnet.policy.alow=a", None, "label swarmnet.policy.alow: unknown on a service"),
            ("swarmnet.policy.isolate=stacks", None, "no effect on a service"),
            ("swarmnet.policy.allow=all", None, "use *:80 for any caller"),
            ("swarmnet.policy.allow=api,443", None, "or service/443"),
            ("swarmnet.policy.allow=", None, "\"\" is not a caller"),
            ("swarmnet.policy.egress=none", None, "needs a service on an overlay network"),
            ("net=apps", Some("swarmnet.policy.allow"), "no effect on a container"),
        ] {
            assert!(create(&tables, words, on_container).unwrap_err().contains(reason), "{words}");
        }
        let right = "net=apps swarmnet.policy.egress=none";
        assert_eq!(
            [create(&tables, "net=apps", None), create(&tables, right, None)],
            [Ok(1), Ok(2)]
        );
    }

    fn observed() -> FlowSum {
        let flow = |(caller, callee, port, protocol, verdict): (&str, &str, u16, &str, Verdict)| {
            let id = FlowId {
                caller: caller.into(),
                callee: callee.into(),
                name: None,
                port,
                protocol: protocol.into(),
                verdict,
            };
            Flow { id, connections: 1, refused: 0, bytes: 0, seconds_ago: 0 }
        };
        let flows = [
            ("s_api", "s_db", 5432, "tcp", Verdict::Audited),
            ("api", "s_db", 0, "icmp", Verdict::Allowed),
            ("#01", "s_db", 0, "47", Verdict::Allowed),
            ("bad", "s_db", 22, "tcp", Verdict::Denied),
            ("a\nprivileged", "s_db", 22, "tcp", Verdict::Allowed),
            ("s_db", "203.0.113.1", 443, "tcp", Verdict::Allowed),
            ("s_db", "fd00::1", 53, "udp", Verdict::Allowed),
        ];
        let mut sum = FlowSum::default();
        sum.add(
            "n1".into(),
            NodeFlows {
                counted_seconds: Some(300_000),
                flows: flows.map(flow).into(),
                ..NodeFlows::default()
            },
        );
        sum.add(
            "n3".into(),
            NodeFlows {
                own_names: [("#01".into(), "container/vpn".into())].into(),
                ..NodeFlows::default()
            },
        );
        sum
    }

    #[test]
    fn suggested_labels_are_accepted_and_name_what_they_leave_out() {
        let given =
            "network n 10.0.1.0/24\nservice s_db net=n swarmnet.policy.allow=none\nservice s_api";
        let mut tables = World::given(given).tables;
        for id in Vec::from_iter(tables.services.keys().cloned()) {
            Arc::make_mut(&mut tables.services[&id])
                .spec
                .labels
                .insert(STACK_LABEL.into(), "s".into());
        }
        let text =
            Stack::find(&tables, "s").unwrap().suggest(&observed().finish(vec!["n2".into()]));
        expect_test::expect![[r#"
            # Counted since their boot: n3
            # Counted for 3 days: n1
            # Missing: the flows of n2
            # Missing: connections that were not counted: 1
            # Omitted because denied: bad to s_db:22/tcp
            # Containers that need the same --name in each run: vpn
            services:
              api:
                deploy:
                  labels:
                    swarmnet.policy.allow: "none"
                    swarmnet.policy.mode: audit
              db:
                deploy:
                  labels:
                    swarmnet.policy.allow: "none"
                    # A policy is already enforced. The next line would replace it without an audit:
                    # swarmnet.policy.allow: "api:5432/tcp,container/vpn,service/api:icmp"
                    swarmnet.policy.egress: "[fd00::1]:53/udp,internet:443/tcp"
                    swarmnet.policy.mode.egress: audit
        "#]]
        .assert_eq(&text);
        for label in text.lines().filter(|line| line.contains(POLICY_PREFIX)) {
            create(
                &tables,
                &format!(
                    "net=n {}",
                    label.trim_matches([' ', '#']).replace(": ", "=").replace('"', "")
                ),
                None,
            )
            .unwrap();
        }
    }
}
