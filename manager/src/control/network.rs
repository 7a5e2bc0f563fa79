//! Pure: network calls: create, remove.

use std::collections::BTreeSet;
use std::sync::Arc;

use ipnetwork::Ipv4Network;
use swarmnet_model::labels::{BadLabel, Place, RESERVED_ADDRESSES};
use swarmnet_model::name::{check_dns_name, short_list};
use swarmnet_model::network::dual_stack::IPV6_MTU_MIN;
use swarmnet_model::network::{MTU_MIN, MTU_OPTION, tunnel_overhead};
use swarmnet_model::{
    CallError, Code, IdSource, Network, NetworkId, NetworkSpec, NetworkUser, NodeNetwork,
    NodeNetworkSpec, PublishMode, Service, Tables, Timestamp, Vni,
};

use super::{egress_source, subnet, subnet6};
use crate::allocator::vni;
use crate::control::call::CallDecision;
use crate::store::Change;

/// Driver option that sets the VXLAN identifier.
const VNI_OPTION: &str = "com.docker.network.driver.overlay.vxlanid_list";
/// Longest IPv4 packet between nodes.
const MTU_MAX: u32 = 65_535;
/// Network names that the engine reserves.
const PREDEFINED: [&str; 4] = ["bridge", "default", "host", "none"];

/// Creates a network; subnet and VNI come from the spec or are chosen.
pub(super) fn create(
    tables: &Tables,
    spec: &NetworkSpec,
    now: Timestamp,
    ids: &mut dyn IdSource,
) -> Result<CallDecision, CallError> {
    check_name(tables, &spec.name)?;
    check_ingress(tables, spec)?;
    check_mtu(spec)?;
    Place::Network.check_new(&spec.labels)?;
    egress_source::check_network(tables, spec)?;
    let mut subnet = subnet::choose(tables, spec)?;
    check_reserved(spec, subnet.subnet)?;
    if let Some(ipv6) = &spec.ipv6 {
        subnet.ipv6 = Some(subnet6::choose(tables, ipv6, &subnet)?);
    }
    let vni = vni(tables, spec)?;
    let id = NetworkId::generate(ids);
    let network = Network {
        id: id.clone(),
        version: tables.version,
        created_at: now,
        updated_at: now,
        spec: spec.clone(),
        vni,
        subnet,
        pending_delete: false,
        encrypted: spec.asks_for_encryption(),
    };
    Ok(CallDecision::created(Change::CreateNetwork(Box::new(network)), id))
}

/// Creates a network that each node's engine creates by itself, with a driver other than
/// swarmnet's.
pub(super) fn create_on_nodes(
    tables: &Tables,
    spec: &NodeNetworkSpec,
    now: Timestamp,
    ids: &mut dyn IdSource,
) -> Result<CallDecision, CallError> {
    check_name(tables, &spec.name)?;
    Place::NodeNetwork.check_new(&spec.labels)?;
    let id = NetworkId::generate(ids);
    let network = NodeNetwork {
        id: id.clone(),
        version: tables.version,
        created_at: now,
        updated_at: now,
        spec: spec.clone(),
    };
    Ok(CallDecision::created(Change::CreateNodeNetwork(Box::new(network)), id))
}

/// Removes a network without users. Services and tasks under removal do not count.
pub(super) fn remove(tables: &Tables, id: &NetworkId) -> Result<CallDecision, CallError> {
    let of_nodes = tables.node_networks.contains_key(id);
    let network = tables.kept_network(id);
    if network.is_none() && !of_nodes {
        return Err(CallError::not_found("network", id.as_str()));
    }
    let is_ingress = network.is_some_and(|network| network.spec.ingress);
    let users: Vec<_> = match is_ingress {
        true => publishing(tables).collect(),
        false => tables.users_of_network(id).collect(),
    };
    let Some(first) = users.first() else {
        let id = id.clone();
        return Ok(CallDecision::done(match of_nodes {
            true => Change::RemoveNodeNetwork { id },
            false => Change::RemoveNetwork { id },
        }));
    };
    let names = names(&users);
    let message = match is_ingress {
        true => {
            format!("ingress network cannot be removed because {first} depends on it ({names})")
        }
        false => format!("network {id} is in use by {first} ({names})"),
    };
    Err(CallError::manager(Code::FailedPrecondition, message))
}

fn publishing(tables: &Tables) -> impl Iterator<Item = NetworkUser<'_>> {
    let publishes = |service: &&Arc<Service>| {
        let mut ports = service.spec.endpoint.ports.iter();
        !service.pending_delete && ports.any(|port| port.mode == PublishMode::Ingress)
    };
    tables.services.values().filter(publishes).map(|service| NetworkUser::Service(service))
}

fn names(users: &[NetworkUser<'_>]) -> String {
    short_list(users.iter().map(NetworkUser::name))
}

fn check_name(tables: &Tables, name: &str) -> Result<(), CallError> {
    check_dns_name(name)?;
    if PREDEFINED.contains(&name) {
        let message = format!("{name} is a pre-defined network and cannot be created");
        return Err(CallError::api(Code::PermissionDenied, message));
    }
    if tables.is_network_name(name) {
        let message = format!("network with name {name} already exists");
        return Err(CallError::api(Code::AlreadyExists, message));
    }
    Ok(())
}

fn check_ingress(tables: &Tables, spec: &NetworkSpec) -> Result<(), CallError> {
    if !spec.ingress {
        return Ok(());
    }
    if spec.attachable {
        return Err(CallError::invalid("ingress network cannot be attachable"));
    }
    match tables.ingress_network() {
        Some(present) => {
            let message = format!("ingress network ({}) is already present", present.id);
            Err(CallError::manager(Code::AlreadyExists, message))
        }
        None => Ok(()),
    }
}

fn check_reserved(spec: &NetworkSpec, subnet: Ipv4Network) -> Result<(), BadLabel> {
    let mut reserved = spec.labels.options().reserved_addresses.iter().flatten();
    let Some(address) = reserved.find(|address| !subnet.contains(**address)) else { return Ok(()) };
    Err(BadLabel::new(RESERVED_ADDRESSES, format!("{address} is outside the subnet {subnet}")))
}

fn check_mtu(spec: &NetworkSpec) -> Result<(), CallError> {
    let overhead = tunnel_overhead(spec.asks_for_encryption());
    if spec.ipv6.is_some() && spec.task_mtu().is_some_and(|mtu| mtu < IPV6_MTU_MIN) {
        let least = IPV6_MTU_MIN + overhead;
        return Err(CallError::invalid(format!("{MTU_OPTION}: IPv6 needs at least {least}")));
    }
    let range = MTU_MIN + overhead..=MTU_MAX;
    let mtu = spec.options.get(MTU_OPTION);
    match mtu.filter(|text| !text.parse().is_ok_and(|mtu| range.contains(&mtu))) {
        Some(text) => Err(CallError::invalid(format!("invalid value for {MTU_OPTION}: '{text}'"))),
        None => Ok(()),
    }
}

fn vni(tables: &Tables, spec: &NetworkSpec) -> Result<Vni, CallError> {
    let Some(text) = spec.options.get(VNI_OPTION) else {
        let used: BTreeSet<_> = tables.networks.values().map(|network| network.vni).collect();
        return vni::next(&used).ok_or_else(|| {
            CallError::manager(Code::FailedPrecondition, "no free VXLAN identifier is left")
        });
    };
    let wanted = text.parse().ok().and_then(Vni::new).ok_or_else(|| {
        let (first, last) = (Vni::FIRST_USABLE, Vni::MAX);
        CallError::invalid(format!("invalid VXLAN identifier '{text}': must be {first} to {last}"))
    })?;
    match tables.networks.values().find(|network| network.vni == wanted) {
        Some(other) => {
            let state =
                if other.pending_delete { ", whose last tasks are still stopping" } else { "" };
            let name = &other.spec.name;
            let message =
                format!("VXLAN identifier {wanted} is already in use by network {name}{state}");
            Err(CallError::invalid(message))
        }
        None => Ok(wanted),
    }
}

#[cfg(test)]
#[path = "network_tests.rs"]
mod tests;
