//! Pure: values of policy labels, with entries such as `api:5432/tcp` and `10.1.0.0/16:443`.

use std::net::IpAddr;

use ipnetwork::IpNetwork;

use super::value::{entries, expect, is_within, one_of, prefix};
use crate::limits::{POLICY_ENTRIES_MAX, POLICY_RANGES_MAX};
use crate::protocol::{PortRange, Protocol};
use crate::spelling;

/// Prefixes of names that are no services.
pub const CONTAINER: &str = "container/";
pub const STACK: &str = "stack/";
/// Prefix of a service's full name, which is not looked up in a stack.
pub const SERVICE: &str = "service/";
/// Value of a service's list of callers or destinations that means the same as no label.
pub(crate) const ANY: &str = "*";
pub(crate) const AUDIT: &str = "audit";
const ICMP: u8 = 1;
const NAME_BYTES_MAX: usize = 255;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Mode {
    Audit,
    Enforce,
}

impl Mode {
    pub(super) fn parse(text: &str) -> Result<Self, String> {
        one_of(text, [(AUDIT, Self::Audit), ("enforce", Self::Enforce)])
    }
}

/// Groups that a network keeps apart.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Isolation {
    Stacks,
    Services,
}

impl Isolation {
    pub(super) fn parse(text: &str) -> Result<Self, String> {
        one_of(text, [("stacks", Self::Stacks), ("services", Self::Services)])
    }
}

/// Range of ports of an IP protocol. The default stands for all ports of all protocols.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Ports {
    pub protocol: u8,
    pub first: u16,
    pub last: u16,
}

impl Ports {
    /// Reads `80`, `53/udp`, `8000-8010/tcp` or `icmp`.
    pub(crate) fn parse(text: &str) -> Option<Self> {
        if text == "icmp" {
            return Some(Self { protocol: ICMP, ..Self::default() });
        }
        let PortRange { ports, protocol } = PortRange::parse(text)?;
        let (first, last) = ports.into_inner();
        Some(Self { protocol: protocol.unwrap_or_default().number(), first, last })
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
    Anybody,
    Prefix(IpNetwork),
    /// DNS name in lower case, perhaps after `*.`.
    Domain(String),
    Internet,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entry {
    /// The entry as the user wrote it.
    pub text: String,
    pub peer: Peer,
    pub ports: Ports,
}

impl Entry {
    pub(crate) fn new(text: &str, peer: Peer, ports: Ports) -> Self {
        Self { text: text.into(), peer, ports }
    }

    /// True if this entry allows all that another one allows, whatever their names stand for.
    pub(crate) fn covers(&self, other: &Self) -> bool {
        let has_peer = if let (Peer::Prefix(wide), Peer::Prefix(narrow)) = (&self.peer, &other.peer)
        {
            is_within(*narrow, *wide)
        } else {
            self.peer == Peer::Anybody || self.peer == other.peer
        };
        let Ports { protocol, first, last } = self.ports;
        let has_range = first <= other.ports.first && other.ports.last <= last;
        has_peer && (protocol == 0 || protocol == other.ports.protocol && has_range)
    }

    /// Reads further ports of the same peer, as in `api:80,443`.
    fn continued(&self, ports: &str) -> Option<Self> {
        let (peer, _) = self.text.rsplit_once(':').filter(|_| self.ports != Ports::default())?;
        Some(Self::new(&format!("{peer}:{ports}"), self.peer.clone(), Ports::parse(ports)?))
    }

    fn caller(text: &str) -> Option<Self> {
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

    fn destination(text: &str) -> Option<Self> {
        Self::parse(text, |place| {
            if place == "internet" {
                return Some(Peer::Internet);
            }
            let bare = place.strip_prefix('[').and_then(|it| it.strip_suffix(']')).unwrap_or(place);
            let name = place.strip_suffix('.').unwrap_or(place);
            let domain = is_domain(name.strip_prefix("*.").unwrap_or(name))
                .then(|| Peer::Domain(name.into()));
            prefix(bare).ok().map(Peer::Prefix).or(domain)
        })
    }

    fn parse(text: &str, peer: impl Fn(&str) -> Option<Peer>) -> Option<Self> {
        if let Some(peer) = peer(text) {
            return Some(Self::new(text, peer, Ports::default()));
        }
        let (before, ports) = text.rsplit_once(':')?;
        let peer = if before == "*" { Peer::Anybody } else { peer(before)? };
        Some(Self::new(text, peer, Ports::parse(ports)?))
    }
}

/// Reads [`ANY`], or else a list.
pub(super) fn any_or(
    text: &str,
    parse: fn(&str) -> Result<Vec<Entry>, String>,
) -> Result<Vec<Entry>, String> {
    if text == ANY {
        Ok(vec![Entry::new(ANY, Peer::Anybody, Ports::default())])
    } else {
        parse(text)
    }
}

pub(super) fn is_any(list: &[Entry]) -> bool {
    matches!(list, [entry] if entry.text == ANY)
}

pub(super) fn callers(text: &str) -> Result<Vec<Entry>, String> {
    list(text, Entry::caller, "caller, such as proxy, api:5432/tcp, stack/shop or container/backup")
}

pub(super) fn destinations(text: &str) -> Result<Vec<Entry>, String> {
    let what = "destination, such as api.example.com:443, 10.1.0.0/16, [2001:db8::1]:53/udp or internet:443";
    list(text, Entry::destination, what)
}

fn list(text: &str, parse: fn(&str) -> Option<Entry>, what: &str) -> Result<Vec<Entry>, String> {
    if entries(text).count() > POLICY_ENTRIES_MAX {
        return Err(format!("at most {POLICY_ENTRIES_MAX} entries"));
    }
    let expected = format!("not a {what}; none cannot be combined with other entries");
    let mut all = Vec::<Entry>::new();
    for word in entries(text).filter(|_| text.trim() != "none") {
        let entry = all.last().and_then(|last| last.continued(word)).or_else(|| parse(word));
        all.push(expect(entry, word, &expected)?);
    }
    // Ranges with few ports take few rules, however many there are.
    let lengths = || all.iter().map(|it| (it.ports.first..=it.ports.last).len());
    let is_long = lengths().sum::<usize>() > POLICY_ENTRIES_MAX;
    if is_long && lengths().filter(|ports| *ports > 1).count() > POLICY_RANGES_MAX {
        return Err(format!("at most {POLICY_RANGES_MAX} ranges of ports"));
    }
    Ok(all)
}

/// True for a DNS name that an entry can have. A single word or a final number would be a typing error.
pub fn is_domain(name: &str) -> bool {
    let is_label = |label: &str| {
        (1..64).contains(&label.len())
            && label.bytes().all(|it| matches!(it, b'a'..=b'z' | b'0'..=b'9' | b'-' | b'_'))
    };
    let top = name.rsplit_once('.').map_or("", |(_, top)| top);
    name.len() < NAME_BYTES_MAX
        && name.split('.').all(is_label)
        && top.starts_with(char::is_alphabetic)
}

/// Returns the usual spelling of a list of callers; names keep their case.
pub(super) fn respell(text: &str) -> String {
    let entry = |it: &str| {
        let (name, ports) = it.split_at(
            it.find(':').or(Ports::parse(&it.to_lowercase()).and(Some(0))).unwrap_or(it.len()),
        );
        name.to_owned() + &ports.to_lowercase()
    };
    Vec::from_iter(entries(&spelling::list(text)).map(entry)).join(",")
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
