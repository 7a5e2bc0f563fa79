//! Pure: map entries for IPv6 clients: the host's addresses, the key of aliases, and routes.

use std::collections::BTreeMap;

use ipnetwork::Ipv6Network;
use swarmnet_ebpf::abi::{Be32, Be128, Prefix6Key};
use swarmnet_ebpf::alias::host_alias;
use swarmnet_ebpf::map::MapId;
use swarmnet_model::{Item, ItemKey, NodeView};

use crate::netlink::ipv6::{Ipv6Config, Route6};

/// Owner of the entries in `routes6` that stand for all devices.
const ANY_DEVICE: u32 = 0;

/// Returns the host's addresses by their aliases, as many as the map holds.
pub fn local_addrs(host: &Ipv6Config) -> BTreeMap<Be32, Be128> {
    let all = host.addresses.keys().map(|addr| (Be32::new(host_alias(*addr)), Be128::new(*addr)));
    all.take(capacity(MapId::LocalAddrs6)).collect()
}

/// Returns the key for the aliases of clients. All nodes know the random id of the network
/// `ingress`, and no client does; the cluster's id is part of every certificate.
pub fn alias_key(view: &NodeView) -> [u64; 2] {
    let Some(Item::Settings(settings)) = view.get(&ItemKey::Settings) else { return [0; 2] };
    let id = settings.ingress.as_ref().map_or(settings.cluster_id.as_str(), |net| net.id.as_str());
    let bits = u128::from_str_radix(id, 36).unwrap_or_default();
    [bits >> u64::BITS, bits & u128::from(u64::MAX)].map(|half| half.try_into().unwrap_or_default())
}

/// Returns the entries of map `routes6`: each route for its device and for all devices. If the map is
/// too small, the widest routes stay.
pub fn routes<'a>(routes: impl Iterator<Item = &'a Route6>) -> BTreeMap<Prefix6Key, u32> {
    let mut routes: Vec<_> = routes.collect();
    routes.sort_by_key(|route| route.net.prefix());
    let kept = routes.into_iter().take(capacity(MapId::Routes6) / 2);
    let entries = |route: &Route6| {
        [ANY_DEVICE, route.ifindex].map(|owner| (key(owner, route.net), route.net.prefix().into()))
    };
    kept.flat_map(entries).collect()
}

/// Returns the key of a prefix of a service or device.
pub fn key(owner: u32, net: Ipv6Network) -> Prefix6Key {
    let prefixlen = u32::BITS + u32::from(net.prefix());
    Prefix6Key { prefixlen, owner, addr: Be128::new(net.network()) }
}

/// Returns the prefix in a key, as text.
pub fn prefix(key: &Prefix6Key) -> String {
    format!("{}/{}", key.addr.addr(), key.prefixlen.saturating_sub(u32::BITS))
}

fn capacity(map: MapId) -> usize {
    usize::try_from(map.spec().max_entries).unwrap_or(usize::MAX)
}

#[cfg(test)]
mod tests {
    use swarmnet_model::id::base36;
    use swarmnet_model::view::{NetworkItem, Settings};
    use swarmnet_model::{NetworkId, testing};

    use super::*;

    #[test]
    fn the_key_of_aliases_has_all_bits_of_the_ingress_networks_id() {
        let id = NetworkId::from_text(base36(u128::MAX - 1));
        let ingress = Some(NetworkItem { id, ..testing::network("ingress", 0) });
        let settings = Item::Settings(Settings { ingress, ..testing::settings() });
        let view = [(ItemKey::Settings, settings)].into_iter().collect();
        assert_eq!(alias_key(&view), [u64::MAX, u64::MAX - 1]);
    }

    #[test]
    fn a_full_routing_table_keeps_its_default_route() {
        let route = |net: String| Route6 { net: net.parse().unwrap(), ifindex: 2 };
        let many = (0..20_000).map(|n| format!("2001:db8:{n:x}::/48"));
        let all: Vec<_> = many.chain(["::/0".to_owned()]).map(route).collect();
        let entries = routes(all.iter());
        assert_eq!(entries.len(), capacity(MapId::Routes6));
        assert_eq!(entries.get(&key(2, "::/0".parse().unwrap())), Some(&0));
    }
}
