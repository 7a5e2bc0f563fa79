//! Pure: the labels for floating addresses.

use std::collections::BTreeSet;
use std::net::IpAddr;

use super::value::{BadLabel, Labels, list, read};
use crate::network::endpoint::PublishMode;
use crate::network::publish::{FLOATING_CONSTRAINTS_LABEL, FLOATING_LABEL, floating_addresses};
use crate::node::constraint::Constraint;
use crate::service::ServiceSpec;

/// Returns the floating addresses of a service.
pub fn addresses(labels: &Labels) -> BTreeSet<IpAddr> {
    labels.get(FLOATING_LABEL).and_then(|text| floating_addresses(text).ok()).unwrap_or_default()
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
    if has_address && !spec.endpoint.ports.iter().any(|port| port.mode == PublishMode::Ingress) {
        return Err(BadLabel::new(FLOATING_LABEL, "the service publishes no port in ingress mode"));
    }
    Ok(())
}
