//! Reads services, slots and backends from the maps.

use std::collections::BTreeMap;

use swarmnet_ebpf::abi::{SVC_USED, Service, SlotRange};
use swarmnet_ebpf::map::{Backends, MapError, Maps, Svc};
use swarmnet_ebpf::program::SOCKET_PROGRAM;

use super::slots::Range;
use super::{ServiceEntry, State};
use crate::dataplane::inputs::numbers::Numbers;
use crate::dataplane::kernel::Kernel;
use crate::dataplane::map_entries::read_extent::ReadExtent;

/// Returns the services and backends in the maps, limited to the keys of `extent`; services are
/// read up to the highest index in `numbers`.
///
/// # Errors
/// A map could not be read.
pub fn observe(kernel: &Kernel, numbers: &Numbers, extent: &ReadExtent) -> Result<State, MapError> {
    let maps = &kernel.maps;
    let sockets = kernel.attached.contains(&(SOCKET_PROGRAM.to_owned(), 0));
    let keys = match extent {
        ReadExtent::Everything => {
            let services = services(maps, numbers.highest_service())?;
            let backends = maps.entries::<Backends>()?.into();
            return Ok(State { services, backends, sockets });
        }
        ReadExtent::Keys(keys) => keys,
    };
    let mut state = State { sockets, ..State::default() };
    for index in &keys.services {
        let service = maps.get::<Svc>(index)?.unwrap_or_default();
        state.services.extend(with_slots(maps, &service)?.map(|entry| (*index, entry)));
    }
    for id in &keys.backends {
        if let Some(backend) = maps.get::<Backends>(id)? {
            state.backends.insert(*id, backend);
        }
    }
    Ok(state)
}

/// Returns the services in use up to index `last`, with their slots.
///
/// # Errors
/// A map could not be read.
pub fn services(maps: &Maps, last: u32) -> Result<BTreeMap<u32, ServiceEntry>, MapError> {
    let mut found = BTreeMap::new();
    for (index, service) in (0..).zip(maps.services(last.saturating_add(1))?) {
        found.extend(with_slots(maps, &service)?.map(|entry| (index, entry)));
    }
    Ok(found)
}

/// Reads the slots of a service; `None` for a free element of the array.
fn with_slots(maps: &Maps, service: &Service) -> Result<Option<ServiceEntry>, MapError> {
    if service.flags & SVC_USED == 0 {
        return Ok(None);
    }
    Ok(Some(ServiceEntry {
        vni: service.vni,
        vip: service.vip,
        vip_slots: slots(maps, service.vip_slots)?,
        mesh_slots: slots(maps, service.mesh_slots)?,
        local_slots: slots(maps, service.near_slots)?,
    }))
}

/// Returns the slot ranges that services use.
///
/// # Errors
/// A map could not be read.
pub fn ranges(maps: &Maps) -> Result<Vec<Range>, MapError> {
    let mut found = Vec::new();
    for service in maps.services(maps.capacity::<Svc>())? {
        for word in [service.vip_slots, service.mesh_slots, service.near_slots] {
            let range = SlotRange::unpack(word);
            if range.count > 0 {
                found.push((range.base, u32::from(range.count)));
            }
        }
    }
    Ok(found)
}

fn slots(maps: &Maps, word: u64) -> Result<Vec<u32>, MapError> {
    let range = SlotRange::unpack(word);
    if range.count == 0 { Ok(Vec::new()) } else { maps.slots(range.base, range.count.into()) }
}
