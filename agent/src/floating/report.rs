//! Pure: the state of the floating addresses in words, for `swarmnet status` and the other views.

use std::collections::BTreeMap;
use std::net::IpAddr;

use swarmnet_model::diagnostics::floating::FloatingAddress;
use swarmnet_model::diagnostics::health::Alert;

use super::desired::{Candidacy, NodeKey};
use super::state::{Role, State};
use crate::netlink::link::Mac;

/// State of all elections on this node.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Report {
    pub(super) addresses: BTreeMap<IpAddr, AddressReport>,
    /// Error of the last tick.
    pub(super) failure: Option<String>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct AddressReport {
    pub(super) state: State,
    pub(super) has_successor: bool,
    pub(super) foreign_host: Option<Mac>,
    pub(super) hook_failure: Option<String>,
}

/// Returns holder and last move of an address, with the host names in `nodes`.
pub(crate) fn describe(
    address: IpAddr,
    State { role, takeover }: State,
    nodes: &BTreeMap<NodeKey, (IpAddr, String)>,
) -> FloatingAddress {
    let name =
        |node: NodeKey| nodes.get(&node).map_or_else(|| node.to_string(), |(_, name)| name.clone());
    let cause = match takeover.previous.map(name) {
        Some(previous) if takeover.is_handover => format!("handed over by {previous}"),
        Some(previous) => format!("{previous} failed"),
        None if takeover.at.is_some() => "no holder before".to_owned(),
        None => String::new(),
    };
    FloatingAddress {
        address,
        holder: takeover.holder.map(name),
        is_held_here: role.holds(),
        moved_at: takeover.at,
        cause,
    }
}

pub(super) fn failure_alert(host: &str, failure: &str) -> Alert {
    let what = format!("floating addresses do not work on this node: {failure}");
    Alert::fault(
        host,
        what,
        "it takes no address over",
        "systemctl restart swarmnet; its unit must allow AF_PACKET",
    )
}

pub(super) fn stopping_alert(host: &str) -> Alert {
    let effect =
        "it takes no floating address, and its tasks of services with one get no new connections";
    Alert::risk(
        host,
        "this node has handed over for a shutdown",
        effect,
        "if it stays up: systemctl restart swarmnet",
    )
}

impl AddressReport {
    pub(super) fn alert(
        &self,
        host: &str,
        address: IpAddr,
        candidacy: &Candidacy,
    ) -> Option<Alert> {
        const UNSERVED: &str = "clients do not reach the service at this address";
        const CANDIDATES: &str = "it needs a node that is up, not drained, in its subnet, within swarmnet.publish.floating.constraints, and without its ports in closed-ports";
        let State { role, takeover } = self.state;
        if let Some(mac) = self.foreign_host {
            let mac = mac.map(|byte| format!("{byte:02x}")).join(":");
            let what = format!(
                "another host, with the MAC {mac}, answers for the floating address {address}"
            );
            let effect = if takeover.holder.is_some() {
                "some clients reach that host"
            } else {
                "no node takes the address"
            };
            return Some(Alert::fault(
                host,
                what,
                effect,
                "remove the address from that host, or choose a free one",
            ));
        }
        if let Some(failure) = &self.hook_failure {
            let what = format!("the floating-hook fails for {address}: {failure}");
            return Some(Alert::fault(
                host,
                what,
                UNSERVED,
                "correct the hook, which is tried again and again; or drain the node",
            ));
        }
        if role == Role::Leaving && candidacy.standbys.is_empty() {
            let what = format!("no other node may hold the floating address {address}");
            return Some(Alert::risk(
                host,
                what,
                "this node keeps it, and the address ends with the node",
                CANDIDATES,
            ));
        }
        let what = format!("no holder of the floating address {address} is heard");
        takeover.holder.is_none().then(|| Alert::fault(host, what, UNSERVED, CANDIDATES))
    }
}
