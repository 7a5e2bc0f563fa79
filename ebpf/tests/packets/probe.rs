//! Frames of the connectivity test: sent back by the node asked, believed by the node that asks.

use swarmnet_ebpf::abi::*;
use swarmnet_ebpf::map::*;
use swarmnet_ebpf::testing::{RunOutcome, TestFrame};

use crate::world::World;

const TEST: u64 = 77;
const NONCE: u64 = 0x0123_4567_89ab_cdef;

fn frame(kind: u8, nonce: u64, len: usize) -> Vec<u8> {
    let header = ProbeHeader { kind, pad: [0; 7], nonce, test: TEST };
    let mut frame = [&[2; 12][..], &ETH_PROBE.to_be_bytes(), header.as_bytes()].concat();
    frame.resize(14 + len, 0xee);
    frame
}

fn from(world: &World, node: &str, frame: &[u8]) -> RunOutcome {
    let (hook, input, _, _) = world.place(&format!("net {node} {VNI_PROBE}"));
    let arrival = TestFrame { frame: frame.to_vec(), input, gso_size: 0 };
    world.plane.runner(hook, false).unwrap().run(&arrival).unwrap()
}

fn dropped(world: &World, node: &str, frame: &[u8]) -> String {
    let (hook, input, _, _) = world.place(&format!("net {node} {VNI_PROBE}"));
    let arrival = TestFrame { frame: frame.to_vec(), input, gso_size: 0 };
    world.run(&world.plane.runner(hook, false).unwrap(), arrival)
}

#[test]
#[ignore = "needs root; run by make test"]
fn a_frame_goes_back_to_the_node_it_came_from() {
    let world = World::new();
    for (kind, len) in [(PROBE_REQUEST, 24), (PROBE_WHOLE, 1450)] {
        let outcome = from(&world, "2", &frame(kind, NONCE, 1450));
        assert_eq!((outcome.out.action, outcome.out.vni), (ACT_TUNNEL, VNI_PROBE));
        assert_eq!(outcome.out.remote.addr().to_string(), "10.20.20.120");
        assert_eq!(outcome.frame, frame(PROBE_REPLY, NONCE, len));
    }
    assert_eq!(world.maps.get::<Heard>(&2).unwrap(), Some(TEST));
    assert_eq!(world.maps.get::<Heard>(&1).unwrap(), Some(0));
}

#[test]
#[ignore = "needs root; run by make test"]
fn an_answer_counts_once_and_from_the_node_that_was_asked() {
    let world = World::new();
    let asked = Probe { node: 1, pad: 0, answered_ns: 0 };
    world.maps.set::<Probes>(&NONCE, &asked).unwrap();
    let answer = frame(PROBE_REPLY, NONCE, 24);
    assert_eq!(dropped(&world, "1", &frame(PROBE_REPLY, NONCE + 1, 24)), "drop PROBE");
    assert_eq!(dropped(&world, "2", &answer), "drop PROBE");
    assert_eq!(world.maps.get::<Probes>(&NONCE).unwrap(), Some(asked));
    assert_eq!(dropped(&world, "1", &answer), "pass", "to a stack that knows no such ethertype");
    let answered = world.maps.get::<Probes>(&NONCE).unwrap().unwrap();
    assert_ne!(answered.answered_ns, 0);
    from(&world, "1", &answer);
    assert_eq!(world.maps.get::<Probes>(&NONCE).unwrap(), Some(answered));
}

#[test]
#[ignore = "needs root; run by make test"]
fn missing_answers_are_loss_unless_they_are_an_outage() {
    let world = World::new();
    let sent = ProbeStats { last_sent: 30, ..ProbeStats::default() };
    world.maps.set::<ProbeStatsMap>(&1, &sent).unwrap();
    // Two probes are lost; then come a duplicate, an outage, and the answer to no probe.
    for sequence in [1_u64, 4, 4, 20, 31] {
        let mut answer = frame(PROBE_REPLY, 0, 24);
        answer[30..38].copy_from_slice(&(sequence << 32).to_ne_bytes());
        from(&world, "1", &answer);
    }
    let stats = world.maps.get::<ProbeStatsMap>(&1).unwrap().unwrap();
    assert_eq!((stats.answered, stats.lost, stats.last_answered), (3, 2, 20));
}

#[test]
#[ignore = "needs root; run by make test"]
fn a_call_is_heard_from_an_unknown_address() {
    let world = World::new();
    assert_eq!(dropped(&world, "10.20.20.99", &call([10, 20, 20, 99], 2377)), "pass");
    assert_eq!(world.maps.get::<Heard>(&0).unwrap(), Some(place([10, 20, 20, 99], 2377)));
}

/// Address and port that a manager sends in a call.
fn place(addr: [u8; 4], port: u16) -> u64 {
    u64::from(u32::from_be_bytes(addr)) << 16 | u64::from(port)
}

fn call(addr: [u8; 4], port: u16) -> Vec<u8> {
    let mut frame = frame(PROBE_CALL, 0, 24);
    frame[30..38].copy_from_slice(&place(addr, port).to_ne_bytes());
    frame
}

#[test]
#[ignore = "needs root; run by make test"]
fn a_call_that_no_manager_makes_is_dropped() {
    let world = World::new();
    let sound = call([10, 20, 20, 99], 2377);
    let with = |at: usize, bytes: &[u8]| {
        let mut frame = sound.clone();
        frame[at..at + bytes.len()].copy_from_slice(bytes);
        frame
    };
    for (frame, by_a_node) in [
        (with(12, &[8, 0]), "drop VTEP_VNI"),
        (with(12, &[8, 6]), "drop VTEP_VNI"),
        (with(12, &[0x81, 0]), "drop VTEP_VNI"),
        (sound[..30].to_vec(), "drop MALFORMED"),
        (with(30, &u64::MAX.to_ne_bytes()), "drop MALFORMED"),
        (call([10, 20, 20, 99], 0), "drop MALFORMED"),
        (call([0; 4], 2377), "drop MALFORMED"),
        (call([127, 0, 0, 1], 2377), "drop MALFORMED"),
        (call([224, 0, 0, 1], 2377), "drop MALFORMED"),
    ] {
        assert_eq!(dropped(&world, "10.20.20.99", &frame), "drop VTEP_PEER", "{frame:x?}");
        assert_eq!(dropped(&world, "1", &frame), by_a_node, "{frame:x?}");
    }
    assert_eq!(world.maps.get::<Heard>(&0).unwrap(), Some(0));
}

#[test]
#[ignore = "needs root; run by make test"]
fn an_invalid_probe_frame_is_dropped() {
    let world = World::new();
    assert_eq!(dropped(&world, "1", &frame(0, NONCE, 24)), "drop MALFORMED");
    assert_eq!(dropped(&world, "1", &frame(PROBE_REQUEST, NONCE, 64)[..20]), "drop MALFORMED");
    assert_eq!(dropped(&world, "10.20.20.99", &frame(PROBE_REQUEST, NONCE, 24)), "drop VTEP_PEER");
}

fn floating_frame(kind: u8, nonce: u64, state: Floating) -> Vec<u8> {
    [&frame(kind, nonce, size_of::<ProbeHeader>()), state.as_bytes()].concat()
}

#[test]
#[ignore = "needs root; run by make test"]
fn a_holder_answers_without_its_daemon_and_yields_to_a_later_one() {
    let (world, key) = (World::new(), Be32::new(u32::try_from(TEST).unwrap().into()));
    let own = Floating { role: ROLE_HOLDING, term: 5, ..Floating::default() };
    world.maps.set::<FloatingMap>(&key, &own).unwrap();
    for (role, term, answer) in [
        (ROLE_CLAIMING, 9, ROLE_HOLDING),
        (ROLE_HOLDING, 4, ROLE_HOLDING),
        (ROLE_TAKING, 6, ROLE_HOLDING),
        (ROLE_HOLDING, 6, ROLE_YIELDED),
        (ROLE_HOLDING, 6, ROLE_STANDBY),
    ] {
        let outcome =
            from(&world, "2", &floating_frame(PROBE_QUERY, 0, Floating { role, term, ..own }));
        assert_eq!(outcome.out.remote.addr().to_string(), "10.20.20.120");
        assert_eq!(
            outcome.frame,
            floating_frame(PROBE_ANSWER, 0, Floating { role: answer, ..own })
        );
    }
    assert_eq!(dropped(&world, "2", &frame(PROBE_QUERY, 0, 40)), "drop MALFORMED");
}

#[test]
#[ignore = "needs root; run by make test"]
fn the_agent_learns_the_real_sender_of_a_heartbeat() {
    let (world, sender) = (World::new(), u32::from_be_bytes([10, 20, 20, 120]));
    for kind in [PROBE_HEARTBEAT, PROBE_ANSWER, PROBE_FLOWS] {
        assert_eq!(
            from(&world, "2", &frame(kind, NONCE, 72)).frame,
            frame(kind, sender.into(), 72)
        );
        assert_eq!(dropped(&world, "10.20.20.99", &frame(kind, NONCE, 72)), "drop VTEP_PEER");
    }
}
