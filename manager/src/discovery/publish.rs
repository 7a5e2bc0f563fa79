//! Pure: the access rules that nodes get for the ports of a service.
//!
//! An update removes a port together with its label, but nodes serve the port until the allocator has released it
//! or, in host mode, until the old task stops. It keeps its addresses for that time, and the last port its lists
//! of clients.

use swarmnet_model::labels::ServiceLabels;
use swarmnet_model::network::port_addresses;
use swarmnet_model::network::publish::PublishRules;
use swarmnet_model::rules::private_ports;
use swarmnet_model::{PortSpec, Service, Tables};

pub(super) fn rules(tables: &Tables, service: &Service) -> PublishRules {
    let mut rules = PublishRules::of(service.spec.options());
    rules.private_ports = private_ports::enforced(&service.spec, &service.private_ports);
    let present = &service.spec.endpoint.ports;
    if !present.is_empty() {
        rules.deny.extend(tables.swarm_options().publish_deny.iter().flatten());
    }
    let mut keep_removed = |labels: &ServiceLabels, ports: &[PortSpec]| {
        for port in ports {
            let is_same = |other: &PortSpec| {
                other.published_port == port.published_port && other.protocol == port.protocol
            };
            if let Some(addresses) = port_addresses::find(&labels.options().port_addresses, port)
                && !present.iter().any(is_same)
            {
                rules.port_addresses.insert(port_addresses::full_name(port), addresses.to_vec());
            }
        }
    };
    for task in tables.tasks.of(&service.id) {
        if task.is_live() && task.endpoint_spec.ports != *present {
            keep_removed(&task.service_labels, &task.endpoint_spec.ports);
        }
    }
    // A label may be newer than the tasks.
    if let Some(previous) = &service.previous_spec {
        keep_removed(&previous.labels, &previous.endpoint.ports);
        if present.is_empty() && !previous.endpoint.ports.is_empty() {
            let before = PublishRules::of(previous.options());
            rules.allow = before.allow;
            rules.deny = before.deny;
        }
    }
    rules
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::world::{World, port, service};

    #[test]
    fn a_removed_port_stays_private() {
        let words = ["publish=80:80@host", "swarmnet.publish.address.80=::1"];
        let world =
            World::given(&format!("service web {}\ntask web.1 t1 n1 running", words.join(" ")));
        let is_private = |tables: &Tables, service: &Service| {
            !rules(tables, service).addresses_of(&port("80:80@host")).is_empty()
        };
        assert!(is_private(&world.tables, &service("web", &[])));
        assert!(!is_private(&world.tables, &service("web", &words[..1])), "only the label is gone");

        let mut updated = service("web", &words);
        updated.previous_spec = Some(updated.spec.clone());
        updated.spec = service("web", &[]).spec;
        assert!(is_private(&Tables::default(), &updated));
    }

    #[test]
    fn the_last_port_keeps_its_allow_list_while_it_is_removed() {
        let before = service("web", &["publish=80:80@host", "swarmnet.publish.allow=::1"]);
        let mut updated = service("web", &[]);
        updated.previous_spec = Some(before.spec.clone());
        let tables = World::given("").tables;
        assert_eq!(rules(&tables, &updated), rules(&tables, &before));
    }
}
