//! Datagrams whose fragments arrive in any order: at the entry node, and at that of the task.

use std::net::{Ipv4Addr, UdpSocket};
use std::os::fd::AsRawFd as _;
use std::time::Duration;

use nix::sys::socket::{
    AddressFamily, MsgFlags, SockFlag, SockProtocol, SockType, SockaddrIn, sendto, socket,
};
use swarmnet_ebpf::abi::*;

use crate::lab::{Lab, inside};

const CLIENT: [u8; 4] = [10, 20, 20, 50];
const PORT: u16 = 5000;
const PIECE: usize = 1480;
const LEN: usize = 4000;
const ORDERS: [[usize; 3]; 6] = [[0, 1, 2], [2, 1, 0], [1, 2, 0], [1, 0, 2], [2, 0, 1], [0, 2, 1]];

fn sum(header: &[u8]) -> u16 {
    let words = header.chunks(2).map(|word| u32::from(u16::from_be_bytes([word[0], word[1]])));
    let sum: u32 = words.sum();
    !u16::try_from((sum & 0xffff) + (sum >> 16)).unwrap()
}

/// The three fragments of a datagram from the client, without a sum.
fn fragments(id: u16, to: [u8; 4], port: u16) -> Vec<Vec<u8>> {
    let len = u16::try_from(LEN + 8).unwrap().to_be_bytes();
    let head = [&PORT.to_be_bytes()[..], &port.to_be_bytes(), &len, &[0, 0]].concat();
    let datagram =
        [head, (0..LEN).map(|at| b'a' + u8::try_from(at % 23).unwrap()).collect()].concat();
    let pieces = datagram.chunks(PIECE).enumerate().map(|(number, piece)| {
        let more = if (number + 1) * PIECE < datagram.len() { 0x2000 } else { 0 };
        let place = u16::try_from(number * PIECE / 8).unwrap() | more;
        let total = u16::try_from(20 + piece.len()).unwrap().to_be_bytes();
        let (id, place) = (id.to_be_bytes(), place.to_be_bytes());
        let ip = [&[0x45, 0][..], &total, &id, &place, &[64, 17, 0, 0], &CLIENT, &to];
        let mut ip = ip.concat();
        let sum = sum(&ip).to_be_bytes();
        ip[10..12].copy_from_slice(&sum);
        [&ip[..], piece].concat()
    });
    pieces.collect()
}

#[test]
#[ignore = "needs root; run by make test"]
fn a_datagram_arrives_whatever_the_order_of_its_fragments() {
    let lab = Lab::new_serving("fo", &["t1", "t3"]);
    let (hearing, raw) = inside(&lab.ns("c"), || {
        let (family, none) = (AddressFamily::Inet, SockFlag::empty());
        let raw = socket(family, SockType::Raw, none, SockProtocol::Raw).unwrap();
        (UdpSocket::bind((Ipv4Addr::from(CLIENT), PORT)).unwrap(), raw)
    });
    hearing.set_read_timeout(Some(Duration::from_secs(5))).unwrap();
    let entry = SockaddrIn::new(10, 20, 20, 100, 0);
    for backend in [1_u16, 3] {
        lab.serve_by(&[backend.into()]);
        for (number, order) in (backend * 100..).zip(ORDERS) {
            let pieces = fragments(number, [10, 20, 20, 100], 30000);
            for piece in order {
                sendto(raw.as_raw_fd(), &pieces[piece], &entry, MsgFlags::empty()).unwrap();
            }
            let mut answer = [0; 8_192];
            let len = hearing
                .recv(&mut answer)
                .unwrap_or_else(|e| panic!("t{backend}, {order:?}: {e}: {}", lab.hosts[0].drops()));
            assert_eq!(len, LEN, "t{backend}, {order:?}");
            assert!(answer.starts_with(b"10.20.20.50 "), "t{backend}, {order:?}");
        }
    }
}

#[test]
#[ignore = "needs root; run by make test"]
fn a_fragment_may_overtake_the_first_one_between_the_nodes() {
    let lab = Lab::new("fn", swarmnet_ebpf::program::AttachMode::Auto);
    let task = inside(&lab.ns("t1"), || UdpSocket::bind("0.0.0.0:80").unwrap());
    task.set_read_timeout(Some(Duration::from_secs(5))).unwrap();
    for (id, order) in (1..).zip(ORDERS) {
        inside(&lab.ns("h2"), move || {
            let tunnel = UdpSocket::bind("10.20.20.110:0").unwrap();
            let pieces = fragments(id, [172, 31, 0, 3], 80);
            let vni = VNI_MESH_FWD.to_be_bytes();
            let head = [&[8, 0, 0, 0][..], &vni[1..], &[0], &VMAC, &VMAC, &[8, 0]].concat();
            for piece in order {
                let frame = [&head[..], &pieces[piece]].concat();
                tunnel.send_to(&frame, "10.20.20.100:4789").unwrap();
            }
        });
        let mut got = [0; 8_192];
        let (len, from) = task
            .recv_from(&mut got)
            .unwrap_or_else(|e| panic!("{order:?}: {e}: {}", lab.hosts[0].drops()));
        assert_eq!((len, from.to_string().as_str()), (LEN, "10.20.20.50:5000"), "{order:?}");
        assert!(
            got[..LEN]
                .iter()
                .enumerate()
                .all(|(at, byte)| *byte == b'a' + u8::try_from(at % 23).unwrap())
        );
    }
}
