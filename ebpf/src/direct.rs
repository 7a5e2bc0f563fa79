//! Pure: keys and states of direct paths, as the programs in `bpf/lib/direct` compute them.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddrV4};
use std::time::Duration;

use crate::abi::{
    Be16, Be32, Be128, DIRECT_HIGH_PORTS, DIRECT_PROVEN, DIRECT_RETRY_MS, DIRECT_VALID_MS,
    DirectKey, DirectPath, VNI_MESH_FWD, VNI_MESH_RET,
};
use crate::shares::TCP;

/// Longest time by which the coarse clock of the programs lags: two ticks at 100 Hz.
const CLOCK_LAG: Duration = Duration::from_millis(20);
/// Aliases of IPv6 clients are in 240.0.0.0/4.
const FIRST_ALIAS: Ipv4Addr = Ipv4Addr::new(240, 0, 0, 0);

impl DirectKey {
    /// Returns the key of TCP segments that this node sends to `node`, as `direct_key_of` does.
    #[must_use]
    pub fn of_tcp(node: u16, vni: u32, from: SocketAddrV4, to: SocketAddrV4) -> Self {
        let (task, port, clients) = match vni {
            VNI_MESH_FWD => (to.ip(), to.port(), group_of_client(*from.ip())),
            VNI_MESH_RET => (from.ip(), from.port(), group_of_client(*to.ip())),
            _ => (to.ip(), from.port().min(to.port()), Ipv4Addr::UNSPECIFIED),
        };
        Self {
            addr: Be128::new(task.to_ipv6_compatible()),
            vni,
            node,
            port: Be16::new(if port < DIRECT_HIGH_PORTS { port } else { 0 }),
            proto: TCP,
            is_ipv6: 0,
            clients: Be32::new(clients),
            pad: 0,
        }
    }

    /// Returns the address of the task.
    #[must_use]
    pub fn task_address(&self) -> IpAddr {
        let address: Ipv6Addr = self.addr.addr();
        match address.to_ipv4() {
            Some(ipv4) if self.is_ipv6 == 0 => ipv4.into(),
            _ => address.into(),
        }
    }
}

fn group_of_client(client: Ipv4Addr) -> Ipv4Addr {
    if client >= FIRST_ALIAS {
        FIRST_ALIAS
    } else if client.is_private() {
        client & Ipv4Addr::new(255, 255, 255, 0)
    } else {
        Ipv4Addr::UNSPECIFIED
    }
}

impl DirectPath {
    /// True if packets take the path at this time.
    #[must_use]
    pub fn is_valid(&self, now_ns: u64) -> bool {
        now_ns < self.valid_until_ns
    }

    /// True if a probe that began at this time or later has proven the path.
    #[must_use]
    pub fn is_proven_since(&self, since_ns: u64) -> bool {
        let validity = Duration::from_millis(DIRECT_VALID_MS.into());
        let valid_until = Duration::from_nanos(self.valid_until_ns);
        valid_until + CLOCK_LAG >= Duration::from_nanos(since_ns) + validity
    }

    /// True if bulk data has used the tunnel within about `period`, because its probe failed.
    /// Only such data sets `next_probe_ns` of an unproven path.
    #[must_use]
    pub fn has_failed_within(&self, period: Duration, now_ns: u64) -> bool {
        let idle_time = Duration::from_nanos(now_ns.saturating_sub(self.next_probe_ns));
        let was_used = self.next_probe_ns != 0 && idle_time < period;
        let awaits_first_answer = self.result < DIRECT_PROVEN
            && u32::from(self.retry_ms) <= 2 * DIRECT_RETRY_MS
            && now_ns < self.next_probe_ns;
        was_used && !self.is_valid(now_ns) && self.result != DIRECT_PROVEN && !awaits_first_answer
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::abi::{DIRECT_AMBIGUOUS, DIRECT_NOT_RECEIVED, IntoBytes as _};

    const OVERLAY: u32 = 4_097;
    const MS: u64 = 1_000_000;
    const NOW: u64 = 100_000 * MS;

    fn key(vni: u32, from: &str, to: &str) -> DirectKey {
        DirectKey::of_tcp(3, vni, from.parse().unwrap(), to.parse().unwrap())
    }

    fn parts(key: DirectKey) -> (String, u16, Ipv4Addr) {
        (key.task_address().to_string(), key.port.port(), key.clients.addr())
    }

    #[test]
    fn an_overlay_key_has_the_destination_and_the_lower_port() {
        let call = key(OVERLAY, "10.0.1.3:40000", "10.0.1.5:25");
        assert_eq!(call.addr.as_bytes(), [0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 10, 0, 1, 5]);
        assert_eq!((call.vni, call.node, call.proto), (OVERLAY, 3, TCP));
        assert_eq!(parts(call), ("10.0.1.5".to_owned(), 25, Ipv4Addr::UNSPECIFIED));
        let reply = key(OVERLAY, "10.0.1.5:25", "10.0.1.3:40000");
        assert_eq!(parts(reply), ("10.0.1.3".to_owned(), 25, Ipv4Addr::UNSPECIFIED));
        assert_eq!(key(OVERLAY, "10.0.1.3:40000", "10.0.1.5:32767").port.port(), 32_767);
        assert_eq!(key(OVERLAY, "10.0.1.3:40000", "10.0.1.5:32768").port.port(), 0);
    }

    #[test]
    fn a_mesh_key_has_the_task_and_the_group_of_the_client() {
        let groups = [
            ("203.0.113.9", Ipv4Addr::UNSPECIFIED),
            ("172.32.0.1", Ipv4Addr::UNSPECIFIED),
            ("172.31.0.1", Ipv4Addr::new(172, 31, 0, 0)),
            ("240.1.2.3", FIRST_ALIAS),
        ];
        for (client, group) in groups {
            let client = format!("{client}:53");
            let expected = ("172.18.0.4".to_owned(), 80, group);
            assert_eq!(parts(key(VNI_MESH_FWD, &client, "172.18.0.4:80")), expected);
            assert_eq!(parts(key(VNI_MESH_RET, "172.18.0.4:80", &client)), expected);
        }
    }

    #[test]
    fn an_earlier_proof_does_not_answer_a_new_probe() {
        let path = DirectPath { valid_until_ns: NOW + 1_196 * MS, ..DirectPath::default() };
        assert!(path.is_proven_since(NOW));
        assert!(path.is_valid(NOW + 100 * MS));
        assert!(!path.is_proven_since(NOW + 100 * MS));
    }

    #[test]
    fn only_recent_traffic_with_a_failed_probe_counts_as_failed() {
        let has_failed = |result, retry_ms, next_probe_ns| {
            let path = DirectPath { next_probe_ns, retry_ms, result, ..DirectPath::default() };
            path.has_failed_within(Duration::from_secs(5), NOW)
        };
        assert!(has_failed(DIRECT_NOT_RECEIVED, 3_200, NOW + 900 * MS));
        assert!(has_failed(DIRECT_NOT_RECEIVED, 100, NOW - 900 * MS));
        assert!(has_failed(DIRECT_AMBIGUOUS, 100, NOW + 40 * MS));
        assert!(!has_failed(DIRECT_NOT_RECEIVED, 100, NOW + 40 * MS), "under way");
        assert!(!has_failed(DIRECT_NOT_RECEIVED, 3_200, NOW - 6_000 * MS), "long ago");
        assert!(!has_failed(DIRECT_NOT_RECEIVED, 50, 0), "probed only by a trace");
        assert!(!has_failed(DIRECT_PROVEN, 50, NOW - 2_000 * MS), "idle");
    }
}
