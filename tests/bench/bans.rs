//! Published ports of a node with a large block list, against a node without bans.

use std::net::Ipv4Addr;
use std::time::Instant;

use swarmnet_tests::harness::lab::{Lab, address, binaries};
use swarmnet_tests::harness::place::Place;

use crate::figures::Samples;
use crate::path::{PORT, Path, compare};
use crate::published::through_mesh;
use crate::report::{Row, Unit};
use crate::sockets::Load;

const PREFIXES: usize = 200_000;
const ROUNDS: usize = 7;
/// Published port of the task on the node with the bans.
const NEAR_PORT: u16 = 7002;

pub(crate) fn measure(lab: &Lab) -> Vec<Row> {
    let [remote, local] = through_mesh(lab);
    lab.create(&format!(
        "--name near --constraint node.hostname==master -p {NEAR_PORT}:{PORT} -p 8081:80 whoami"
    ));
    lab.await_page("client", "http://node01:8081/");
    let loading = load(lab);
    let entry = remote.to("bans at the entry node", address("master"));
    let server = Place::container(lab, "master", "near");
    let task = Path { name: "bans at the task's node", server, port: NEAR_PORT, ..remote.clone() };
    let both = task.to("local task with bans", address("master"));
    let paths = [entry, task, both, remote.itself(), remote, local];
    let mut rows = compare(&paths, &[(0, 4), (1, 4), (2, 5), (4, 3)], &[Load::Requests]);
    rows.push(loading);
    let one_more =
        millis(lab, &[binaries().join("swarmnet").to_str().unwrap(), "ban", "add", "172.30.0.1"]);
    println!("one more ban beside the list takes {one_more:.0} ms");
    assert!(one_more < 1e3, "fail2ban's bans must hold within a second");
    replace(lab, "/dev/null");
    rows
}

/// Returns prefixes from all over the address space, also near the client, so that its look-up goes deep.
fn block_list() -> Vec<String> {
    let networks = (0..1_u32 << 24).map(|it| Ipv4Addr::from(it.wrapping_mul(0x9e_3779) << 8));
    let foreign =
        networks.filter(|it| !matches!(it.octets(), [10, 20, 20, _] | [127 | 169 | 172, ..]));
    foreign
        .zip([24, 32, 32].iter().cycle())
        .map(|(it, bits)| format!("{it}/{bits}"))
        .take(PREFIXES)
        .collect()
}

fn replace(lab: &Lab, file: &str) -> f64 {
    millis(lab, &[binaries().join("swarmnet").to_str().unwrap(), "ban", "replace", file])
}

fn millis(lab: &Lab, command: &[&str]) -> f64 {
    let began = Instant::now();
    lab.ok("master", command);
    began.elapsed().as_secs_f64() * 1e3
}

/// Loads the list in turns into the daemon and into a set of nftables. The bans stay.
fn load(lab: &Lab) -> Row {
    let (dir, list) = (tempfile::tempdir().unwrap(), block_list());
    let [plain, set] = ["list", "set"].map(|name| format!("{}/{name}", dir.path().display()));
    let elements = list.join(",\n");
    std::fs::write(&plain, list.join("\n")).unwrap();
    std::fs::write(&set, format!("table t {{ set s {{ type ipv4_addr; flags interval; elements = {{ {elements} }}; }}; }}\n")).unwrap();
    let (mut ours, mut peer) = (Samples::default(), Samples::default());
    for _ in 0..ROUNDS {
        peer.push(millis(lab, &["unshare", "--net", "nft", "-f", &set]));
        replace(lab, "/dev/null");
        ours.push(replace(lab, &plain));
    }
    Row::new("load of 200,000 prefixes / nftables".into(), Unit::Milliseconds, ours, peer)
}
