//! Pure: the ports that a node's input rules close, and the commands that open them.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::name::shell_word;
use crate::network::node_port::NodePort;
use crate::protocol::Protocol;

/// Most commands in one message.
const COMMANDS_MAX: usize = 16;

/// Ports that a node's input rules certainly close for all clients.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct ClosedRange {
    pub protocol: Protocol,
    pub first: u16,
    pub last: u16,
    /// Rules that open a port on all interfaces, for both IP versions.
    pub accept_rules: BTreeSet<AcceptRule>,
}

impl ClosedRange {
    pub fn contains(&self, port: NodePort) -> bool {
        self.protocol == port.protocol && (self.first..=self.last).contains(&port.port)
    }
}

/// Tool and place for a rule that accepts the clients of a port.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum AcceptRule {
    Ufw,
    /// In place of a `ufw deny`, behind which it would have no effect.
    UfwDenied,
    Firewalld {
        zone: String,
    },
    /// Before a rich rule that drops.
    FirewalldFirst {
        zone: String,
    },
    Iptables {
        /// Program with its option for the table, such as `ip6tables -t raw`.
        program: String,
        chain: String,
    },
    Nft {
        /// Family and name, such as `inet filter`.
        table: String,
        chain: String,
    },
}

impl AcceptRule {
    /// Returns the command line that opens the ports from `first` to `last`.
    pub fn command(&self, protocol: Protocol, first: u16, last: u16) -> String {
        let [with_colon, with_dash] = [':', '-'].map(|separator| {
            if first == last { first.to_string() } else { format!("{first}{separator}{last}") }
        });
        // A reload would lose the other settings that are not permanent.
        let firewalld = |zone: &str, change: String| {
            let options = format!("--zone={} {change}", shell_word(zone));
            format!("firewall-cmd {options} && firewall-cmd --permanent {options}")
        };
        match self {
            Self::Ufw => format!("ufw allow {with_colon}/{protocol}"),
            // `prepend` would come before the operator's bans. `allow` itself replaces a deny with a protocol.
            Self::UfwDenied => {
                format!("ufw delete deny {with_colon} && ufw allow {with_colon}/{protocol}")
            }
            Self::Firewalld { zone } => {
                firewalld(zone, format!("--add-port={with_dash}/{protocol}"))
            }
            Self::FirewalldFirst { zone } => {
                let rule = format!("rule priority=-1 port port={with_dash} protocol={protocol}");
                firewalld(zone, format!("--add-rich-rule='{rule} accept'"))
            }
            Self::Iptables { program, chain } => {
                let chain = shell_word(chain);
                format!("{program} -I {chain} -p {protocol} --dport {with_colon} -j ACCEPT")
            }
            Self::Nft { table, chain } => {
                let chain = shell_word(chain);
                format!("nft insert rule {table} {chain} {protocol} dport {with_dash} accept")
            }
        }
    }
}

/// Returns one command line that opens these ports; empty without a rule. Consecutive ports share a command.
pub fn opening_commands<'r>(
    ports: impl IntoIterator<Item = (NodePort, &'r BTreeSet<AcceptRule>)>,
) -> String {
    let mut numbers: BTreeMap<(&AcceptRule, Protocol), BTreeSet<u16>> = BTreeMap::new();
    for (port, rules) in ports {
        for rule in rules {
            numbers.entry((rule, port.protocol)).or_default().insert(port.port);
        }
    }
    let mut commands = Vec::new();
    for ((rule, protocol), numbers) in numbers {
        let numbers = Vec::from_iter(numbers);
        for range in numbers.chunk_by(|number, next| number + 1 == *next) {
            commands.push(rule.command(protocol, range[0], range[range.len() - 1]));
        }
    }
    commands.truncate(COMMANDS_MAX);
    commands.join(" && ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_tool_has_its_own_spelling_of_a_range() {
        let zone = || "public".to_owned();
        let chain = || "input".to_owned();
        let rules = [
            AcceptRule::Ufw,
            AcceptRule::UfwDenied,
            AcceptRule::Firewalld { zone: zone() },
            AcceptRule::FirewalldFirst { zone: zone() },
            AcceptRule::Iptables { program: "ip6tables".to_owned(), chain: chain() },
            AcceptRule::Nft { table: "inet filter".to_owned(), chain: chain() },
        ];
        let lines = rules.map(|rule| rule.command(Protocol::Udp, 60, 61) + "\n");
        expect_test::expect![[r"
            ufw allow 60:61/udp
            ufw delete deny 60:61 && ufw allow 60:61/udp
            firewall-cmd --zone=public --add-port=60-61/udp && firewall-cmd --permanent --zone=public --add-port=60-61/udp
            firewall-cmd --zone=public --add-rich-rule='rule priority=-1 port port=60-61 protocol=udp accept' && firewall-cmd --permanent --zone=public --add-rich-rule='rule priority=-1 port port=60-61 protocol=udp accept'
            ip6tables -I input -p udp --dport 60:61 -j ACCEPT
            nft insert rule inet filter input udp dport 60-61 accept
        "]]
        .assert_eq(&lines.concat());
    }

    #[test]
    fn consecutive_ports_of_a_protocol_share_a_command() {
        let rules = BTreeSet::from([AcceptRule::Ufw]);
        let ports = ["81", "80", "82/udp", "65535"].map(|text| (text.parse().unwrap(), &rules));
        assert_eq!(
            opening_commands(ports),
            "ufw allow 80:81/tcp && ufw allow 65535/tcp && ufw allow 82/udp"
        );
    }
}
