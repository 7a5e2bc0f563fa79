//! Pure: entries of policy labels, such as `api:5432/tcp` and `10.1.0.0/16:443`.

use std::net::IpAddr;

use ipnetwork::IpNetwork;

use crate::network::publish::first_address;
use crate::protocol::Protocol;

/// Prefixes of names that are no services.
pub const CONTAINER: &str = "container/";
pub const STACK: &str = "stack/";
/// Prefix of a service's full name, which is not looked up in a stack.
pub const SERVICE: &str = "service/";
const ICMP: u8 = 1;
const NAME_BYTES_MAX: usize = 255;

/// Range of ports of an IP protocol. The default stands for all ports of all protocols.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Ports {
    pub protocol: u8,
    pub first: u16,
    pub last: u16,
}

impl Ports {
    /// Reads `80`, `53/udp`, `8000-8010/tcp` or `icmp`.
    pub(super) fn parse(text: &str) -> Option<Self> {
        if text == "icmp" {
            return Some(Self { protocol: ICMP, ..Self::default() });
        }
        let (range, protocol) = text.split_once('/').unwrap_or((text, "tcp"));
        let protocol = Protocol::from_name(protocol)?.number();
        let (first, last) = range.split_once('-').unwrap_or((range, range));
        let (first, last) = (first.parse().ok()?, last.parse().ok()?);
        (0 < first && first <= last).then_some(Self { protocol, first, last })
    }

    pub fn contains(self, protocol: Protocol, port: u16) -> bool {
        self.protocol == 0
            || self.protocol == protocol.number() && (self.first..=self.last).contains(&port)
    }
}

/// Returns the name of an IP protocol, or else its number.
pub fn protocol_name(number: u8) -> String {
    let known = Protocol::from_number(number).map(Protocol::as_str);
    known.or((number == ICMP).then_some("icmp")).map_or_else(|| number.to_string(), str::to_owned)
}

/// Other end of the connections that an entry allows.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Peer {
    /// Name of a caller, perhaps with a prefix.
    Name(String),
    Prefix(IpNetwork),
    Internet,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entry<'l> {
    /// The entry as the user wrote it.
    pub text: &'l str,
    pub peer: Peer,
    pub ports: Ports,
}

impl<'l> Entry<'l> {
    pub(super) fn caller(text: &'l str) -> Option<Self> {
        Self::parse(text, |full| {
            let name = [CONTAINER, STACK, SERVICE]
                .iter()
                .find_map(|it| full.strip_prefix(it))
                .unwrap_or(full);
            let is_name = name.len() <= NAME_BYTES_MAX
                && name.starts_with(|c: char| c.is_ascii_alphanumeric())
                && name.chars().all(|c| c.is_ascii_alphanumeric() || "_.-".contains(c));
            (is_name && full != "none" && full.parse::<IpAddr>().is_err())
                .then(|| Peer::Name(full.to_owned()))
        })
    }

    pub(super) fn destination(text: &'l str) -> Option<Self> {
        Self::parse(text, |place| {
            if place == "internet" {
                return Some(Peer::Internet);
            }
            let bare = place.strip_prefix('[').and_then(|it| it.strip_suffix(']')).unwrap_or(place);
            bare.parse().ok().map(first_address).map(Peer::Prefix)
        })
    }

    fn parse(text: &'l str, peer: impl Fn(&str) -> Option<Peer>) -> Option<Self> {
        if let Some(peer) = peer(text) {
            return Some(Self { text, peer, ports: Ports::default() });
        }
        let (before, ports) = text.rsplit_once(':')?;
        Some(Self { text, peer: peer(before)?, ports: Ports::parse(ports)? })
    }
}

/// True for the addresses of [`Peer::Internet`], apart from those of nodes; as in `ebpf/bpf/lib/policy/egress.h`.
pub fn is_public(address: IpAddr) -> bool {
    match address {
        IpAddr::V4(ipv4) => !matches!(
            ipv4.octets(),
            [0 | 10 | 127 | 224.., ..]
                | [100, 64..128, ..]
                | [169, 254, ..]
                | [172, 16..32, ..]
                | [192, 168, ..]
                | [198, 18 | 19, ..]
        ),
        IpAddr::V6(ipv6) => ipv6.octets()[0] >> 5 == 1,
    }
}
