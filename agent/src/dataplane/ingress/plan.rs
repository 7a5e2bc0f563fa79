//! Pure: (desired, observed) → actions for published ports.

use std::collections::BTreeSet;
use std::fmt;

use swarmnet_ebpf::abi::{
    AllowKey, Be32, Be128, ConfValue, Iface, MeshKey, MeshTarget, Port, PortKey, Prefix6Key,
};
use swarmnet_ebpf::program::Hook;

use super::{Pair, State, Uplink};
use crate::dataplane::map_entries::changes::Edit;
use crate::firewall::write::nft_rules::PortAddress;
use crate::host_ports::port_owners::PortId;

/// Change of the ingress state in the kernel.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Action {
    Pair(Pair),
    Conf(ConfValue),
    AttachLoopback(Hook),
    Forwarding,
    LocalAddr(Edit<Be32, u32>),
    LocalAddr6(Edit<Be32, Be128>),
    UplinkIface(Edit<u32, Iface>),
    Uplink(Edit<u32, Uplink>),
    MeshTarget(Edit<MeshKey, MeshTarget>),
    /// Prefix of clients that may reach a service.
    Client(Edit<AllowKey, u32>),
    Client6(Edit<Prefix6Key, u32>),
    Route6(Edit<Prefix6Key, u32>),
    /// Ports that are about to be published: outgoing connections may have them as source ports.
    KeepOutgoing(BTreeSet<PortId>),
    Port(Edit<PortKey, Port>),
    Hold(PortAddress),
    LetGo(PortAddress),
    /// All reserved ports: the kernel replaces the list as a whole.
    Reserve(BTreeSet<u16>),
}

impl Action {
    pub fn is_removal(&self) -> bool {
        match self {
            Self::Pair(_)
            | Self::Conf(_)
            | Self::AttachLoopback(_)
            | Self::Forwarding
            | Self::KeepOutgoing(_)
            | Self::Hold(_)
            | Self::Reserve(_) => false,
            Self::LetGo(_) => true,
            Self::LocalAddr(edit) => edit.is_removal(),
            Self::LocalAddr6(edit) => edit.is_removal(),
            Self::Client6(edit) | Self::Route6(edit) => edit.is_removal(),
            Self::UplinkIface(edit) => edit.is_removal(),
            Self::Uplink(edit) => edit.is_removal(),
            Self::MeshTarget(edit) => edit.is_removal(),
            Self::Client(edit) => edit.is_removal(),
            Self::Port(edit) => edit.is_removal(),
        }
    }
}

impl fmt::Display for Action {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Pair(pair) => write!(f, "host pair set {pair:?}"),
            // Clients must not learn the key, so no log has it.
            Self::Conf(conf) => {
                write!(f, "conf set {:?}", ConfValue { alias_key: [0; 2], ..*conf })
            }
            Self::AttachLoopback(hook) => write!(f, "loopback program set {}", hook.program()),
            Self::Forwarding => f.write_str("forwarding set"),
            Self::LocalAddr(edit) => write!(f, "local address {edit}"),
            Self::LocalAddr6(edit) => write!(f, "local address {edit}"),
            Self::Client6(edit) => write!(f, "client {edit}"),
            Self::Route6(edit) => write!(f, "route {edit}"),
            Self::UplinkIface(edit) => write!(f, "uplink iface {edit}"),
            Self::Uplink(edit) => write!(f, "uplink program {edit}"),
            Self::MeshTarget(edit) => write!(f, "mesh target {edit}"),
            Self::Client(Edit::Set(key, _)) => {
                write!(f, "client set {} service={}", prefix(key), key.service_index)
            }
            Self::Client(Edit::Remove(key)) => {
                write!(f, "client remove {} service={}", prefix(key), key.service_index)
            }
            Self::Port(Edit::Set(key, port)) => write!(
                f,
                "port set {}/{} service={} target={}",
                key.port, key.proto, port.service_index, port.target_port
            ),
            Self::Port(Edit::Remove(key)) => write!(f, "port remove {}/{}", key.port, key.proto),
            Self::KeepOutgoing(ports) => {
                write!(f, "outgoing connections kept, ports={}", ports.len())
            }
            Self::Hold(at) => write!(f, "placeholder set {at}"),
            Self::LetGo(at) => write!(f, "placeholder remove {at}"),
            Self::Reserve(ports) => write!(f, "reserved ports set {ports:?}"),
        }
    }
}

/// Returns the prefix of clients in a map key.
pub fn prefix(key: &AllowKey) -> String {
    format!("{}/{}", key.addr, key.prefixlen.saturating_sub(u32::BITS))
}

/// Returns the changes that turn `observed` into `desired`. Settings and targets are written before
/// the ports that lead to them, and the entry of an uplink in `ifaces` before its program is
/// attached.
pub fn plan(desired: &State, observed: &State) -> Vec<Action> {
    let mut actions = Vec::new();
    if desired.pair != observed.pair {
        actions.extend(desired.pair.map(Action::Pair));
    }
    if desired.conf != observed.conf {
        actions.extend(desired.conf.map(Action::Conf));
    }
    // The programs stay when the last port or rule has gone: open connections still need them for their resets,
    // and the nft table changes later.
    let missing =
        desired.loopback_hooks.iter().filter(|hook| !observed.loopback_hooks.contains(hook));
    actions.extend(missing.copied().map(Action::AttachLoopback));
    if desired.forwarding && !observed.forwarding {
        actions.push(Action::Forwarding);
    }
    let edits = Edit::between(&desired.local_addrs, &observed.local_addrs);
    actions.extend(edits.map(Action::LocalAddr));
    let edits = Edit::between(&desired.local_addrs6, &observed.local_addrs6);
    actions.extend(edits.map(Action::LocalAddr6));
    let edits = Edit::between(&desired.uplink_ifaces, &observed.uplink_ifaces);
    actions.extend(edits.map(Action::UplinkIface));
    // A program at the egress stays: open connections may still pass netfilter.
    let mut uplinks = desired.uplinks.clone();
    for (index, uplink) in &mut uplinks {
        uplink.has_egress |= observed.uplinks.get(index).is_some_and(|it| it.has_egress);
    }
    let edits = Edit::between(&uplinks, &observed.uplinks);
    actions.extend(edits.map(Action::Uplink));
    let edits = Edit::between(&desired.mesh_local, &observed.mesh_local);
    actions.extend(edits.map(Action::MeshTarget));
    let edits = Edit::between(&desired.clients, &observed.clients);
    actions.extend(edits.map(Action::Client));
    actions.extend(Edit::between(&desired.routes6, &observed.routes6).map(Action::Route6));
    actions.extend(Edit::between(&desired.clients6, &observed.clients6).map(Action::Client6));
    let new = desired.ports.keys().filter(|key| !observed.ports.contains_key(key));
    let new: BTreeSet<PortId> = new.map(|key| (key.proto, key.port.port())).collect();
    actions.extend((!new.is_empty()).then_some(Action::KeepOutgoing(new)));
    let edits = Edit::between(&desired.ports, &observed.ports);
    actions.extend(edits.map(Action::Port));
    actions.extend(desired.held.difference(&observed.held).copied().map(Action::Hold));
    actions.extend(observed.held.difference(&desired.held).copied().map(Action::LetGo));
    if desired.reserved != observed.reserved {
        actions.push(Action::Reserve(desired.reserved.clone()));
    }
    actions
}

#[cfg(test)]
mod tests {
    use expect_test::expect;
    use swarmnet_ebpf::abi::Be16;

    use super::*;

    fn key(port: u16) -> PortKey {
        PortKey { port: Be16::new(port), proto: 6, ..PortKey::default() }
    }

    fn states() -> Vec<State> {
        let mut states = Vec::new();
        for bits in 0..32_u16 {
            let bit = |n: u16| bits >> n & 1;
            let mut state = State {
                forwarding: true,
                loopback_hooks: vec![Hook::Loopback],
                ..State::default()
            };
            let program = bit(0) == 1;
            state.pair = Some(Pair { up: true, program, source: None, ipv6: false, alias: None });
            state.conf = Some(ConfValue { vx_if: u32::from(bit(1)), ..ConfValue::default() });
            if bit(2) == 1 {
                state.ports.insert(key(30_000), Port { service_index: 1, ..Port::default() });
                state.clients.insert(AllowKey { service_index: 1, ..AllowKey::default() }, 1);
                let address = [0; 4].into();
                state.held.insert(PortAddress { protocol: 6, address, port: 30_000 });
                state.reserved.insert(30_000);
            }
            if bit(3) == 1 {
                let (name, hook) = ("eth0".to_owned(), Hook::Uplink);
                state.uplinks.insert(2, Uplink { name, hook, has_egress: true });
                state.uplink_ifaces.insert(2, Iface::default());
                state.local_addrs.insert(Be32::ZERO, 2);
            }
            if bit(4) == 1 {
                state.mesh_local.insert(MeshKey::default(), MeshTarget::default());
                state.local_addrs6.insert(Be32::ZERO, Be128::default());
                state.clients6.insert(Prefix6Key::default(), 1);
                state.routes6.insert(Prefix6Key::default(), 0);
            }
            states.push(state);
        }
        states
    }

    fn fold(state: &mut State, action: Action) {
        match action {
            Action::Pair(pair) => state.pair = Some(pair),
            Action::Conf(conf) => state.conf = Some(conf),
            Action::AttachLoopback(hook) => state.loopback_hooks.push(hook),
            Action::Forwarding => state.forwarding = true,
            Action::LocalAddr(edit) => edit.fold(&mut state.local_addrs),
            Action::LocalAddr6(edit) => edit.fold(&mut state.local_addrs6),
            Action::Client6(edit) => edit.fold(&mut state.clients6),
            Action::Route6(edit) => edit.fold(&mut state.routes6),
            Action::UplinkIface(edit) => edit.fold(&mut state.uplink_ifaces),
            Action::Uplink(edit) => edit.fold(&mut state.uplinks),
            Action::MeshTarget(edit) => edit.fold(&mut state.mesh_local),
            Action::Client(edit) => edit.fold(&mut state.clients),
            Action::Port(edit) => edit.fold(&mut state.ports),
            Action::KeepOutgoing(_) => {}
            Action::Hold(port) => {
                state.held.insert(port);
            }
            Action::LetGo(port) => {
                state.held.remove(&port);
            }
            Action::Reserve(ports) => state.reserved = ports,
        }
    }

    #[test]
    fn both_laws_hold_for_every_pair() {
        for desired in states() {
            assert!(plan(&desired, &desired).is_empty());
            for observed in states() {
                let mut state = observed.clone();
                for action in plan(&desired, &observed) {
                    fold(&mut state, action);
                }
                assert_eq!(state, desired);
            }
        }
    }

    #[test]
    fn a_published_port_is_mapped_held_and_reserved() {
        let states = states();
        let text: Vec<_> = plan(&states[4], &states[0]).iter().map(ToString::to_string).collect();
        expect![[r#"
            client set 0.0.0.0/0 service=1
            outgoing connections kept, ports=1
            port set 30000/6 service=1 target=0
            placeholder set 30000/tcp
            reserved ports set {30000}"#]]
        .assert_eq(&text.join("\n"));
    }
}
