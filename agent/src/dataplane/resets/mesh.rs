//! Finds the flows whose backend is gone, and resets the clients of published ports among them.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::SocketAddr;

use swarmnet_ebpf::abi::{
    CT_ENTRY_FWD, CT_HAS_ACK, CT_RST, CT_SERVER_FIN, CT_VIP_FWD, CtKey, CtValue, EpKey, VNI_HOST,
};
use swarmnet_ebpf::inject::Injector;
use swarmnet_ebpf::map::{Backends, Ct, Maps};

use super::causes::Causes;
use crate::netlink::diag_message::TCP;
use crate::probe::segment::{empty_ack, reset};

/// Sends the resets. Returns the VIPs behind which the packet path hides a concerned backend from its sockets.
pub(super) fn reset_clients(
    maps: &Maps,
    injector: &Injector,
    causes: &Causes,
) -> io::Result<BTreeSet<EpKey>> {
    let mut known = BTreeMap::new();
    let mut is_gone =
        |id: u32| *known.entry(id).or_insert_with(|| matches!(maps.get::<Backends>(&id), Ok(None)));
    let flows = maps.select::<Ct>(|key, flow| {
        awaits_backend(key, flow)
            && (is_gone(flow.backend_id)
                || causes
                    .addresses
                    .contains_key(&EpKey { vni: key.vni, addr: flow.new_server_addr }))
    });
    let (of_ports, of_vips): (Vec<_>, Vec<_>) =
        flows.map_err(io::Error::other)?.into_iter().partition(|(key, _)| key.vni == VNI_HOST);
    let send =
        |flow: &CtValue| segments(flow).try_for_each(|it| injector.as_reply(maps, flow.node, &it));
    let unsent = of_ports.iter().filter(|(_, flow)| send(flow).is_err()).count();
    if !of_ports.is_empty() {
        tracing::info!(connections = of_ports.len(), unsent, "resets for clients of ended tasks");
    }
    Ok(of_vips.iter().map(|(key, _)| EpKey { vni: key.vni, addr: key.dst }).collect())
}

/// True for the client's entry of a TCP flow that the backend has not closed. After a FIN, a reset could
/// discard data that the client has yet to read.
pub(super) fn awaits_backend(key: &CtKey, flow: &CtValue) -> bool {
    let forward = if key.vni == VNI_HOST { CT_ENTRY_FWD } else { CT_VIP_FWD };
    key.proto == TCP && key.dir == forward && flow.flags & (CT_SERVER_FIN | CT_RST) == 0
}

/// Returns the segments in the backend's name. A flow that was idle since an upgrade or the takeover of a
/// floating address has no sequence number: its client gets a keepalive, and the reset only closes the flow.
pub(super) fn segments(flow: &CtValue) -> impl Iterator<Item = Vec<u8>> {
    let [task, client] = [
        (flow.new_server_addr, flow.new_server_port),
        (flow.new_client_addr, flow.new_client_port),
    ]
    .map(|(addr, port)| SocketAddr::from((addr.addr(), port.port())));
    let keepalive = (flow.flags & CT_HAS_ACK == 0).then(|| empty_ack(task, client));
    keepalive.into_iter().chain([reset(task, client, u32::from_be(flow.last_ack))])
}
