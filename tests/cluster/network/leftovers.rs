//! Entries that removed services, tasks and networks leave in the BPF maps.

use std::collections::BTreeMap;
use std::path::Path;

use swarmnet_ebpf::map::{MapId, MapType, Maps};
use swarmnet_ebpf::pin::Pins;
use swarmnet_tests::harness::variant::{OLDER_NODE, Variant};

use crate::lab::{HOSTS, Lab, SLEEPER, until};
use crate::platforms::awkward::uplinks;

/// Connections and direct paths end by their timeouts, or are replaced by newer ones.
const CONNECTIONS: [MapId; 6] = [
    MapId::Ct,
    MapId::CtNew,
    MapId::PolicyCt,
    MapId::PolicyOpen,
    MapId::SockRev,
    MapId::DirectPaths,
];
/// `swarmnet flows` shows this history by name, also for services that have left the node.
const HISTORY: [MapId; 3] = [MapId::FlowStats, MapId::FlowShares, MapId::FlowNames];

/// Returns the number of entries in each map of each node, except for arrays.
fn entries(lab: &Lab) -> BTreeMap<(&'static str, MapId), usize> {
    let mut counts = BTreeMap::new();
    // The maps of another release have other layouts.
    let is_current = |host: &&str| *host != OLDER_NODE || !Variant::Mixed.is_on();
    for host in HOSTS.into_iter().filter(is_current) {
        let bpffs = format!("/proc/{}/root/sys/fs/bpf", lab.daemon_pid(host));
        let maps = Maps::open_pinned(&Pins::new(Path::new(&bpffs))).unwrap();
        for map in MapId::ALL {
            let is_array = matches!(map.spec().kind, MapType::Array | MapType::PercpuArray);
            if !is_array && !CONNECTIONS.contains(map) && !HISTORY.contains(map) {
                counts.insert((host, *map), maps.count(*map).unwrap());
            }
        }
    }
    counts
}

pub(crate) fn leave_every_map(lab: &Lab) {
    // Nodes learn of each other with the first published port.
    lab.create("--name lasting --publish 8079:80 whoami");
    for host in HOSTS {
        lab.await_page("client", &format!("http://{host}:8079/"));
    }
    let mut before = entries(lab);
    // From the first policy on, each node keeps the addresses of all nodes that have more than one.
    if uplinks().len() > 1 {
        for host in HOSTS {
            before.insert((host, MapId::EgressRules), HOSTS.len() * uplinks().len());
        }
    }

    lab.docker("network create --driver overlay front");
    lab.create(
        "--name web --mode global --network front --publish 8080:80 --publish mode=host,published=8081,target=80 \
         --label swarmnet.publish.allow=10.20.20.0/24 --label swarmnet.publish.deny=192.0.2.1 \
         --label swarmnet.policy.allow=caller --label swarmnet.policy.egress=192.0.2.0/24 whoami",
    );
    lab.create(&format!("--name caller --network front {SLEEPER}"));
    for host in HOSTS {
        lab.await_page("client", &format!("http://{host}:8080/"));
        lab.await_page("client", &format!("http://{host}:8081/"));
    }
    lab.docker("exec caller.1 wget -qO- web");
    let additions = || {
        let mut counts = entries(lab);
        counts.retain(|map, count| *count > before[map]);
        counts
    };
    for counters in [MapId::SvcStats, MapId::TrafficMap, MapId::PolicyRules] {
        assert!(additions().keys().any(|(_, map)| *map == counters), "{counters:?} is in use");
    }

    lab.docker("service rm web caller");
    assert!(until(|| lab.sh("master", "docker network rm front").ok()));
    assert!(until(|| additions().is_empty()), "{:?}", additions());
}
