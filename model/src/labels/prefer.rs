//! Pure: the labels by which a service prefers near tasks.

use super::value::{BadLabel, Labels, read};
use crate::locality::Locality;
use crate::network::endpoint::EndpointMode;
use crate::network::publish::PREFER_LABEL;
use crate::service::ServiceSpec;

/// Label with the tasks that callers of the VIP prefer.
pub const VIP_PREFER_LABEL: &str = "swarmnet.vip.prefer";

/// Reads the preference for the VIP.
///
/// # Errors
/// `BadLabel` for a wrong value.
pub fn of_vip(labels: &Labels) -> Result<Option<Locality>, BadLabel> {
    read(
        labels,
        VIP_PREFER_LABEL,
        "local, or a node label such as node.labels.zone",
        Locality::parse,
    )
}

/// Returns the labels of a service that name a node label, each with that name.
pub fn node_labels(labels: &Labels) -> impl Iterator<Item = (&'static str, String)> {
    [VIP_PREFER_LABEL, PREFER_LABEL].into_iter().filter_map(|label| {
        Some((label, Locality::parse(labels.get(label)?.trim())?.into_node_label()?))
    })
}

pub(super) fn check(spec: &ServiceSpec) -> Result<(), BadLabel> {
    if of_vip(&spec.labels)?.is_some() && spec.endpoint.mode == EndpointMode::Dnsrr {
        return Err(BadLabel::new(VIP_PREFER_LABEL, "a service in endpoint mode dnsrr has no VIP"));
    }
    Ok(())
}
