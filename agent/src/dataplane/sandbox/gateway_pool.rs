//! Pool of gateway addresses: the addresses that tasks of this node have on their way out, and
//! collisions of the pool with routes of the host.

use std::collections::BTreeSet;

use ipnetwork::Ipv4Network;
use swarmnet_model::defaults::GATEWAY_POOL;
use swarmnet_model::node::reported_routes;

use crate::endpoint_journal::EndpointJournal;
use crate::netlink::{Netlink, NetlinkError};

/// Candidate pools, the usual one first. Each lies at the end of a private network of 16 bits,
/// where hosts are seldom numbered.
const CANDIDATES: [&str; 4] =
    [GATEWAY_POOL, "172.30.240.0/20", "192.168.240.0/20", "100.127.240.0/20"];
/// Prefix length of the network around a pool. A cloud's subnets are parts of one network, and a
/// host has a route to its own part alone.
const SURROUNDINGS_BITS: u8 = 16;

/// Returns the pool to use, and the networks to report to the managers. Logs a warning if the pool
/// is not the configured one or collides with a route.
///
/// # Errors
/// The routes of the host could not be read, or a pool in use could not be reserved.
pub(crate) async fn open(
    journal: &EndpointJournal,
    configured: Option<Ipv4Network>,
) -> Result<(Ipv4Network, Vec<Ipv4Network>), NetlinkError> {
    let netlink = Netlink::open()?;
    let routes = &netlink.routes().await?.networks;
    let in_use = journal.gateway_pool_in_use();
    let pool = choose(in_use, configured, routes);
    // A booting engine waits for the plugin, and may create networks before the first pass.
    if in_use.is_some() {
        netlink.set_reservations(&[pool].into()).await?;
    }
    if let Some(wanted) = configured.filter(|wanted| *wanted != pool) {
        tracing::warn!(
            %wanted,
            in_use = %pool,
            "cannot change gateway-pool while tasks of this node have addresses of the other \
             range; that range stays in use until you drain the node and restart this daemon"
        );
    }
    warn_of_collision(pool, routes);
    Ok((pool, reported_networks(pool, routes)))
}

/// Logs a warning if the pool collides with a route of the host: tasks cannot reach the networks
/// behind such a route.
pub(crate) fn warn_of_collision(pool: Ipv4Network, routes: &BTreeSet<Ipv4Network>) {
    if let Some(route) = collision(pool, routes) {
        tracing::warn!(
            %route,
            gateway_pool = %pool,
            "the gateway pool overlaps a route of the host; tasks of this node cannot reach \
             everything behind this route until you set gateway-pool to a free range"
        );
    }
}

/// Returns the networks that managers must not choose as a subnet of an overlay.
pub(crate) fn reported_networks(
    pool: Ipv4Network,
    routes: &BTreeSet<Ipv4Network>,
) -> Vec<Ipv4Network> {
    reported_routes(routes.iter().copied().chain([pool]))
}

/// Chooses the pool: the one that tasks have addresses from, else the configured one, else the
/// first candidate that is far from all routes of the host.
pub fn choose(
    in_use: Option<Ipv4Network>,
    configured: Option<Ipv4Network>,
    routes: &BTreeSet<Ipv4Network>,
) -> Ipv4Network {
    let collides = |pool: &Ipv4Network| collision(*pool, routes).is_some();
    let is_near = |pool: &Ipv4Network| collision(surroundings(*pool), routes).is_some();
    let free = || {
        let candidates =
            CANDIDATES.iter().map(|text| text.parse().expect("the table holds prefixes"));
        candidates.min_by_key(|pool| (collides(pool), is_near(pool))).expect("there are candidates")
    };
    in_use.or(configured).unwrap_or_else(free)
}

fn collision(pool: Ipv4Network, routes: &BTreeSet<Ipv4Network>) -> Option<Ipv4Network> {
    routes.iter().copied().find(|route| route.overlaps(pool))
}

fn surroundings(pool: Ipv4Network) -> Ipv4Network {
    Ipv4Network::new(pool.network(), SURROUNDINGS_BITS).expect("16 bits are a prefix")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn network(text: &str) -> Ipv4Network {
        text.parse().unwrap()
    }

    fn chosen(routes: &[&str]) -> String {
        let routes = routes.iter().map(|route| network(route)).collect();
        choose(None, None, &routes).to_string()
    }

    #[test]
    fn the_pool_keeps_away_from_the_networks_of_the_host() {
        assert_eq!(chosen(&["10.0.0.0/8", "172.17.0.0/16"]), "172.31.240.0/20");
        // A host in the network that Amazon gives to everybody.
        assert_eq!(chosen(&["172.31.16.0/20"]), "172.30.240.0/20");
        assert_eq!(chosen(&["172.16.0.0/12", "192.168.1.0/24"]), "100.127.240.0/20");
        let all = ["172.16.0.0/12", "192.168.0.0/16", "100.127.0.0/24"];
        assert_eq!(chosen(&all), "100.127.240.0/20");
    }

    #[test]
    fn a_pool_in_use_stays_and_the_operators_is_taken_as_it_is() {
        let [in_use, configured] = [network("172.31.240.0/20"), network("10.99.0.0/20")];
        let routes = [network("172.31.0.0/16"), network("10.0.0.0/8")].into();
        assert_eq!(choose(Some(in_use), Some(configured), &routes), in_use);
        assert_eq!(choose(None, Some(configured), &routes), configured);
        assert_eq!(collision(in_use, &routes), Some(network("172.31.0.0/16")));
    }
}
