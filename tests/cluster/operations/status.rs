//! `swarmnet status` on any node names what is wrong, where, and what to do.

use std::time::{Duration, Instant};

use serde_json::Value;
use swarmnet_tests::harness::packages;

use crate::lab::{Lab, Ran, binaries, wait_for};
use crate::support::console;

/// An operator at night waits no longer.
const NAMED_WITHIN: Duration = Duration::from_secs(10);

/// A fault made on purpose. Each line is for a shell on a host (`node01: …`) or for the lab (`lab: …`).
struct Fault {
    make: &'static str,
    mend: &'static str,
    /// Where the operator asks.
    asked: &'static str,
    /// What the status must name: the host, and words of the cause.
    host: &'static str,
    says: &'static str,
}

const fn fault(
    (make, mend): (&'static str, &'static str),
    asked: &'static str,
    host: &'static str,
    says: &'static str,
) -> Fault {
    Fault { make, mend, asked, host, says }
}

const ENGINE: &str = "the Docker Engine does not answer";
const UNHEARD: &str = "have lost contact with this node";
const UNMANAGED: &str = "no response from these managers: 10.20.20.100:2377";
const FREE: &str = "node01: nft delete table ip fault";
const SMALL_DISK: &str = "node01: disk=$(mktemp) && truncate -s 60M $disk && mkfs.ext4 -q $disk && mkdir -p /var/lib/containerd && mount $disk /var/lib/containerd && rm $disk && { cat /dev/zero > /var/lib/containerd/full || true; }";
const REMOVE: &str = "master: docker service rm broken";
const RESUME: &str = "master: docker service rm broken; for node in master node01 node02; do docker node update --availability active $node; done";
const ONE_MANAGER: &str =
    "lab: start node01 daemon\nlab: start node02 daemon\nmaster: docker node demote node01 node02";

/// Services that cannot run as they should. Only managers show the errors of tasks.
#[rustfmt::skip]
const SERVICE_FAULTS: &[Fault] = &[
    fault(("master: docker service create --detach --name broken --constraint node.hostname==node01 registry:5000/no-such", REMOVE), "master", "node01", "no-such"),
    fault(("master: docker service create --detach --name broken --constraint node.labels.disk==ssd nginx", REMOVE), "master", "swarm", "no suitable node"),
    fault(("master: docker service create --detach --name broken --constraint node.hostname==node02 alpine false", REMOVE), "master", "node02", "non-zero exit (1)"),
    fault(("master: docker service create --detach --name broken --constraint node.hostname==node02 --reserve-memory 900G nginx", REMOVE), "master", "swarm", "insufficient resources"),
    fault(("master: docker service create --detach --name broken --constraint node.hostname==node01 --mount type=bind,source=/no/such/folder,target=/data nginx", REMOVE), "master", "node01", "/no/such/folder"),
    fault(("master: (timeout 9 nc -l -p 8099 </dev/null >/dev/null 2>&1 &); docker service create --detach --name broken --mode global --publish 8099:80 nginx", REMOVE), "node02", "master", "8099/tcp"),
    fault(("master: docker service create --detach --name broken --mount type=volume,source=data,target=/data,volume-driver=nas nginx", REMOVE), "master", "swarm", "no suitable node (missing plugin"),
    fault(("master: docker service create --quiet --name broken nginx && docker service update --detach --args false broken", REMOVE), "master", "swarm", "the update of service broken is stalled"),
    fault(("master: docker service create --detach --name broken --constraint node.hostname==node01 --health-cmd false --health-interval 1s --health-retries 1 nginx", REMOVE), "master", "node01", "unhealthy"),
    fault(("master: docker service create --detach --name broken --constraint node.hostname==node01 alpine no-such-program", REMOVE), "master", "node01", "no-such-program"),
    fault(("master: docker service create --detach --name broken --replicas 4 --replicas-max-per-node 1 nginx", REMOVE), "master", "swarm", "max replicas per node limit exceed"),
    fault(("master: docker service create --detach --name broken --generic-resource gpu=9 nginx", REMOVE), "master", "swarm", "runs 0 of 1 tasks: no suitable node (insufficient resources"),
    fault(("master: docker network create --driver overlay --subnet 10.77.0.0/29 tiny\nmaster: docker service create --detach --name broken --replicas 9 --network tiny nginx", "master: docker service rm broken\nmaster: docker network rm tiny"), "master", "swarm", "no available IPv4 addresses on this network's address pools: tiny"),
    fault(("master: for node in master node01 node02; do docker node update --availability pause $node; done; docker service create --detach --name broken nginx", RESUME), "master", "swarm", "not available for new tasks"),
];

/// Servers, links and managers that do not work.
#[rustfmt::skip]
const SERVER_FAULTS: &[Fault] = &[
    fault(("lab: stop node02 engine", "lab: start node02 engine"), "node01", "node02", ENGINE),
    fault(("lab: pause node02 engine", "lab: resume node02 engine"), "master", "node02", ENGINE),
    fault(("lab: stop node02 daemon", "lab: start node02 daemon"), "node02", "this server", "the swarmnet daemon does not respond"),
    fault(("lab: pause node02 daemon", "lab: resume node02 daemon"), "master", "node02", UNHEARD),
    fault(("lab: stop node02 host", "lab: start node02 host"), "node01", "node02", UNHEARD),
    fault(("lab: cut node02 master", "lab: heal"), "node02", "node02", UNMANAGED),
    fault(("node01: nft 'add table ip fault; add chain ip fault in { type filter hook input priority 0; }; add rule ip fault in udp dport 4789 drop'", FREE), "node02", "node01", "arrives at node01"),
    fault(("node01: nft 'add table ip fault; add chain ip fault out { type filter hook output priority 0; }; add rule ip fault out tcp dport 2377 drop'", FREE), "node01", "node01", UNMANAGED),
    fault(("node01: nft 'add table ip fault; add chain ip fault in { type filter hook input priority 0; }; add rule ip fault in udp dport 4789 ip length > 1250 drop'", FREE), "master", "node02 → node01", "the underlay carries only 1250 bytes"),
    fault(("lab: clock node02 -2h", "lab: clock node02"), "node01", "node02", "the clock is 2 h behind"),
    fault(("lab: clock node02 +120d", "lab: clock node02"), "node02", "node02", "the clock of this node or of the managers is wrong"),
    fault(("lab: clock master +120d", "lab: clock master"), "node01", "node01", "the clock of this node or of the managers is wrong"),
    fault((SMALL_DISK, "node01: umount /var/lib/containerd"), "master", "node01", "the disk of /var/lib/containerd has 0 MB left"),
    fault(("master: docker node promote node01", "master: docker node demote node01"), "node02", "swarm", "2 managers are no safer than one"),
    fault(("master: docker node promote node01 node02\nmaster: test $(docker node ls | grep -c Reachable) = 2\nlab: stop node02 daemon", ONE_MANAGER), "node01", "node02", "1 of 3 managers are unreachable"),
    fault(("master: docker node promote node01 node02\nmaster: test $(docker node ls | grep -c Reachable) = 2\nlab: stop node01 daemon\nlab: stop node02 daemon", ONE_MANAGER), "master", "master", "no response from these managers: 10.20.20.110:2377"),
];

/// Returns host and words of each finding.
fn findings(lab: &Lab, asked: &str) -> Vec<(String, String)> {
    let status = binaries().join("swarmnet").display().to_string();
    let printed = lab.on(asked, &[&status, "status", "-o", "json"]).stdout;
    let health: Value = serde_json::from_str(&printed).unwrap_or_default();
    let findings = health["alerts"].as_array().cloned().unwrap_or_default();
    let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
    findings.iter().map(|finding| (text(&finding["host"]), text(&finding["what"]))).collect()
}

/// Returns the findings without those about the past: a node that has failed three times is named for an hour.
fn present_findings(lab: &Lab, asked: &str) -> Vec<(String, String)> {
    findings(lab, asked).into_iter().filter(|(_, what)| !what.contains(FLAPPING)).collect()
}

/// Runs one line where it belongs.
fn run(lab: &Lab, line: &str) -> Ran {
    let (place, line) = line.split_once(": ").unwrap();
    match place {
        "lab" => lab.lab(&line.split(' ').collect::<Vec<_>>()),
        host => lab.sh(host, line),
    }
}

const FLAPPING: &str = "this node is flapping";
/// Each of these stands in the documentation with what the status says.
const PAGE: &str = "docs/reference/findings.md";

/// Makes and mends each fault; the status must name it in time, and nothing else before and after it.
fn assert_named(lab: &Lab, faults: &[Fault]) {
    lab.form();
    // Faults that the last case made are mended, and may be named for a moment.
    wait_for("a single finding", || present_findings(lab, "master").len() == 1);
    let usual = present_findings(lab, "master");
    // The hosts of a lab have a name server that is not there.
    let [(hosts, silent)] = usual.as_slice() else { panic!("{usual:?}") };
    assert!(hosts.contains("node01") && silent.contains("no name server"), "{usual:?}");
    let page = console::read(PAGE);
    for Fault { make, mend, asked, host, says } in faults {
        assert!(page.contains(says), "{PAGE} lacks this message: {says}");
        // New managers need a moment until they vote, and those that come back until they take commands.
        make.lines().for_each(|line| wait_for(line, || run(lab, line).ok()));
        let made_at = Instant::now();
        let (is_named, found) = loop {
            let found = findings(lab, asked);
            let named = |(of, what): &(String, String)| of.contains(host) && what.contains(says);
            if found.iter().any(named) {
                break (true, found);
            }
            if made_at.elapsed() > NAMED_WITHIN {
                break (false, found);
            }
        };
        println!("  {:.1} s: {make}\n      {found:?}", made_at.elapsed().as_secs_f32());
        assert!(is_named, "{make}: {host} is not named with {says:?}");
        mend.lines().for_each(|line| wait_for(line, || run(lab, line).ok()));
        wait_for("everything works again", || present_findings(lab, "node01") == usual);
    }
}

pub(crate) fn names_faults_of_services(lab: &Lab) {
    assert_named(lab, SERVICE_FAULTS);
}

pub(crate) fn names_faults_of_servers(lab: &Lab) {
    // The leader counts a node's failures in memory, and a wrong clock restarts it.
    let first_clock = SERVER_FAULTS.iter().position(|it| it.make.contains("clock")).unwrap();
    let (outages, others) = SERVER_FAULTS.split_at(first_clock);
    assert_named(lab, outages);
    assert!(
        findings(lab, "master")
            .iter()
            .any(|(host, what)| host.contains("node02") && what.contains(FLAPPING))
    );
    assert_named(lab, others);
    let metrics = lab.sh("master", "curl -s --unix-socket ${DOCKER_HOST#unix://} http://d/metrics");
    for line in ["swarm_manager_nodes{state=\"ready\"} 3", "swarmnet_session_up 1"] {
        assert!(metrics.stdout.contains(line), "{}", metrics.text());
    }
    let rules = concat!(env!("CARGO_MANIFEST_DIR"), "/../packaging/prometheus/swarmnet.rules.yml");
    let promtool = packages::unpacked("bookworm", "prometheus").join("usr/bin/promtool");
    let checked = lab.on("master", &[promtool.to_str().unwrap(), "check", "rules", rules]);
    assert!(checked.ok(), "{}", checked.text());
    let cases =
        concat!(env!("CARGO_MANIFEST_DIR"), "/cluster/operations/monitoring/packet_loss.test.yml");
    let tested = lab.on("master", &[promtool.to_str().unwrap(), "test", "rules", cases]);
    assert!(tested.ok(), "{}", tested.text());
    let verify = binaries().join("swarmnet").display().to_string();
    let agree = lab.on("node02", &[&verify, "debug", "verify"]);
    assert!(agree.ok(), "{}", agree.text());
}
