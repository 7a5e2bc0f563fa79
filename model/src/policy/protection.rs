//! Pure: whether a service is protected, and which addresses an update takes away.

use serde::{Deserialize, Serialize};

use super::rules::mode_of_callers;
use crate::cluster::tables::Tables;
use crate::labels::policy::{Entry, Mode};
use crate::name::short_list;
use crate::network::NetworkSpec;
use crate::network::publish::PublishRules;
use crate::service::ServiceSpec;
use crate::view::{AssignedTask, NodeView, network};

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Protection {
    #[default]
    Open,
    Audited,
    Enforced,
}

impl Protection {
    fn of(mode: Option<Mode>) -> Self {
        mode.map_or(Self::Open, |it| if it == Mode::Audit { Self::Audited } else { Self::Enforced })
    }

    pub fn as_str(self) -> &'static str {
        match self {
            Self::Open => "open",
            Self::Audited => "audited",
            Self::Enforced => "enforced",
        }
    }
}

/// Row of `swarmnet policy ls`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ServicePolicy {
    pub service: String,
    /// Protection on the service's least protected network.
    pub callers: Protection,
    pub egress: Protection,
    pub why: Vec<String>,
}

impl ServicePolicy {
    pub fn of(spec: &ServiceSpec, tables: &Tables) -> Self {
        let own = spec.options();
        let reason = |(network, protection): (&NetworkSpec, Protection)| {
            let (name, shared) = (&network.name, network.labels.options());
            let by = if own.allow.is_some() { "allow" } else { "isolate" };
            let trusted = shown(", trusted", &shared.trusted).unwrap_or_default();
            match protection {
                Protection::Open => format!("{name}: no allow, no isolate"),
                Protection::Audited if own.mode.is_none() => {
                    format!("{name}: {by}, network in audit{trusted}")
                }
                Protection::Audited => format!("{name}: {by}, service in audit{trusted}"),
                Protection::Enforced => format!("{name}: {by}{trusted}"),
            }
        };
        let mut why = Vec::from_iter(by_network(spec, tables).map(reason));
        why.extend(why.is_empty().then(|| "no overlay network".to_owned()));
        why.extend(shown("allow", &own.allow).into_iter().chain(shown("egress", &own.egress)));
        let callers = by_network(spec, tables).map(|(_, it)| it).min().unwrap_or_default();
        Self {
            service: spec.name.clone(),
            callers,
            egress: Protection::of(own.mode_of_egress()),
            why,
        }
    }

    /// Returns the row of a task's service as its node knows it, without the reasons.
    pub fn of_task(assigned: &AssignedTask, view: &NodeView) -> Self {
        let own = assigned.policy.options();
        let attachments = assigned.task.attachments.iter();
        let networks = attachments.filter_map(|attachment| network(view, &attachment.network_id));
        let modes = networks.map(|network| mode_of_callers(own, network.shown.labels.options()));
        Self {
            service: assigned.task.service_name.clone(),
            callers: modes.map(Protection::of).min().unwrap_or_default(),
            egress: Protection::of(own.mode_of_egress()),
            why: Vec::new(),
        }
    }
}

fn shown(label: &str, entries: &Option<Vec<Entry>>) -> Option<String> {
    let list = short_list(entries.as_ref()?.iter().map(|entry| &entry.text));
    Some(format!("{label}={}", if list.is_empty() { "none" } else { &list }))
}

/// Returns the protection of a service against callers on each of its overlay networks.
pub fn by_network<'t>(
    spec: &'t ServiceSpec,
    tables: &'t Tables,
) -> impl Iterator<Item = (&'t NetworkSpec, Protection)> {
    let networks = spec.task.networks.iter().filter_map(|it| tables.networks.get(&it.network_id));
    networks.map(|it| {
        (&it.spec, Protection::of(mode_of_callers(spec.options(), it.spec.labels.options())))
    })
}

/// Returns the addresses that a service loses with a new spec, such as `the source address`.
pub fn losses(old: &ServiceSpec, new: &ServiceSpec, tables: &Tables) -> Vec<String> {
    let [before, after] = [old, new].map(|spec| PublishRules::of(spec.options()));
    let opens_port = new.endpoint.ports.iter().any(|port| {
        !before.addresses_of(port).is_empty()
            && after.addresses_of(port).is_empty()
            && old.endpoint.ports.iter().any(|known| known.published_port == port.published_port)
    });
    let has_source = |spec| !tables.source_of_service(spec).is_empty();
    let lost = [
        (opens_port, "the address restriction of a port"),
        (has_source(old) && !has_source(new), "the source address"),
    ];
    let floating = before.floating.difference(&after.floating);
    let named = lost.into_iter().filter(|(is_lost, _)| *is_lost).map(|(_, what)| what.to_owned());
    named.chain(floating.map(|it| format!("the floating address {it}"))).collect()
}
