//! Pure: the addresses from which containers reach the outside, as a label and Docker's network options choose them.
//!
//! Each IP version is decided on its own: by the service's label, or else by the first network in the order of names
//! that has the option. An IP version without either is masqueraded as usual.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use ipnetwork::IpNetwork;
use serde::{Deserialize, Serialize};

use crate::labels::value::is_unicast;

pub const HOST_IPV4_OPTION: &str = "com.docker.network.host_ipv4";
pub const HOST_IPV6_OPTION: &str = "com.docker.network.host_ipv6";

/// Addresses or prefixes in which a node must have the source address of a container.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct EgressSource {
    pub ipv4: Option<IpNetwork>,
    pub ipv6: Option<IpNetwork>,
}

/// A node's own address for each source that the swarm uses; `None` if it has no such address.
pub type SourceAddresses = BTreeMap<IpNetwork, Option<IpAddr>>;

/// Fields of a network that decide the source of its containers.
#[derive(Clone, Copy, Debug)]
pub struct SourceNetwork<'n> {
    pub name: &'n str,
    pub is_internal: bool,
    pub options: &'n BTreeMap<String, String>,
}

impl EgressSource {
    /// Returns the source that no node has.
    pub fn unavailable() -> Self {
        Self {
            ipv4: Some(IpAddr::from(Ipv4Addr::UNSPECIFIED).into()),
            ipv6: Some(IpAddr::from(Ipv6Addr::UNSPECIFIED).into()),
        }
    }

    /// Reads the value of the label.
    ///
    /// # Errors
    /// A text that names the wrong entry.
    pub fn parse(text: &str) -> Result<Self, String> {
        let mut source = Self::default();
        for entry in text.split(',').map(str::trim) {
            let prefix = parse_prefix(entry)?;
            let field = if prefix.is_ipv4() { &mut source.ipv4 } else { &mut source.ipv6 };
            if let Some(earlier) = field.replace(prefix) {
                return Err(format!(
                    "{} and {entry} have the same IP version: give one address or prefix for each",
                    source_text(earlier)
                ));
            }
        }
        Ok(source)
    }

    /// Returns the source of a container with this label on these networks.
    pub fn of_container<'n>(
        label: Option<Self>,
        networks: impl IntoIterator<Item = SourceNetwork<'n>>,
    ) -> Self {
        let mut networks = Vec::from_iter(networks);
        networks.sort_by_key(|network| network.name);
        networks.iter().map(SourceNetwork::source).fold(label.unwrap_or_default(), Self::or)
    }

    pub fn is_empty(self) -> bool {
        self == Self::default()
    }

    pub fn prefixes(self) -> impl Iterator<Item = IpNetwork> {
        self.ipv4.into_iter().chain(self.ipv6)
    }

    /// True if the source is this very address, and not a prefix around it.
    pub fn names(self, address: IpAddr) -> bool {
        self.prefixes().any(|prefix| prefix == IpNetwork::from(address))
    }

    fn or(self, other: Self) -> Self {
        Self { ipv4: self.ipv4.or(other.ipv4), ipv6: self.ipv6.or(other.ipv6) }
    }
}

impl SourceNetwork<'_> {
    /// Returns the source in the network's options. An invalid stored value counts as absent.
    pub fn source(&self) -> EgressSource {
        if self.is_internal {
            return EgressSource::default();
        }
        let read = |option| self.address(option).ok().flatten().map(IpNetwork::from);
        EgressSource { ipv4: read(HOST_IPV4_OPTION), ipv6: read(HOST_IPV6_OPTION) }
    }

    /// Checks both options.
    ///
    /// # Errors
    /// A text that names the invalid option.
    pub fn check(&self) -> Result<(), String> {
        self.address(HOST_IPV4_OPTION)?;
        self.address(HOST_IPV6_OPTION)?;
        Ok(())
    }

    fn address(&self, option: &str) -> Result<Option<IpAddr>, String> {
        let Some(text) = self.options.get(option) else { return Ok(None) };
        let wants_ipv4 = option == HOST_IPV4_OPTION;
        match text.parse::<IpAddr>() {
            Ok(address) if address.is_ipv4() == wants_ipv4 && is_unicast(address) => {
                Ok(Some(address))
            }
            Ok(_) | Err(_) => {
                let version = if wants_ipv4 { "IPv4" } else { "IPv6" };
                Err(format!(
                    "invalid value for {option}: '{text}' is not a unicast {version} address"
                ))
            }
        }
    }
}

/// Returns the network option for an IP version.
pub fn option_for(address: IpAddr) -> &'static str {
    if address.is_ipv4() { HOST_IPV4_OPTION } else { HOST_IPV6_OPTION }
}

/// True for a prefix of one address.
pub fn is_single(prefix: IpNetwork) -> bool {
    prefix == IpNetwork::from(prefix.ip())
}

/// Returns a source as users write it: an address has no prefix length.
pub fn source_text(prefix: IpNetwork) -> String {
    if is_single(prefix) { prefix.ip().to_string() } else { prefix.to_string() }
}

fn parse_prefix(text: &str) -> Result<IpNetwork, String> {
    // `IpNetwork` alone would also read abbreviations, such as 192.0.2 for 192.0.2.0.
    let (address, _) = text.split_once('/').unwrap_or((text, ""));
    let is_valid = address.parse().is_ok_and(is_unicast);
    let Some(prefix) = text.parse::<IpNetwork>().ok().filter(|_| is_valid) else {
        return Err(format!(
            "{text:?} is not a unicast address or prefix, such as 192.0.2.25 or 2001:db8::/64"
        ));
    };
    if prefix.ip() != prefix.network() {
        return Err(format!(
            "{text:?} is ambiguous: write {address} for this address, or {}/{} for any in the prefix",
            prefix.network(),
            prefix.prefix()
        ));
    }
    Ok(prefix)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn texts(source: EgressSource) -> Vec<String> {
        source.prefixes().map(source_text).collect()
    }

    fn options(pairs: &[(&str, &str)]) -> BTreeMap<String, String> {
        pairs.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect()
    }

    fn network<'n>(name: &'n str, options: &'n BTreeMap<String, String>) -> SourceNetwork<'n> {
        SourceNetwork { name, is_internal: false, options }
    }

    #[test]
    fn the_label_has_one_address_or_prefix_for_each_ip_version() {
        let source = EgressSource::parse("2001:db8::/64, 192.0.2.25").unwrap();
        assert_eq!(texts(source), ["192.0.2.25", "2001:db8::/64"]);
        for (text, reason) in [
            ("", "not a unicast address"),
            ("eth0", "not a unicast address"),
            ("192.0.2", "not a unicast address"),
            ("192.0.2.0/33", "not a unicast address"),
            ("0.0.0.0/0", "not a unicast address"),
            ("127.0.0.1", "not a unicast address"),
            ("224.0.0.1", "not a unicast address"),
            ("fe80::1", "not a unicast address"),
            ("::ffff:192.0.2.25", "not a unicast address"),
            ("192.0.2.25/24", "write 192.0.2.25 for this address, or 192.0.2.0/24"),
            ("192.0.2.25,192.0.2.26", "the same IP version"),
        ] {
            let error = EgressSource::parse(text).unwrap_err();
            assert!(error.contains(reason), "{text}: {error}");
        }
    }

    #[test]
    fn the_label_wins_and_then_the_first_network_by_name() {
        let first = options(&[(HOST_IPV4_OPTION, "192.0.2.1")]);
        let second = options(&[(HOST_IPV4_OPTION, "192.0.2.2"), (HOST_IPV6_OPTION, "2001:db8::2")]);
        let internal = SourceNetwork { is_internal: true, ..network("a", &second) };
        let networks = [network("c", &second), network("b", &first), internal];
        let of_networks = EgressSource::of_container(None, networks);
        assert_eq!(texts(of_networks), ["192.0.2.1", "2001:db8::2"]);
        let label = EgressSource::parse("198.51.100.0/24").ok();
        let with_label = EgressSource::of_container(label, networks);
        assert_eq!(texts(with_label), ["198.51.100.0/24", "2001:db8::2"]);
    }

    #[test]
    fn an_invalid_stored_option_counts_as_absent() {
        for wrong in ["", "eth0", "192.0.2.0/24", "2001:db8::1", "0.0.0.0"] {
            let stored = options(&[(HOST_IPV4_OPTION, wrong)]);
            let network = network("a", &stored);
            assert!(network.source().is_empty(), "{wrong}");
            assert!(network.check().unwrap_err().contains(HOST_IPV4_OPTION), "{wrong}");
        }
    }
}
