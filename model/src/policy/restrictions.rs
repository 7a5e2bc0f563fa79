//! Pure: refuses updates and rollbacks that would loosen a restriction as a side effect.
//!
//! The restrictions are the allow list and the deny list of the ports, and enforced policies. An update may give their
//! labels any value, but must not omit them: `docker stack deploy` omits each label that was added by hand. Each label
//! has a value that restricts nothing, and may be omitted once it has that value.
//!
//! A rollback names no value, so it loosens a restriction only if a label allows that. An automatic one is not checked: it
//! restores the previous spec whole, and `swarmnet status` names what it has loosened.

use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher};

use ipnetwork::IpNetwork;

use super::protection::{Protection, by_network, losses};
use super::rules::mode_of_callers;
use crate::cluster::tables::Tables;
use crate::error::CallError;
use crate::labels::policy::{ANY, AUDIT, Entry, Mode};
use crate::labels::value::{EVERYBODY, NOBODY, NONE, is_within};
use crate::labels::{
    ALLOW, EGRESS, EGRESS_MODE, MODE, PUBLISH_ALLOW, PUBLISH_DENY, ROLLBACK_LOOSENS,
};
use crate::name::{shell_word, short_list};
use crate::network::private_ports::{PRIVATE_RANGES, PrivatePorts, is_private};
use crate::network::publish::PublishRules;
use crate::rules::private_ports::enforced;
use crate::service::update::UpdateState;
use crate::service::{Service, ServiceSpec};

#[derive(Clone, Copy)]
struct Restriction {
    title: &'static str,
    label: &'static str,
    /// Value of the label that restricts nothing.
    lifted: &'static str,
}

impl Restriction {
    fn is_omitted(self, old: &ServiceSpec, new: &ServiceSpec) -> bool {
        old.labels.contains_key(self.label) && !new.labels.contains_key(self.label)
    }
}

/// Checks that an update omits no restriction.
///
/// # Errors
/// `InvalidArgument`, with the command that lifts the restrictions.
pub fn check_update(
    old: &ServiceSpec,
    new: &ServiceSpec,
    recorded: &PrivatePorts,
    tables: &Tables,
) -> Result<(), CallError> {
    let mut omitted = loosened(old, new, recorded, tables);
    omitted.retain(|restriction| restriction.is_omitted(old, new));
    if omitted.is_empty() {
        return Ok(());
    }
    let opens_database = !enforced(new, recorded).is_empty()
        && omitted.iter().any(|restriction| restriction.label == PUBLISH_ALLOW.name);
    let caution = if opens_database {
        ", which opens its database port to everybody until the next deploy"
    } else {
        ""
    };
    let options = omitted.iter().map(|Restriction { label, lifted, .. }| {
        format!("--label-add {}", shell_word(&format!("{label}={lifted}")))
    });
    let name = &new.name;
    Err(CallError::invalid(format!(
        "the update would remove {} of service {name}, because it omits {}. Keep such labels, or first lift them on \
         purpose{caution}: docker service update --detach {} {name}",
        titles(&omitted),
        short_list(omitted.iter().map(|restriction| restriction.label)),
        Vec::from_iter(options).join(" "),
    )))
}

/// Checks that a rollback loosens no restriction.
///
/// # Errors
/// `InvalidArgument`, with the command that rolls back all the same.
pub fn check_rollback(service: &Service, tables: &Tables) -> Result<(), CallError> {
    let present = &service.spec;
    let previous = service.previous_spec.as_ref().unwrap_or(present);
    let loosened = loosened(present, previous, &service.private_ports, tables);
    let consent = consent_number(&loosened, present, previous);
    if loosened.is_empty() || present.options().rollback_loosens == Some(consent) {
        return Ok(());
    }
    let name = &present.name;
    Err(CallError::invalid(format!(
        "the rollback would loosen {} of service {name}. Deploy the previous version with the present labels \
         instead, or roll back on purpose: docker service update --detach --label-add {}={consent} {name} && \
         docker service rollback {name}",
        titles(&loosened),
        ROLLBACK_LOOSENS.name
    )))
}

/// Returns a hash of the restrictions before and after a rollback. The label stays in the spec, and must not allow a
/// later rollback that loosens something else.
fn consent_number(loosened: &[Restriction], present: &ServiceSpec, previous: &ServiceSpec) -> u32 {
    let values = loosened.iter().map(|Restriction { label, .. }| {
        (label, present.labels.get(*label), previous.labels.get(*label))
    });
    let hash = BuildHasherDefault::<DefaultHasher>::default().hash_one(Vec::from_iter(values));
    u32::try_from(hash >> u32::BITS).unwrap_or_default()
}

/// Returns what the last update or rollback of a service has removed or loosened as a side effect.
pub fn side_effects(service: &Service, tables: &Tables) -> Vec<String> {
    let Some(old) = &service.previous_spec else { return Vec::new() };
    let new = &service.spec;
    let is_rollback = matches!(
        service.update_status.as_ref().map(|status| status.state),
        Some(
            UpdateState::RollbackStarted
                | UpdateState::RollbackPaused
                | UpdateState::RollbackCompleted
        )
    );
    let mut unasked = loosened(old, new, &service.private_ports, tables);
    unasked.retain(|restriction| is_rollback || restriction.is_omitted(old, new));
    let named = unasked.into_iter().map(|restriction| restriction.title.to_owned());
    named.chain(losses(old, new, tables)).collect()
}

/// Returns the restrictions under which the new spec allows a connection that the old spec denies. Lists of clients
/// count only for a new spec with ports, and a policy for callers only on the networks of the new spec. A database
/// port that becomes private again has its default, which is not looser.
fn loosened(
    old: &ServiceSpec,
    new: &ServiceSpec,
    recorded: &PrivatePorts,
    tables: &Tables,
) -> Vec<Restriction> {
    let before = old.options();
    let after = new.options();
    let old_rules = PublishRules::of(before);
    let new_rules = PublishRules::of(after);
    let has_ports = !new.endpoint.ports.is_empty();
    let [was_private, stays_private] = [old, new].map(|spec| enforced(spec, recorded));
    let mut listed_ports =
        new.endpoint.ports.iter().filter(|port| !is_private(&stays_private, port));
    let allows_more = listed_ports.any(|port| {
        let allowed =
            if is_private(&was_private, port) { &PRIVATE_RANGES[..] } else { &old_rules.allow };
        !allowed.is_empty() && (new_rules.allow.is_empty() || !covers(allowed, &new_rules.allow))
    });
    let denies_less = !covers(&new_rules.deny, &old_rules.deny);

    let on_enforced_networks =
        Vec::from_iter(by_network(new, tables).filter_map(|(network, now)| {
            (mode_of_callers(before, network.labels.options()) == Some(Mode::Enforce))
                .then_some(now)
        }));
    let has_more_callers = !on_enforced_networks.is_empty()
        && is_wider(before.allow.as_deref(), after.allow.as_deref());
    let audits_callers = on_enforced_networks.contains(&Protection::Audited);

    let enforced_egress = before.mode_of_egress() == Some(Mode::Enforce);
    let has_more_egress =
        enforced_egress && is_wider(before.egress.as_deref(), after.egress.as_deref());
    let audits_egress = enforced_egress && after.mode_of_egress() == Some(Mode::Audit);

    let rows = [
        (allows_more, "the allow list of the ports", PUBLISH_ALLOW.name, EVERYBODY),
        (has_ports && denies_less, "the deny list of the ports", PUBLISH_DENY.name, NONE),
        (has_more_callers, "the policy for callers", ALLOW.name, ANY),
        (audits_callers, "the enforcement of the policy for callers", MODE.name, AUDIT),
        (has_more_egress, "the egress policy", EGRESS.name, ANY),
        (audits_egress, "the enforcement of the egress policy", EGRESS_MODE.name, AUDIT),
    ];
    let found = rows.into_iter().filter(|(is_loosened, ..)| *is_loosened);
    found.map(|(_, title, label, lifted)| Restriction { title, label, lifted }).collect()
}

/// True if each of the `inner` prefixes is within one of the `outer` ones.
fn covers(outer: &[IpNetwork], inner: &[IpNetwork]) -> bool {
    let mut with_clients = inner.iter().filter(|prefix| **prefix != NOBODY);
    with_clients.all(|prefix| outer.iter().any(|wide| is_within(*prefix, *wide)))
}

/// True if a policy has lost its list, or has an entry that no old entry covers.
fn is_wider(old: Option<&[Entry]>, new: Option<&[Entry]>) -> bool {
    let Some(entries) = new else { return old.is_some() };
    entries.iter().any(|entry| !old.into_iter().flatten().any(|known| known.covers(entry)))
}

fn titles(restrictions: &[Restriction]) -> String {
    Vec::from_iter(restrictions.iter().map(|restriction| restriction.title)).join(" and ")
}
