//! Ends the TCP connections of banned clients. The programs only drop their packets, and both ends would wait.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use ipnetwork::IpNetwork;
use swarmnet_ebpf::abi::{
    Be32, CT_BACK_REV, CT_TO_HOST, CT_TO_TASK, LIST_ALIASES, Prefix6Key, VNI_HOST,
};
use swarmnet_ebpf::alias::{introduced, is_client6_alias};
use swarmnet_ebpf::conntrack::now_s;
use swarmnet_ebpf::inject::Injector;
use swarmnet_ebpf::map::{Aliases, Bans, Ct, MapError, Maps, Peers};

use super::mesh::{awaits_backend, segments};
use crate::endpoint_journal::EndpointJournal;
use crate::netlink::diag_message::{TCP, TcpConnection};
use crate::netlink::sock_diag::in_sandbox;

/// Resets the clients that enter at this node, and destroys their sockets in this node's tasks.
pub(super) fn reset(
    maps: &Maps,
    injector: &Injector,
    journal: &EndpointJournal,
) -> Result<(), MapError> {
    let (mut known, mut sockets) = (BTreeMap::new(), BTreeMap::<_, BTreeSet<_>>::new());
    let mut banned = |client| *known.entry(client).or_insert_with(|| if_banned(maps, client));
    maps.scan::<Ct>(|key, flow| {
        if key.vni != VNI_HOST || key.proto != TCP || flow.flags & (CT_TO_HOST | CT_TO_TASK) != 0 {
            return;
        }
        if key.dir == CT_BACK_REV
            && let Some(real) = banned(flow.caddr)
        {
            let ends =
                [real, key.dst.addr().into()].map(|it| (key.sport.port(), it, key.dport.port()));
            sockets.entry(key.src.addr()).or_default().extend(ends);
        } else if awaits_backend(&key, &flow) && banned(key.src).is_some() {
            // A client without its reset is cut off all the same.
            let _sent = segments(&flow).try_for_each(|it| injector.as_reply(maps, flow.node, &it));
        }
    })?;
    for (_, gateway) in journal.joined().filter(|(_, it)| it.is_gateway()) {
        let Some(ends) = sockets.get(&gateway.address.ip()) else { continue };
        let is_banned =
            |it: &TcpConnection| ends.contains(&(it.local.port(), it.peer.ip(), it.peer.port()));
        if let Err(error) = in_sandbox(gateway.sandbox.as_deref(), |it| it.destroy_tcp(is_banned)) {
            tracing::warn!(%error, task = %gateway.task, "connections of banned clients stay until their timeout");
        }
    }
    Ok(())
}

/// Returns the real address of a flow's client, if it is banned.
fn if_banned(maps: &Maps, client: Be32) -> Option<IpAddr> {
    let aliased = |key| Some(maps.get::<Aliases>(&key).ok()??.addr.addr().into());
    let real = match client.addr() {
        alias if is_client6_alias(alias) => {
            aliased(introduced(alias).into()).or_else(|| aliased(client))?
        }
        ipv4 => ipv4.into(),
    };
    let has_ban = |list, address: IpAddr| {
        let key = Prefix6Key::of_clients(list, address, IpNetwork::from(address).prefix());
        maps.get::<Bans>(&key).ok().flatten().is_some_and(|end| end > now_s())
    };
    let is_banned = has_ban(0, real) || has_ban(LIST_ALIASES, client.addr().into());
    (is_banned && maps.get::<Peers>(&client).ok()?.is_none()).then_some(real)
}
