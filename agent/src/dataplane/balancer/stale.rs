//! Pure: finds UDP sockets that are connected to a backend that is gone.
//!
//! UDP sockets that connected under an earlier version stay tied to one backend. Map `sock_rev`
//! remembers the VIP that each socket had asked for. The map also has sockets without a connection,
//! whose datagrams are balanced one by one.

use std::collections::{BTreeMap, BTreeSet};

use swarmnet_ebpf::abi::{
    BE_ACTIVE, BE_DRAINING, BE_VIP, Backend, Be32, MESH_SELF, RESOLVER, SVC_USED, Service, SockKey,
    SockValue,
};
use swarmnet_model::Protocol;

/// VIPs that sockets have asked for, by socket and backend (map `sock_rev`).
pub type SocketTargets = BTreeMap<SockKey, SockValue>;

/// Overlay address of a backend: network (VNI) and IPv4 address.
type BackendAddress = (u32, Be32);

/// Returns the UDP entries whose backend no longer serves (it may still be in the map), or whose
/// service is gone.
///
/// `remembered` must have been read before `services` and `backends`: otherwise a socket that
/// connects in between would look as if its backend had left.
pub fn stale(
    remembered: &SocketTargets,
    services: &BTreeMap<u32, Service>,
    backends: &BTreeMap<u32, Backend>,
) -> BTreeSet<SockKey> {
    let serving: BTreeSet<BackendAddress> = backends
        .values()
        .filter(|b| b.kind == BE_VIP && matches!(b.state, BE_ACTIVE | BE_DRAINING))
        .map(|backend| (backend.vni, backend.addr))
        .collect();
    let serves = |key: &SockKey, asked: &SockValue| {
        let service =
            services.get(&asked.service_index).filter(|service| service.flags & SVC_USED != 0);
        service
            .and_then(|service| backend_address(service, key, asked))
            .is_some_and(|p| serving.contains(&p))
    };
    remembered
        .iter()
        .filter(|(key, _)| is_followed(key))
        .filter(|(key, asked)| !serves(key, asked))
        .map(|(key, _)| *key)
        .collect()
}

/// True for UDP sockets that are connected to a backend directly. TCP connections end with a reset,
/// the mesh moves flows through `swn-host`, and the resolver stays where it is.
pub fn is_followed(key: &SockKey) -> bool {
    let moved = [MESH_SELF, RESOLVER].map(Be32::new).contains(&key.addr);
    key.proto == Protocol::Udp.number() && !moved
}

/// Returns the address of the socket's backend; `None` if the service index has been given to
/// another service.
fn backend_address(service: &Service, key: &SockKey, asked: &SockValue) -> Option<BackendAddress> {
    (service.vip == asked.addr).then_some((service.vni, key.addr))
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;

    use swarmnet_ebpf::abi::{BE_DOWN, Be16};

    use super::*;

    const TCP: u8 = 6;
    const UDP: u8 = 17;
    const VIP: u32 = 1;
    const MESH: u32 = 2;

    fn ip(last: u8) -> Be32 {
        Be32::new(Ipv4Addr::new(10, 0, 1, last))
    }

    fn socket(cookie: u64, addr: Be32, proto: u8) -> SockKey {
        SockKey { cookie, addr, port: Be16::new(53), proto, pad: 0 }
    }

    fn asked(addr: Be32, service_index: u32) -> SockValue {
        SockValue { addr, port: Be16::new(53), pad: 0, service_index }
    }

    fn services() -> BTreeMap<u32, Service> {
        let vip = Service { vni: 4096, vip: ip(2), flags: SVC_USED, ..Service::default() };
        let mesh = Service { flags: SVC_USED, ..Service::default() };
        [(VIP, vip), (MESH, mesh)].into()
    }

    fn backends() -> BTreeMap<u32, Backend> {
        let vip = |last, state| Backend {
            vni: 4096,
            addr: ip(last),
            kind: BE_VIP,
            state,
            ..Backend::default()
        };
        let all = [vip(4, BE_ACTIVE), vip(5, BE_DRAINING), vip(6, BE_DOWN)];
        all.into_iter().zip(1..).map(|(backend, id)| (id, backend)).collect()
    }

    fn check(key: SockKey, value: SockValue) -> bool {
        stale(&[(key, value)].into(), &services(), &backends()).contains(&key)
    }

    #[test]
    fn a_socket_stays_while_its_backend_serves_and_goes_with_it() {
        let vip = |last| check(socket(1, ip(last), UDP), asked(ip(2), VIP));
        assert!(!vip(4), "active");
        assert!(!vip(5), "draining: it still answers");
        assert!(vip(6), "its node is lost");
        assert!(vip(7), "removed");
    }

    #[test]
    fn the_same_address_in_another_network_is_another_backend() {
        let mut backends = backends();
        backends.values_mut().for_each(|backend| backend.vni += 1);
        let key = socket(1, ip(4), UDP);
        let found = stale(&[(key, asked(ip(2), VIP))].into(), &services(), &backends);
        assert_eq!(found, [key].into());
    }

    #[test]
    fn a_socket_of_a_removed_service_goes_also_when_its_number_serves_again() {
        assert!(check(socket(1, ip(4), UDP), asked(ip(2), 9)));
        assert!(check(socket(1, ip(4), UDP), asked(ip(3), VIP)));
    }

    #[test]
    fn tcp_and_what_the_mesh_moves_are_left_alone() {
        assert!(!check(socket(1, ip(7), TCP), asked(ip(2), VIP)));
        assert!(!check(socket(1, Be32::new(MESH_SELF), UDP), asked(ip(100), MESH)));
    }
}
