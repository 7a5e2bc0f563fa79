//! Sends the established connections of the addresses that this node holds to their standbys.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::time::Duration;

use nix::time::ClockId;
use swarmnet_ebpf::abi::{Be32, Be128, CT_TO_HOST, CT_TO_TASK, NODE_ENCRYPTED, PROBE_FLOWS};
use swarmnet_ebpf::alias::is_visitor_alias;
use swarmnet_ebpf::conntrack::{is_open, now_s};
use swarmnet_ebpf::map::{Ct, MapError, Maps, Peers, Visitors};
use tokio::sync::watch;
use tokio::task::spawn_blocking;
use tokio::time::{Instant, sleep, timeout};

use super::channel::{BODY_BYTES_MAX, Sender};
use super::connection::{Ends, RECORD_BYTES, Route, encode};
use super::desired::NodeKey;

/// Pause between two readings of the flows, and the same during a handover.
const PAUSE: Duration = Duration::from_millis(200);
const HANDOVER_PAUSE: Duration = Duration::from_millis(20);
/// Least pause as a multiple of the last reading's CPU time, which limits the share of a CPU; up to `PAUSE_MAX`.
const PAUSE_FACTOR: u32 = 20;
const PAUSE_MAX: Duration = Duration::from_secs(2);
/// Time after which all connections are sent again, for lost messages and restarted daemons.
pub(super) const REFRESH: Duration = Duration::from_secs(10);
/// Messages to a node per millisecond, so that its socket keeps room for heartbeats.
const BURST: usize = 16;

type Connections = BTreeMap<Ends, Route>;

/// Addresses that this node holds.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Held {
    /// Standbys by the key of the address.
    pub(super) standbys: BTreeMap<Be32, Vec<IpAddr>>,
    pub(super) is_leaving: bool,
}

/// Copies connections until the sender of `held` is dropped.
pub(super) async fn run(maps: Maps, own: NodeKey, sender: Sender, mut held: watch::Receiver<Held>) {
    let (mut sent, mut before, mut refreshed) =
        (Connections::new(), Held::default(), Instant::now());
    loop {
        let (now, began) = (held.borrow_and_update().clone(), Instant::now());
        let is_full = now != before || refreshed.elapsed() >= REFRESH;
        // The next holder of an address gets its last connections, too.
        let mut standbys = std::mem::replace(&mut before, now.clone()).standbys;
        standbys.extend(now.standbys.clone());
        let (maps, addresses) = (maps.clone(), standbys.keys().copied().collect());
        let Ok((read, cost)) =
            spawn_blocking(move || with_cpu_time(|| read(&maps, own, &addresses))).await
        else {
            return;
        };
        let least = if now.is_leaving { HANDOVER_PAUSE } else { PAUSE };
        let pause = (cost * PAUSE_FACTOR).clamp(least, PAUSE_MAX);
        match read {
            Ok(open) => {
                send(&sender, &standbys, changes(&sent, &open, is_full)).await;
                sent = open;
                refreshed = if is_full { began } else { refreshed };
            }
            Err(error) => tracing::debug!(%error, "reading the connections to floating addresses"),
        }
        let pause = if now.standbys.is_empty() { Duration::MAX } else { pause };
        if let Ok(Err(_closed)) = timeout(pause, held.changed()).await {
            return;
        }
    }
}

/// Measures the CPU time of `work`. By wall-clock time, a busy host would stop its copies for seconds.
fn with_cpu_time<T>(work: impl FnOnce() -> T) -> (T, Duration) {
    let now = || ClockId::CLOCK_THREAD_CPUTIME_ID.now().map_or(Duration::ZERO, Duration::from);
    let began = now();
    (work(), now().saturating_sub(began))
}

fn read(maps: &Maps, own: NodeKey, addresses: &BTreeSet<Be32>) -> Result<Connections, MapError> {
    if addresses.is_empty() {
        return Ok(Connections::new());
    }
    let now = now_s();
    let flows = maps.select::<Ct>(|key, flow| {
        addresses.contains(&key.dst)
            && *key == Ends::of(key).key()
            && is_open(flow, now)
            && flow.flags & (CT_TO_HOST | CT_TO_TASK) == 0
    })?;
    let mut open = Connections::new();
    if flows.is_empty() {
        return Ok(open);
    }
    let nodes = node_keys(maps, own)?;
    for (key, flow) in flows {
        let Some(&node) = nodes.get(&(flow.node & !NODE_ENCRYPTED)) else { continue };
        let client6 = match is_visitor_alias(key.src.addr()) {
            true => maps.get::<Visitors>(&key)?.unwrap_or_default().src,
            false => Be128::default(),
        };
        // The task's node finds its substitute for a client again by the client's own address and port.
        let (source, source_port) =
            if node == own { (key.src, key.sport) } else { (flow.caddr, flow.cport) };
        let route =
            Route { node, gateway: flow.xaddr, source, source_port, next_hop: flow.mac, client6 };
        open.insert(Ends::of(&key), route);
    }
    Ok(open)
}

/// Returns all nodes by their indexes in this node's maps.
pub(super) fn node_keys(maps: &Maps, own: NodeKey) -> Result<BTreeMap<u32, NodeKey>, MapError> {
    Ok(maps
        .entries::<Peers>()?
        .into_iter()
        .map(|(key, peer)| (peer.node, key))
        .chain([(0, own)])
        .collect())
}

/// Returns the records of ended, new and changed connections, by address.
fn changes(sent: &Connections, open: &Connections, is_full: bool) -> BTreeMap<Be32, Vec<u8>> {
    let (mut records, none) = (BTreeMap::<_, Vec<u8>>::new(), Route::default());
    let ended = sent.keys().filter(|ends| !open.contains_key(ends)).map(|ends| (ends, &none));
    let new = open.iter().filter(|(ends, route)| is_full || sent.get(ends) != Some(route));
    for (ends, route) in ended.chain(new) {
        records.entry(ends.floating).or_default().extend(encode(ends, route));
    }
    records
}

async fn send(
    sender: &Sender,
    standbys: &BTreeMap<Be32, Vec<IpAddr>>,
    records: BTreeMap<Be32, Vec<u8>>,
) {
    const { assert!(BODY_BYTES_MAX.is_multiple_of(RECORD_BYTES)) };
    for (key, records) in records {
        for burst in records.chunks(BURST * BODY_BYTES_MAX) {
            for standby in standbys.get(&key).into_iter().flatten() {
                burst
                    .chunks(BODY_BYTES_MAX)
                    .for_each(|body| sender.send(*standby, PROBE_FLOWS, key, body));
            }
            sleep(Duration::from_millis(1)).await;
        }
    }
}
