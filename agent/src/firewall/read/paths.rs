//! Pure: the ways of connections through netfilter, and the verdict of the rules on each.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use swarmnet_model::Protocol;

use super::evaluate::{End, Packet, Verdict};
use super::ruleset::Hook::{self, Forward, Input, Output, Postrouting, Prerouting};
use super::ruleset::{Ruleset, Test};
use crate::firewall::write::nft_ports::dnat_address;
use crate::netlink::family::Family;

/// Source port of a caller, from Linux's ephemeral range.
const CALLER_PORT: u16 = 45_678;
/// Hooks that a packet passes after the host has routed it to another interface.
const ROUTED: [Hook; 2] = [Forward, Postrouting];

/// Returns an address that stands for the internet in a prediction; no packet goes there. The ranges for
/// documentation would not do, because many firewalls drop them.
pub fn public_address(family: Family) -> IpAddr {
    match family {
        Family::Ipv4 => Ipv4Addr::new(93, 184, 216, 34).into(),
        Family::Ipv6 => Ipv6Addr::new(0x2606, 0x2800, 0x220, 1, 0, 0, 0, 1).into(),
    }
}

/// Connection to an address of this host.
#[derive(Clone, Copy, Debug)]
pub struct Incoming<'a> {
    pub interface: &'a str,
    /// `None` for any client.
    pub client: Option<IpAddr>,
    pub protocol: Protocol,
    pub to: SocketAddr,
}

impl<'a> Incoming<'a> {
    pub(super) fn packet(&self) -> Packet<'a> {
        Packet {
            family: Family::of(self.to.ip()),
            protocol: self.protocol,
            from: End {
                interface: Some(self.interface),
                address: self.client,
                port: Some(CALLER_PORT),
            },
            to: End { interface: None, address: Some(self.to.ip()), port: Some(self.to.port()) },
            is_reply: false,
            is_local: true,
            nat: None,
            original_port: Some(self.to.port()),
        }
    }

    /// Returns the verdict if a program of the host has the port.
    pub fn at_host(&self, rules: &Ruleset) -> Verdict {
        rules.verdict(&[Prerouting, Input], &self.packet())
    }

    /// Returns the verdict of the input rules on a new client of a published port, and on its way back through `lo`.
    /// For a floating address, `to` has the first address of the interface.
    pub fn at_input(&self, rules: &Ruleset) -> Verdict {
        rules.verdict(&[Prerouting], &self.packet()).max(self.past_input_hook(rules))
    }

    /// Like [`Self::at_input`], but without the prerouting rules, which a client also passes with `forward`.
    pub(super) fn past_input_hook(&self, rules: &Ruleset) -> Verdict {
        let packet = self.packet();
        let from = End { interface: Some("lo"), ..packet.from };
        let to = End { interface: Some("lo"), ..packet.to };
        let verdict = rules.verdict(&[Input], &packet);
        match rules.verdict(&[Output], &Packet { from, to, ..packet }) {
            dropped @ Verdict::Drop(_) => verdict.max(dropped),
            // Output rules with unknown matches are about local processes.
            Verdict::Accept | Verdict::Unknown(_) => verdict,
        }
    }

    /// Returns the verdict if swarmnet publishes the port; `port` is its number after the DNAT.
    pub fn at_service(&self, rules: &Ruleset, port: u16) -> Verdict {
        self.translated(rules, service_end(Family::of(self.to.ip()), port))
    }

    /// Returns the verdict if DNAT leads the connection to `to`.
    pub fn translated(&self, rules: &Ruleset, to: End<'_>) -> Verdict {
        let arriving = Packet { nat: Some("dnat"), ..self.packet() };
        let before = rules.verdict(&[Prerouting], &arriving);
        before.max(forwarded(rules, Packet { to, is_local: false, ..arriving }))
    }

    /// True if the connection and its replies meet the same rules whether DNAT leads to `first` or to
    /// `second`. The verdicts are then equal, even if they are unknown.
    pub fn meets_same_rules(&self, rules: &Ruleset, first: End<'_>, second: End<'_>) -> bool {
        let rules_on_way_to = |to| {
            let request = Packet { to, is_local: false, nat: Some("dnat"), ..self.packet() };
            [request, reply_to(request)].map(|packet| rules.deciding_rules(&ROUTED, &packet))
        };
        let of_first = rules_on_way_to(first);
        let [of_request, of_reply] = &of_first;
        let may_differ =
            of_request.iter().flatten().any(|rule| rule.has_test(&Test::UnknownDestination))
                || of_reply.iter().flatten().any(|rule| rule.has_test(&Test::UnknownInInterface));
        !may_differ && of_first == rules_on_way_to(second)
    }
}

/// Returns the destination of clients after the DNAT of a port that swarmnet publishes.
pub fn service_end(family: Family, port: u16) -> End<'static> {
    End { interface: Some("swn-host"), address: Some(dnat_address(family)), port: Some(port) }
}

/// Returns the verdict on a TCP connection from a task's gateway address to another machine.
pub fn egress(rules: &Ruleset, task: Ipv4Addr, to: End<'_>) -> Verdict {
    let packet = Packet {
        family: Family::Ipv4,
        protocol: Protocol::Tcp,
        from: End { interface: Some("swg0"), address: Some(task.into()), port: Some(CALLER_PORT) },
        to,
        is_reply: false,
        is_local: false,
        nat: Some("snat"),
        original_port: to.port,
    };
    rules.verdict(&[Prerouting], &packet).max(forwarded(rules, packet))
}

/// Returns the verdict on a TCP connection from a process of the host to a published port on this node.
pub fn from_process(rules: &Ruleset, source: Ipv4Addr, to: End<'_>) -> Verdict {
    let packet = Packet {
        family: Family::Ipv4,
        protocol: Protocol::Tcp,
        from: End { address: Some(source.into()), port: Some(CALLER_PORT), ..to },
        to,
        is_reply: false,
        is_local: to.interface == Some("lo"),
        nat: None,
        original_port: to.port,
    };
    let request = rules.verdict(&[Output, Postrouting], &packet);
    request.max(rules.verdict(&[Prerouting, Input], &reply_to(packet)))
}

/// Returns the verdict on a routed packet and its reply.
fn forwarded(rules: &Ruleset, packet: Packet<'_>) -> Verdict {
    rules.verdict(&ROUTED, &packet).max(rules.verdict(&ROUTED, &reply_to(packet)))
}

fn reply_to(packet: Packet<'_>) -> Packet<'_> {
    Packet { from: packet.to, to: packet.from, is_reply: true, ..packet }
}
