//! Pure: the labels for floating addresses.

use std::collections::BTreeSet;
use std::net::IpAddr;

use ipnetwork::IpNetwork;

use super::value::{BadLabel, Labels, list, read};
use crate::Constraint;
use crate::network::publish::{
    self, FLOATING_CONSTRAINTS_LABEL, FLOATING_LABEL, floating_addresses,
};
use crate::service::ServiceSpec;

/// Returns the floating addresses of a service.
pub fn addresses(labels: &Labels) -> BTreeSet<IpAddr> {
    labels.get(FLOATING_LABEL).and_then(|text| floating_addresses(text).ok()).unwrap_or_default()
}

/// True if no address leads to the ports of both services, so that they may have the same port number.
pub fn are_apart(one: &Labels, other: &Labels) -> bool {
    [one, other].into_iter().any(is_only_floating) && addresses(one).is_disjoint(&addresses(other))
}

/// True if the ports of a service are closed at the addresses of the nodes.
fn is_only_floating(labels: &Labels) -> bool {
    publish::rules(labels).is_ok_and(|rules| {
        let is_floating =
            |it: &IpNetwork| *it == it.ip().into() && rules.floating.contains(&it.ip());
        !rules.addresses.is_empty() && rules.addresses.iter().all(is_floating)
    })
}

/// Reads the constraints for the holders of these addresses.
///
/// # Errors
/// `BadLabel` for a wrong expression.
pub fn constraints(labels: &Labels) -> Result<Vec<Constraint>, BadLabel> {
    let expected = "a list of constraints, such as node.labels.edge==true,node.role==worker";
    let parse = |text| list(text, |it| Constraint::parse(it).ok().filter(Constraint::is_known));
    Ok(read(labels, FLOATING_CONSTRAINTS_LABEL, expected, parse)?.unwrap_or_default())
}

pub(super) fn check(spec: &ServiceSpec) -> Result<(), BadLabel> {
    let has_address = spec.labels.contains_key(FLOATING_LABEL);
    if !constraints(&spec.labels)?.is_empty() && !has_address {
        return Err(BadLabel::new(
            FLOATING_CONSTRAINTS_LABEL,
            format!("needs the label {FLOATING_LABEL}"),
        ));
    }
    if has_address && spec.endpoint.ports.is_empty() {
        return Err(BadLabel::new(FLOATING_LABEL, "the service publishes no port"));
    }
    Ok(())
}
