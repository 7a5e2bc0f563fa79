//! Answers of the running daemon to the engine's network plugin calls: one function per call.

use std::net::IpAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use ipnetwork::{IpNetwork, Ipv4Network};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use swarmnet_ebpf::abi::{NEXT_HOP, RESOLVER, gateway6, task_mac};
use swarmnet_model::network::dual_stack::IPV6_MTU_MIN;
use swarmnet_model::network::encrypted_mtu;
use swarmnet_model::rules::node_encryption::mtu_to_all_nodes;
use swarmnet_model::view::{NetworkItem, assigned, network};
use swarmnet_model::{ItemKey, NetworkId, TaskId};
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::timeout;

use super::gateway_mtu::Needs;
use super::message::{
    CreateEndpoint, CreateNetwork, DeleteNetwork, EndpointCall, GENERIC, InterfaceName, Joined,
    ROUTE_CONNECTED, RequestAddress, RequestPool, StaticRoute,
};
use super::server::Driver;
use super::unsent_data::await_delivery;
use crate::endpoint_journal::{Endpoint, JournalFile, NetworkKind, device_names};
use crate::managers::received_view::ReceivedView;
use crate::netlink::link::Mac;
use crate::wiring::commands::{Command, Join};
use crate::wiring::plugin_error::PluginError;
use crate::wiring::task_networks::{
    GATEWAY_VALUE, NET_ADMIN_OPTION, NETWORK_OPTION, TASK_OPTION, UPSTREAMS_OPTION,
    has_encrypted_ports,
};

/// Prefix length of gateway addresses: there is no other address directly on that interface.
const GATEWAY_PREFIX: u8 = 32;

/// Longest wait of a new endpoint for the view, within the time of a call. A slow boot needs many seconds, and the
/// engine tries only once to start a container.
const VIEW_TIMEOUT: Duration = Duration::from_secs(20);

/// Plugin driver of the running daemon.
#[derive(Debug)]
pub struct Plugin {
    pub journal: Arc<JournalFile>,
    pub views: watch::Receiver<Option<ReceivedView>>,
    pub commands: mpsc::Sender<Command>,
    /// MTU of attachments whose network sets none; it follows the routes to other nodes.
    pub mtu: watch::Receiver<u32>,
    /// Longest packet that tasks can exchange with the outside.
    pub outside_mtu: watch::Receiver<u32>,
    /// True if new gateways get egress by IPv6.
    pub ipv6_egress: bool,
}

/// Fields of an endpoint that follow from its network.
struct NetworkProperties {
    vni: u32,
    internal: bool,
    encrypted: bool,
    mtu: u32,
    later_mtu: Option<u32>,
}

impl Driver for Plugin {
    async fn call(&self, path: &str, body: &[u8]) -> Result<Value, PluginError> {
        if let Some(answer) = fixed_answer(path) {
            return Ok(answer);
        }
        match path {
            "/IpamDriver.RequestPool" => request_pool(&parse(body)?),
            "/IpamDriver.RequestAddress" => request_address(&parse(body)?),
            "/NetworkDriver.CreateNetwork" => self.create_network(&parse(body)?),
            "/NetworkDriver.DeleteNetwork" => self.delete_network(&parse(body)?),
            "/NetworkDriver.CreateEndpoint" => {
                self.wait_for_view().await;
                self.create_endpoint(&parse(body)?)
            }
            "/NetworkDriver.Join" => self.join(parse(body)?).await,
            "/NetworkDriver.Leave" => self.leave(parse(body)?).await,
            "/NetworkDriver.DeleteEndpoint" => self.delete_endpoint(parse(body)?).await,
            other => Err(PluginError::UnknownCall { path: other.to_owned() }),
        }
    }
}

impl Plugin {
    /// Waits for the view: after a boot the engine starts standalone containers at once, and the stored
    /// view is read soon after.
    async fn wait_for_view(&self) {
        let mut views = self.views.clone();
        // Without a view, the call itself returns the error.
        let _view = timeout(VIEW_TIMEOUT, views.wait_for(Option::is_some)).await;
    }

    fn create_network(&self, call: &CreateNetwork) -> Result<Value, PluginError> {
        let generic = call.options.get(GENERIC);
        let id = generic.and_then(|options| options.get(NETWORK_OPTION)).and_then(Value::as_str);
        let Some(id) = id else {
            return Err(PluginError::UnknownNetwork { network: call.network_id.clone() });
        };
        let kind = network_kind(id);
        self.journal.update(|journal| journal.networks.insert(call.network_id.clone(), kind))?;
        Ok(json!({}))
    }

    fn delete_network(&self, call: &DeleteNetwork) -> Result<Value, PluginError> {
        self.journal.update(|journal| journal.networks.remove(&call.network_id))?;
        Ok(json!({}))
    }

    fn create_endpoint(&self, call: &CreateEndpoint) -> Result<Value, PluginError> {
        let endpoint = self.endpoint(call)?;
        let answer = json!({ "Interface": open_fields(call, &endpoint) });
        let address = endpoint.address.ip();
        let inserted = self.journal.update(|journal| {
            let taken = journal.endpoints.iter().any(|(id, other)| {
                *id != call.endpoint_id
                    && other.sandbox.is_some()
                    && (other.vni, other.address.ip()) == (endpoint.vni, address)
            });
            if taken {
                return Err(PluginError::AddressTaken { address });
            }
            if !journal.endpoints.contains_key(&call.endpoint_id) {
                let endpoint_index = journal.free_endpoint_index().ok_or(PluginError::Full)?;
                let endpoint = Endpoint { endpoint_index, ..endpoint };
                journal.endpoints.insert(call.endpoint_id.clone(), endpoint);
            }
            Ok(())
        })?;
        inserted?;
        Ok(answer)
    }

    fn endpoint(&self, call: &CreateEndpoint) -> Result<Endpoint, PluginError> {
        let option = |key: &str| call.options.get(key).and_then(Value::as_str);
        let task = TaskId::from_text(option(TASK_OPTION).ok_or(PluginError::NoTask)?);
        let kind =
            match option(NETWORK_OPTION) {
                Some(id) => network_kind(id),
                None => self.journal.read().networks.get(&call.network_id).cloned().ok_or_else(
                    || PluginError::UnknownNetwork { network: call.network_id.clone() },
                )?,
            };
        let text = &call.interface.address;
        let address: Ipv4Network =
            text.parse().map_err(|_| PluginError::BadAddress { text: text.clone() })?;
        let mac = match call.interface.mac_address.as_str() {
            "" => task_mac(address.ip()),
            text => parse_mac(text).ok_or_else(|| PluginError::BadAddress { text: text.into() })?,
        };
        let NetworkProperties { vni, internal, encrypted, mtu, later_mtu } =
            self.properties(&kind, &task)?;
        let has_net_admin = option(NET_ADMIN_OPTION).is_some() || self.has_net_admin(&task);
        let ipv6_egress = self.ipv6_egress && kind == NetworkKind::Gateway;
        Ok(Endpoint {
            vni,
            internal,
            mac,
            has_net_admin,
            upstreams: upstreams(option(UPSTREAMS_OPTION)),
            encrypted,
            ipv6_egress,
            later_mtu,
            ..Endpoint::new(kind, task, address, mtu)
        })
    }

    fn has_net_admin(&self, task: &TaskId) -> bool {
        let views = self.views.borrow();
        let task = views.as_ref().and_then(|received| assigned(&received.view, task));
        task.is_some_and(|assigned| assigned.task.has_net_admin())
    }

    fn properties(
        &self,
        kind: &NetworkKind,
        task: &TaskId,
    ) -> Result<NetworkProperties, PluginError> {
        let clear_mtu = *self.mtu.borrow();
        let views = self.views.borrow();
        let unencrypted_mtu =
            |mtu| views.as_ref().map_or(mtu, |received| mtu_to_all_nodes(&received.view, mtu));
        let default_mtu = |encrypted| {
            if encrypted { encrypted_mtu(clear_mtu) } else { unencrypted_mtu(clear_mtu) }
        };
        let NetworkKind::Overlay(id) = kind else {
            let view = views.as_ref().map(|received| &*received.view);
            let encrypted = view.is_some_and(|view| {
                assigned(view, task).is_some_and(|it| has_encrypted_ports(&it.task, view))
            });
            let needs = view.map(|view| Needs::of(task, view)).unwrap_or_default();
            let (mtu, later_mtu) = needs.mtus(default_mtu(encrypted), *self.outside_mtu.borrow());
            return Ok(NetworkProperties { vni: 0, internal: false, encrypted, mtu, later_mtu });
        };
        let view = &views.as_ref().ok_or(PluginError::NoSwarm)?.view;
        let network = network(view, id)
            .ok_or_else(|| PluginError::UnknownNetwork { network: id.to_string() })?;
        // Only an attachment of a standalone container can end while the engine still has the container.
        let known = [ItemKey::Task(task.clone()), ItemKey::Backend(task.clone())];
        if !known.iter().any(|key| view.contains_key(key)) {
            return Err(PluginError::Ended { network: network.name.clone() });
        }
        let NetworkItem { vni, internal, encrypted, mtu, .. } = *network;
        let mtu = match mtu {
            // Only the MTU of an encrypted network leaves room for WireGuard.
            Some(mtu) if !encrypted => unencrypted_mtu(mtu),
            Some(mtu) => mtu,
            None => default_mtu(encrypted),
        };
        // On a narrower path, the outer packets are fragmented.
        let mtu = if network.subnet.ipv6.is_some() { mtu.max(IPV6_MTU_MIN) } else { mtu };
        Ok(NetworkProperties { vni: vni.get(), internal, encrypted, mtu, later_mtu: None })
    }

    async fn join(&self, call: EndpointCall) -> Result<Value, PluginError> {
        let EndpointCall { endpoint_id: endpoint, sandbox_key } = call;
        let sandbox = PathBuf::from(sandbox_key);
        let id = endpoint.clone();
        self.command(|reply| Command::Join(Join { endpoint, sandbox, reply })).await??;
        let journal = self.journal.read();
        let Some(joined) = journal.endpoints.get(&id) else {
            return Err(PluginError::UnknownEndpoint { endpoint: id });
        };
        Ok(serde_json::to_value(join_answer(&id, joined))?)
    }

    async fn leave(&self, call: EndpointCall) -> Result<Value, PluginError> {
        let endpoint = call.endpoint_id;
        if let Some((task, sandbox)) = self.task_with_send_limit(&endpoint)
            && let bytes @ 1.. = await_delivery(&sandbox).await
        {
            tracing::warn!(task.id = %task, bytes, "cannot send the last data of an ended task; its peers miss that data");
        }
        self.command(|reply| Command::Leave { endpoint, reply }).await?;
        Ok(json!({}))
    }

    /// Returns the task of a joined endpoint and its sandbox, if the task has a limit for sending.
    fn task_with_send_limit(&self, endpoint_id: &str) -> Option<(TaskId, PathBuf)> {
        let journal = self.journal.read();
        let endpoint = journal.endpoints.get(endpoint_id)?;
        let received = self.views.borrow();
        let labels = &assigned(&received.as_ref()?.view, &endpoint.task)?.policy;
        let sandbox = labels.options().bandwidth_send.and(endpoint.sandbox.clone())?;
        Some((endpoint.task.clone(), sandbox))
    }

    /// Deletes an endpoint, also after a Join that failed: the engine then calls no Leave.
    async fn delete_endpoint(&self, call: EndpointCall) -> Result<Value, PluginError> {
        let endpoint = call.endpoint_id.clone();
        let joined = |endpoint: &Endpoint| endpoint.sandbox.is_some();
        if self.journal.read().endpoints.get(&endpoint).is_some_and(joined) {
            self.command(|reply| Command::Leave { endpoint, reply }).await?;
        }
        self.journal.update(|journal| journal.endpoints.remove(&call.endpoint_id))?;
        Ok(json!({}))
    }

    async fn command<T>(
        &self,
        command: impl FnOnce(oneshot::Sender<T>) -> Command,
    ) -> Result<T, PluginError> {
        let (reply_tx, reply_rx) = oneshot::channel();
        self.commands.send(command(reply_tx)).await.map_err(|_| PluginError::Stopping)?;
        reply_rx.await.map_err(|_| PluginError::Stopping)
    }
}

/// Returns the answer of a call that needs no state and changes none.
///
/// The managers give the addresses, and our drivers have no use for the calls about external
/// connectivity, discovery and global scope.
pub(crate) fn fixed_answer(path: &str) -> Option<Value> {
    let answer = match path {
        "/Plugin.Activate" => json!({ "Implements": ["NetworkDriver", "IpamDriver"] }),
        "/NetworkDriver.GetCapabilities" => {
            json!({ "Scope": "local", "ConnectivityScope": "global" })
        }
        "/IpamDriver.GetCapabilities" => {
            json!({ "RequiresMACAddress": false, "RequiresRequestReplay": false })
        }
        "/IpamDriver.GetDefaultAddressSpaces" => json!({
            "LocalDefaultAddressSpace": "swlocal",
            "GlobalDefaultAddressSpace": "swglobal",
        }),
        "/NetworkDriver.EndpointOperInfo" => json!({ "Value": {} }),
        "/IpamDriver.ReleasePool"
        | "/IpamDriver.ReleaseAddress"
        | "/NetworkDriver.ProgramExternalConnectivity"
        | "/NetworkDriver.RevokeExternalConnectivity"
        | "/NetworkDriver.AllocateNetwork"
        | "/NetworkDriver.FreeNetwork"
        | "/NetworkDriver.DiscoverNew"
        | "/NetworkDriver.DiscoverDelete" => json!({}),
        _ => return None,
    };
    Some(answer)
}

/// Reads the body of a call that has arguments.
///
/// # Errors
/// `Repeated` for an empty body: if a connection was cut, the engine's client sends the call again,
/// but has used up the body by then (moby `pkg/plugins/client.go`).
pub(crate) fn parse<T: DeserializeOwned>(body: &[u8]) -> Result<T, PluginError> {
    if body.is_empty() { Err(PluginError::Repeated) } else { Ok(serde_json::from_slice(body)?) }
}

fn network_kind(id: &str) -> NetworkKind {
    if id == GATEWAY_VALUE {
        NetworkKind::Gateway
    } else {
        NetworkKind::Overlay(NetworkId::from_text(id))
    }
}

/// Answers with a pool id that contains the network's id: the engine sends the pool id back in
/// every later call, also after restarts. The gateway in `Data` tells the engine to ask for no
/// gateway address.
fn request_pool(call: &RequestPool) -> Result<Value, PluginError> {
    let bad = || PluginError::BadAddress { text: call.pool.clone() };
    let pool: IpNetwork = call.pool.parse().map_err(|_| bad())?;
    let Some(id) = call.options.get(NETWORK_OPTION) else {
        return Err(PluginError::UnknownNetwork { network: call.pool.clone() });
    };
    Ok(json!({
        "PoolID": format!("{id}|{pool}"),
        "Pool": pool.to_string(),
        "Data": { "com.docker.network.gateway": no_gateway(pool) },
    }))
}

fn no_gateway(pool: IpNetwork) -> String {
    format!("{}/{}", if pool.is_ipv4() { "0.0.0.0" } else { "::" }, pool.prefix())
}

/// Answers with the requested address: the managers have given it (overlays), or it was reserved
/// before (gateways).
fn request_address(call: &RequestAddress) -> Result<Value, PluginError> {
    let bad = || PluginError::BadAddress { text: call.address.clone() };
    let (id, pool) = call.pool_id.split_once('|').ok_or_else(bad)?;
    let pool: IpNetwork = pool.parse().map_err(|_| bad())?;
    let for_gateway = call.options.get("RequestAddressType").map(String::as_str);
    if for_gateway == Some("com.docker.network.gateway") {
        return Ok(json!({ "Address": no_gateway(pool) }));
    }
    if call.address.is_empty() {
        return Err(PluginError::NoTask);
    }
    let address: IpAddr = call.address.parse().map_err(|_| bad())?;
    if !pool.contains(address) {
        return Err(bad());
    }
    let prefix = if id == GATEWAY_VALUE { GATEWAY_PREFIX } else { pool.prefix() };
    Ok(json!({ "Address": format!("{address}/{prefix}") }))
}

/// Returns the fields of an interface that the engine has left open: it refuses an answer to a field
/// that it has set itself. The gateway network has no IPv6 subnet, so that it outlives the option.
fn open_fields(call: &CreateEndpoint, endpoint: &Endpoint) -> Value {
    let mut fields = json!({});
    if call.interface.mac_address.is_empty() {
        fields["MacAddress"] = json!(mac_text(endpoint.mac));
    }
    if endpoint.ipv6_egress {
        fields["AddressIPv6"] = json!(format!("{}/128", gateway6(endpoint.address.ip())));
    }
    fields
}

/// Returns interface name and routes for the sandbox. An overlay has a route to the resolver, and
/// never adds the engine's own gateway bridge. The gateway network has the default route, over a
/// next hop that only our BPF program answers for.
fn join_answer(id: &str, endpoint: &Endpoint) -> Joined {
    let (_, src_name) = device_names(id, endpoint);
    let gateway = endpoint.is_gateway();
    let dst_prefix = if gateway { "gw" } else { "eth" };
    let connected = |destination: String| StaticRoute {
        destination,
        route_type: ROUTE_CONNECTED,
        next_hop: String::new(),
    };
    let next_hop6 = endpoint.ipv6_egress.then(|| gateway6(NEXT_HOP));
    let routes = if gateway {
        let hops = [Some(IpAddr::V4(NEXT_HOP)), next_hop6.map(IpAddr::V6)].into_iter().flatten();
        hops.map(|hop| connected(IpNetwork::from(hop).to_string())).collect()
    } else {
        let around = |length| Ipv4Network::new(RESOLVER, length).ok();
        let net = endpoint.resolver_prefix.and_then(around);
        net.map(|net| connected(format!("{}/{}", net.network(), net.prefix())))
            .into_iter()
            .collect()
    };
    Joined {
        interface_name: InterfaceName { src_name, dst_prefix },
        gateway: if gateway { NEXT_HOP.to_string() } else { String::new() },
        gateway_ipv6: next_hop6,
        static_routes: routes,
        disable_gateway_service: !gateway,
    }
}

fn mac_text(mac: Mac) -> String {
    mac.map(|byte| format!("{byte:02x}")).join(":")
}

fn parse_mac(text: &str) -> Option<Mac> {
    let bytes: Option<Vec<u8>> =
        text.split(':').map(|part| u8::from_str_radix(part, 16).ok()).collect();
    Mac::try_from(bytes?).ok()
}

/// Reads the name servers of an endpoint option. Text that is no address is skipped: it was written
/// by hand, because the engine refuses such text.
fn upstreams(option: Option<&str>) -> Vec<IpAddr> {
    option
        .into_iter()
        .flat_map(|list| list.split(','))
        .filter_map(|text| text.parse().ok())
        .collect()
}

#[cfg(test)]
mod tests {
    use expect_test::expect;

    use super::*;

    fn endpoint(network: NetworkKind, address: &str) -> Endpoint {
        let new = Endpoint::new(network, TaskId::from_text("t"), address.parse().unwrap(), 1450);
        Endpoint { vni: 4097, endpoint_index: 1, ..new }
    }

    #[test]
    fn a_pool_names_its_network_and_wants_no_gateway() {
        let body = br#"{"AddressSpace":"swlocal","Pool":"10.0.60.0/24","SubPool":"",
            "Options":{"swarmnet.network":"net60"},"V6":false}"#;
        expect![[r#"{"PoolID":"net60|10.0.60.0/24","Pool":"10.0.60.0/24","Data":{"com.docker.network.gateway":"0.0.0.0/24"}}"#]]
            .assert_eq(&request_pool(&parse(body).unwrap()).unwrap().to_string());
        let v6 = RequestPool { pool: "fd00::/64".to_owned(), ..parse(body).unwrap() };
        assert_eq!(request_pool(&v6).unwrap()["Data"]["com.docker.network.gateway"], "::/64");
    }

    #[test]
    fn addresses_are_those_of_the_managers_and_none_is_made_up() {
        let ask = |pool_id: &str, address: &str| {
            let (pool_id, address) = (pool_id.to_owned(), address.to_owned());
            let options = Default::default();
            request_address(&RequestAddress { pool_id, address, options }).map(|v| v.to_string())
        };
        assert_eq!(ask("n|10.0.1.0/24", "10.0.1.5").unwrap(), r#"{"Address":"10.0.1.5/24"}"#);
        let gateway = ask("gateway|172.31.240.0/20", "172.31.240.9").unwrap();
        assert_eq!(gateway, r#"{"Address":"172.31.240.9/32"}"#);
        assert!(matches!(ask("n|10.0.1.0/24", "10.0.2.5"), Err(PluginError::BadAddress { .. })));
        assert!(matches!(ask("n|10.0.1.0/24", ""), Err(PluginError::NoTask)));
        assert!(matches!(ask("nonsense", "10.0.2.5"), Err(PluginError::BadAddress { .. })));
    }

    #[test]
    fn only_the_gateway_brings_a_default_route_and_overlays_lead_to_the_resolver() {
        let mut overlay = endpoint(NetworkKind::Overlay(NetworkId::from_text("n")), "10.0.1.5/24");
        let gateway = endpoint(NetworkKind::Gateway, "172.31.240.1/32");
        let text = |e: &Endpoint| serde_json::to_string(&join_answer("0123456789ab", e)).unwrap();
        expect![[r#"{"InterfaceName":{"SrcName":"swpo01234567","DstPrefix":"eth"},"Gateway":"","StaticRoutes":[],"DisableGatewayService":true}"#]]
            .assert_eq(&text(&overlay));
        for (length, route) in
            [(32, "169.254.77.53/32"), (31, "169.254.77.52/31"), (20, "169.254.64.0/20")]
        {
            overlay.resolver_prefix = Some(length);
            assert_eq!(join_answer("0123456789ab", &overlay).static_routes[0].destination, route);
        }
        expect![[r#"{"InterfaceName":{"SrcName":"swpg01234567","DstPrefix":"gw"},"Gateway":"169.254.1.1","StaticRoutes":[{"Destination":"169.254.1.1/32","RouteType":1,"NextHop":""}],"DisableGatewayService":false}"#]]
            .assert_eq(&text(&gateway));
    }

    #[test]
    fn mac_addresses_are_read_as_they_are_written() {
        let mac = [2, 66, 10, 0, 1, 255];
        assert_eq!(parse_mac(&mac_text(mac)), Some(mac));
        assert_eq!(parse_mac("02:42:0a"), None);
        assert_eq!(parse_mac("zz:42:0a:00:01:05"), None);
    }
}
