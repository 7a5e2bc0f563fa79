//! Routes that keep the Docker Engine from giving a range of addresses to a network of its own.
//!
//! When the engine chooses a subnet, it avoids the routes of the main table that have the scope `link`,
//! whatever their type and TOS. A reservation is such a route, but no packet matches it. Its type is `throw`,
//! which needs no device and does not count among [`super::route::Routes::networks`].

use std::collections::BTreeSet;
use std::net::Ipv4Addr;

use ipnetwork::Ipv4Network;
use netlink_packet_route::route::{
    RouteHeader, RouteMessage, RouteProtocol, RouteScope, RouteType,
};
use rtnetlink::RouteMessageBuilder;

use super::route::destination;
use super::{Netlink, NetlinkError};

/// TOS that no lookup has: the kernel clears the three highest bits of a packet's TOS before it compares.
const UNMATCHED_TOS: u8 = 0xfc;

impl Netlink {
    /// Reserves these ranges, and ends all other reservations.
    ///
    /// # Errors
    /// The kernel refused.
    pub async fn set_reservations(
        &self,
        wanted: &BTreeSet<Ipv4Network>,
    ) -> Result<(), NetlinkError> {
        let present = self.routes().await?.reservations;
        for range in wanted.difference(&present) {
            let what = || format!("reserving {range}");
            self.call(what, self.handle.route().replace(message(*range)).execute()).await?;
        }
        for range in present.difference(wanted) {
            let what = || format!("removing the reservation of {range}");
            self.call(what, self.handle.route().del(message(*range)).execute()).await?;
        }
        Ok(())
    }
}

fn message(range: Ipv4Network) -> RouteMessage {
    RouteMessageBuilder::<Ipv4Addr>::new_static()
        .destination_prefix(range.network(), range.prefix())
        .kind(RouteType::Throw)
        .scope(RouteScope::Link)
        .tos(UNMATCHED_TOS)
        .build()
}

/// Returns the range of a reservation; `None` for any other route.
pub(super) fn read(route: &RouteMessage) -> Option<Ipv4Network> {
    let header = &route.header;
    let is_reservation = header.table == RouteHeader::RT_TABLE_MAIN
        && header.kind == RouteType::Throw
        && header.scope == RouteScope::Link
        && header.tos == UNMATCHED_TOS
        && header.protocol == RouteProtocol::Static;
    if !is_reservation {
        return None;
    }
    Ipv4Network::new(destination(route)?, header.destination_prefix_length).ok()
}
