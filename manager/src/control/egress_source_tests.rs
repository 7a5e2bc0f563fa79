//! Tests of the checks of source addresses.

use std::sync::Arc;

use swarmnet_model::labels::egress_source::{HOST_IPV4_OPTION, HOST_IPV6_OPTION};
use swarmnet_model::rules::warnings;
use swarmnet_model::{NetworkId, PredefinedNetwork};

use super::*;
use crate::control::validate::check_spec;
use crate::control::{labels, network};
use crate::world::{START, World, service};

const FLOATING: &str = "service web publish=80:80 swarmnet.publish.floating=192.0.2.9";

fn spec(words: &str) -> ServiceSpec {
    service("new", &Vec::from_iter(words.split(' '))).spec
}

/// Returns the refusal of a new service; empty if it is accepted.
fn refusal(tables: &Tables, spec: &ServiceSpec) -> String {
    let checked = labels::check_changes(spec, None)
        .map_err(CallError::from)
        .and_then(|()| check_spec(spec))
        .and_then(|()| labels::check(tables, spec, None));
    checked.err().map(|error| error.message).unwrap_or_default()
}

fn network_spec(option: &str, value: &str) -> NetworkSpec {
    let options = [(option.to_owned(), value.to_owned())].into();
    NetworkSpec { options, ..NetworkSpec::default() }
}

fn network_refusal(given: &str, spec: &NetworkSpec) -> String {
    let checked = check_network(&World::given(given).tables, spec);
    checked.err().map(|error| error.message).unwrap_or_default()
}

fn set_option(world: &mut World, name: &str, address: &str) {
    let mut network = world.network(name);
    network.spec.options.insert(HOST_IPV4_OPTION.to_owned(), address.to_owned());
    world.tables.networks.insert(NetworkId::from_text(name), Arc::new(network));
}

#[test]
fn a_wrong_label_is_refused_by_name() {
    let tables = World::given(FLOATING).tables;
    for (words, reason) in [
        ("swarmnet.egress.source=eth0", "is not a unicast address or prefix"),
        ("swarmnet.egress.sorce=192.0.2.1", "unknown on a service"),
        ("swarmnet.egress-source=192.0.2.1", "unknown on a service"),
        ("swarmnet.egress.source=192.0.2.9", "a floating address of service web"),
        (
            "swarmnet.egress.source=192.0.2.8 publish=81:80 swarmnet.publish.floating=192.0.2.8",
            "a floating address of service new",
        ),
    ] {
        let text = refusal(&tables, &spec(words));
        let (label, _) = words.split_once('=').unwrap();
        assert!(text.starts_with(&format!("label {label}: ")) && text.contains(reason), "{text}");
    }
    assert_eq!(refusal(&tables, &spec("swarmnet.egress.source=192.0.2.0/24,2001:db8::1")), "");
}

#[test]
fn the_label_is_refused_where_it_would_have_no_effect() {
    let tables = World::given("").tables;
    let mut on_host = spec("swarmnet.egress.source=192.0.2.1");
    on_host.task.predefined = Some(PredefinedNetwork::Host);
    assert!(refusal(&tables, &on_host).starts_with("label swarmnet.egress.source: not available"));

    let label = (EGRESS_SOURCE.to_string(), "192.0.2.1".to_owned());
    let mut on_container = spec("replicas=1");
    on_container.task.container.labels.extend([label.clone()]);
    assert!(refusal(&tables, &on_container).contains("source: no effect on a container"));

    let mut on_network = NetworkSpec { name: "net".to_owned(), ..NetworkSpec::default() };
    on_network.labels.extend([label]);
    let refusal = network::create(&tables, &on_network, START, &mut || 1).unwrap_err();
    assert!(refusal.message.contains("source: no effect on a network"), "{refusal}");
}

#[test]
fn a_source_address_cannot_become_a_floating_address() {
    let mut world = World::given(
        "node n1 hook=true source=192.0.2.4/30
         network net 10.0.1.0/24
         service mail swarmnet.egress.source=192.0.2.1",
    );
    set_option(&mut world, "net", "192.0.2.2");
    for (address, reason) in [
        ("192.0.2.1", "source address of service mail"),
        ("192.0.2.2", "source address of network net"),
        ("192.0.2.4", "an address of node n1"),
    ] {
        let floating = spec(&format!("publish=80:80 swarmnet.publish.floating={address}"));
        let text = refusal(&world.tables, &floating);
        assert!(text.contains(reason), "{address}: {text}");
    }
}

#[test]
fn a_wrong_network_option_is_refused_by_name() {
    let valid = network_spec(HOST_IPV4_OPTION, "192.0.2.1");
    assert_eq!(network_refusal(FLOATING, &valid), "");
    for (spec, reason) in [
        (network_spec(HOST_IPV6_OPTION, "192.0.2.1"), "host_ipv6: '192.0.2.1' is not a unicast"),
        (network_spec(HOST_IPV4_OPTION, "192.0.2.9"), "host_ipv4: 192.0.2.9 is a floating address"),
        (NetworkSpec { ingress: true, ..valid }, "host_ipv4: no effect on the ingress network"),
    ] {
        let text = network_refusal(FLOATING, &spec);
        assert!(text.contains(reason), "{text}");
    }
}

#[test]
fn the_sources_of_a_swarm_are_limited() {
    let line = |number| format!("service s{number} swarmnet.egress.source=10.1.{number}.1\n");
    let tables = World::given(&String::from_iter((0..EGRESS_SOURCES_MAX).map(line))).tables;
    assert_eq!(refusal(&tables, &spec("swarmnet.egress.source=10.1.7.1")), "");
    assert!(refusal(&tables, &spec("swarmnet.egress.source=10.2.0.1")).contains("at most 256"));
}

#[test]
fn different_options_of_two_networks_cause_a_warning_unless_the_label_decides() {
    let mut world = World::given("network a 10.0.1.0/24\nnetwork b 10.0.2.0/24");
    set_option(&mut world, "a", "192.0.2.1");
    set_option(&mut world, "b", "192.0.2.2");
    let warned = warnings::of_service(&spec("net=b,a"), &world.tables).join("\n");
    assert!(warned.starts_with("com.docker.network.host_ipv4 of network b has no"), "{warned}");
    let labelled = spec("net=b,a swarmnet.egress.source=192.0.2.3");
    assert_eq!(warnings::of_service(&labelled, &world.tables), [""; 0]);
}
