//! Pure: access rules for the published ports of a service, from the labels of the service.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr};

use ipnetwork::{IpNetwork, Ipv4Network};
use serde::{Deserialize, Serialize};

use crate::limits::PREFIXES_PER_RULE_MAX;
use crate::locality::Locality;

/// Prefix of the labels with access rules. An unknown label with this prefix is refused, because a
/// typing error must not leave a port open.
pub const PREFIX: &str = "swarmnet.publish.";
/// Label with the allowed clients, `10.0.0.0/8,192.0.2.7`; without the label, all clients are
/// served.
pub const ALLOW_LABEL: &str = "swarmnet.publish.allow";
/// Label with the node addresses that serve the ports, such as `10.20.0.0/16`; without the label,
/// all addresses do.
pub const ADDRESS_LABEL: &str = "swarmnet.publish.address";
/// Label with a [`Locality`]: a node sends clients to near tasks as long as such tasks exist.
pub const PREFER_LABEL: &str = "swarmnet.publish.prefer";
/// Label with the value `client`: all connections from an address go to the same task.
pub const STICKY_LABEL: &str = "swarmnet.publish.sticky";
/// Label with addresses that move between the nodes, and at which the ports answer, too.
pub const FLOATING_LABEL: &str = "swarmnet.publish.floating";
/// Label with placement constraints for the nodes that may hold these addresses.
pub const FLOATING_CONSTRAINTS_LABEL: &str = "swarmnet.publish.floating.constraints";

/// Prefix that contains no client and no address of a node.
const NOBODY: IpNetwork =
    IpNetwork::V4(Ipv4Network::new_checked(Ipv4Addr::UNSPECIFIED, 32).unwrap());

/// Access rules for the published ports of a service.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(into = "RulesDocument", from = "RulesDocument")]
pub struct PublishRules {
    /// Allowed clients; empty: every client.
    pub allow: Vec<IpNetwork>,
    /// Node addresses that serve the ports; empty: every address.
    pub addresses: Vec<IpNetwork>,
    pub prefer: Option<Locality>,
    pub sticky: bool,
    pub floating: BTreeSet<IpAddr>,
}

impl PublishRules {
    /// Returns rules that serve no client.
    pub fn closed() -> Self {
        Self { allow: vec![NOBODY], ..Self::default() }
    }

    pub fn has_ipv6(&self) -> bool {
        self.allow.iter().chain(&self.addresses).any(IpNetwork::is_ipv6)
    }
}

/// Rules as a document. Older agents read only the IPv4 lists, and an empty list as no rule. So a rule
/// with only IPv6 prefixes has [`NOBODY`] there.
#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
struct RulesDocument {
    allow: Vec<IpNetwork>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    allow6: Vec<IpNetwork>,
    addresses: Vec<IpNetwork>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    addresses6: Vec<IpNetwork>,
    prefer_local: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    prefer_zone: Option<String>,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    sticky: bool,
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    floating: BTreeSet<IpAddr>,
}

impl From<PublishRules> for RulesDocument {
    fn from(PublishRules { allow, addresses, prefer, sticky, floating }: PublishRules) -> Self {
        let [(allow, allow6), (addresses, addresses6)] = [allow, addresses].map(|rule| {
            let (four, six): (Vec<_>, Vec<_>) = rule.into_iter().partition(IpNetwork::is_ipv4);
            (if four.is_empty() && !six.is_empty() { vec![NOBODY] } else { four }, six)
        });
        let prefer_local = prefer == Some(Locality::Local);
        let prefer_zone = prefer.and_then(Locality::into_node_label);
        Self { allow, allow6, addresses, addresses6, prefer_local, prefer_zone, sticky, floating }
    }
}

impl From<RulesDocument> for PublishRules {
    fn from(document: RulesDocument) -> Self {
        let RulesDocument {
            allow,
            allow6,
            addresses,
            addresses6,
            prefer_local,
            prefer_zone,
            sticky,
            floating,
        } = document;
        let [allow, addresses] = [(allow, allow6), (addresses, addresses6)].map(|(four, six)| {
            if four == [NOBODY] && !six.is_empty() { six } else { [four, six].concat() }
        });
        let prefer = prefer_zone.map(Locality::Zone).or(prefer_local.then_some(Locality::Local));
        Self { allow, addresses, prefer, sticky, floating }
    }
}

/// Error for an invalid access rule.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum BadRule {
    #[error(
        "label {0}: unknown, use one of {ALLOW_LABEL}, {ADDRESS_LABEL}, {PREFER_LABEL}, {STICKY_LABEL}, \
         {FLOATING_LABEL}, {FLOATING_CONSTRAINTS_LABEL}"
    )]
    Unknown(String),
    #[error(
        "{rule}: {text:?} is no address or prefix, such as 192.0.2.7, 10.0.0.0/8 or 2001:db8::/32"
    )]
    Prefix { rule: String, text: String },
    #[error("{rule}: at most {PREFIXES_PER_RULE_MAX} addresses and prefixes")]
    TooMany { rule: String },
    #[error(
        "label {PREFER_LABEL}: {0:?} is not known, use \"local\" or a node label such as node.labels.zone"
    )]
    Preference(String),
    #[error("label {STICKY_LABEL}: {0:?} is not known, use \"client\"")]
    Stickiness(String),
    #[error(
        "label {FLOATING_LABEL}: {0:?} is no unicast address without a prefix length, such as 192.0.2.7 or 2001:db8::7"
    )]
    Floating(String),
}

/// Reads the rules among the labels of a service.
///
/// # Errors
/// `BadRule` with the label.
pub fn rules(labels: &BTreeMap<String, String>) -> Result<PublishRules, BadRule> {
    let mut rules = PublishRules::default();
    for (label, text) in labels.iter().filter(|(label, _)| label.starts_with(PREFIX)) {
        match label.as_str() {
            ALLOW_LABEL => rules.allow = prefixes(&format!("label {label}"), text)?,
            ADDRESS_LABEL => rules.addresses = prefixes(&format!("label {label}"), text)?,
            PREFER_LABEL => {
                let wrong = || BadRule::Preference(text.clone());
                rules.prefer = Some(Locality::parse(text).ok_or_else(wrong)?);
            }
            STICKY_LABEL if text == "client" => rules.sticky = true,
            STICKY_LABEL => return Err(BadRule::Stickiness(text.clone())),
            FLOATING_LABEL => rules.floating = floating_addresses(text)?,
            // Only managers need the constraints: `labels::floating` reads them.
            FLOATING_CONSTRAINTS_LABEL => {}
            _ => return Err(BadRule::Unknown(label.clone())),
        }
    }
    Ok(rules)
}

/// Reads the value of [`FLOATING_LABEL`]. Link-local addresses and 240.0.0.0/4 have uses in the data plane.
pub(crate) fn floating_addresses(text: &str) -> Result<BTreeSet<IpAddr>, BadRule> {
    let is_unicast = |address: &IpAddr| match address {
        IpAddr::V4(it) => {
            (1..224).contains(&it.octets()[0]) && !it.is_loopback() && !it.is_link_local()
        }
        IpAddr::V6(it) => (1..0xfe80).contains(&it.segments()[0]),
    };
    let read = |word: &str| {
        word.parse().ok().filter(is_unicast).ok_or_else(|| BadRule::Floating(word.to_owned()))
    };
    text.split(',').map(str::trim).map(read).collect()
}

/// Reads addresses and prefixes with commas between the entries. An empty list is an error: an
/// empty variable in a stack file must not open a port that the rule should protect.
///
/// # Errors
/// `BadRule::Prefix`, `BadRule::TooMany`; both begin with `rule`.
pub fn prefixes(rule: &str, text: &str) -> Result<Vec<IpNetwork>, BadRule> {
    let rule = || rule.to_owned();
    let read = |word: &str| {
        let word = word.trim();
        let prefix = word.parse().ok().filter(|_| !word.is_empty());
        let prefix = prefix.ok_or_else(|| BadRule::Prefix { rule: rule(), text: word.to_owned() });
        prefix.map(first_address)
    };
    let found: Vec<_> = text.split(',').map(read).collect::<Result<_, _>>()?;
    if found.len() > PREFIXES_PER_RULE_MAX {
        return Err(BadRule::TooMany { rule: rule() });
    }
    Ok(found)
}

/// Returns `10.0.0.0/8` for `10.1.2.3/8`.
pub(crate) fn first_address(prefix: IpNetwork) -> IpNetwork {
    IpNetwork::new(prefix.network(), prefix.prefix()).expect("the length is that of a prefix")
}

/// Returns the clients that both lists allow. An empty argument allows all clients. The result `None` means all
/// clients, but an empty list as result means no client.
pub fn in_both(a: &[IpNetwork], b: &[IpNetwork]) -> Option<Vec<IpNetwork>> {
    match (a, b) {
        ([], []) => None,
        ([], one) | (one, []) => Some(one.to_vec()),
        (a, b) => {
            let smaller = |x: IpNetwork, y: IpNetwork| {
                let (wide, narrow) = if x.prefix() <= y.prefix() { (x, y) } else { (y, x) };
                wide.contains(narrow.network()).then_some(narrow)
            };
            Some(a.iter().flat_map(|x| b.iter().filter_map(|y| smaller(*x, *y))).collect())
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(label: &str, text: &str) -> Result<PublishRules, String> {
        let labels = BTreeMap::from([(label.to_owned(), text.to_owned())]);
        rules(&labels).map_err(|error| error.to_string())
    }

    fn list(text: &str) -> Vec<IpNetwork> {
        prefixes("", text).unwrap()
    }

    #[test]
    fn rules_are_read_from_the_labels_and_other_labels_are_not_concerned() {
        let rules = read(ALLOW_LABEL, "10.1.2.3/8, 192.0.2.7").unwrap();
        assert_eq!(rules.allow, list("10.0.0.0/8,192.0.2.7/32"));
        assert_eq!(read(PREFER_LABEL, "local").unwrap().prefer, Some(Locality::Local));
        assert!(read(STICKY_LABEL, "client").unwrap().sticky);
        assert_eq!(read("traefik.enable", "true").unwrap(), PublishRules::default());
    }

    #[test]
    fn a_rule_that_cannot_be_kept_is_refused_by_name() {
        let error = |label, text| read(label, text).unwrap_err();
        assert_eq!(
            error(ALLOW_LABEL, ""),
            "label swarmnet.publish.allow: \"\" is no address or prefix, such as 192.0.2.7, \
             10.0.0.0/8 or 2001:db8::/32"
        );
        assert!(error(ADDRESS_LABEL, "10.0.0.1,eth0").contains("\"eth0\""));
        assert!(error("swarmnet.publish.alow", "10.0.0.0/8").contains("alow: unknown, use one of"));
        assert!(error(PREFER_LABEL, "yes").contains("use \"local\""));
        let many = vec!["10.0.0.1"; PREFIXES_PER_RULE_MAX + 1].join(",");
        assert!(error(ALLOW_LABEL, &many).ends_with("at most 64 addresses and prefixes"));
    }

    #[test]
    fn who_is_in_both_lists_is_served() {
        assert_eq!(in_both(&[], &[]), None);
        assert_eq!(in_both(&list("10.0.0.0/8"), &[]), Some(list("10.0.0.0/8")));
        let both = in_both(&list("10.0.0.0/8,192.0.2.7"), &list("10.1.0.0/16,192.0.2.0/24"));
        assert_eq!(both, Some(list("10.1.0.0/16,192.0.2.7")));
        assert_eq!(in_both(&list("10.0.0.0/8"), &list("192.0.2.7")), Some(Vec::new()), "nobody");
        let both = in_both(&list("0.0.0.0/0,fd00::/8"), &list("::/0"));
        assert_eq!(both, Some(list("fd00::/8")), "a prefix holds only for its kind of address");
    }
}
