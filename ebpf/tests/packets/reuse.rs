//! Client ports that come again, and flows of which one half is gone: on the entry nodes, on the
//! backend's node, and where one node is both.

use swarmnet_ebpf::abi::*;
use swarmnet_ebpf::map::*;

use crate::mesh::port_of;
use crate::world::{BG, World, ip};

const OPEN_BY_1: &str = "
    net 1 1: tcp 10.20.20.50:4000 > 172.31.0.4:80 S => peer bg: tcp 10.20.20.50:4000 > 172.31.0.4:80 S
    bg: tcp 172.31.0.4:80 > 10.20.20.50:4000 SA => node 1 vni 2: tcp 172.31.0.4:80 > 10.20.20.50:4000 SA
    net 1 1: tcp 10.20.20.50:4000 > 172.31.0.4:80 A => peer bg: tcp 10.20.20.50:4000 > 172.31.0.4:80 A
";
const CLOSE_BY_1: &str = "
    net 1 1: tcp 10.20.20.50:4000 > 172.31.0.4:80 FA => peer bg: tcp 10.20.20.50:4000 > 172.31.0.4:80 FA
    bg: tcp 172.31.0.4:80 > 10.20.20.50:4000 FA => node 1 vni 2: tcp 172.31.0.4:80 > 10.20.20.50:4000 FA
";
const SYN_BY_2: &str = "net 2 1: tcp 10.20.20.50:4000 > 172.31.0.4:80 S => peer bg: tcp 10.20.20.50:4000 > 172.31.0.4:80 S";

/// Flows without their times, and without the state of their acknowledgements.
fn halves(world: &World) -> Vec<(CtKey, CtValue)> {
    let timeless = |value: CtValue| CtValue {
        expires: 0,
        last_ack: 0,
        flags: value.flags & !(CT_HAS_ACK | CT_UNACKNOWLEDGED),
        ..value
    };
    world.flows().into_iter().map(|(key, value)| (key, timeless(value))).collect()
}

/// Lets time pass for all flows: the next packet notes the time again, or finds them expired.
fn age(world: &World, expires: impl Fn(u32) -> u32) {
    for (key, value) in world.flows() {
        world.put(&key, &CtValue { expires: expires(value.expires), ..value });
    }
}

/// Runs the first packets, then takes away each half in turn: a packet the other way brings it back.
fn each_half_comes_back(world: &World, open: &str, call: &str, reply: &str) {
    world.check(open);
    let whole = halves(world);
    assert_eq!(whole.len(), 2, "{whole:#?}");
    for (key, value) in &whole {
        assert!(world.drop_half(key));
        age(world, |expires| expires - 1);
        let serves = value.flags & CT_HAIRPIN_BACK != 0;
        let is_call = [CT_VIP_FWD, CT_ENTRY_FWD, CT_BACK_FWD].contains(&key.dir) && !serves;
        let other_way = if is_call { reply } else { call };
        world.check(other_way);
        assert_eq!(halves(world), whole, "without {key:?}");
        world.check(call);
        world.check(reply);
        assert_eq!(halves(world), whole, "after {key:?} was back");
    }
}

#[test]
#[ignore = "needs root; run by make test"]
fn an_evicted_half_of_a_vip_flow_comes_back_with_the_next_packet() {
    let world = World::new();
    world.vip_to(&[41]);
    let call = "t: tcp 10.0.1.3:4000 > 10.0.1.2:80 A => peer b: tcp 10.0.1.3:4000 > 10.0.1.4:80 A";
    let reply = "b: tcp 10.0.1.4:80 > 10.0.1.3:4000 A => peer t: tcp 10.0.1.2:80 > 10.0.1.3:4000 A";
    let open = "t: tcp 10.0.1.3:4000 > 10.0.1.2:80 S => peer b: tcp 10.0.1.3:4000 > 10.0.1.4:80 S";
    each_half_comes_back(&world, &[open, reply, call].join("\n"), call, reply);
}

#[test]
#[ignore = "needs root; run by make test"]
fn an_evicted_half_of_a_hairpin_comes_back_with_the_next_packet() {
    let world = World::new();
    world.vip_to(&[43]);
    let call = "t: tcp 10.0.1.3:4000 > 10.0.1.2:80 A => peer t: tcp 10.0.1.2:4000 > 10.0.1.3:80 A";
    let reply = "t: tcp 10.0.1.3:80 > 10.0.1.2:4000 A => peer t: tcp 10.0.1.2:80 > 10.0.1.3:4000 A";
    let open = "t: tcp 10.0.1.3:4000 > 10.0.1.2:80 S => peer t: tcp 10.0.1.2:4000 > 10.0.1.3:80 S";
    each_half_comes_back(&world, &[open, reply, call].join("\n"), call, reply);
}

#[test]
#[ignore = "needs root; run by make test"]
fn an_evicted_half_at_the_entry_node_comes_back_with_the_next_packet() {
    let world = World::new();
    world.mesh_to(&[52]);
    let call = "up: tcp 10.20.20.50:4000 > 10.20.20.100:30000 A => node 1 vni 1: tcp 10.20.20.50:4000 > 172.31.0.8:80 A ttl=63";
    let reply = "net 1 2: tcp 172.31.0.8:80 > 10.20.20.50:4000 A => out up: tcp 10.20.20.100:30000 > 10.20.20.50:4000 A ttl=63";
    let open = "up: tcp 10.20.20.50:4000 > 10.20.20.100:30000 S => node 1 vni 1: tcp 10.20.20.50:4000 > 172.31.0.8:80 S ttl=63";
    each_half_comes_back(&world, &[open, reply, call].join("\n"), call, reply);
}

#[test]
#[ignore = "needs root; run by make test"]
fn an_evicted_half_comes_back_where_entry_and_backend_are_on_one_node() {
    let world = World::new();
    world.mesh_to(&[51]);
    let call = "up: tcp 10.20.20.50:4000 > 10.20.20.100:30000 A => peer bg: tcp 10.20.20.50:4000 > 172.31.0.4:80 A ttl=63";
    let reply = "bg: tcp 172.31.0.4:80 > 10.20.20.50:4000 A => neigh up: tcp 10.20.20.100:30000 > 10.20.20.50:4000 A ttl=63";
    let open = "up: tcp 10.20.20.50:4000 > 10.20.20.100:30000 S => peer bg: tcp 10.20.20.50:4000 > 172.31.0.4:80 S ttl=63";
    each_half_comes_back(&world, &[open, reply, call].join("\n"), call, reply);
}

#[test]
#[ignore = "needs root; run by make test"]
fn an_evicted_half_at_the_backends_node_comes_back_with_the_next_packet() {
    let world = World::new();
    let call = "net 1 1: tcp 10.20.20.50:4000 > 172.31.0.4:80 A => peer bg: tcp 10.20.20.50:4000 > 172.31.0.4:80 A";
    let reply = "bg: tcp 172.31.0.4:80 > 10.20.20.50:4000 A => node 1 vni 2: tcp 172.31.0.4:80 > 10.20.20.50:4000 A";
    each_half_comes_back(&world, OPEN_BY_1, call, reply);
}

#[test]
#[ignore = "needs root; run by make test"]
fn a_repeated_syn_finds_the_way_back_that_was_lost() {
    for (backend, open, answer) in [
        (
            52,
            "up: tcp 10.20.20.50:4000 > 10.20.20.100:30000 S => node 1 vni 1: tcp 10.20.20.50:4000 > 172.31.0.8:80 S ttl=63",
            "net 1 2: tcp 172.31.0.8:80 > 10.20.20.50:4000 SA => out up: tcp 10.20.20.100:30000 > 10.20.20.50:4000 SA ttl=63",
        ),
        (
            51,
            "up: tcp 10.20.20.50:4000 > 10.20.20.100:30000 S => peer bg: tcp 10.20.20.50:4000 > 172.31.0.4:80 S ttl=63",
            "bg: tcp 172.31.0.4:80 > 10.20.20.50:4000 SA => neigh up: tcp 10.20.20.100:30000 > 10.20.20.50:4000 SA ttl=63",
        ),
        (
            51,
            "net 1 1: tcp 10.20.20.50:4000 > 172.31.0.4:80 S => peer bg: tcp 10.20.20.50:4000 > 172.31.0.4:80 S",
            "bg: tcp 172.31.0.4:80 > 10.20.20.50:4000 SA => node 1 vni 2: tcp 172.31.0.4:80 > 10.20.20.50:4000 SA",
        ),
    ] {
        let world = World::new();
        world.mesh_to(&[backend]);
        world.check(open);
        let back = [CT_ENTRY_REV, CT_BACK_REV];
        let lost = *world.flows().keys().find(|key| back.contains(&key.dir)).unwrap();
        assert!(world.drop_half(&lost));
        world.check(open);
        world.check(answer);
    }
}

#[test]
#[ignore = "needs root; run by make test"]
fn a_port_that_was_just_closed_is_not_given_to_the_next_entry_node() {
    let world = World::new();
    world.check(OPEN_BY_1);
    world.check(CLOSE_BY_1);
    // The task still waits for the last ACK: it would refuse a SYN from the same port.
    let seen = world.step("net 2 1: tcp 10.20.20.50:4000 > 172.31.0.4:80 S");
    let port = port_of(&seen, 0);
    assert_ne!(port, 4000, "{seen}");
    world.check("net 1 1: tcp 10.20.20.50:4000 > 172.31.0.4:80 A => peer bg: tcp 10.20.20.50:4000 > 172.31.0.4:80 A");
    let answer = format!("bg: tcp 172.31.0.4:80 > 10.20.20.50:{port} SA");
    assert_eq!(world.step(&answer), "node 2 vni 2: tcp 172.31.0.4:80 > 10.20.20.50:4000 SA");
}

/// As seen: the task had the port in TIME_WAIT and refused the first SYN. The client repeats it after
/// 10 ms; meanwhile it has used the port for another entry node.
#[test]
#[ignore = "needs root; run by make test"]
fn a_refused_syn_that_is_repeated_does_not_end_up_in_another_connection() {
    let world = World::new();
    world.check(
        "
        net 1 1: tcp 10.20.20.50:4000 > 172.31.0.4:80 S => peer bg: tcp 10.20.20.50:4000 > 172.31.0.4:80 S
        bg: tcp 172.31.0.4:80 > 10.20.20.50:4000 A => node 1 vni 2: tcp 172.31.0.4:80 > 10.20.20.50:4000 A
        net 1 1: tcp 10.20.20.50:4000 > 172.31.0.4:80 R => peer bg: tcp 10.20.20.50:4000 > 172.31.0.4:80 R
        ",
    );
    let second = port_of(&world.step("net 2 1: tcp 10.20.20.50:4000 > 172.31.0.4:80 S"), 0);
    let first = port_of(&world.step("net 1 1: tcp 10.20.20.50:4000 > 172.31.0.4:80 S"), 0);
    assert_ne!(first, second);
    for (port, node) in [(first, 1), (second, 2)] {
        let answer = format!("bg: tcp 172.31.0.4:80 > 10.20.20.50:{port} SA");
        let back = format!("node {node} vni 2: tcp 172.31.0.4:80 > 10.20.20.50:4000 SA");
        assert_eq!(world.step(&answer), back);
    }
}

#[test]
#[ignore = "needs root; run by make test"]
fn a_port_of_our_choice_stays_taken_while_the_task_remembers_it() {
    let world = World::new();
    world.check(OPEN_BY_1);
    let call = "net 2 1: tcp 10.20.20.50:4000 > 172.31.0.4:80";
    let port = port_of(&world.step(&format!("{call} S")), 0);
    assert_ne!(port, 4000);
    world.step(&format!("bg: tcp 172.31.0.4:80 > 10.20.20.50:{port} FA"));
    world.step(&format!("{call} FA"));
    assert_ne!(port_of(&world.step(&format!("{call} S")), 0), 4000);
    let other = world.step(&format!("net 1 1: tcp 10.20.20.50:{port} > 172.31.0.4:80 S"));
    assert_ne!(port_of(&other, 0), port, "{other}");
}

#[test]
#[ignore = "needs root; run by make test"]
fn a_late_packet_of_an_old_flow_does_not_close_the_next_one() {
    let world = World::new();
    world.check(OPEN_BY_1);
    world.check(CLOSE_BY_1);
    age(&world, |_| 1);
    world.check(SYN_BY_2);
    world.check("net 1 1: tcp 10.20.20.50:4000 > 172.31.0.4:80 FA => peer bg: tcp 10.20.20.50:4000 > 172.31.0.4:80 FA");
    let back: Vec<_> = world.flows().into_iter().filter(|(k, _)| k.dir == CT_BACK_REV).collect();
    assert_eq!((back.len(), back[0].1.node), (1, 2), "{back:#?}");
    assert_eq!(back[0].1.flags & (CT_CLIENT_FIN | CT_SERVER_FIN | CT_RST), 0);
}

#[test]
#[ignore = "needs root; run by make test"]
fn a_new_flow_through_one_node_leaves_that_of_another_alone() {
    // This node was the entry, then node 1 is, then this one again while the flow by node 1 lives.
    let world = World::new();
    world.mesh_to(&[51]);
    world.check(
        "
        up: tcp 10.20.20.50:4000 > 10.20.20.100:30000 S => peer bg: tcp 10.20.20.50:4000 > 172.31.0.4:80 S ttl=63
        up: tcp 10.20.20.50:4000 > 10.20.20.100:30000 R => peer bg: tcp 10.20.20.50:4000 > 172.31.0.4:80 R ttl=63
        ",
    );
    age(&world, |_| 1);
    world.check(OPEN_BY_1);
    let again = world.step("up: tcp 10.20.20.50:4000 > 10.20.20.100:30000 S");
    let port = port_of(&again, 0);
    assert_ne!(port, 4000, "{again}");
    world.check("bg: tcp 172.31.0.4:80 > 10.20.20.50:4000 A => node 1 vni 2: tcp 172.31.0.4:80 > 10.20.20.50:4000 A");
    let answer = format!("bg: tcp 172.31.0.4:80 > 10.20.20.50:{port} SA");
    assert_eq!(
        world.step(&answer),
        "neigh up: tcp 10.20.20.100:30000 > 10.20.20.50:4000 SA ttl=63"
    );
}

#[test]
#[ignore = "needs root; run by make test"]
fn a_syn_does_not_follow_a_flow_whose_way_back_belongs_to_another() {
    let world = World::new();
    world.check(OPEN_BY_1);
    // The end of the flow took another way, and was not seen here.
    let back = *world.flows().keys().find(|key| key.dir == CT_BACK_REV).unwrap();
    assert!(world.drop_half(&back));
    world.check(SYN_BY_2);
    let seen = world.step("net 1 1: tcp 10.20.20.50:4000 > 172.31.0.4:80 S");
    let port = port_of(&seen, 0);
    assert_ne!(port, 4000, "{seen}");
    let answer = format!("bg: tcp 172.31.0.4:80 > 10.20.20.50:{port} SA");
    assert_eq!(world.step(&answer), "node 1 vni 2: tcp 172.31.0.4:80 > 10.20.20.50:4000 SA");
    world.check("bg: tcp 172.31.0.4:80 > 10.20.20.50:4000 SA => node 2 vni 2: tcp 172.31.0.4:80 > 10.20.20.50:4000 SA");
}

#[test]
#[ignore = "needs root; run by make test"]
fn a_syn_inherits_nothing_of_the_flow_before() {
    let world = World::new();
    world.check(OPEN_BY_1);
    world.check("bg: tcp 172.31.0.4:80 > 10.20.20.50:4000 FA => node 1 vni 2: tcp 172.31.0.4:80 > 10.20.20.50:4000 FA");
    world.check("net 1 1: tcp 10.20.20.50:4000 > 172.31.0.4:80 S => peer bg: tcp 10.20.20.50:4000 > 172.31.0.4:80 S");
    assert!(world.flows().values().all(|v| v.flags == CT_UNCONFIRMED), "{:#?}", world.flows());
}

#[test]
#[ignore = "needs root; run by make test"]
fn a_flow_that_moves_back_is_answered_by_the_first_entry_node_again() {
    let world = World::new();
    world.check(OPEN_BY_1);
    let by = |node| {
        age(&world, |expires| expires - 1);
        world.check(&format!(
            "
            net {node} 1: tcp 10.20.20.50:4000 > 172.31.0.4:80 A => peer bg: tcp 10.20.20.50:4000 > 172.31.0.4:80 A
            bg: tcp 172.31.0.4:80 > 10.20.20.50:4000 A => node {node} vni 2: tcp 172.31.0.4:80 > 10.20.20.50:4000 A
            "
        ));
    };
    [2, 1, 2, 1].into_iter().for_each(by);
}

#[test]
#[ignore = "needs root; run by make test"]
fn connections_that_idle_survive_floods_and_whoever_connects_often() {
    const IDLE: u16 = 1_000;
    let world = World::with_flows(4_096);
    world.mesh_to(&[51]);
    let own = |port: u16| (format!("10.20.20.50:{}", 10_000 + port), "10.20.20.100:30000");
    for (client, entry) in (0..IDLE).map(own) {
        world.step(&format!("up: tcp {client} > {entry} S"));
        world.step(&format!("bg: tcp 172.31.0.4:80 > {client} SA"));
        world.step(&format!("up: tcp {client} > {entry} A"));
    }
    let capacity = world.maps.capacity::<Ct>();
    for number in 0..capacity * 10 {
        let [_, b, c, d] = number.wrapping_mul(0x9e37_79b1).to_be_bytes();
        let client = format!("11.{b}.{c}.{d}:{}", 1_024 + number % 60_000);
        let sent = world.step(&format!("up: tcp {client} > 10.20.20.100:30000 S"));
        assert!(sent.starts_with("peer bg"), "{sent}");
        world.step(&format!("bg: tcp 172.31.0.4:80 > {client} SA"));
        // No server answers this, so no reset shows that nobody is there.
        world.step(&format!("up: tcp {client} > 10.20.20.100:30000 F"));
    }
    for number in 0..capacity * 2 {
        let client = format!("10.20.21.{}:{}", number % 200, 1_024 + number);
        world.step(&format!("up: tcp {client} > 10.20.20.100:30000 S"));
        world.step(&format!("bg: tcp 172.31.0.4:80 > {client} SA"));
        world.step(&format!("up: tcp {client} > 10.20.20.100:30000 A"));
        world.step(&format!("bg: tcp 172.31.0.4:80 > {client} FA"));
        world.step(&format!("up: tcp {client} > 10.20.20.100:30000 FA"));
    }
    // The database speaks first: nothing but the flow knows where to.
    for (client, entry) in (0..IDLE).map(own) {
        let sent = world.step(&format!("bg: tcp 172.31.0.4:80 > {client} A"));
        assert_eq!(sent, format!("neigh up: tcp {entry} > {client} A ttl=63"));
    }
}

#[test]
#[ignore = "needs root; run by make test"]
fn a_server_that_speaks_first_after_an_eviction_waits_for_its_client() {
    let (call, there) = ("tcp 10.20.20.50:4000 > 172.31.0.4:80", "bg: tcp 172.31.0.4:80");
    let by_this_node = "up: tcp 10.20.20.50:4000 > 10.20.20.100:30000";
    let answer = "neigh up: tcp 10.20.20.100:30000 > 10.20.20.50:4000 A ttl=63";
    let away = "node 1 vni 2: tcp 172.31.0.4:80 > 10.20.20.50:4000 A";
    for (client, ttl, answer) in
        [(by_this_node, " ttl=63", answer), (&format!("net 1 1: {call}"), "", away)]
    {
        let world = World::new();
        world.mesh_to(&[51]);
        let sends = |flags: &str| format!("{client} {flags} => peer bg: {call} {flags}{ttl}");
        world.check(&sends("S"));
        world.step(&format!("{there} > 10.20.20.50:4000 SA"));
        world.check(&sends("A"));
        for key in world.flows().keys() {
            assert!(world.drop_half(key));
        }
        for flags in ["A", "A", "FA"] {
            world.check(&format!("{there} > 10.20.20.50:4000 {flags} => drop CT_INVALID"));
        }
        world.check(&sends("A"));
        world.check(&format!("{there} > 10.20.20.50:4000 A => {answer}"));
    }
}

#[test]
#[ignore = "needs root; run by make test"]
fn a_connection_of_the_hosts_stack_may_have_the_ports_of_a_closed_one() {
    let connection = "
        tg: tcp 172.31.0.3:80 > 10.20.20.100:4000 SA => pass
        tg: tcp 172.31.0.3:80 > 10.20.20.100:4000 A => pass
    ";
    for seconds in [1, CT_TCP_CLOSING + 1] {
        let world = World::new();
        world.check(connection);
        world.check("tg: tcp 172.31.0.3:80 > 10.20.20.100:4000 FA => pass");
        age(&world, |expires| expires - seconds);
        world.check(connection);
        // The new connection may be idle for longer than a closed one is remembered.
        age(&world, |expires| expires - CT_TCP_CLOSING - 1);
        world.check("tg: tcp 172.31.0.3:80 > 10.20.20.100:4000 A => pass");
    }
}

#[test]
#[ignore = "needs root; run by make test"]
fn a_connection_of_the_hosts_stack_may_have_the_ports_of_a_closed_flow_of_the_mesh() {
    for opening in ["SA", "S"] {
        let world = World::new();
        world.check(OPEN_BY_1);
        world.check(CLOSE_BY_1);
        for flags in [opening, "A"] {
            world.check(&format!("bg: tcp 172.31.0.4:80 > 10.20.20.50:4000 {flags} => pass"));
        }
        world.check(OPEN_BY_1);
    }
}

#[test]
#[ignore = "needs root; run by make test"]
fn a_task_calls_a_backend_from_the_port_of_a_closed_connection_to_its_vip() {
    let world = World::new();
    world.vip_to(&[41]);
    world.check(
        "
        t: tcp 10.0.1.3:4000 > 10.0.1.2:80 S => peer b: tcp 10.0.1.3:4000 > 10.0.1.4:80 S
        b: tcp 10.0.1.4:80 > 10.0.1.3:4000 SA => peer t: tcp 10.0.1.2:80 > 10.0.1.3:4000 SA
        b: tcp 10.0.1.4:80 > 10.0.1.3:4000 FA => peer t: tcp 10.0.1.2:80 > 10.0.1.3:4000 FA
        t: tcp 10.0.1.3:4000 > 10.0.1.2:80 FA => peer b: tcp 10.0.1.3:4000 > 10.0.1.4:80 FA
        b: tcp 10.0.1.4:80 > 10.0.1.3:4000 A => peer t: tcp 10.0.1.2:80 > 10.0.1.3:4000 A
        t: tcp 10.0.1.3:4000 > 10.0.1.4:80 S => peer b: tcp 10.0.1.3:4000 > 10.0.1.4:80 S
        b: tcp 10.0.1.4:80 > 10.0.1.3:4000 SA => peer t: tcp 10.0.1.4:80 > 10.0.1.3:4000 SA
        b: tcp 10.0.1.4:80 > 10.0.1.3:4000 A => peer t: tcp 10.0.1.4:80 > 10.0.1.3:4000 A
        ",
    );
}

#[test]
#[ignore = "needs root; run by make test"]
fn connections_of_the_hosts_stack_may_have_a_published_port() {
    let world = World::new();
    world.check(
        "
        # FTP sends data from a port that it serves
        tg: tcp 172.31.0.3:80 > 8.8.8.8:4000 S => pass
        tg: tcp 172.31.0.3:80 > 8.8.8.8:4000 A => pass
        tg: tcp 172.31.0.3:80 > 8.8.8.8:4000 FA => pass
        tg: tcp 172.31.0.3:80 > 8.8.8.8:4000 A => pass
        tg: tcp 172.31.0.3:80 > 8.8.8.8:4001 A => drop CT_INVALID
        # a process of the host calls the task's gateway address
        tg: tcp 172.31.0.3:80 > 10.20.20.100:4000 SA => pass
        tg: tcp 172.31.0.3:80 > 10.20.20.100:4000 A => pass
        tg: tcp 172.31.0.3:80 > 10.20.20.100:4001 RA => pass
        # no segment, or nobody serves the port
        tg: tcp 172.31.0.3:81 > 8.8.8.8:4000 A => pass
        tg: udp 172.31.0.3:80 > 8.8.8.8:4000 => pass
        tg: tcp 172.31.0.3:80 > 8.8.8.8:4002 frag=last => pass
        tg: unreach 172.31.0.3 > 8.8.8.8 about (tcp 8.8.8.8:4000 > 172.31.0.3:80 A) => pass
        ",
    );
    assert!(world.maps.entries::<Ct>().unwrap().len() == 2, "{:#?}", world.flows());
    // The client of a flow that was evicted comes back, whatever its server has sent meanwhile.
    world.check(
        "
        bg: tcp 172.31.0.4:80 > 10.20.20.50:4000 SA => pass
        net 1 1: tcp 10.20.20.50:4000 > 172.31.0.4:80 A => peer bg: tcp 10.20.20.50:4000 > 172.31.0.4:80 A
        bg: tcp 172.31.0.4:80 > 10.20.20.50:4000 A => node 1 vni 2: tcp 172.31.0.4:80 > 10.20.20.50:4000 A
        ",
    );
}

#[test]
#[ignore = "needs root; run by make test"]
fn datagrams_keep_their_backend_for_two_minutes() {
    let world = World::new();
    let call = "up: udp 10.20.20.50:4000 > 10.20.20.100:30000";
    let first = "peer bg: udp 10.20.20.50:4000 > 172.31.0.4:80 ttl=63";
    world.mesh_to(&[51]);
    world.check(&format!("{call} => {first}"));
    world.mesh_to(&[52]);
    age(&world, |expires| expires - 119);
    world.check(&format!("{call} => {first}"));
    age(&world, |expires| expires - 122);
    let second = "node 1 vni 1: udp 10.20.20.50:4000 > 172.31.0.8:80 ttl=63";
    world.check(&format!("{call} => {second}"));
}

/// All ports of a client are taken, as by 500 questions a second to a DNS server.
#[test]
#[ignore = "needs root; run by make test"]
fn single_requests_give_their_ports_away_when_there_is_no_other() {
    let world = World::with_flows(262_144);
    world.mesh_to(&[51]);
    let now = swarmnet_ebpf::conntrack::now_s();
    let fill = |asked_before: u32| {
        let expires = now + CT_OTHER - asked_before;
        let value = CtValue { expires, new_server_port: Be16::new(1), ..CtValue::default() };
        let keys = (0..=u16::MAX).map(|port| CtKey {
            src: ip("172.31.0.4"),
            sport: Be16::new(80),
            dst: ip("10.20.20.50"),
            dport: Be16::new(port),
            proto: 17,
            dir: CT_BACK_REV,
            ..CtKey::default()
        });
        keys.map(|key| (key, value)).collect::<Vec<_>>()
    };
    let call = "up: udp 10.20.20.50:4000 > 10.20.20.100:30000";
    world.maps.set_many::<CtNew>(fill(5)).unwrap();
    assert_eq!(world.step(call), "drop CT_COLLISION");
    world.maps.set_many::<CtNew>(fill(CT_REQUEST + 5)).unwrap();
    assert!(world.step(call).starts_with("peer bg: udp 10.20.20.50:"));
    // A session that went on keeps them.
    world.maps.set_many::<Ct>(fill(CT_REQUEST + 5)).unwrap();
    let other = "up: udp 10.20.20.50:4001 > 10.20.20.100:30000";
    assert_eq!(world.step(other), "drop CT_COLLISION");
}

/// Ways of the client to task `bg`: its packet without flags, and the start of the reply.
const BY_1: [&str; 2] = ["net 1 1: tcp 10.20.20.50:4000 > 172.31.0.4:80", "node 1 "];
const BY_2: [&str; 2] = ["net 2 1: tcp 10.20.20.50:4000 > 172.31.0.4:80", "node 2 "];
const DIRECT: [&str; 2] = ["up: tcp 10.20.20.50:4000 > 10.20.20.100:30000", "neigh up"];

/// Sends a segment and its reply, which must take the same way; returns the client as the task sees it.
#[track_caller]
fn exchange(world: &World, [call, back]: [&str; 2], flags: [&str; 2]) -> String {
    let seen = world.step(&format!("{call} {}", flags[0]));
    let client = seen.split_whitespace().nth(3).unwrap();
    let reply = world.step(&format!("bg: tcp 172.31.0.4:80 > {client} {}", flags[1]));
    assert!(reply.starts_with(back) && reply.contains("> 10.20.20.50:4000"), "{call}: {reply}");
    client.to_owned()
}

fn connect(world: &World, way: [&str; 2]) -> String {
    exchange(world, way, ["S", "SA"]);
    exchange(world, way, ["A", "A"])
}

#[test]
#[ignore = "needs root; run by make test"]
fn a_connection_moves_to_an_entry_node_where_its_port_was_used_before() {
    // Within a minute, the second connection gets a substitute port.
    for (seconds, end) in [(70, "FA"), (5, "FA"), (5, "RA")] {
        for (from, to) in [(BY_1, BY_2), (BY_1, DIRECT), (DIRECT, BY_1)] {
            let world = World::new();
            world.mesh_to(&[51]);
            let first = connect(&world, to);
            exchange(&world, to, [end, end]);
            age(&world, |expires| expires.saturating_sub(seconds));
            let second = connect(&world, from);
            assert_eq!(first == second, seconds > 65);
            assert_eq!(exchange(&world, to, ["A", "A"]), second);
        }
    }
}

#[test]
#[ignore = "needs root; run by make test"]
fn a_client_keeps_its_stand_in_through_all_entry_nodes() {
    let world = World::new();
    world.mesh_target("172.31.0.4", BG, 6, &[Net { addr: ip("10.20.20.0"), mask: Be32::mask(24) }]);
    world.mesh_to(&[51]);
    let client = connect(&world, BY_1);
    assert!(client.starts_with("169.254.87.2:"), "{client}");
    for way in [DIRECT, BY_2] {
        assert_eq!(exchange(&world, way, ["A", "A"]), client);
    }
}

#[test]
#[ignore = "needs root; run by make test"]
fn the_last_segments_of_a_closed_connection_leave_another_with_its_port_alone() {
    let world = World::new();
    world.mesh_to(&[51]);
    let [closed, open] = [BY_1, BY_2].map(|way| connect(&world, way));
    exchange(&world, BY_1, ["FA", "FA"]);
    assert_eq!(exchange(&world, BY_1, ["A", "A"]), closed);
    for late in ["FA", "RA"] {
        age(&world, |expires| expires - 5);
        assert_eq!(exchange(&world, BY_1, [late, "A"]), closed);
    }
    assert!(world.step(&format!("bg: tcp 172.31.0.4:80 > {open} A")).starts_with("node 2 "));
}
