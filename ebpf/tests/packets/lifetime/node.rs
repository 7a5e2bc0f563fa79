//! A node that tracks one connection at a time, with a clock that the test moves.

use swarmnet_ebpf::abi::*;
use swarmnet_ebpf::conntrack::{collect, is_open, now_s};
use swarmnet_ebpf::map::*;

use super::segment::Side;
use crate::ipv6;
use crate::world::World;

/// Kind of connection, by the tables that track it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Path {
    MeshLocal,
    EntryNode,
    BackendNode,
    Ipv6Client,
    Vip,
    Hairpin,
    PolicyRemote,
    PolicyLocal,
}

impl Path {
    pub(super) const OF_FLOWS: [Self; 6] = [
        Self::MeshLocal,
        Self::EntryNode,
        Self::BackendNode,
        Self::Ipv6Client,
        Self::Vip,
        Self::Hairpin,
    ];
    pub(super) const OF_POLICY: [Self; 2] = [Self::PolicyRemote, Self::PolicyLocal];

    /// Returns the step for a segment of one side, and the beginning of its result.
    fn step(self, from: Side) -> (&'static str, &'static str) {
        use Side::{Client, Server};
        let published = "up: tcp 10.20.20.50:4000 > 10.20.20.100:30000";
        let from_task = "bg: tcp 172.31.0.4:80 > 10.20.20.50:4000";
        let to_task = "peer bg: tcp 10.20.20.50:4000 > 172.31.0.4:80";
        let to_vip = "t: tcp 10.0.1.3:4000 > 10.0.1.2:80";
        let from_vip = "peer t: tcp 10.0.1.2:80 > 10.0.1.3:4000";
        match (self, from) {
            (Self::MeshLocal, Client) => (published, to_task),
            (Self::MeshLocal, Server) => (from_task, "neigh up: tcp 10.20.20.100:30000"),
            (Self::EntryNode, Client) => (published, "node 1 vni 1: tcp 10.20.20.50:4000"),
            (Self::EntryNode, Server) => {
                ("net 1 2: tcp 172.31.0.8:80 > 10.20.20.50:4000", "out up: tcp 10.20.20.100:30000")
            }
            (Self::BackendNode, Client) => {
                ("net 1 1: tcp 10.20.20.50:4000 > 172.31.0.4:80", to_task)
            }
            (Self::BackendNode, Server) => (from_task, "node 1 vni 2: tcp 172.31.0.4:80"),
            (Self::Ipv6Client, Client) => ("tcp 4000 > 30000", "tcp 255."),
            (Self::Ipv6Client, Server) => ("tcp 172.31.0.4:80 > ALIAS:4000", "IPv6"),
            (Self::Vip, Client) => (to_vip, "peer b: tcp 10.0.1.3:4000 > 10.0.1.4:80"),
            (Self::Vip, Server) => ("b: tcp 10.0.1.4:80 > 10.0.1.3:4000", from_vip),
            (Self::Hairpin, Client) => (to_vip, "peer t: tcp 10.0.1.2:4000 > 10.0.1.3:80"),
            (Self::Hairpin, Server) => ("t: tcp 10.0.1.3:80 > 10.0.1.2:4000", from_vip),
            // The protected task calls from a low port, so only the tables know that it is the caller.
            (Self::PolicyRemote, Client) => ("b: tcp 10.0.1.4:4000 > 10.0.1.5:80", "node 1"),
            (Self::PolicyRemote, Server) => {
                ("net 1 4096: tcp 10.0.1.5:80 > 10.0.1.4:4000", "peer b")
            }
            (Self::PolicyLocal, Client) => ("b: tcp 10.0.1.4:4000 > 10.0.1.3:80", "peer t"),
            (Self::PolicyLocal, Server) => ("t: tcp 10.0.1.3:80 > 10.0.1.4:4000", "peer b"),
        }
    }
}

pub(super) struct Node {
    pub world: World,
    pub path: Path,
}

impl Node {
    pub(super) fn new(path: Path) -> Self {
        let world = match path {
            Path::Ipv6Client => ipv6::dual_stack(),
            Path::PolicyRemote | Path::PolicyLocal => protected_task(),
            Path::MeshLocal | Path::EntryNode | Path::BackendNode | Path::Vip | Path::Hairpin => {
                World::new()
            }
        };
        world.mesh_to(&[if path == Path::EntryNode { 52 } else { 51 }]);
        world.vip_to(&[if path == Path::Hairpin { 43 } else { 41 }]);
        Self { world, path }
    }

    /// Sends a segment with these options, and checks that the node forwards it to the other side.
    #[track_caller]
    pub(super) fn forward(&self, from: Side, options: &str) {
        let (step, wanted) = self.path.step(from);
        let step = format!("{step} {options}");
        println!("{step}");
        let result = match (self.path, from) {
            (Path::Ipv6Client, Side::Client) => ipv6::visit(&self.world, &ipv6::request(&step)),
            (Path::Ipv6Client, Side::Server) => {
                ipv6::reply(&self.world, &step).err().unwrap_or_else(|| "IPv6".to_owned())
            }
            _ => self.world.step(&step),
        };
        assert!(result.starts_with(wanted), "{:?}: {step} => {result}", self.path);
    }

    /// Returns the number of entries in the tables that never evict.
    pub(super) fn protected_entries(&self) -> usize {
        self.empty_policy_cache();
        let tables = [MapId::Ct, MapId::Ipv6Clients, MapId::PolicyOpen];
        tables.into_iter().map(|table| self.world.maps.count(table).unwrap()).sum()
    }

    /// True if the programs have charged the shares for exactly the entries that exist.
    pub(super) fn has_exact_shares(&self) -> bool {
        self.empty_policy_cache();
        self.charged::<CtShares>() == self.world.maps.count(MapId::Ct).unwrap()
            && self.charged::<PolicyShares>() == self.world.maps.count(MapId::PolicyOpen).unwrap()
    }

    fn charged<M: TypedMap<Key = u32, Value = u64>>(&self) -> usize {
        let mut sum = 0_u64;
        // Element 0 counts the free entries.
        let add = |share, count| sum = sum.wrapping_add(if share == 0 { 0 } else { count });
        self.world.maps.scan::<M>(add).unwrap();
        sum as usize
    }

    /// True if all entries of the connection are in the tables that never evict.
    pub(super) fn is_protected(&self) -> bool {
        let all = match self.path {
            Path::PolicyRemote | Path::PolicyLocal => 1,
            Path::Ipv6Client => 3,
            Path::MeshLocal | Path::EntryNode | Path::BackendNode | Path::Vip | Path::Hairpin => 2,
        };
        self.protected_entries() == all
    }

    /// Lets the agent sweep after `seconds` of silence. The clock stays, because it may be near zero.
    pub(super) fn sweep_after(&self, seconds: u32) {
        self.empty_policy_cache();
        collect(&self.world.maps, now_s() + seconds).unwrap();
    }

    /// True if the connection, after `seconds` of silence, has no place and counts nowhere as open.
    pub(super) fn is_gone_after(&self, seconds: u32) -> bool {
        self.sweep_after(seconds);
        let later = now_s() + seconds;
        self.protected_entries() == 0
            && !self.world.flows().values().any(|flow| is_open(flow, later))
    }

    /// Moves the clock forward, by making all entries older.
    pub(super) fn advance(&self, seconds: u32) {
        self.empty_policy_cache();
        self.change::<Ct>(|flow| flow.expires = flow.expires.saturating_sub(seconds));
        self.change::<CtNew>(|flow| flow.expires = flow.expires.saturating_sub(seconds));
        self.change::<PolicyOpen>(|open| {
            let mark = open.expires & POLICY_HAS_TIMEOUT;
            open.expires = (open.expires - mark).saturating_sub(seconds) | mark;
        });
        // The upper half of the word has the second of the last renewal.
        self.change::<PolicyCt>(|known| {
            let mark = known.expires & POLICY_HAS_STATE << 16;
            if mark != 0 {
                known.expires = known.expires.wrapping_sub(seconds << 16) | mark;
            }
        });
    }

    /// Empties the tables that evict, as a flood of other connections does.
    pub(super) fn flood(&self) {
        self.empty_policy_cache();
        self.clear::<CtNew>();
        self.clear::<Ipv6ClientsNew>();
        self.clear::<PolicyCt>();
        self.clear::<FlowStats>();
    }

    /// Removes the connection from all tables.
    pub(super) fn forget(&self) {
        self.flood();
        self.clear::<Ct>();
        self.clear::<Ipv6Clients>();
        self.clear::<PolicyOpen>();
    }

    fn change<M: TypedMap>(&self, change: impl Fn(&mut M::Value)) {
        for (key, mut value) in self.world.maps.entries::<M>().unwrap() {
            change(&mut value);
            self.world.maps.set::<M>(&key, &value).unwrap();
        }
    }

    pub(super) fn clear<M: TypedMap>(&self) {
        for key in self.world.maps.keys::<M>().unwrap() {
            self.world.maps.delete::<M>(&key).unwrap();
        }
    }

    /// Moves a connection from `policy_recent` to the tables, as any ICMP error about it does.
    fn empty_policy_cache(&self) {
        if self.path == Path::PolicyRemote {
            let quoted = "tcp 10.0.1.4:4000 > 10.0.1.5:80 A";
            self.world.step(&format!("net 1 4096: needfrag 10.0.1.5 > 10.0.1.4 about ({quoted})"));
        }
    }
}

/// Returns a node whose task `b` allows no caller.
fn protected_task() -> World {
    let world = World::identified();
    world.protect(2, 2, &[]);
    world.dns_client(2, crate::world::B, "10.0.1.4");
    world
}
