//! Pure: the addresses that the slots of a service keep (`swarmnet.address.NETWORK=keep`).
//!
//! An address is written into the service's endpoint before a task gets it, so no task has to survive for it.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;

use swarmnet_model::network::endpoint::SlotAddresses;
use swarmnet_model::rules::fixed_address;
use swarmnet_model::{NetworkId, Service, Tables, Task};

use super::ipam::AddressPool;

/// True if the service has the label, or still has addresses from it.
pub(super) fn concerns(service: &Service) -> bool {
    let has_addresses = service.endpoint.as_ref().is_some_and(|it| !it.slot_addresses.is_empty());
    !service.pending_delete
        && (has_addresses || fixed_address::keeping(&service.spec.labels).next().is_some())
}

/// Returns the networks on which the service's slots keep their addresses.
pub(super) fn networks<'t>(
    tables: &'t Tables,
    service: &'t Service,
) -> impl Iterator<Item = &'t NetworkId> {
    let joined =
        service.spec.task.networks.iter().filter_map(|it| tables.kept_network(&it.network_id));
    joined
        .filter(|it| fixed_address::kept_on(&service.spec.labels, &it.spec.name).is_some())
        .map(|it| &it.id)
}

/// Returns the address of a slot on a network.
pub(super) fn of_slot(service: &Service, network: &NetworkId, slot: u64) -> Option<Ipv4Addr> {
    service.endpoint.as_ref()?.slot_addresses.get(network)?.get(&slot).copied()
}

/// Returns the known addresses, and one for each further slot of the live `tasks`: that of its task, else a free one.
pub(super) fn wanted<'t>(
    networks: impl Iterator<Item = &'t NetworkId>,
    known: &SlotAddresses,
    tasks: &[&Task],
    pools: &mut BTreeMap<NetworkId, AddressPool>,
) -> SlotAddresses {
    let on_network = |id: &NetworkId| {
        let mut slots = known.get(id).cloned().unwrap_or_default();
        for task in tasks {
            if let Some(own) = task.attachments.iter().find(|it| it.network_id == *id) {
                slots.entry(task.slot).or_insert(own.address.ip());
            }
        }
        for task in tasks {
            if !slots.contains_key(&task.slot) {
                slots.extend(
                    pools.get_mut(id).and_then(AddressPool::take).map(|it| (task.slot, it.ip())),
                );
            }
        }
        (id.clone(), slots)
    };
    networks.map(on_network).filter(|(_, slots)| !slots.is_empty()).collect()
}
