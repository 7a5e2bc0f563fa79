//! Pure: finds source addresses that are invalid, or on no node.
//!
//! Each node reports by itself that it has lost the address of a running container.

use swarmnet_model::diagnostics::health::Finding;
use swarmnet_model::labels::egress_source::{EgressSource, option_for, source_text};
use swarmnet_model::labels::{EGRESS_PREFIX, EGRESS_SOURCE};
use swarmnet_model::node::placement::Placement;
use swarmnet_model::{FindingCode, Service, Tables, Task};

use super::causes::{Detail, allowed_nodes};

pub(super) fn findings(tables: &Tables) -> Vec<Finding> {
    let mut findings = Vec::new();
    // Stored objects may have labels and options that a write would refuse.
    for spec in tables.kept_services().map(|service| &service.spec) {
        if let Err(error) = spec.labels.check(EGRESS_PREFIX) {
            let title = format!("service {}", spec.name);
            findings
                .push(Finding::ineffective_setting(&title, &error.to_string()).about(&spec.name));
        }
    }
    for network in tables.kept_networks() {
        if let Err(error) = network.spec.as_source().check() {
            findings.push(Finding::ineffective_setting(
                &format!("network {}", network.spec.name),
                &error,
            ));
        }
    }
    findings
}

/// Returns a finding for a global service, if no node has its source address.
pub(super) fn on_no_node(tables: &Tables, service: &Service) -> Option<Finding> {
    let spec = &service.spec;
    let Detail { text, remedy } =
        missing(tables, tables.source_of_service(spec), &spec.task.placement)?;
    let what = format!("the global service {} fits no node: {text}", spec.name);
    Some(Finding::fault(FindingCode::NoEligibleNode, "swarm", what, "no task can start", &remedy))
}

/// Explains a pending task, if no node has its source address.
pub(super) fn unmet(tables: &Tables, task: &Task) -> Option<Detail> {
    missing(tables, tables.source_of_task(task), &task.spec.placement)
}

fn missing(tables: &Tables, source: EgressSource, placement: &Placement) -> Option<Detail> {
    let first = source.prefixes().next()?;
    if allowed_nodes(tables, placement).iter().any(|node| node.provides(source)) {
        return None;
    }
    let addresses = Vec::from_iter(source.prefixes().map(source_text)).join(" and ");
    let for_ipv6 = if source.ipv6.is_some() { " that has ipv6-egress = true" } else { "" };
    Some(Detail {
        text: format!("no eligible node has its source address {addresses}"),
        remedy: format!(
            "add the address to a node{for_ipv6}, or choose another with the label {EGRESS_SOURCE}, which overrides the network option {}",
            option_for(first.ip())
        ),
    })
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use expect_test::expect;
    use swarmnet_manager::world::World;
    use swarmnet_model::NetworkId;
    use swarmnet_model::labels::egress_source::{HOST_IPV4_OPTION, HOST_IPV6_OPTION};

    use super::*;

    #[test]
    fn invalid_stored_values_are_reported() {
        let mut world = World::given(
            "network net 10.0.1.0/24
             service mail net=net
             service typo swarmnet.egress.source=eth0",
        );
        let mut network = world.network("net");
        network.spec.options.insert(HOST_IPV4_OPTION.to_owned(), "192.0.2.25".to_owned());
        network.spec.options.insert(HOST_IPV6_OPTION.to_owned(), "none".to_owned());
        world.tables.networks.insert(NetworkId::from_text("net"), Arc::new(network));
        let texts = Vec::from_iter(findings(&world.tables).into_iter().map(|finding| finding.what));
        expect![[r#"
            service typo: label swarmnet.egress.source: "eth0" is not a unicast address or prefix, such as 192.0.2.25 or 2001:db8::/64
            network net: invalid value for com.docker.network.host_ipv6: 'none' is not a unicast IPv6 address"#]]
        .assert_eq(&texts.join("\n"));
    }

    #[test]
    fn a_global_service_needs_one_node_with_its_address() {
        let text = |node: &str| {
            let given = format!("{node}\nservice mail global swarmnet.egress.source=192.0.2.0/24");
            let tables = World::given(&given).tables;
            on_no_node(&tables, tables.kept_services().next()?).map(|finding| finding.what)
        };
        assert_eq!(text("node n1 source=192.0.2.0/24"), None);
        assert_eq!(
            text("node n1 no-source=192.0.2.0/24").unwrap(),
            "the global service mail fits no node: no eligible node has its source address 192.0.2.0/24"
        );
    }
}
