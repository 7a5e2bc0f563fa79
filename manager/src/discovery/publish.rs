//! Pure: the access rules that nodes get for the ports of a service.
//!
//! An update removes a port together with its label, but nodes serve an ingress port until the allocator has released
//! it. It keeps its addresses for that time, and the last port its lists of clients. An old task keeps its port in
//! host mode, which then answers at no address.

use swarmnet_model::labels::value::NOBODY;
use swarmnet_model::network::port_addresses;
use swarmnet_model::network::publish::PublishRules;
use swarmnet_model::rules::private_ports;
use swarmnet_model::{PortSpec, PublishMode, Service, Tables};

pub(super) fn rules(tables: &Tables, service: &Service) -> PublishRules {
    let mut rules = PublishRules::of(service.spec.options());
    rules.private_ports = private_ports::enforced(&service.spec, &service.private_ports);
    let present = &service.spec.endpoint.ports;
    if !present.is_empty() {
        rules.deny.extend(tables.swarm_options().publish_deny.iter().flatten());
    }
    let is_removed = |port: &&PortSpec| {
        let number = (port.published_port, port.protocol);
        present.iter().all(|other| (other.published_port, other.protocol) != number)
    };
    if let Some(previous) = &service.previous_spec {
        for port in previous.endpoint.ports.iter().filter(is_removed) {
            if let Some(addresses) = port_addresses::find(&previous.options().port_addresses, port)
            {
                rules.port_addresses.insert(port_addresses::full_name(port), addresses.to_vec());
            }
        }
        if present.is_empty() && !previous.endpoint.ports.is_empty() {
            let before = PublishRules::of(previous.options());
            rules.allow = before.allow;
            rules.deny = before.deny;
        }
    }
    let tasks = tables.tasks.of(&service.id);
    for task in tasks.filter(|task| task.is_live() && task.endpoint_spec.ports != *present) {
        let host_ports =
            task.endpoint_spec.ports.iter().filter(|port| port.mode == PublishMode::Host);
        for port in host_ports.filter(is_removed) {
            rules.port_addresses.insert(port_addresses::full_name(port), vec![NOBODY]);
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
    fn a_removed_port_in_host_mode_closes_while_the_old_task_runs() {
        let world = World::given("service web publish=80:80@host\ntask web.1 t1 n1 running");
        let moved = rules(&world.tables, &service("web", &["publish=81:80@host"]));
        assert_eq!(moved.addresses_of(&port("80:80@host")), [NOBODY]);
        assert!(moved.addresses_of(&port("81:80@host")).is_empty());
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
