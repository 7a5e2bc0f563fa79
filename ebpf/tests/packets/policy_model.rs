//! Random policies, replaced tasks and packets, beside a model: a packet passes if its connection's callee
//! allows the caller now.

use swarmnet_ebpf::abi::{EpPolicy, Identity, POLICY_AUDIT};
use swarmnet_ebpf::map::EpPolicies;

use crate::model::generate::Random;
use crate::world::{OVERLAY, World};

/// Place and address of each endpoint; the first two are on this node.
const ENDPOINTS: [(&str, &str); 4] = [
    ("t", "10.0.1.3"),
    ("b", "10.0.1.4"),
    ("net 1 4096", "10.0.1.5"),
    ("vxlan 1 4096", "10.0.1.6"),
];
const NAMES: [u64; 3] = [0x100, 0x200, 0x400];
const STACKS: [u64; 2] = [0x1000, 0x2000];
const PORTS: [(u8, u16); 5] = [(6, 80), (6, 50051), (17, 80), (17, 53), (1, 0)];

#[derive(Default)]
struct Task {
    identity: Identity,
    /// Enforced rules of peer, protocol and port.
    rules: Option<Vec<(u64, u8, u16)>>,
}

#[derive(Clone, Copy)]
struct Connection {
    caller: usize,
    callee: usize,
    source_port: u16,
    called: (u8, u16),
}

struct Model {
    world: World,
    random: Random,
    tasks: [Task; 4],
    open: Vec<Connection>,
    /// Number of dropped and of passed packets.
    verdicts: [u32; 2],
}

impl Model {
    fn replace_task(&mut self, index: usize, task: u16) {
        let (name, stack) = (self.random.one(&NAMES), self.random.one(&[0, STACKS[0], STACKS[1]]));
        let identity = Identity { name, stack, task: task.into(), vni: OVERLAY };
        self.tasks[index] = Task { identity, rules: None };
        match index {
            0 | 1 => self
                .world
                .maps
                .set::<EpPolicies>(
                    &(index as u32 + 1),
                    &EpPolicy { identity, ..EpPolicy::default() },
                )
                .unwrap(),
            _ => self.world.remote(ENDPOINTS[index].1, identity),
        }
        let ended: Vec<_> =
            self.open.extract_if(.., |it| [it.caller, it.callee].contains(&index)).collect();
        // From the next holder of the address, a former reply is a call.
        for old in ended.iter().filter(|it| it.callee == index && it.called.0 == 17) {
            let call = Connection {
                caller: index,
                callee: old.caller,
                source_port: old.called.1,
                called: (17, old.source_port),
            };
            self.send(call, false, "S");
        }
    }

    fn change_policy(&mut self, index: usize, step: u16) {
        let rules: Vec<_> = (0..self.random.one(&[0, 1, 3, 6]))
            .map(|_| {
                let some = self.random.one(&PORTS);
                let (proto, port) = self.random.one(&[some, some, (0, 0)]);
                (self.random.one(&[&NAMES[..], &STACKS].concat()), proto, port)
            })
            .collect();
        let audit = self.random.one(&[0, 0, 0, POLICY_AUDIT]);
        self.world.protect(index as u32 + 1, u64::from(step) << 32 | audit, &rules);
        self.tasks[index].rules = (audit == 0).then_some(rules);
    }

    fn allows(&self, call: Connection) -> bool {
        let Identity { name, stack, .. } = self.tasks[call.caller].identity;
        let fits = |&(peer, proto, port): &(u64, u8, u16)| {
            [name, stack].contains(&peer) && (proto == 0 || (proto, port) == call.called)
        };
        self.tasks[call.callee].rules.as_ref().is_none_or(|rules| rules.iter().any(fits))
    }

    fn send(&mut self, call: Connection, is_reply: bool, flags: &str) -> bool {
        let mut ends =
            [(ENDPOINTS[call.caller], call.source_port), (ENDPOINTS[call.callee], call.called.1)];
        ends.rotate_left(is_reply.into());
        let [((place, from), sport), ((_, to), dport)] = ends;
        let packet = match call.called.0 {
            6 => format!("tcp {from}:{sport} > {to}:{dport} {flags}"),
            17 => format!("udp {from}:{sport} > {to}:{dport}"),
            _ => format!(
                "{} {from} > {to} id={}",
                if is_reply { "reply" } else { "echo" },
                call.source_port
            ),
        };
        let result = self.world.step(&format!("{place}: {packet}"));
        let passes = result.ends_with(&packet);
        assert_eq!(passes, self.allows(call), "{place}: {packet} => {result}");
        assert!(
            passes || result.contains(if call.called.0 == 6 { "[POLICY]" } else { "drop POLICY" }),
            "{result}"
        );
        self.verdicts[usize::from(passes)] += 1;
        passes
    }

    fn step(&mut self, step: u16) {
        let (local, any) = (self.random.one(&[0, 1]), self.random.one(&[0, 1, 2, 3]));
        let is_reversed = self.random.one(&[false, true]);
        match self.random.below(40) {
            0 => self.replace_task(any, step),
            1..4 => self.change_policy(local, step),
            4..20 if local != any => {
                let (caller, callee) = if is_reversed { (local, any) } else { (any, local) };
                let call = Connection {
                    caller,
                    callee,
                    source_port: step,
                    called: self.random.one(&PORTS),
                };
                if self.send(call, false, "S") {
                    self.open.push(call);
                }
            }
            _ if self.open.is_empty() => {}
            _ => {
                let call = self.random.one(&self.open);
                self.send(call, is_reversed, "A");
            }
        }
    }
}

#[test]
#[ignore = "needs root; run by make test"]
fn random_policies_and_packets_get_the_verdicts_of_the_model() {
    for seed in 1..=3 {
        println!("seed {seed}");
        let mut model = Model {
            world: World::new(),
            random: Random(seed),
            tasks: Default::default(),
            open: Vec::new(),
            verdicts: [0; 2],
        };
        (0..4).for_each(|index| model.replace_task(index, index as u16 + 1));
        (1000..3000).for_each(|step| model.step(step));
        assert!(model.verdicts.iter().all(|count| *count > 200), "{:?}", model.verdicts);
    }
}
