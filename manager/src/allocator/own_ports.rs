//! Pure: ports of the swarm's own traffic between nodes, which no service can publish.

use std::collections::BTreeMap;

use swarmnet_model::defaults::CONTROL_PORT;
use swarmnet_model::network::encryption::EncryptionScope;
use swarmnet_model::{EndpointSpec, NodePort, Protocol, Tables};

const ENCRYPTION: &str =
    "encryption between its nodes; the option `encryption-port` chooses another port";

/// Returns the swarm's own ports with their purposes: the control ports of all managers, the
/// default control port for later managers, the data path port, and the ports of the encrypted tunnel.
pub fn own_ports(tables: &Tables) -> BTreeMap<NodePort, &'static str> {
    let members = tables.nodes.values().filter_map(|node| node.manager.as_ref());
    let control = members.filter_map(|member| member.addr.rsplit_once(':')?.1.parse().ok());
    let port = |protocol, port| NodePort { port, protocol };
    let managers = control.chain([CONTROL_PORT]).map(|number| port(Protocol::Tcp, number));
    let mut own: BTreeMap<_, _> = managers.map(|port| (port, "its managers")).collect();
    if let Some(cluster) = &tables.cluster {
        own.insert(port(Protocol::Udp, cluster.data_path_port), "its networks");
    }
    // A single node gives the port to a service.
    if tables.nodes.len() > 1 || tables.encryption_scope() != EncryptionScope::Nothing {
        let keys = tables.nodes.values().filter_map(|node| node.tunnel_key());
        own.extend(keys.map(|key| (port(Protocol::Udp, key.port), ENCRYPTION)));
    }
    own
}

/// Returns the reason why a service cannot publish a port. A port that the service already
/// publishes does not block updates: no node serves this port.
pub fn refusal(
    wanted: &EndpointSpec,
    before: Option<&EndpointSpec>,
    tables: &Tables,
) -> Option<String> {
    let own = own_ports(tables);
    let had = |port: &NodePort| {
        let mut ports = before.into_iter().flat_map(|before| &before.ports);
        ports.any(|had| (had.published_port, had.protocol) == (port.port, port.protocol))
    };
    let ports = wanted.ports.iter();
    let mut ports = ports.map(|it| NodePort { port: it.published_port, protocol: it.protocol });
    let port = ports.find(|port| own.contains_key(port) && !had(port))?;
    Some(format!("port {port} cannot be published: the swarm needs it for {}", own[&port]))
}
