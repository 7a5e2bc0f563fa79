//! A swarm of daemons without Docker Engines, in which containers come to a network and leave it.
//!
//! One node asks the leader for each change (`Dispatcher.Attach`), as its API does for `docker run --network`.

use std::net::Ipv4Addr;
use std::path::Path;
use std::time::{Duration, Instant};

use swarmnet_model::{AttachCall, TaskId, WantedAttachment};
use swarmnet_tests::harness::lab::Lab;

use super::desk::Desk;
use super::node::{Node, Wanted, cpu_of, daemon_pid};
use crate::machine::memory_available_mb;
use crate::own_lab::OwnLab;

pub(super) const LEADER: &str = "master";
/// Worker that has no part in a change but to apply it.
pub(super) const AGENT: &str = "n1";
/// A daemon and its maps, with some room.
const MEMORY_PER_NODE_MB: u64 = 120;
const NETWORK: &str = "fanout";
const SUBNET: &str = "10.50.0.0/16";
/// Between two looks at all nodes.
const PAUSE: Duration = Duration::from_micros(300);
/// A change that takes longer never comes.
const LIMIT: Duration = Duration::from_secs(20);
/// Longest wait for all nodes to be wired.
const READY_LIMIT: Duration = Duration::from_secs(60);

pub(super) struct Swarm {
    pub(super) nodes: Vec<Node>,
    /// Connection of the last node: a worker, whose request takes the way of all others.
    desk: Desk,
    changes: u32,
    pub(super) lab: OwnLab,
}

impl Swarm {
    /// Forms a swarm in which each node has a container on the network. The maps of another `program`
    /// than the lab's are not looked at: their layout may differ.
    pub(super) fn form(name: &str, count: usize, program: Option<&Path>) -> Self {
        let needed = MEMORY_PER_NODE_MB * u64::try_from(count).unwrap();
        let available = memory_available_mb();
        assert!(available >= needed, "{count} nodes need {needed} MB, there are {available}");
        let workers = (1..count).map(|number| format!("n{number}"));
        let names: Vec<String> = std::iter::once(LEADER.to_owned()).chain(workers).collect();
        let options = ["--no-engine", "--hosts", &names.join(",")];
        let lab = match program {
            Some(program) => OwnLab::swarm_of(name, program, &options),
            None => OwnLab(Lab::start(name, &[&options[..], &["--swarm"]].concat())),
        };
        let create = format!("network create -d overlay --attachable --internal --subnet {SUBNET}");
        let network = lab.docker(&format!("{create} {NETWORK}"));
        let format = "{{index .Options \"com.docker.network.driver.overlay.vxlanid_list\"}}";
        let vni = lab.ok(LEADER, &["docker", "network", "inspect", NETWORK, "--format", format]);
        let vni = program.is_none().then(|| vni.trim().parse().unwrap());
        let open = |name: &String| Node::open(lab.name(), name, network.trim(), vni, READY_LIMIT);
        let nodes = names.iter().map(open).collect();
        Self { nodes, desk: Desk::of(lab.name(), &names[count - 1]), changes: 0, lab }
    }

    /// Returns the CPU time that a host has used so far.
    pub(super) fn cpu_of(&self, host: &str) -> Duration {
        cpu_of(self.lab.name(), host)
    }

    pub(super) fn daemon_pid(&self, host: &str) -> u32 {
        daemon_pid(self.lab.name(), host)
    }

    /// Makes one change and waits until all nodes have it; returns the time from the request on, and from
    /// its answer on.
    pub(super) fn watched_change(&mut self) -> (Duration, Duration) {
        let (call, wanted) = self.next_change();
        let began = Instant::now();
        let answer = self.desk.begin(call);
        self.await_everywhere(&wanted);
        let done = Instant::now();
        (done - began, done.saturating_duration_since(answer.wait().0))
    }

    /// Makes changes with a pause after each. Looking costs the daemons work, so only the last two are
    /// awaited, in which a container comes and leaves.
    pub(super) fn paced_changes(&mut self, count: u32, pause: Duration) {
        for left in (0..count).rev() {
            let (call, wanted) = self.next_change();
            self.desk.begin(call).wait();
            std::thread::sleep(pause);
            if left < 2 {
                self.await_everywhere(&wanted);
            }
        }
    }

    /// An even number lets a container come, the odd one after it lets the same container leave.
    fn next_change(&mut self) -> (AttachCall, Wanted) {
        let (number, container) = (self.changes, self.changes / 2);
        self.changes += 1;
        let address = Ipv4Addr::from(u32::from(Ipv4Addr::new(10, 50, 128, 0)) + container);
        let (name, id) = (format!("c{container}"), TaskId::from_text(format!("{container:0>25}")));
        let comes = number.is_multiple_of(2);
        let call = if comes {
            let wanted = WantedAttachment {
                network: NETWORK.to_owned(),
                address: Some(address),
                aliases: Vec::new(),
                address6: None,
            };
            AttachCall::Attach { id, name: name.clone(), networks: vec![wanted] }
        } else {
            AttachCall::Detach { id, from: None }
        };
        (call, Wanted { name, address, comes, number })
    }

    /// The node of the container itself is asked for the name only: its map holds an address once the
    /// container is wired.
    fn await_everywhere(&self, wanted: &Wanted) {
        let (began, origin) = (Instant::now(), self.nodes.len() - 1);
        let nodes = self.nodes.iter().enumerate();
        let mut left: Vec<_> = nodes.map(|(at, node)| node.watch(wanted, at == origin)).collect();
        loop {
            left.retain_mut(|watch| !watch.has_it(wanted));
            if left.is_empty() {
                return;
            }
            let names = || left.iter().map(|watch| watch.node()).collect::<Vec<_>>().join(", ");
            assert!(began.elapsed() < LIMIT, "change {} is missing on {}", wanted.number, names());
            std::thread::sleep(PAUSE);
        }
    }
}
