//! Pure: access rules for the published ports of a service, from the labels of the service.

use std::collections::BTreeSet;
use std::net::IpAddr;

use ipnetwork::IpNetwork;
use serde::{Deserialize, Serialize};

use super::port_addresses;
use super::private_ports::{PRIVATE_RANGES, PrivatePorts};
use crate::labels::ServiceOptions;
use crate::labels::port_addresses::AddressesByPort;
use crate::labels::value::{NOBODY, is_everybody};
use crate::locality::Locality;
use crate::network::endpoint::PortSpec;

/// Access rules for the published ports of a service.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(into = "RulesDocument", from = "RulesDocument")]
pub struct PublishRules {
    /// Allowed clients; empty: every client.
    pub allow: Vec<IpNetwork>,
    pub deny: Vec<IpNetwork>,
    /// Ports that admit only private clients and nodes. A service with an allow list has none.
    pub private_ports: PrivatePorts,
    /// Node addresses that serve the ports; empty: every address.
    pub addresses: Vec<IpNetwork>,
    /// Replaces `addresses` for single ports.
    pub port_addresses: AddressesByPort,
    pub prefer: Option<Locality>,
    pub sticky: bool,
    pub floating: BTreeSet<IpAddr>,
}

impl PublishRules {
    pub fn of(options: &ServiceOptions) -> Self {
        // Any list makes the nodes check the route back to a client.
        let allow = options.publish_allow.clone().filter(|list| !is_everybody(list));
        Self {
            allow: allow.unwrap_or_default(),
            deny: options.publish_deny.clone().unwrap_or_default(),
            private_ports: PrivatePorts::new(),
            addresses: options.publish_address.clone().unwrap_or_default(),
            port_addresses: options.port_addresses.clone(),
            prefer: options.publish_prefer.clone(),
            sticky: options.publish_sticky.is_some(),
            floating: options.floating_addresses().collect(),
        }
    }

    /// Returns the node addresses that serve a port; empty: every address.
    pub fn addresses_of(&self, port: &PortSpec) -> &[IpNetwork] {
        port_addresses::find(&self.port_addresses, port).unwrap_or(self.addresses.as_slice())
    }

    /// Returns the floating addresses that serve a port. The port's own label restricts these, too.
    pub fn floating_of(&self, port: &PortSpec) -> BTreeSet<IpAddr> {
        let mut floating = self.floating.clone();
        if let Some(prefixes) = port_addresses::find(&self.port_addresses, port) {
            floating.retain(|address| prefixes.iter().any(|prefix| prefix.contains(*address)));
        }
        floating
    }
}

/// Rules in a sent or stored view. A rule with only IPv6 prefixes has [`NOBODY`] in its IPv4 list.
/// With private ports, the allow list has the private ranges, so that an agent that ignores these ports opens none.
#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
struct RulesDocument {
    allow: Vec<IpNetwork>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    allow6: Vec<IpNetwork>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    deny: Vec<IpNetwork>,
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    private_ports: PrivatePorts,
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
    #[serde(skip_serializing_if = "Option::is_none")]
    by_port: Option<AddressesDocument>,
}

/// All addresses of a service that has labels for single ports. The other fields then have no address.
#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
struct AddressesDocument {
    addresses: Vec<IpNetwork>,
    port_addresses: AddressesByPort,
    floating: BTreeSet<IpAddr>,
}

impl From<PublishRules> for RulesDocument {
    fn from(rules: PublishRules) -> Self {
        let PublishRules {
            allow,
            deny,
            private_ports,
            mut addresses,
            port_addresses,
            prefer,
            sticky,
            mut floating,
        } = rules;
        let allow = if private_ports.is_empty() { allow } else { PRIVATE_RANGES.to_vec() };
        let by_port = (!port_addresses.is_empty()).then(|| AddressesDocument {
            addresses: std::mem::replace(&mut addresses, vec![NOBODY]),
            port_addresses,
            floating: std::mem::take(&mut floating),
        });
        let [(allow, allow6), (addresses, addresses6)] = [allow, addresses].map(|rule| {
            let (four, six): (Vec<_>, Vec<_>) = rule.into_iter().partition(IpNetwork::is_ipv4);
            (if four.is_empty() && !six.is_empty() { vec![NOBODY] } else { four }, six)
        });
        let prefer_local = prefer == Some(Locality::Local);
        let prefer_zone = prefer.and_then(|it| it.node_label().map(str::to_owned));
        Self {
            allow,
            allow6,
            deny,
            private_ports,
            addresses,
            addresses6,
            prefer_local,
            prefer_zone,
            sticky,
            floating,
            by_port,
        }
    }
}

impl From<RulesDocument> for PublishRules {
    fn from(document: RulesDocument) -> Self {
        let RulesDocument {
            allow,
            allow6,
            deny,
            private_ports,
            addresses,
            addresses6,
            prefer_local,
            prefer_zone,
            sticky,
            floating,
            by_port,
        } = document;
        let [allow, addresses] = [(allow, allow6), (addresses, addresses6)].map(|(four, six)| {
            if four == [NOBODY] && !six.is_empty() { six } else { [four, six].concat() }
        });
        let allow = if private_ports.is_empty() { allow } else { Vec::new() };
        let prefer = prefer_zone.map(Locality::Zone).or(prefer_local.then_some(Locality::Local));
        let for_all_ports = AddressesDocument { addresses, floating, ..Default::default() };
        let AddressesDocument { addresses, port_addresses, floating } =
            by_port.unwrap_or(for_all_ports);
        Self { allow, deny, private_ports, addresses, port_addresses, prefer, sticky, floating }
    }
}

/// True if no address leads to this port of both services, so that both may publish it.
pub fn are_apart(one: &ServiceOptions, other: &ServiceOptions, port: &PortSpec) -> bool {
    let one = PublishRules::of(one);
    let other = PublishRules::of(other);
    let is_only_floating = |rules: &PublishRules| {
        let is_floating = |prefix: &IpNetwork| {
            rules.floating.iter().any(|address| *prefix == IpNetwork::from(*address))
        };
        let prefixes = rules.addresses_of(port);
        !prefixes.is_empty() && prefixes.iter().all(is_floating)
    };
    (is_only_floating(&one) || is_only_floating(&other))
        && one.floating.is_disjoint(&other.floating)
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
    use crate::labels::*;
    use crate::limits::PREFIXES_PER_RULE_MAX;
    use crate::network::private_ports::PrivatePort;
    use crate::protocol::Protocol;

    fn read(label: &str, text: &str) -> Result<PublishRules, String> {
        let labels = ServiceLabels::from(Labels::from([(label.to_owned(), text.to_owned())]));
        labels
            .check("")
            .map(|()| PublishRules::of(labels.options()))
            .map_err(|error| error.to_string())
    }

    fn list(text: &str) -> Vec<IpNetwork> {
        value::prefixes(text).unwrap()
    }

    #[test]
    fn rules_are_read_from_the_labels_and_other_labels_are_not_concerned() {
        let rules = read(PUBLISH_ALLOW.name, "10.1.2.3/8, 192.0.2.7").unwrap();
        assert_eq!(rules.allow, list("10.0.0.0/8,192.0.2.7/32"));
        assert_eq!(read(PUBLISH_PREFER.name, "local").unwrap().prefer, Some(Locality::Local));
        assert!(read(PUBLISH_STICKY.name, "client").unwrap().sticky);
        assert_eq!(read("traefik.enable", "true").unwrap(), PublishRules::default());
    }

    #[test]
    fn a_lifted_list_is_the_same_as_no_label() {
        assert_eq!(read(PUBLISH_ALLOW.name, "::/0, 0.0.0.0/0"), Ok(PublishRules::default()));
        assert_eq!(read(PUBLISH_DENY.name, "None"), Ok(PublishRules::default()));
        assert_eq!(read(PUBLISH_ALLOW.name, "0.0.0.0/0").unwrap().allow, list("0.0.0.0/0"));
    }

    #[test]
    fn a_rule_that_cannot_be_kept_is_refused_by_name() {
        let error = |label, text| read(label, text).unwrap_err();
        assert_eq!(
            error(PUBLISH_ALLOW.name, ""),
            "label swarmnet.publish.allow: \"\" is not an address or prefix, such as 192.0.2.7, \
             10.0.0.0/8 or 2001:db8::/32"
        );
        assert!(error(PUBLISH_ADDRESS.name, "10.0.0.1,eth0").contains("\"eth0\""));
        assert!(
            error("swarmnet.publish.alow", "10.0.0.0/8")
                .contains("alow: unknown on a service; did you mean swarmnet.publish.allow?")
        );
        assert!(error(PUBLISH_PREFER.name, "yes").contains("is not local"));
        let many = vec!["10.0.0.1"; PREFIXES_PER_RULE_MAX + 1].join(",");
        assert!(error(PUBLISH_ALLOW.name, &many).ends_with("at most 64 addresses and prefixes"));
    }

    #[test]
    fn a_client_in_both_lists_is_served() {
        assert_eq!(in_both(&[], &[]), None);
        assert_eq!(in_both(&list("10.0.0.0/8"), &[]), Some(list("10.0.0.0/8")));
        let both = in_both(&list("10.0.0.0/8,192.0.2.7"), &list("10.1.0.0/16,192.0.2.0/24"));
        assert_eq!(both, Some(list("10.1.0.0/16,192.0.2.7")));
        assert_eq!(in_both(&list("10.0.0.0/8"), &list("192.0.2.7")), Some(Vec::new()), "nobody");
        let both = in_both(&list("0.0.0.0/0,fd00::/8"), &list("::/0"));
        assert_eq!(both, Some(list("fd00::/8")), "a prefix holds only for its kind of address");
    }

    #[test]
    fn the_most_specific_label_gives_a_port_its_addresses() {
        let pairs = [
            (FLOATING.name, "10.0.0.9"),
            (PUBLISH_ADDRESS.name, "192.0.2.0/24"),
            ("swarmnet.publish.address.53", "127.0.0.1,::1"),
            ("swarmnet.publish.address.53/udp", "10.0.0.0/8"),
        ];
        let labels = Labels::from(pairs.map(|(name, text)| (name.to_owned(), text.to_owned())));
        let rules = PublishRules::of(ServiceLabels::from(labels).options());
        for (published_port, protocol, addresses, floating_count) in [
            (80, Protocol::Tcp, "192.0.2.0/24", 1),
            (53, Protocol::Tcp, "127.0.0.1,::1", 0),
            (53, Protocol::Udp, "10.0.0.0/8", 1),
        ] {
            let port = PortSpec {
                name: String::new(),
                protocol,
                target_port: 53,
                published_port,
                mode: Default::default(),
            };
            assert_eq!(rules.addresses_of(&port), list(addresses));
            assert_eq!(rules.floating_of(&port).len(), floating_count);
        }
    }

    #[test]
    fn an_older_agent_serves_no_port_of_a_service_with_a_private_port() {
        let mut rules = read("swarmnet.publish.address.8080", "127.0.0.1").unwrap();
        rules.addresses = list("::/0");
        rules.floating.insert(IpAddr::from([10, 0, 0, 9]));
        let mut document = serde_json::to_value(&rules).unwrap();
        assert_eq!(serde_json::from_value::<PublishRules>(document.clone()).unwrap(), rules);
        document.as_object_mut().unwrap().remove("by_port");
        let older: PublishRules = serde_json::from_value(document).unwrap();
        assert_eq!(older, PublishRules { addresses: vec![NOBODY], ..PublishRules::default() });
    }

    #[test]
    fn an_older_agent_serves_a_service_with_a_database_port_only_to_private_clients() {
        let port = PrivatePort { protocol: Protocol::Tcp, target_port: 5432, published_port: 0 };
        let rules = PublishRules { private_ports: [port].into(), ..PublishRules::default() };
        let mut document = serde_json::to_value(&rules).unwrap();
        assert_eq!(serde_json::from_value::<PublishRules>(document.clone()).unwrap(), rules);
        document.as_object_mut().unwrap().remove("private_ports");
        let older: PublishRules = serde_json::from_value(document).unwrap();
        assert_eq!(older.allow, *PRIVATE_RANGES);
    }
}
