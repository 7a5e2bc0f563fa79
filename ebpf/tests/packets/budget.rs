//! Rate limits per second, duration of runs, and a test case for every drop reason.

use std::collections::BTreeMap;

use swarmnet_ebpf::abi::*;
use swarmnet_ebpf::drops::REASONS;
use swarmnet_ebpf::map::*;
use swarmnet_ebpf::testing::TestFrame;

use crate::frame;
use crate::world::World;

/// Generated packets per second and CPU, `MAX_REPLIES` in `guard.h`.
const REPLIES: u32 = 1000;

#[test]
fn generated_answers_are_bounded_and_the_drop_is_counted_all_the_same() {
    let world = World::new();
    let refused = "out t [ENDPOINT_GONE]: tcp 10.0.1.9:80 > 10.0.1.3:4000 RA";
    let spent = (0..100).any(|_| {
        let second = swarmnet_ebpf::conntrack::now_s();
        let used = Budget { second, replies: REPLIES - 1, ..Budget::default() };
        world.maps.set::<BudgetMap>(&0, &used).unwrap();
        let syn = "t: tcp 10.0.1.3:4000 > 10.0.1.9:80 S => ";
        world.check(&format!("{syn}{refused}"));
        let next = world.step("t: udp 10.0.1.3:4000 > 10.0.1.9:80 len=42");
        // another second or another CPU may have come between
        next == "drop ENDPOINT_GONE" && swarmnet_ebpf::conntrack::now_s() == second
    });
    assert!(spent, "the answer after the last one of a second is not made");
}

#[test]
fn another_second_has_a_budget_of_its_own() {
    let world = World::new();
    let used = Budget { second: 1, replies: REPLIES, ..Budget::default() };
    world.maps.set::<BudgetMap>(&0, &used).unwrap();
    world.check(
        "t: udp 10.0.1.3:1 > 10.0.1.9:2 => out t [ENDPOINT_GONE]: unreach 10.0.1.9 > 10.0.1.3 about (udp 10.0.1.3:1 > 10.0.1.9:2)",
    );
}

#[test]
fn what_a_run_of_each_program_costs_is_printed() {
    let world = World::identified();
    // As in a swarm where only other services have a policy.
    world.protect(1, 0, &[]);
    world.vip_to(&[41]);
    world.mesh_to(&[51]);
    world.check("net 1 1: udp 10.20.20.60:4000 > 172.31.0.3:80 => peer tg: udp 10.20.20.60:4000 > 172.31.0.3:80");
    for (walk, place, packet) in [
        ("A, to a task of this node", "t", "tcp 10.0.1.3:4000 > 10.0.1.4:80 A len=1000"),
        ("B, UDP into the tunnel", "t", "udp 10.0.1.3:4000 > 10.0.1.5:80 len=1000"),
        ("B, into the tunnel", "t", "tcp 10.0.1.3:4000 > 10.0.1.5:80 A len=1000"),
        ("B, out of the tunnel", "net 1 4096", "tcp 10.0.1.5:80 > 10.0.1.3:4000 A len=1000"),
        ("F, back to the entry node", "tg", "udp 172.31.0.3:80 > 10.20.20.60:4000 len=1000"),
        ("F, from the entry node", "net 1 1", "udp 10.20.20.60:4000 > 172.31.0.3:80 len=1000"),
        ("H, to the outside", "tg", "tcp 172.31.0.3:4000 > 8.8.8.8:443 A len=1000"),
        ("no published port", "up", "tcp 10.20.20.50:4000 > 10.20.20.100:22 A len=1000"),
        (
            "a fragment before its first",
            "up",
            "udp 10.20.20.50:4000 > 10.20.20.100:22 frag=later len=1400",
        ),
        ("not for the mesh", "host", "udp 10.20.20.100:4000 > 169.254.87.9:1 len=1000"),
    ] {
        let (hook, input, src, dst) = world.place(place);
        let arrival = TestFrame { frame: frame::frame(packet, src, dst), input, gso_size: 0 };
        let runner = world.plane.runner(hook, false).unwrap();
        // The least of many short runs leaves out the interruptions of a busy machine.
        let cost = (0..20).map(|_| runner.duration_ns(&arrival, 1_000).unwrap()).min().unwrap();
        println!("{:<16} {walk:<28} {cost:>5} ns", hook.program());
        assert!(cost > 0);
    }
    for program in world.plane.costs().unwrap() {
        println!(
            "{:<16} {:>6} instructions checked, {:>6} bytes of BPF",
            program.name, program.checked, program.bytes
        );
    }
}

/// The verifier's work is most of the daemon's start. Linux 6.1 has the most: about 380,000 instructions.
#[test]
fn the_verifier_has_little_work() {
    let programs = World::new().plane.costs().unwrap();
    let checked: u32 = programs.iter().map(|program| program.checked).sum();
    assert!(checked > 0, "the kernel reports no count; this test needs Linux 5.16");
    assert!(checked < 450_000, "{checked} instructions: {programs:#?}");
}

/// A flow changes its table with the third packet and the last but one.
#[test]
fn what_each_packet_of_a_connection_costs_is_printed() {
    const CONNECTIONS: u16 = 2_000;
    let world = World::with_flows(16_384);
    world.mesh_to(&[51]);
    let steps = [
        ("up", "S"),
        ("bg", "SA"),
        ("up", "A"),
        ("up", "A"),
        ("bg", "A"),
        ("bg", "FA"),
        ("up", "FA"),
        ("bg", "A"),
    ];
    let mut sums = [0; 8];
    for port in 10_000..10_000 + CONNECTIONS {
        for ((place, flags), sum) in steps.iter().zip(&mut sums) {
            let (client, task) = (format!("10.20.20.50:{port}"), "172.31.0.4:80");
            let packet = match *place {
                "up" => format!("tcp {client} > 10.20.20.100:30000 {flags}"),
                _ => format!("tcp {task} > {client} {flags}"),
            };
            let (hook, input, src, dst) = world.place(place);
            let arrival = TestFrame { frame: frame::frame(&packet, src, dst), input, gso_size: 0 };
            *sum += world.plane.runner(hook, false).unwrap().duration_ns(&arrival, 1).unwrap();
        }
    }
    for ((place, flags), sum) in steps.iter().zip(sums) {
        println!("{place} {flags:<2} {:>5} ns", sum / u32::from(CONNECTIONS));
    }
    assert!(world.flows().values().all(|flow| flow.flags & (CT_FIN_A | CT_FIN_B) != 0));
}

/// Reasons that no frame can provoke while the maps are as the agent writes them.
const NOT_BY_FRAMES: &[&str] = &[
    "CT_FULL",       // an LRU map makes room
    "HELPER_FAILED", // every length is checked before a helper is called
];

#[test]
fn every_drop_reason_has_a_case() {
    let tables = [
        include_str!("checksums.rs"),
        include_str!("encryption.rs"),
        include_str!("fragments.rs"),
        include_str!("guards.rs"),
        include_str!("ipv6.rs"),
        include_str!("malformed.rs"),
        include_str!("mesh.rs"),
        include_str!("mtu.rs"),
        include_str!("overlay.rs"),
        include_str!("policy.rs"),
        include_str!("probe.rs"),
        include_str!("resolver.rs"),
        include_str!("reuse.rs"),
        include_str!("vip.rs"),
    ]
    .concat();
    let mut cases: BTreeMap<&str, usize> = BTreeMap::new();
    for reason in REASONS {
        let forms = [format!("drop {}", reason.name), format!("[{}]", reason.name)];
        let count = forms.iter().map(|form| tables.matches(form.as_str()).count()).sum();
        cases.insert(reason.name, count);
    }
    println!("{} cases; by reason: {cases:?}", tables.matches(" => ").count());
    let missing: Vec<_> = cases.iter().filter(|(_, n)| **n == 0).map(|(name, _)| *name).collect();
    assert_eq!(missing, NOT_BY_FRAMES);
}
