//! Failures that leave a node half alive: one broken path, a switch port in the wrong VLAN, another MAC.

use std::fs::File;
use std::io::Read as _;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use nix::net::if_::if_nametoindex;
use nix::sched::{CloneFlags, setns};
use swarmnet_ebpf::abi::{CT_ENTRY_FWD, CtKey, CtValue, ETH_PROBE, PROBE_FLOWS};
use swarmnet_ebpf::map::{Ct, Maps};
use swarmnet_ebpf::{conntrack, packet_socket, pin::Pins};
use swarmnet_tests::harness::clients::Client;
use swarmnet_tests::harness::floating::{holder, holders};

use super::{
    ADDRESS, PORT, answer, await_answer, await_status, create, move_to, others, wait_until_healthy,
};
use crate::lab::{HOSTS, Lab, address, wait_for, within};

pub(crate) fn one_broken_path_leaves_one_holder(lab: &Lab) {
    create(lab, ADDRESS, "--mode global");
    one_broken_path(lab, ADDRESS);
}

/// The holder of the address of `web` loses its path to the only task, in one direction and in both.
pub(super) fn one_broken_path(lab: &Lab, floating: &str) {
    let port = format!("{floating}:8080");
    lab.converge("service update --constraint-add node.hostname==node02 web");
    for way in [&["--one-way"][..], &[]] {
        move_to(lab, "node01", &[floating]);
        await_status(lab, "master, node02");
        lab.lab_ok(&[&["cut", "node02", "node01"], way].concat());
        wait_for("the node that reaches all", || holders(lab, &HOSTS, floating) == ["master"]);
        await_answer(lab, &port, "node02");
        let load = Client::outside(lab, &port).load();
        assert!(!within(Duration::from_secs(4), || holders(lab, &HOSTS, floating) != ["master"]));
        load.assert_no_failure("one broken path");
        lab.lab_ok(&["heal"]);
    }
}

/// Clients come by a second interface, while the nodes' own traffic goes on.
pub(crate) fn leaves_a_switch_port_that_passes_nothing(lab: &Lab) {
    const PUBLIC: &str = "192.168.7.200";
    let (sh, port) =
        (|host, line: &str| lab.ok(host, &["sh", "-ec", line]), format!("{PUBLIC}:8080"));
    sh("client", "ip link add public up type bridge; ip addr add 192.168.7.50/24 dev public");
    for host in HOSTS {
        let pid = lab.daemon_pid(host);
        sh(
            "client",
            &format!(
                "ip link add name to-{host} master public up type veth peer name eth1 netns {pid}"
            ),
        );
        sh(
            host,
            &format!(
                "ip addr add {}/24 dev eth1; ip link set eth1 up",
                address(host).replace("10.20.20", "192.168.7")
            ),
        );
    }
    create(lab, PUBLIC, "--mode global");
    move_to(lab, "node01", &[PUBLIC]);
    wait_for("an answer", || answer(lab, "client", &port).is_some());
    // The client keeps the old MAC until an announcement comes, and the next regular one is far away.
    sh("client", "sysctl net.ipv4.neigh.public.delay_first_probe_time=100");
    for mac in 1..=3 {
        sh("node01", &format!("ip link set eth1 address 02:00:00:00:07:0{mac}"));
        assert!(
            within(Duration::from_secs(3), || answer(lab, "client", &port).is_some()),
            "MAC {mac}"
        );
    }

    sh("client", "ip link set to-node01 nomaster");
    let next = holder(lab, &others("node01"), PUBLIC);
    wait_for("an answer", || answer(lab, "client", &port).is_some());
    let last = others("node01").into_iter().find(|it| *it != next).unwrap();
    sh("client", &format!("ip link set to-{last} down"));
    await_status(lab, &format!("no standby is ready to take over the floating address {PUBLIC}"));
    await_status(lab, &format!("the floating address {PUBLIC} does not respond to any other node"));
    sh("client", &format!("ip link set to-{last} up; ip link set to-node01 master public"));
    wait_until_healthy(lab);

    lab.set_options("node02", "allowed-clients = \"192.168.7.0/24\"");
    await_status(lab, "the option allowed-clients differs");
}

/// Writes flows into the table of node01, and returns its maps.
fn insert_flows(lab: &Lab, count: u32) -> Maps {
    let bpffs = PathBuf::from(format!("/proc/{}/root/sys/fs/bpf", lab.daemon_pid("node01")));
    let flow = CtValue { expires: conntrack::now_s() + 600, ..CtValue::default() };
    let key = |number| CtKey { vni: number, proto: 17, dir: CT_ENTRY_FWD, ..CtKey::default() };
    let maps = Maps::open_pinned(&Pins::new(&bpffs)).unwrap();
    maps.set_many::<Ct>((1..=count).map(|number| (key(number), flow))).unwrap();
    maps
}

/// Measures the time from a connection's first answer to its copy at a standby.
pub(crate) fn copies_a_connection_beside_many_flows(lab: &Lab) {
    const OTHER_FLOWS: u32 = 100_000;
    // Only the programs report their inserts. A table that this case has filled grows when the daemon starts.
    insert_flows(lab, OTHER_FLOWS / 2);
    lab.lab_ok(&["stop", "node01", "daemon"]);
    lab.lab_ok(&["start", "node01", "daemon"]);
    create(lab, ADDRESS, "--mode global");
    move_to(lab, "node01", &[ADDRESS]);
    let maps = insert_flows(lab, OTHER_FLOWS);

    let standby = File::open(format!("/run/netns/{}-node02", lab.name())).unwrap();
    let open = move || {
        setns(standby, CloneFlags::CLONE_NEWNET).unwrap();
        File::from(packet_socket::open(if_nametoindex("swn-vx").unwrap(), ETH_PROBE).unwrap())
    };
    let (mut socket, client) =
        (std::thread::spawn(open).join().unwrap(), Client::outside(lab, PORT));
    let (mut connections, mut delays, mut frame) = (Vec::new(), Vec::new(), [0; 1500]);
    for _ in 0..50 {
        connections.extend(client.connect(1));
        let (began, port) =
            (Instant::now(), connections.last().unwrap().local_port().to_be_bytes());
        // After the headers, each record of 48 bytes has the client's port at 22.
        while !socket.read(&mut frame).is_ok_and(|length| {
            frame[14] == PROBE_FLOWS && frame[38..length].chunks(48).any(|it| it[22..24] == port)
        }) {
            assert!(began.elapsed() < Duration::from_secs(15), "no copy");
            std::thread::sleep(Duration::from_millis(1));
        }
        delays.push(began.elapsed());
    }
    delays.sort();
    println!("  delay of a copy: median {:?}, worst {:?}", delays[25], delays[49]);
    assert!(delays[49] < Duration::from_millis(50));
    assert!(maps.entries::<Ct>().unwrap().len() > OTHER_FLOWS as usize);
}
