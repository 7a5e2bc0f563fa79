//! Tests of the planners for source addresses.

use std::net::IpAddr;
use std::sync::Arc;

use ipnetwork::IpNetwork;
use swarmnet_model::labels::EGRESS_SOURCE;
use swarmnet_model::labels::egress_source::EgressSource;
use swarmnet_model::view::Settings;
use swarmnet_model::{DesiredState, NodeView, TaskId, testing};

use super::choice::Candidates;
use super::desired::{desired, report, translations};
use super::observe::observe;
use super::plan::plan;
use super::wanted::with_sources;
use crate::dataplane::inputs::Inputs;
use crate::endpoint_journal::{Endpoint, EndpointJournal, NetworkKind};
use crate::netlink::addr::Address;
use crate::netlink::addr::AddressState::{self, Expiring, Preferred, Secondary, Tentative};
use crate::netlink::link::{Framing, Link, LinkKind};
use crate::netlink::rule::RoutingRule;
use crate::netlink::snapshot::Snapshot;
use crate::task::fixture;

const GATEWAY: &str = "172.31.240.1";

fn address(text: &str) -> IpAddr {
    text.parse().unwrap()
}

fn prefix(text: &str) -> IpNetwork {
    text.parse().unwrap()
}

/// Returns a host with these addresses, each after the name of its device.
fn host(addresses: &[(&str, &str, AddressState)]) -> Snapshot {
    let mut snapshot = Snapshot::default();
    for ((name, text, state), index) in addresses.iter().zip(1..) {
        let link = Link {
            index,
            name: (*name).to_owned(),
            mac: [2; 6],
            mtu: 1_500,
            up: *name != "down",
            framing: Framing::Ethernet,
            kind: LinkKind::Other,
            master: None,
        };
        let ifindex = snapshot.links.entry(link.name.clone()).or_insert(link).index;
        match address(text) {
            IpAddr::V4(addr) => {
                let held = Address { ifindex, addr, prefix: 24 };
                snapshot.addresses.push(held);
                snapshot.address_states.insert(held, *state);
            }
            IpAddr::V6(addr) => {
                snapshot.ipv6.addresses.insert(addr, ifindex);
                snapshot.ipv6.states.insert(addr, *state);
            }
        }
    }
    snapshot
}

fn task_id() -> TaskId {
    fixture::task("mail", 1).id
}

/// Returns a view with one task, whose service has this label.
fn view(label: Option<&str>) -> NodeView {
    let mut assigned = fixture::assigned("mail", 1, DesiredState::Running);
    let task = Arc::make_mut(&mut assigned.task);
    task.attachments.clear();
    task.service_labels.extend(label.map(|text| (EGRESS_SOURCE.to_string(), text.to_owned())));
    let egress_sources =
        task.service_labels.options().egress_source.unwrap_or_default().prefixes().collect();
    testing::view([Settings { egress_sources, ..testing::settings() }.into(), assigned.into()])
}

fn journal() -> Arc<EndpointJournal> {
    let gateway = Endpoint {
        endpoint_index: 1,
        sandbox: Some("/sandbox".into()),
        ..Endpoint::new(NetworkKind::Gateway, task_id(), GATEWAY.parse().unwrap(), 1_500)
    };
    let endpoints = [("gateway".to_owned(), gateway)].into();
    Arc::new(EndpointJournal { endpoints, ..EndpointJournal::default() })
}

fn inputs(label: &str, snapshot: Snapshot) -> Inputs {
    let view = view(Some(label));
    Inputs {
        journal: with_sources(journal(), &view),
        view: Arc::new(view),
        snapshot: Arc::new(snapshot),
        ..Inputs::empty()
    }
}

fn rule(priority: u32, source: &str, table: u32) -> RoutingRule {
    let mut rule = RoutingRule::to_main_table(priority, prefix(source));
    rule.table = table;
    rule
}

#[test]
fn a_prefix_gets_the_lowest_lasting_address() {
    let snapshot = host(&[
        ("eth0", "192.0.2.9", Preferred),
        ("lo", "192.0.2.8", Preferred),
        ("eth0", "192.0.2.5", Secondary),
        ("eth0", "192.0.2.4", Preferred),
        ("eth0", "192.0.2.3", Expiring),
        ("docker0", "192.0.2.2", Preferred),
        ("down", "192.0.2.1", Preferred),
        ("eth0", "2001:db8::1", Tentative),
        ("eth0", "2001:db8::2", Expiring),
        ("eth0", "2001:db8::3", Preferred),
    ]);
    let mut service = testing::service("web");
    service.publish.floating.insert(address("192.0.2.4"));
    let candidates = Candidates::of(&snapshot, &testing::view([service.into()]));
    for (source, expected) in [
        ("192.0.2.0/24", "192.0.2.8"),
        ("192.0.2.0/29", "192.0.2.5"),
        ("192.0.2.0/30", "none"),
        ("192.0.2.3", "192.0.2.3"),
        ("192.0.2.4", "none"),
        ("192.0.2.1", "none"),
        ("2001:db8::/64", "2001:db8::3"),
        ("2001:db8::1", "none"),
    ] {
        assert_eq!(candidates.choose(prefix(source)), expected.parse().ok(), "{source}");
    }
}

#[test]
fn a_container_keeps_its_source_without_its_item_in_the_view() {
    let source = |journal: Arc<EndpointJournal>| journal.egress_sources.get(&task_id()).copied();
    let expected = EgressSource::parse("192.0.2.1").ok();
    let recorded = with_sources(journal(), &view(Some("192.0.2.1")));
    assert_eq!(source(Arc::clone(&recorded)), expected);
    assert_eq!(source(with_sources(Arc::clone(&recorded), &NodeView::new())), expected);
    let mut left = EndpointJournal::clone(&recorded);
    left.leave("gateway");
    assert_eq!(source(with_sources(Arc::new(left), &view(Some("192.0.2.1")))), None);
}

#[test]
fn an_ipv6_source_needs_ipv6_egress() {
    let addresses = [("eth0", "192.0.2.1", Preferred), ("eth0", "2001:db8::1", Preferred)];
    let mut inputs = inputs("192.0.2.2,2001:db8::1", host(&addresses));
    assert_eq!(translations(&inputs), [(address(GATEWAY), None)].into());
    assert!(report(&inputs).values().all(Option::is_none));
    Arc::make_mut(&mut inputs.node_rules).ipv6_egress = true;
    assert_eq!(report(&inputs)[&prefix("2001:db8::1")], Some(address("2001:db8::1")));
}

#[test]
fn the_rules_for_the_source_are_copied_for_the_gateway_until_they_change() {
    let mut snapshot =
        host(&[("wan0", "192.0.2.1", Preferred), ("docker0", "172.17.0.1", Preferred)]);
    let mut inverted = rule(90, "192.0.2.1", 9);
    inverted.is_inverted = true;
    snapshot.rules = vec![
        inverted,
        rule(100, "198.51.100.1", 100),
        rule(101, "192.0.2.1", 101),
        rule(102, "192.0.2.0/24", 102),
        // The operator's own rule for containers.
        rule(103, "172.31.240.0/20", 103),
    ];
    let mut inputs = inputs("192.0.2.1", snapshot);
    let next_plan = |inputs: &Inputs| {
        plan(&desired(inputs), &observe(&inputs.snapshot.rules, inputs.pool, &inputs.journal))
    };
    let texts = |inputs: &Inputs| Vec::from_iter(next_plan(inputs).iter().map(ToString::to_string));
    assert_eq!(
        texts(&inputs),
        [
            "routing rules set 172.31.240.0/20 priorities=[89, 100]",
            "routing rules set 172.31.240.1/32 priorities=[101, 102]"
        ]
    );
    let added = next_plan(&inputs).into_iter().flat_map(|action| action.new);
    Arc::make_mut(&mut inputs.snapshot).rules.extend(added);
    assert_eq!(texts(&inputs), [""; 0]);

    Arc::make_mut(&mut inputs.snapshot).rules.remove(3);
    assert_eq!(texts(&inputs), ["routing rules set 172.31.240.1/32 priorities=[101]"]);
    inputs.journal = Arc::default();
    assert_eq!(
        texts(&inputs),
        ["routing rules remove 172.31.240.0/20", "routing rules remove 172.31.240.1/32"]
    );
}
