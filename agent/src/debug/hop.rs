//! Step of a packet trace from this node to another one: directly or through a tunnel, and why.
//!
//! In a trace, the programs always choose the tunnel, because the other node applies the same checks
//! to direct frames. So a real probe, with the traced packet as its sample, decides the way.

use std::net::{Ipv4Addr, SocketAddrV4};

use swarmnet_ebpf::abi::{IFACE_ROUTER, IFACE_UPLINK, Iface, NETFILTER_IPV4};
use swarmnet_ebpf::alias::node_alias;
use swarmnet_ebpf::map::{Conf, Ifaces};
use swarmnet_model::diagnostics::routing::{Cause, Obstacle, Routing, Way};
use swarmnet_model::view::peers;

use super::evidence::Evidence;
use super::{DebugError, frame};
use crate::probe::direct::{self, CLIENT_PORT, Destination, Sample};

/// Traced packet that leaves for another node.
pub(super) struct Hop<'a> {
    /// Device on which the packet has reached the programs.
    pub(super) ifindex: u32,
    pub(super) to: Ipv4Addr,
    pub(super) vni: u32,
    pub(super) frame: &'a [u8],
    pub(super) is_answer: bool,
    pub(super) encrypted: bool,
}

impl Hop<'_> {
    /// Returns the text of the step, and its way if direct routing is on or the nodes encrypt all traffic.
    pub(super) fn explain(
        &self,
        evidence: &Evidence,
    ) -> Result<(String, Option<Routing>), DebugError> {
        let address = self.to.to_string();
        let peer = peers(&evidence.view).find(|peer| node_alias(peer.addr) == self.to);
        let hostname = peer.map_or(&address, |peer| &peer.hostname);
        let routing = match Destination::find(&evidence.maps, self.to.into()) {
            Some(node) => {
                let obstacle = self.obstacle(evidence, node)?;
                Some(Routing::new(obstacle, &evidence.node_name(0), hostname))
            }
            None => None,
        };
        let node = if peer.is_some() { format!("{hostname} ({address})") } else { address };
        Ok((self.text(&node, routing.as_ref()), routing))
    }

    fn obstacle(
        &self,
        evidence: &Evidence,
        node: Destination,
    ) -> Result<Option<Obstacle>, DebugError> {
        let maps = &evidence.maps;
        if self.encrypted || node.is_encrypted() {
            return Ok(Some(Obstacle::local(Cause::Encrypted)));
        }
        let device = maps.get::<Ifaces>(&self.ifindex)?.unwrap_or_default();
        let netfilter = maps.get::<Conf>(&0)?.unwrap_or_default().netfilter;
        if let Some(cause) = needs_tunnel(&device, netfilter & NETFILTER_IPV4 != 0) {
            return Ok(Some(Obstacle::local(cause)));
        }
        let end = |address, port| {
            SocketAddrV4::new(address, if port == frame::TRACE_PORT { CLIENT_PORT } else { port })
        };
        let (source, destination) = frame::addresses(self.frame);
        let from = end(source, frame::source_port(self.frame));
        let to = end(destination, frame::port(self.frame));
        Ok(direct::obstacles(maps, &[Sample { node, vni: self.vni, from, to }]).pop().flatten())
    }

    fn text(&self, node: &str, routing: Option<&Routing>) -> String {
        let goes = if self.is_answer { "the reply goes" } else { "goes" };
        let way =
            if self.encrypted { Some(Way::Encrypted) } else { routing.map(|routing| routing.way) };
        let route = match way {
            Some(Way::Encrypted) => {
                return format!("{goes} through the encrypted tunnel to {node}");
            }
            None => format!("through the tunnel to {node}"),
            Some(Way::Direct) => {
                format!("directly to {node} during bulk transfers with a client port from 32768 on")
            }
            Some(Way::Vxlan) => format!("through the VXLAN tunnel to {node}"),
            Some(Way::Unknown) => format!("to {node}"),
        };
        match routing.and_then(|routing| routing.reason.as_ref()) {
            Some(reason) => format!("{goes} {route}: {}", reason.text),
            None => format!("{goes} {route}"),
        }
    }
}

/// Returns the reason why the programs would not even try a direct path for a packet from this device.
fn needs_tunnel(device: &Iface, clients_pass_firewall: bool) -> Option<Cause> {
    let is_bare_uplink = device.flags & IFACE_UPLINK != 0 && device.mac == [0; 6];
    if device.flags & IFACE_ROUTER != 0 {
        Some(Cause::NetAdmin)
    } else if is_bare_uplink && !clients_pass_firewall {
        // After the firewall, a packet arrives with an Ethernet header.
        Some(Cause::ClientWithoutEthernet)
    } else {
        None
    }
}

#[cfg(test)]
mod tests {
    use expect_test::expect;

    use super::*;

    const CALL: Hop<'static> = Hop {
        ifindex: 7,
        to: Ipv4Addr::new(10, 20, 20, 110),
        vni: 4_097,
        frame: &[],
        is_answer: false,
        encrypted: false,
    };

    #[test]
    fn a_step_names_its_way() {
        let encrypted = Hop { encrypted: true, ..CALL };
        let reply = Hop { is_answer: true, ..CALL };
        let routing = |cause: Option<Cause>| Routing::new(cause.map(Obstacle::local), "a", "b");
        let texts = [
            CALL.text("b", None),
            encrypted.text("b", None),
            CALL.text("b", Some(&routing(None))),
            reply.text("b", Some(&routing(Some(Cause::OtherSegment)))),
            CALL.text("b", Some(&routing(Some(Cause::Encrypted)))),
            CALL.text("b", Some(&routing(Some(Cause::Untested)))),
        ];
        expect![[r"
            goes through the tunnel to b
            goes through the encrypted tunnel to b
            goes directly to b during bulk transfers with a client port from 32768 on
            the reply goes through the VXLAN tunnel to b: a reaches b through a router
            goes through the encrypted tunnel to b
            goes to b: a could not test the direct path to b"]]
        .assert_eq(&texts.join("\n"));
    }

    #[test]
    fn some_packets_need_the_tunnel_whatever_a_probe_would_find() {
        let task = Iface { mac: [2; 6], ..Iface::default() };
        let router = Iface { flags: IFACE_ROUTER, ..task };
        let ethernet = Iface { flags: IFACE_UPLINK, ..task };
        let vpn = Iface { mac: [0; 6], ..ethernet };
        let causes = [task, router, ethernet, vpn].map(|device| needs_tunnel(&device, false));
        assert_eq!(causes, [None, Some(Cause::NetAdmin), None, Some(Cause::ClientWithoutEthernet)]);
        assert_eq!(needs_tunnel(&vpn, true), None);
    }
}
