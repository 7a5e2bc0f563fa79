//! Pure: parsers for the values of labels. The error of each says what a right value is.

use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr};
use std::time::Duration;

use ipnetwork::{IpNetwork, Ipv4Network};

use super::network_modes::{DirectRoutingMode, EncryptionMode};
use crate::constraint::Constraint;
use crate::defaults::ORPHAN_AFTER;
use crate::finding_code::FindingCode;
use crate::limits::PREFIXES_PER_RULE_MAX;
use crate::locality::Locality;
use crate::name::closest;
use crate::{moment, spelling};

/// Prefix that contains no client and no address of a node.
pub const NOBODY: IpNetwork =
    IpNetwork::V4(Ipv4Network::new_checked(Ipv4Addr::UNSPECIFIED, 32).unwrap());

/// Value of an allow list that restricts nothing.
pub(crate) const EVERYBODY: &str = "0.0.0.0/0,::/0";
/// Value of a deny list that restricts nothing.
pub(crate) const NONE: &str = "none";
/// Shortest prefixes in which host bits are taken for the address of a host in that network.
const IPV4_HOST_PREFIX_MIN: u8 = 8;
const IPV6_HOST_PREFIX_MIN: u8 = 16;

/// Longest delay of a stop signal. A volume command waits ten minutes for the end of a task.
const STOP_DELAY_MAX: Duration = Duration::from_secs(300);

/// Address of a service on one network.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FixedAddress {
    Given(Ipv4Addr),
    /// Each slot keeps the address of its first task.
    Keep,
}

/// Returns the value that was read from a text, or else the error.
pub(super) fn expect<T>(value: Option<T>, text: &str, expected: &str) -> Result<T, String> {
    value.ok_or_else(|| format!("{text:?} is {expected}"))
}

/// Returns the entries of a list. An empty text has an empty entry, which no parser takes: it may be a
/// variable that is not set.
pub fn entries(text: &str) -> impl Iterator<Item = &str> {
    text.split(',').map(str::trim)
}

pub(super) fn one_of<T: Copy, const N: usize>(
    text: &str,
    words: [(&str, T); N],
) -> Result<T, String> {
    let value = words.iter().find(|(word, _)| *word == text).map(|(_, value)| *value);
    expect(value, text, &format!("not {}", words.map(|(word, _)| word).join(" or ")))
}

pub(super) fn switch(text: &str) -> Result<bool, String> {
    one_of(&text.trim().to_ascii_lowercase(), [("true", true), ("false", false)])
}

pub(super) fn direct_routing(text: &str) -> Result<DirectRoutingMode, String> {
    let words = [
        ("auto", DirectRoutingMode::Auto),
        ("true", DirectRoutingMode::On),
        ("false", DirectRoutingMode::Off),
    ];
    one_of(&text.trim().to_ascii_lowercase(), words)
}

pub(super) fn encryption(text: &str) -> Result<EncryptionMode, String> {
    let words = [
        ("auto", EncryptionMode::Auto),
        ("always", EncryptionMode::Always),
        ("never", EncryptionMode::Never),
    ];
    one_of(&text.trim().to_ascii_lowercase(), words)
}

pub(super) fn timeout(text: &str) -> Result<Duration, String> {
    expect(moment::duration(text.trim()), text, "not a duration such as 90s or 10m")
}

pub(super) fn failover_time(text: &str) -> Result<Duration, String> {
    let time = moment::duration(text.trim()).filter(|it| *it <= ORPHAN_AFTER);
    expect(time, text, "not a duration of up to 24h, such as 2s or 5m")
}

/// Reads a duration, or `0` for no limit.
pub(super) fn deadline(text: &str) -> Result<Duration, String> {
    let time = moment::duration(text).or((text == "0").then_some(Duration::ZERO));
    expect(time, text, "neither 0 nor a duration such as 90s or 2m")
}

pub(super) fn stop_delay(text: &str) -> Result<Duration, String> {
    let time = deadline(text).ok().filter(|time| *time <= STOP_DELAY_MAX);
    expect(time, text, "not a duration of up to 5m, such as 0s or 30s")
}

pub(super) fn ipv4_addresses(text: &str) -> Result<BTreeSet<Ipv4Addr>, String> {
    let expected = "not an IPv4 address such as 10.0.5.9";
    entries(text).map(|entry| expect(entry.parse::<Ipv4Addr>().ok(), entry, expected)).collect()
}

pub(super) fn finding_codes(text: &str) -> Result<BTreeSet<FindingCode>, String> {
    let parse = |entry: &str| {
        let code = FindingCode::ALL.iter().copied().find(|code| code.as_str() == entry);
        let expected = match closest(entry, FindingCode::ALL.iter().map(|code| code.as_str())) {
            Some(meant) => format!("not the code of a finding; did you mean {meant}?"),
            None => "not the code of a finding, such as port-closed".to_owned(),
        };
        expect(code, entry, &expected)
    };
    entries(text).filter(|entry| !FindingCode::RETIRED.contains(entry)).map(parse).collect()
}

pub(super) fn constraints(text: &str) -> Result<Vec<Constraint>, String> {
    let all = entries(text).map(|it| Constraint::parse(it).ok().filter(Constraint::is_known));
    let expected = "not a list of constraints, such as node.labels.edge==true,node.role==worker";
    expect(all.collect(), text, expected)
}

pub(super) fn locality(text: &str) -> Result<Locality, String> {
    expect(Locality::parse(text), text, "not local, or a node label such as node.labels.zone")
}

/// Returns the usual spelling of a locality; the name of a node label keeps its case.
pub(super) fn respell_locality(text: &str) -> String {
    if text.contains('.') { spelling::bare(text).to_owned() } else { spelling::keyword(text) }
}

pub(super) fn fixed_address(text: &str) -> Result<FixedAddress, String> {
    let kept = (text.trim() == "keep").then_some(FixedAddress::Keep);
    let given = text.trim().parse().ok().map(FixedAddress::Given);
    expect(given.or(kept), text, "not an IPv4 address such as 10.0.5.9, or keep")
}

/// True for an address that a node can use with other hosts. Link-local addresses and 240.0.0.0/4 have uses in the
/// data plane.
pub(super) fn is_unicast(address: IpAddr) -> bool {
    match address {
        IpAddr::V4(ipv4) => {
            (1..224).contains(&ipv4.octets()[0]) && !ipv4.is_loopback() && !ipv4.is_link_local()
        }
        IpAddr::V6(ipv6) => (1..0xfe80).contains(&ipv6.segments()[0]),
    }
}

pub(super) fn floating_addresses(text: &str) -> Result<BTreeSet<IpAddr>, String> {
    let expected = "not a unicast address, such as 192.0.2.7 or 2001:db8::7";
    let parse = |entry: &str| entry.parse().ok().filter(|address| is_unicast(*address));
    entries(text).map(|entry| expect(parse(entry), entry, expected)).collect()
}

/// Returns `10.0.0.5` for keepalived's `10.0.0.5/24`. A whole subnet, such as `10.0.0.64/28`, stays.
pub(super) fn without_prefix_lengths(text: &str) -> String {
    let is_host = |it: &IpNetwork| it.ip() != it.network() || it.ip() == it.broadcast();
    let host =
        |it: &str| it.parse().ok().filter(is_host).map_or(it.into(), |it| it.ip().to_string());
    Vec::from_iter(entries(&spelling::list(text)).map(host)).join(",")
}

/// Reads a list of addresses and prefixes.
///
/// # Errors
/// A text with the wrong entry, or with the limit.
pub fn prefixes(text: &str) -> Result<Vec<IpNetwork>, String> {
    if entries(text).count() > PREFIXES_PER_RULE_MAX {
        return Err(format!("at most {PREFIXES_PER_RULE_MAX} addresses and prefixes"));
    }
    entries(text).map(prefix).collect()
}

pub(super) fn prefixes_or_none(text: &str) -> Result<Vec<IpNetwork>, String> {
    if text == NONE { Ok(Vec::new()) } else { prefixes(text) }
}

/// True for a list that has both prefixes of [`EVERYBODY`].
pub(crate) fn is_everybody(list: &[IpNetwork]) -> bool {
    let mut whole = list.iter().filter(|prefix| prefix.prefix() == 0);
    whole.clone().any(IpNetwork::is_ipv4) && whole.any(IpNetwork::is_ipv6)
}

pub(crate) fn is_within(narrow: IpNetwork, wide: IpNetwork) -> bool {
    wide.prefix() <= narrow.prefix() && wide.contains(narrow.ip())
}

/// Reads an address or a prefix; `10.1.2.3/8` means `10.0.0.0/8`.
pub(crate) fn prefix(text: &str) -> Result<IpNetwork, String> {
    let prefix = text.parse().and_then(|it: IpNetwork| IpNetwork::new(it.network(), it.prefix()));
    let expected = "not an address or prefix, such as 192.0.2.7, 10.0.0.0/8 or 2001:db8::/32";
    expect(prefix.ok(), text, expected)
}

/// Refuses a list with a very short prefix that has host bits, such as `198.51.100.0/2`: its length has lost a digit.
/// The parsers accept such a prefix, so that a stored one keeps its meaning.
///
/// # Errors
/// A text with the first such prefix and its meaning.
pub fn check_prefix_lengths(text: &str) -> Result<(), String> {
    entries(&spelling::list(text)).try_for_each(check_prefix_length)
}

/// Checks one entry of such a list. In a policy, it may have brackets and ports.
pub(crate) fn check_prefix_length(entry: &str) -> Result<(), String> {
    let Some((address, rest)) = entry.trim_start_matches('[').split_once('/') else {
        return Ok(());
    };
    let length = rest.split([':', ']']).next().unwrap_or(rest);
    let Ok(written) = format!("{address}/{length}").parse::<IpNetwork>() else { return Ok(()) };
    let shortest = if written.is_ipv4() { IPV4_HOST_PREFIX_MIN } else { IPV6_HOST_PREFIX_MIN };
    if written.prefix() >= shortest || written.ip() == written.network() {
        return Ok(());
    }
    let meaning = format!("{}/{}", written.network(), written.prefix());
    Err(format!("{written} means {meaning}: correct the length, or write {meaning}"))
}
