//! Pure: finds network policies that do not do what they seem to.

use std::collections::{BTreeMap, BTreeSet};

use swarmnet_model::FindingCode;
use swarmnet_model::diagnostics::health::Finding;
use swarmnet_model::labels::policy::{CONTAINER, Entry, STACK};
use swarmnet_model::labels::{
    ALLOW, BadLabel, NetworkLabels, POLICY_PREFIX, PUBLISH_ALLOW, TRUSTED,
};
use swarmnet_model::name::short_list;
use swarmnet_model::network::private_ports::is_private;
use swarmnet_model::policy::labels;
use swarmnet_model::policy::restrictions::side_effects;
use swarmnet_model::policy::rules::full_names;
use swarmnet_model::rules::private_ports;
use swarmnet_model::service::stack_of;
use swarmnet_model::{NetworkId, Service, Tables};

/// Full names of the services, stacks and standalone containers on each network.
type Members<'t> = BTreeMap<&'t NetworkId, BTreeSet<String>>;

pub(super) fn findings(tables: &Tables) -> Vec<Finding> {
    let members = members(tables);
    let mut findings = Vec::new();
    let stack_callers = tables.stack_callers();
    let is_on =
        |network, name: &str| members.get(network).is_some_and(|names| names.contains(name));
    for service in tables.services.values().filter(|it| !it.pending_delete) {
        let (spec, object) = (&service.spec, format!("service {}", service.spec.name));
        let is_there = |name: &str| spec.task.networks.iter().any(|it| is_on(&it.network_id, name));
        let mut found =
            Vec::from_iter(labels::check_service(spec).err().map(|error| wrong(&object, &error)));
        let callers = (ALLOW.name, spec.options().allow.as_deref());
        found.extend(unknown_callers(
            &object,
            stack_of(&spec.labels),
            callers,
            &stack_callers,
            &is_there,
        ));
        found.extend(open_ports(tables, service));
        found.extend(removed(tables, service));
        findings.extend(found.into_iter().map(|finding| finding.about(&spec.name)));
    }
    for network in tables.kept_networks() {
        let (own, object) = (&network.spec.labels, format!("network {}", network.spec.name));
        findings.extend(own.check(POLICY_PREFIX).err().map(|error| wrong(&object, &error)));
        let callers = (TRUSTED.name, own.options().trusted.as_deref());
        findings.extend(unknown_callers(
            &object,
            stack_of(own),
            callers,
            &stack_callers,
            &|name| is_on(&network.id, name),
        ));
    }
    findings
}

fn members(tables: &Tables) -> Members<'_> {
    let mut members = Members::new();
    for spec in tables.services.values().filter(|it| !it.pending_delete).map(|it| &it.spec) {
        for network in &spec.task.networks {
            let stack = stack_of(&spec.labels).map(|stack| format!("{STACK}{stack}"));
            members
                .entry(&network.network_id)
                .or_default()
                .extend(stack.into_iter().chain([spec.name.clone()]));
        }
    }
    for container in tables.attached.values() {
        for attachment in &container.attachments {
            members
                .entry(&attachment.network_id)
                .or_default()
                .insert(format!("{CONTAINER}{}", container.name));
        }
    }
    members
}

/// Returns a finding if the last update or rollback has loosened a restriction or removed an address.
fn removed(tables: &Tables, service: &Service) -> Option<Finding> {
    let name = &service.spec.name;
    let lost = side_effects(service, tables);
    let what = format!(
        "the last update or rollback of service {name} has removed or loosened {}",
        short_list(&lost)
    );
    let remedy = format!(
        "add the label again. If the removal was intended, any other change clears this message: docker service update --detach --label-add reviewed={} {name}",
        service.spec_version.0
    );
    (!lost.is_empty()).then(|| {
        Finding::warning(
            FindingCode::ProtectionRemoved,
            "swarm",
            what,
            "the service is less restricted than before",
            &remedy,
        )
    })
}

fn wrong(object: &str, error: &BadLabel) -> Finding {
    Finding::fault(
        FindingCode::PolicyInvalid,
        "swarm",
        format!("{object} has no valid network policy: {error}"),
        "an invalid value allows nothing, and an unknown label denies nothing",
        "correct or remove the label",
    )
}

fn unknown_callers(
    object: &str,
    stack: Option<&str>,
    (label, entries): (&str, Option<&[Entry]>),
    stack_callers: &BTreeSet<String>,
    is_there: &dyn Fn(&str) -> bool,
) -> Option<Finding> {
    // A standalone container that is named as one may run only now and then.
    let is_unknown = |entry: &&Entry| {
        let names = full_names(entry, stack, stack_callers, is_there);
        !names.is_empty()
            && !entry.text.starts_with(CONTAINER)
            && !names.iter().any(|name| is_there(name))
    };
    let unknown = short_list(entries?.iter().filter(is_unknown).map(|entry| &entry.text));
    let what =
        format!("{object} allows callers that do not exist, or are on other networks: {unknown}");
    let effect =
        "a caller with a misspelt name is denied, and any caller that takes the name is allowed";
    (!unknown.is_empty()).then(|| {
        Finding::warning(
            FindingCode::PolicyUnknownCaller,
            "swarm",
            what,
            effect,
            &format!("correct the label {label}"),
        )
    })
}

/// Returns a finding for published ports of a protected service. Those of a trusted proxy are meant to be open.
fn open_ports(tables: &Tables, service: &Service) -> Option<Finding> {
    let (spec, ports) = (&service.spec, &service.endpoint.as_ref()?.ports);
    let private = private_ports::enforced(spec, &service.private_ports);
    let ports = Vec::from_iter(ports.iter().filter(|port| !is_private(&private, port)));
    if ports.is_empty() || spec.options().publish_allow.is_some() {
        return None;
    }
    let is_trusted = |network: &NetworkLabels| {
        let mut entries = network.options().trusted.iter().flatten();
        entries.any(|entry| {
            full_names(entry, stack_of(network), &BTreeSet::new(), &|_| false).contains(&spec.name)
        })
    };
    let mut networks =
        spec.task.networks.iter().filter_map(|it| tables.networks.get(&it.network_id));
    let is_protected = spec.options().allow.is_some()
        || networks.any(|it| tables.is_isolated(&it.id) && !is_trusted(&it.spec.labels));
    let ports = short_list(
        ports.iter().map(|it| format!("{}/{}", it.published_port, it.protocol.as_str())),
    );
    let what = format!("port {ports} opens the protected service {} to everybody", spec.name);
    let remedy =
        format!("list the clients in the label {PUBLISH_ALLOW}; 0.0.0.0/0,::/0 allows all");
    is_protected.then(|| {
        Finding::warning(
            FindingCode::PolicyOpenPort,
            "swarm",
            what,
            "denied callers can reach it through a node's address",
            &remedy,
        )
    })
}
