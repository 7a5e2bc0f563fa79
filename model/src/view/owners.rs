//! Pure: the owners of the addresses that tasks of a node see.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr};

use super::{NodeView, backends, network, peers, services};
use crate::id::NetworkId;
use crate::labels::policy::CONTAINER;
use crate::network::endpoint::Attachment;

/// Task, standalone container, VIP or node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Owner {
    pub name: String,
    /// Service, or `container/NAME`, as flows name it; `None` for a node.
    pub service: Option<String>,
}

/// Owners by network, because subnets may overlap.
#[derive(Debug, Default)]
pub struct Owners {
    overlays: BTreeMap<NetworkId, BTreeMap<IpAddr, Owner>>,
    nodes: BTreeMap<IpAddr, Owner>,
}

impl Owners {
    /// Adds the owners in a view. A freed address keeps its owner, whose last packets may be under way.
    pub fn update(&mut self, view: &NodeView) {
        self.overlays.retain(|id, _| network(view, id).is_some());
        for service in services(view) {
            for vip in &service.vips {
                self.insert(
                    view,
                    &vip.network_id,
                    vip.address.ip(),
                    [&service.name, &service.name],
                );
            }
        }
        for backend in backends(view) {
            let service = backend.flow_name();
            for held in &backend.attachments {
                self.insert(
                    view,
                    &held.network_id,
                    held.address.ip(),
                    [&backend.task_name, &service],
                );
            }
        }
        self.nodes = peers(view)
            .map(|it| (it.addr, Owner { name: it.hostname.clone(), service: None }))
            .collect();
    }

    fn insert(
        &mut self,
        view: &NodeView,
        id: &NetworkId,
        address: Ipv4Addr,
        [name, service]: [&str; 2],
    ) {
        let owner = Owner { name: name.to_owned(), service: Some(service.to_owned()) };
        let twin = network(view, id)
            .and_then(|it| it.subnet.dual_stack())
            .map(|it| it.ipv6_of(address).into());
        let addresses = twin.into_iter().chain([address.into()]);
        self.overlays
            .entry(id.clone())
            .or_default()
            .extend(addresses.map(|it| (it, owner.clone())));
    }

    /// Returns the owner of an address for a task with these attachments.
    pub fn get(&self, attachments: &[Attachment], address: IpAddr) -> Option<&Owner> {
        let overlays = attachments.iter().filter_map(|it| self.overlays.get(&it.network_id));
        overlays.chain([&self.nodes]).find_map(|it| it.get(&address))
    }
}

impl super::Backend {
    /// Returns the name of the service, or `container/NAME`.
    pub fn flow_name(&self) -> String {
        match self.task_name.as_str() {
            // The name of a service has no dot.
            task if self.service_id.is_some() => task.split('.').next().unwrap_or(task).to_owned(),
            "" => format!("{CONTAINER}{}", self.task_id),
            container => format!("{CONTAINER}{container}"),
        }
    }
}
