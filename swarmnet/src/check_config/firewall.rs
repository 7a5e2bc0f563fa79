//! Pure: checks whether the host's firewall accepts packets from other servers.

use swarmnet_model::Protocol;

/// Program that manages the firewall rules; each needs a different remedy.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Firewall {
    Ufw,
    Firewalld,
    Other,
}

impl Firewall {
    /// Returns the manager of a firewall that refuses packets by default; `None` if all packets are
    /// accepted.
    pub(super) fn of(rules: &str) -> Option<Self> {
        if rules.contains("table inet firewalld") {
            return Some(Self::Firewalld);
        }
        let who = if rules.contains("ufw-") { Self::Ufw } else { Self::Other };
        is_closed(rules).then_some(who)
    }

    /// Returns the command or rule that accepts packets from other servers.
    pub(super) fn remedy(self, protocol: Protocol, port: u16) -> String {
        match self {
            Self::Ufw => format!(
                "ufw allow proto {protocol} from 10.0.0.0/24 to any port {port}   # the range of your nodes"
            ),
            Self::Firewalld => format!(
                "firewall-cmd --permanent --add-port={port}/{protocol} && firewall-cmd --reload"
            ),
            Self::Other => {
                format!("add to the rules for incoming packets: {protocol} dport {port} accept")
            }
        }
    }
}

/// True if firewalld may refuse the packets of containers to the outside: it runs, but has not read
/// the zone for the devices `swg…` yet. The rules of swarmnet name these devices, too, but lead to
/// no zone.
pub(super) fn lacks_zone(rules: &str) -> bool {
    rules.contains("table inet firewalld") && !rules.contains("iifname \"swg*\" goto")
}

/// True if incoming packets are refused by default: by the chain's policy, or by a rule without
/// conditions.
fn is_closed(rules: &str) -> bool {
    let (mut is_ipv6, mut is_input) = (false, false);
    rules.lines().map(str::trim).any(|line| {
        if line.starts_with("table ") {
            is_ipv6 = line.starts_with("table ip6 ");
        }
        if line.starts_with("chain ") {
            is_input = false;
        }
        is_input |= line.contains("hook input");
        let refuses = line.contains("policy drop") || refuses_all(line);
        let by_iptables = ["-P INPUT DROP", "-A INPUT -j REJECT", "-A INPUT -j DROP"];
        (is_input && !is_ipv6 && refuses) || by_iptables.iter().any(|rule| line.starts_with(rule))
    })
}

/// True for an `nft` rule that refuses all packets.
fn refuses_all(line: &str) -> bool {
    let mut words = line.split(' ');
    let is_counted = line.starts_with("counter packets ");
    // `counter packets 0 bytes 0` may stand before the verdict.
    let verdict = if is_counted { words.nth(5) } else { words.next() };
    matches!(verdict, Some("drop" | "reject"))
}

/// True if a rule accepts packets to this port, from any source.
pub(super) fn lets_in(rules: &str, protocol: Protocol, port: u16) -> bool {
    rules.lines().any(|line| {
        let (_, after) = line.split_once("dport").unwrap_or_default();
        line.contains(protocol.as_str())
            && after.to_ascii_lowercase().contains("accept")
            && after
                .split(|c: char| !c.is_ascii_digit() && c != '-' && c != ':')
                .any(|word| has(word, port))
    })
}

/// True for the port itself, or a range that contains the port, in the notation of `nft` or
/// `iptables`.
fn has(word: &str, port: u16) -> bool {
    let (first, last) = word.split_once(['-', ':']).unwrap_or((word, word));
    match (first.parse::<u16>(), last.parse::<u16>()) {
        (Ok(first), Ok(last)) => (first..=last).contains(&port),
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// As `iptables -S` and `nft list ruleset` print it on Debian 12.
    const UFW: &str = "-P INPUT DROP\n\
        -A ufw-user-input -s 10.0.0.0/24 -p tcp -m tcp --dport 2377 -j ACCEPT\n\
        -A ufw-user-input -p udp -m multiport --dports 4000:5000,53 -j ACCEPT\n";
    const NFT: &str = "table inet filter {\n\tchain input {\n\
        \t\ttype filter hook input priority filter; policy drop;\n\
        \t\ttcp dport { 22, 2377 } accept\n\t\tudp dport 4789 drop\n\t}\n}\n";

    #[test]
    fn who_refuses_packets_is_known() {
        assert_eq!(Firewall::of(UFW), Some(Firewall::Ufw));
        assert_eq!(Firewall::of(NFT), Some(Firewall::Other));
        assert_eq!(Firewall::of("table inet firewalld {\n}\n"), Some(Firewall::Firewalld));
        assert_eq!(
            Firewall::of("-P INPUT ACCEPT\n-P FORWARD DROP\n-A INPUT -i eth1 -j DROP\n"),
            None
        );
        assert_eq!(Firewall::of(&NFT.replace("table inet", "table ip6")), None);
    }

    #[test]
    fn a_last_rule_refuses_as_a_policy_does() {
        let rejects = "-P INPUT ACCEPT\n-A INPUT -j REJECT --reject-with icmp-host-prohibited\n";
        assert_eq!(Firewall::of(rejects), Some(Firewall::Other));
        let last =
            "policy accept;\n\t\tcounter packets 7 bytes 420 reject with icmpx admin-prohibited";
        assert_eq!(Firewall::of(&NFT.replace("policy drop;", last)), Some(Firewall::Other));
        assert_eq!(Firewall::of(&NFT.replace("policy drop;", "policy accept;")), None);
    }

    #[test]
    fn a_port_is_found_alone_in_a_list_and_in_a_range() {
        assert!(lets_in(UFW, Protocol::Tcp, 2377) && lets_in(UFW, Protocol::Udp, 4789));
        assert!(!lets_in(UFW, Protocol::Udp, 2377) && !lets_in(UFW, Protocol::Tcp, 4789));
        assert!(lets_in(NFT, Protocol::Tcp, 2377) && !lets_in(NFT, Protocol::Udp, 4789));
    }
}
