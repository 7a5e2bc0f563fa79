//! The maps `resolved` and `dns_names`, and the share of each service in them.
//!
//! An address outlives its TTL, because programs keep addresses and connections for longer. It goes when it has
//! been unused for a day, or to make room in its service's share; never while a task has a TCP connection to it.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use swarmnet_ebpf::abi::{EgressKey, FlowName, Resolved, ResolvedKey};
use swarmnet_ebpf::map::{DnsNames, FlowStats, MapError, Maps, ResolvedMap};
use swarmnet_model::labels::policy::{Entry, Peer, Ports};
use swarmnet_model::limits::RESOLVED_PER_SERVICE_MAX;

use crate::dataplane::policy::identity::hash;

/// Addresses of a service whose policy has no names: they only name its flows.
const OBSERVED_MAX: usize = 512;
/// Names that a service may add to `dns_names` between two sweeps.
const NEW_NAMES_MAX: usize = 1_024;
const UNUSED_SECONDS_MAX: u32 = 24 * 3_600;

/// Ports of the names and wildcards in a policy, by hash.
pub(super) type Domains = BTreeMap<u64, BTreeSet<Ports>>;

/// Returns the peers of a service's TCP connections.
type Connected<'c> = &'c dyn Fn(u64) -> BTreeSet<IpAddr>;

/// Use of the maps by service. Each sweep reads it back.
#[derive(Debug, Default)]
pub(super) struct Shares(BTreeMap<u64, Share>);

#[derive(Debug, Default)]
struct Share {
    /// Addresses in the order of their first look-up.
    addresses: Vec<IpAddr>,
    new_names: usize,
}

pub(super) fn domains(entries: &[Entry]) -> Domains {
    let mut all = Domains::new();
    for entry in entries {
        if let Peer::Domain(name) = &entry.peer {
            all.entry(hash(name)).or_default().insert(entry.ports);
        }
    }
    all
}

pub fn key(caller: u64, address: IpAddr) -> ResolvedKey {
    ResolvedKey { caller, addr: EgressKey::of_prefix(address, 0).addr }
}

/// Returns an entry with further names. If they do not all fit, those stay that the policy needs for its ports.
pub(super) fn with_peers(mut entry: Resolved, new: &[String], policy: &Domains) -> Resolved {
    let (mut seen, mut seen_ports) = (BTreeSet::from([0]), BTreeSet::new());
    let peers = new.iter().map(hash).chain(entry.peers).filter(|peer| seen.insert(*peer));
    let mut ranked =
        Vec::from_iter(peers.map(|it| (policy.get(&it).map(|ports| seen_ports.insert(ports)), it)));
    ranked.sort_by_key(|(has_own_ports, _)| std::cmp::Reverse(*has_own_ports));
    entry.peers = std::array::from_fn(|at| ranked.get(at).map_or(0, |(_, peer)| *peer));
    entry
}

impl Shares {
    /// Returns the number of addresses that a service may have. The last quarter of the map is for services that
    /// have few, and the last half for policies.
    pub(super) fn limit(&self, maps: &Maps, has_names: bool) -> usize {
        let used: usize = self.0.values().map(|it| it.addresses.len()).sum();
        match (has_names, 4 * used / maps.capacity::<ResolvedMap>() as usize) {
            (true, ..3) => RESOLVED_PER_SERVICE_MAX,
            (true, _) | (false, ..2) => OBSERVED_MAX,
            (false, _) => 0,
        }
    }

    pub(super) fn count(&self, caller: u64) -> usize {
        self.0.get(&caller).map_or(0, |share| share.addresses.len())
    }

    /// Writes the entry of an address; false if it is new, and the share is full.
    pub(super) fn put(
        &mut self,
        maps: &Maps,
        key: ResolvedKey,
        limit: usize,
        edit: impl FnOnce(Resolved) -> Resolved,
    ) -> Result<bool, MapError> {
        let old = maps.get::<ResolvedMap>(&key)?;
        if old.is_none() && self.count(key.caller) >= limit {
            return Ok(false);
        }
        let new = edit(old.unwrap_or_default());
        if old != Some(new) {
            maps.set::<ResolvedMap>(&key, &new)?;
        }
        self.0
            .entry(key.caller)
            .or_default()
            .addresses
            .extend(old.is_none().then(|| address_of(&key)));
        Ok(true)
    }

    /// Keeps the text of a name for `swarmnet flows`, which shows the address if there is no room.
    pub(super) fn put_name(&mut self, maps: &Maps, caller: u64, name: &str) {
        let (new_names, key) = (&mut self.0.entry(caller).or_default().new_names, hash(name));
        if *new_names < NEW_NAMES_MAX
            && name.len() <= size_of::<FlowName>()
            && matches!(maps.get::<DnsNames>(&key), Ok(None))
        {
            *new_names += usize::from(maps.set::<DnsNames>(&key, &FlowName::new(name)).is_ok());
        }
    }

    /// Removes the addresses of a service that were not used for longest, until `kept` are left.
    pub(super) fn shrink(
        &mut self,
        maps: &Maps,
        caller: u64,
        kept: usize,
        connected: &BTreeSet<IpAddr>,
    ) -> Result<(), MapError> {
        let addresses = &mut self.0.entry(caller).or_default().addresses;
        let used = |it: &IpAddr| {
            maps.get::<ResolvedMap>(&key(caller, *it)).ok().flatten().map(|it| it.used)
        };
        addresses.sort_by_cached_key(|it| (connected.contains(it), used(it)));
        let surplus = addresses
            .len()
            .saturating_sub(kept)
            .min(addresses.partition_point(|it| !connected.contains(it)));
        addresses
            .drain(..surplus)
            .try_for_each(|it| maps.delete::<ResolvedMap>(&key(caller, it)).map(drop))
    }

    /// Removes old addresses, those of services that have left the node, and the names that nothing refers to.
    pub(super) fn sweep(
        maps: &Maps,
        now: u32,
        callers: &BTreeSet<u64>,
        connected: Connected<'_>,
    ) -> Result<Self, MapError> {
        let (mut shares, mut open) = (Self::default(), BTreeMap::new());
        let mut names = BTreeSet::from_iter(maps.entries::<DnsNames>()?.into_keys());
        for (key, entry) in maps.entries::<ResolvedMap>()? {
            let is_needed = now.saturating_sub(entry.used) < UNUSED_SECONDS_MAX
                || open
                    .entry(key.caller)
                    .or_insert_with(|| connected(key.caller))
                    .contains(&address_of(&key));
            if is_needed && callers.contains(&key.caller) {
                shares.0.entry(key.caller).or_default().addresses.push(address_of(&key));
                names.remove(&entry.name);
            } else {
                maps.delete::<ResolvedMap>(&key)?;
            }
        }
        if !names.is_empty() {
            maps.scan::<FlowStats>(|key, _| _ = names.remove(&key.callee))?;
        }
        names.iter().try_for_each(|name| maps.delete::<DnsNames>(name).map(drop))?;
        Ok(shares)
    }
}

fn address_of(key: &ResolvedKey) -> IpAddr {
    key.addr.addr().to_canonical()
}

#[cfg(test)]
mod tests {
    use swarmnet_ebpf::memory::MemoryMaps;
    use swarmnet_model::labels::{EGRESS, ServiceLabels};
    use swarmnet_model::testing;

    use super::*;

    #[test]
    fn many_names_of_one_address_keep_all_their_ports() {
        let sites = Vec::from_iter((0..20).map(|it| format!("site{it}.example.org")));
        let list = format!("git.example.org:22,{}:443", sites.join(":443,"));
        let labels: ServiceLabels = testing::labels(&[(EGRESS.name, &list)]);
        let policy = domains(labels.options().egress.as_ref().unwrap());
        let mut entry = with_peers(Resolved::default(), &["git.example.org".into()], &policy);
        for site in sites {
            entry = with_peers(entry, &["*.example.org".into(), site.clone()], &policy);
            assert_eq!(entry.peers[..2], [hash(site), hash("git.example.org")]);
        }
    }

    #[test]
    fn neither_a_full_share_nor_a_day_ends_a_connection() {
        let (maps, mut shares) = (MemoryMaps::new().maps(), Shares::default());
        let address = |it: u8| IpAddr::from([192, 0, 2, it]);
        for (caller, it) in [(1, 0), (1, 1), (1, 2), (1, 3), (1, 4), (2, 9)] {
            let edit = |old| Resolved { used: it.into(), ..old };
            assert_eq!(shares.put(&maps, key(caller, address(it)), 4, edit).unwrap(), it != 4);
        }
        shares.put_name(&maps, 1, "unused.example.org");
        let left = || Vec::from_iter(maps.entries::<ResolvedMap>().unwrap().keys().map(address_of));
        let connected = BTreeSet::from([address(0)]);
        shares.shrink(&maps, 1, 3, &connected).unwrap();
        assert_eq!(left(), [0, 2, 3, 9].map(address));
        let shares =
            Shares::sweep(&maps, UNUSED_SECONDS_MAX + 2, &[1].into(), &|_| connected.clone());
        assert_eq!((left(), shares.unwrap().count(1)), ([0, 3].map(address).into(), 2));
        assert!(maps.entries::<DnsNames>().unwrap().is_empty());
    }
}
