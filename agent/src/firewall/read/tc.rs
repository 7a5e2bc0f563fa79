//! Lists the tc filters and tcx programs of other tools at the ingress of uplinks. swarmnet's program
//! normally runs before them, so they see only the packets that it leaves to the host.

use swarmnet_ebpf::foreign::{self, ForeignFilter};

use crate::netlink::family::Family;
use crate::netlink::link::Link;

/// Ingress filter of another tool on an uplink.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TcFilter {
    pub ifindex: u32,
    /// Name for users, including the device.
    pub name: String,
    /// IP versions whose packets it may see.
    pub families: Vec<Family>,
    /// True if it stands for filters that could not be listed.
    pub is_unread: bool,
}

/// Returns the filters of some devices, and blocks meanwhile. Filters that cannot be listed count for
/// both IP versions.
pub fn filters(links: &[Link]) -> Vec<TcFilter> {
    links.iter().flat_map(on_link).collect()
}

fn on_link(link: &Link) -> Vec<TcFilter> {
    let list = || foreign::ingress_filters(link.index);
    // A single failure would switch IPv6 forwarding on until the next boot.
    match list().or_else(|_| list()) {
        Ok(filters) => filters.iter().map(|filter| describe(link, filter)).collect(),
        Err(error) => vec![TcFilter {
            ifindex: link.index,
            name: format!("tc filters on {} that cannot be read ({error})", link.name),
            families: Family::BOTH.into(),
            is_unread: true,
        }],
    }
}

fn describe(link: &Link, filter: &ForeignFilter) -> TcFilter {
    let is_seen = |family: &Family| family.pick(filter.sees_ipv4, filter.sees_ipv6);
    TcFilter {
        ifindex: link.index,
        name: format!("{} on {}", filter.name, link.name),
        families: Family::BOTH.into_iter().filter(is_seen).collect(),
        is_unread: false,
    }
}
