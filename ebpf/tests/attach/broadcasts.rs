//! Broadcasts and multicasts of a task, as sockets of the other tasks receive them.

use std::net::{Ipv4Addr, UdpSocket};
use std::sync::mpsc;
use std::time::Duration;

use swarmnet_ebpf::abi::Iface;
use swarmnet_ebpf::map::Ifaces;

use crate::lab::{Lab, OTHER, OVERLAY, TASKS, inside, must, task_on};
use crate::traffic::DEADLINE;

const GROUP: Ipv4Addr = Ipv4Addr::new(239, 1, 1, 1);
const PORT: u16 = 5_000;

/// Links the attachments of the network on the first host, as the agent does.
fn link_network(lab: &Lab) {
    let maps = lab.hosts[0].maps();
    let members = maps.entries::<Ifaces>().unwrap().into_iter();
    let members: Vec<_> = members.filter(|(_, iface)| iface.vni == OVERLAY).collect();
    for ((index, iface), (next, _)) in members.iter().zip(members.iter().cycle().skip(1)) {
        maps.set::<Ifaces>(index, &Iface { next: *next, ..*iface }).unwrap();
    }
}

/// Receives datagrams inside a task; they arrive as text on the returned channel.
fn listen(lab: &Lab, task: &str, addr: Ipv4Addr) -> mpsc::Receiver<String> {
    let (heard, texts) = mpsc::channel();
    let socket = inside(&lab.ns(task), move || {
        let socket = UdpSocket::bind((Ipv4Addr::UNSPECIFIED, PORT)).unwrap();
        socket.join_multicast_v4(&GROUP, &addr).unwrap();
        socket.set_read_timeout(Some(DEADLINE)).unwrap();
        socket
    });
    std::thread::spawn(move || {
        let mut buffer = [0; 64];
        while let Ok((length, from)) = socket.recv_from(&mut buffer) {
            let text = String::from_utf8_lossy(&buffer[..length]);
            if heard.send(format!("{} {text}", from.ip())).is_err() {
                break;
            }
        }
    });
    texts
}

#[test]
#[ignore = "needs root; run by make test"]
fn reach_each_other_task_of_the_network_on_this_node_once() {
    let mut lab = Lab::new("bc", swarmnet_ebpf::program::AttachMode::Auto);
    lab.add_task(&task_on(OVERLAY, 0, "t5", 7, 7, 5));
    lab.add_task(&task_on(OTHER, 0, "t6", 8, 8, 7));
    link_network(&lab);
    let listeners = [("t2", 4), ("t5", 7), ("t6", 8), ("t3", 5)]
        .map(|(task, last)| listen(&lab, task, Ipv4Addr::new(10, 0, 1, last)));
    // Without a route of their own, multicasts take the default route out of the server.
    must(&format!("ip -n {} route add 224.0.0.0/4 dev eth0", lab.ns("t1")));
    let sent = [(Ipv4Addr::new(10, 0, 1, 255), "broadcast"), (GROUP, "multicast")];
    inside(&lab.ns("t1"), move || {
        let socket = UdpSocket::bind((TASKS[0].overlay, 0)).unwrap();
        socket.set_broadcast(true).unwrap();
        for (to, text) in sent {
            socket.send_to(text.as_bytes(), (to, PORT)).unwrap();
        }
    });
    for (listener, task) in listeners[..2].iter().zip(["t2", "t5"]) {
        for (_, text) in sent {
            let heard = listener.recv_timeout(DEADLINE);
            let drops = lab.hosts[0].drops();
            assert_eq!(heard, Ok(format!("10.0.1.3 {text}")), "{task}: {drops}");
        }
    }
    let silence = Duration::from_millis(200);
    let extra: Vec<_> = listeners.iter().flat_map(|l| l.recv_timeout(silence)).collect();
    assert!(extra.is_empty(), "twice, or on another network or node: {extra:?}");
}
