//! Pure: used and free addresses of a network, as a manager knows them.

use std::collections::BTreeSet;
use std::net::Ipv4Addr;

use serde_json::{Value, json};
use swarmnet_model::{Network, Tables};

/// Renders `Status` of a network.
///
/// Shape: `{"IPAM": {"Subnets": {"10.0.1.0/24": {"IPsInUse": 4, "DynamicIPsAvailable": 252}}}}`. In
/// use are also the subnet's first and last address, the gateway and auxiliary addresses; available
/// are those of the range from which tasks get addresses.
pub(crate) fn status(of: &Network, tables: &Tables) -> Value {
    let whole = of.subnet.subnet;
    let range = of.subnet.range.unwrap_or(whole);
    let used = in_use(of, tables);
    let of_range = used.iter().filter(|address| range.contains(**address)).count();
    let size = 1_u64 << (32 - u32::from(range.prefix()));
    let available = size.saturating_sub(u64::try_from(of_range).unwrap_or(size));
    let subnet = json!({"IPsInUse": used.len(), "DynamicIPsAvailable": available});
    let mut subnets = json!({whole.to_string(): subnet});
    if let Some(ipv6) = of.subnet.ipv6 {
        // Each IPv6 address is derived from an IPv4 address, so the numbers are the same.
        subnets[ipv6.to_string()] = subnet;
    }
    json!({"IPAM": {"Subnets": subnets}})
}

fn in_use(of: &Network, tables: &Tables) -> BTreeSet<Ipv4Addr> {
    let whole = of.subnet.subnet;
    let services = tables.services.values().filter(|service| !service.pending_delete);
    let vips = services.filter_map(|service| service.endpoint.as_ref());
    let vips = vips.flat_map(|endpoint| &endpoint.vips).filter(|vip| vip.network_id == of.id);
    let tasks = tables.tasks.values().filter(|task| !task.status.state.is_terminal());
    let tasks = tasks.flat_map(|task| task.attachments.iter().chain(&task.mesh));
    let standalone = tables.attached.values().flat_map(|container| &container.attachments);
    let attached = tasks.chain(standalone).filter(|attachment| attachment.network_id == of.id);
    [whole.network(), whole.broadcast(), of.subnet.gateway]
        .into_iter()
        .chain(of.auxiliary().map(|(_, address)| *address))
        .chain(vips.map(|vip| vip.address.ip()))
        .chain(attached.map(|attachment| attachment.address.ip()))
        .collect()
}
