//! Pure: a packet as a line, in the manner of tcpdump.

use std::net::{IpAddr, SocketAddr};

use etherparse::{EtherType, LaxNetSlice, LaxSlicedPacket, TcpSlice, TransportSlice};
use swarmnet_model::diagnostics::task_stream::{Packet, SLL_BYTES};

/// Returns time in UTC, task, direction and headers.
pub fn of(task: &str, packet: &Packet, bytes: &[u8]) -> String {
    let (seconds, micros) = (packet.time.as_secs() % 86_400, packet.time.subsec_micros());
    let time =
        format!("{:02}:{:02}:{:02}.{micros:06}", seconds / 3_600, seconds / 60 % 60, seconds % 60);
    let direction = if packet.is_outgoing { "Out" } else { "In " };
    format!("{time} {task} {direction} {}", headers(packet, bytes))
}

fn headers(packet: &Packet, bytes: &[u8]) -> String {
    let Some(([.., high, low], body)) = bytes.split_first_chunk::<SLL_BYTES>() else {
        return "truncated".to_owned();
    };
    let kind = u16::from_be_bytes([*high, *low]);
    let sliced = LaxSlicedPacket::from_ether_type(EtherType(kind), body);
    let (source, destination, payload): (IpAddr, IpAddr, _) = match &sliced.net {
        Some(LaxNetSlice::Ipv4(ip)) => {
            (ip.header().source_addr().into(), ip.header().destination_addr().into(), ip.payload())
        }
        Some(LaxNetSlice::Ipv6(ip)) => {
            (ip.header().source_addr().into(), ip.header().destination_addr().into(), ip.payload())
        }
        Some(LaxNetSlice::Arp(_)) => return format!("ARP, length {}", body.len()),
        None => return format!("ethertype {kind:#06x}, length {}", body.len()),
    };
    let (ports, what, data) = match &sliced.transport {
        Some(TransportSlice::Tcp(it)) => {
            (Some((it.source_port(), it.destination_port())), tcp(it), it.payload())
        }
        Some(TransportSlice::Udp(it)) => {
            (Some((it.source_port(), it.destination_port())), "UDP".to_owned(), it.payload())
        }
        Some(TransportSlice::Icmpv4(it)) => {
            (None, format!("ICMP type {}, code {}", it.type_u8(), it.code_u8()), it.payload())
        }
        Some(TransportSlice::Icmpv6(it)) => {
            (None, format!("ICMPv6 type {}, code {}", it.type_u8(), it.code_u8()), it.payload())
        }
        _ if payload.fragmented => (None, "fragment".to_owned(), payload.payload),
        _ => (None, format!("protocol {}", payload.ip_number.0), payload.payload),
    };
    let end = |address, port| match (packet.names.get(&address), port) {
        (Some(name), Some(port)) => format!("{name}:{port}"),
        (Some(name), None) => name.clone(),
        (None, Some(port)) => SocketAddr::new(address, port).to_string(),
        (None, None) => address.to_string(),
    };
    let (from, to) = ports.unzip();
    format!("{} > {}: {what}, length {}", end(source, from), end(destination, to), data.len())
}

fn tcp(it: &TcpSlice<'_>) -> String {
    let flags =
        [(it.syn(), 'S'), (it.fin(), 'F'), (it.rst(), 'R'), (it.psh(), 'P'), (it.ack(), '.')];
    let flags = String::from_iter(
        flags.into_iter().filter_map(|(is_set, letter)| is_set.then_some(letter)),
    );
    format!(
        "TCP [{flags}], seq {}, ack {}, win {}",
        it.sequence_number(),
        it.acknowledgment_number(),
        it.window_size()
    )
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use etherparse::PacketBuilder;
    use swarmnet_model::TaskId;

    use super::*;

    #[test]
    fn a_line_has_names_and_survives_any_cut() {
        let mut bytes = [&[0; 14][..], &[8, 0]].concat();
        PacketBuilder::ipv4([10, 0, 1, 2], [192, 0, 2, 7], 64)
            .tcp(80, 4000, 1, 9)
            .syn()
            .ack(5)
            .write(&mut bytes, b"hi")
            .unwrap();
        let names = [([10, 0, 1, 2].into(), "web.1".to_owned())].into();
        let packet = Packet {
            task: TaskId::from_text("t"),
            time: Duration::from_millis(90_061_002),
            length: 0,
            is_outgoing: true,
            names,
        };
        assert_eq!(
            of("web.1", &packet, &bytes),
            "01:01:01.002000 web.1 Out web.1:80 > 192.0.2.7:4000: TCP [S.], seq 1, ack 5, win 9, length 2"
        );
        assert!((0..bytes.len()).all(|cut| !headers(&packet, &bytes[..cut]).is_empty()));
    }
}
