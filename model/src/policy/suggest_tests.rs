//! Random swarms and calls hold `policy suggest` to its promises, by the rules that the nodes use.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::Arc;

use proptest::prelude::*;
use proptest::sample::{select, subsequence};
use proptest::test_runner::RngSeed;
use serde_json::{from_value, json};

use super::labels::{check_callers, check_service};
use super::rules::{self, Party, Policy, allows_lookup};
use super::suggest::Stack;
use crate::diagnostics::flows::{Flow, FlowId, Flows, Verdict};
use crate::labels::{EGRESS_MODE, MODE, POLICY_PREFIX, ParsedLabels};
use crate::node::host_network::HostNetwork;
use crate::service::{STACK_LABEL, stack_of};
use crate::*;

/// The stack `shop`, and namesakes of its services.
const SERVICES: [&str; 6] = ["shop_db", "shop_api", "shop_all", "api", "blog_api", "proxy"];
const CONTAINERS: [&str; 2] = ["container/api", "container/proxy"];
const NETWORKS: [&str; 2] = ["own", "shared"];
const PORTS: [u16; 2] = [80, 443];
const PUBLIC_NODE: &str = "203.0.113.7";
const DESTINATIONS: [(&str, Option<&str>); 8] = [
    ("198.51.100.1", None),
    ("198.51.100.2", Some("api.example.com")),
    ("2001:db8::2", Some("a.example.org")),
    ("10.9.0.1", Some("db.example.org")),
    ("10.9.0.2", Some("nas")),
    ("169.254.169.254", Some("metadata.example.org")),
    (PUBLIC_NODE, None),
    (PUBLIC_NODE, Some("login.example.org")),
];

/// Caller, callee, DNS name and port.
type Attempt = (&'static str, &'static str, Option<&'static str>, u16);

fn labels<O: 'static>(choices: &'static [&'static str]) -> impl Strategy<Value = ParsedLabels<O>> {
    subsequence(choices, 0..4).prop_map(|chosen| {
        let pairs = chosen.iter().filter_map(|it| it.split_once('='));
        labels::Labels::from_iter(
            pairs.map(|(name, it)| (format!("{POLICY_PREFIX}.{name}"), it.into())),
        )
        .into()
    })
}

fn service(name: &'static str) -> impl Strategy<Value = Service> {
    let labels = labels(&[
        "allow=none",
        "allow=api,proxy:80",
        "allow=stack/shop,*:443",
        "egress=internet:443",
        "egress=*.example.org,10.0.0.0/8:80",
        "mode=audit",
        "mode=enforce",
        "mode.egress=audit",
        "mode.egress=enforce",
    ]);
    (labels, subsequence(&NETWORKS[..], 1..=2)).prop_map(
        move |(mut labels, networks): (labels::ServiceLabels, _)| {
            labels
                .extend(name.split_once('_').map(|(stack, _)| (STACK_LABEL.into(), stack.into())));
            let networks = networks.iter().map(|id| {
                from_value(json!({"network_id": id, "aliases": [], "driver_options": {}})).unwrap()
            });
            let task = TaskSpec { networks: networks.collect(), ..TaskSpec::default() };
            let spec = json!({"name": name, "labels": labels, "task": task, "mode": "Global",
            "endpoint": EndpointSpec::default(), "document": Document::default()});
            object(name, json!({"spec": spec, "spec_version": 0, "pending_delete": false}))
        },
    )
}

fn object<T: serde::de::DeserializeOwned>(id: &str, mut fields: serde_json::Value) -> T {
    fields["id"] = json!(id);
    ["version", "created_at", "updated_at"].iter().for_each(|it| fields[it] = json!(0));
    from_value(fields).unwrap()
}

fn network(name: &'static str) -> impl Strategy<Value = Network> {
    labels(&["isolate=stacks", "isolate=services", "mode=audit", "trusted=service/blog_api"])
        .prop_map(|labels| {
            let (spec, item) = (
                NetworkSpec { name: name.into(), labels, ..NetworkSpec::default() },
                testing::network(name, 1),
            );
            object(name, json!({"spec": spec, "vni": item.vni, "subnet": item.subnet}))
        })
}

fn swarm() -> impl Strategy<Value = Tables> {
    (SERVICES.map(service), NETWORKS.map(network)).prop_map(|(services, networks)| {
        let host =
            HostNetwork { addresses: vec![PUBLIC_NODE.parse().unwrap()], ..HostNetwork::default() };
        let description =
            NodeDescription { host_network: Some(host), ..NodeDescription::default() };
        let status = NodeStatus::new(NodeState::Ready, "", [10, 0, 0, 1].into());
        let node: Node = object(
            "n1",
            json!({"spec": NodeSpec::default(), "spec_version": 0, "role": Role::Worker,
            "description": description, "status": status}),
        );
        Tables {
            nodes: [(node.id.clone(), Arc::new(node))].into_iter().collect(),
            services: services.into_iter().map(|it| (it.id.clone(), Arc::new(it))).collect(),
            networks: networks.into_iter().map(|it| (it.id.clone(), Arc::new(it))).collect(),
            ..Tables::default()
        }
    })
}

fn attempts() -> Vec<Attempt> {
    let of = |(own, port): (&'static str, u16)| {
        let callers = SERVICES.into_iter().chain(CONTAINERS).filter(move |it| *it != own);
        callers
            .map(move |it| (it, own, None, port))
            .chain(DESTINATIONS.map(|(to, name)| (own, to, name, port)))
    };
    SERVICES[..3].iter().flat_map(|own| PORTS.map(|port| (*own, port))).flat_map(of).collect()
}

/// Returns the networks on which a call passes; `egress` stands for the gateway.
fn ways(tables: &Tables, (caller, callee, name, port): Attempt) -> Vec<&'static str> {
    let spec = |name: &str| tables.services.get(&ServiceId::from_text(name)).map(|it| &it.spec);
    let allows = |policy: &Policy, party| policy.rule_for(party, Protocol::Tcp, port).is_some();
    if let Ok(address) = callee.parse::<IpAddr>() {
        let (own, is_of_node) = (spec(caller).unwrap().options(), callee == PUBLIC_NODE);
        let resolves =
            name.zip(own.egress.as_ref()).is_none_or(|(name, it)| allows_lookup(it, name));
        let party = Party::Destination { address, name, is_of_node };
        let passes =
            rules::egress(own, &[]).is_none_or(|it| it.is_audit || resolves && allows(&it, party));
        return Vec::from_iter(passes.then_some("egress"));
    }
    let stack = spec(caller).and_then(|it| stack_of(&it.labels)).map(|it| format!("stack/{it}"));
    let passes = |network: &&str| {
        let network = &tables.networks[&NetworkId::from_text(*network)];
        let is_there = |name: &str| spec(name).is_some_and(|it| it.task.wants(&network.id));
        let (own, shared) = (&spec(callee).unwrap().labels, &network.spec.labels);
        let policy = rules::ingress(callee, own, shared, &tables.stack_callers(), &is_there);
        is_there(callee)
            && (is_there(caller) || CONTAINERS.contains(&caller))
            && policy.is_none_or(|it| {
                it.is_audit
                    || it
                        .rule_for(Party::Caller(caller, stack.as_deref()), Protocol::Tcp, port)
                        .is_some()
            })
    };
    NETWORKS.into_iter().filter(passes).collect()
}

/// Deploys a suggestion, over the old labels or in their place.
fn deployed(tables: &Tables, text: &str, replaces: bool) -> Tables {
    let (mut tables, mut id) = (tables.clone(), None);
    for line in text.lines().skip_while(|it| *it != "services:").skip(1) {
        let (key, value) = line.trim().split_once(':').unwrap();
        let is_service = !line.starts_with("   ");
        id = is_service.then(|| ServiceId::from_text(format!("shop_{key}"))).or(id);
        let spec = &mut Arc::make_mut(&mut tables.services[id.as_ref().unwrap()]).spec;
        spec.labels.retain(|name, _| !(is_service && replaces) || name == STACK_LABEL);
        if key.starts_with(POLICY_PREFIX) {
            spec.labels.insert(key.into(), value.trim().trim_matches('"').into());
            check_service(spec).and(check_callers(key, &spec.options().allow, None)).unwrap();
        }
    }
    tables
}

/// Ends all audits, and takes the lines that are comments.
fn enforced(tables: &Tables, text: &str) -> Tables {
    let modes = format!("labels:\n        {MODE}: enforce\n        {EGRESS_MODE}: enforce");
    deployed(
        tables,
        &text
            .replace("# swarmnet", "swarmnet")
            .replace(": audit", ": enforce")
            .replace("labels:", &modes),
        true,
    )
}

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(72), ..ProptestConfig::with_cases(150) })]

    #[test]
    fn a_suggestion_changes_nothing_until_it_allows_just_the_observed_calls(
        tables in swarm(),
        tried in subsequence(attempts(), 0..30),
        closed in select(&[0, 80][..]),
        has_changed: bool,
    ) {
        let (mut flows, mut successful) = (Flows::default(), BTreeSet::new());
        for attempt @ (caller, callee, name, port) in tried {
            let passes = !ways(&tables, attempt).is_empty();
            let is_refused = port == closed && SERVICES.contains(&callee);
            successful.extend((passes && !is_refused).then_some(attempt));
            // An earlier policy may have had the opposite verdict.
            for (passes, seconds_ago) in [(passes, 1)].into_iter().chain(has_changed.then_some((!passes, 9))) {
                let verdict = if passes { Verdict::Allowed } else { Verdict::Denied };
                let (caller, callee, name) = (caller.into(), callee.into(), name.map(Into::into));
                let id = FlowId { caller, callee, name, port, protocol: "tcp".into(), verdict };
                flows.flows.push(Flow { id, connections: 1, refused: is_refused.into(), bytes: 0, seconds_ago });
            }
        }
        let text = Stack::find(&tables, "shop").unwrap().suggest(&flows);
        let (printed, enforced) = ([false, true].map(|it| deployed(&tables, &text, it)), enforced(&tables, &text));
        let trusts = |it: &&str| tables.networks[&NetworkId::from_text(*it)].spec.labels.options().trusted.is_some();
        for attempt in attempts() {
            for printed in &printed {
                prop_assert_eq!(ways(printed, attempt), ways(&tables, attempt), "{:?}\n{}", attempt, text);
            }
            let ways = ways(&enforced, attempt);
            if successful.contains(&attempt) {
                prop_assert!(!ways.is_empty(), "{attempt:?} is denied by\n{text}");
            } else if SERVICES.contains(&attempt.1) {
                prop_assert!(ways.iter().all(|it| attempt.0 == "blog_api" && trusts(it)), "{attempt:?} passes\n{text}");
            }
        }
    }
}
