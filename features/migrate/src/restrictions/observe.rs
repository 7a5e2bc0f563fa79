//! Reads the restrictions of this node. Most come from its own files, because the managers may have gone back already.

use std::collections::BTreeMap;
use std::time::Duration;

use swarmnet_agent::dataplane::bans;
use swarmnet_agent::debug::firewall::HostFirewall;
use swarmnet_agent::session::stored::{LocalState, WRITE_DELAY_MAX};
use swarmnet_docker_client::Api;
use swarmnet_docker_client::objects::Service;
use swarmnet_model::policy::protection::ServicePolicy;
use swarmnet_model::view::{ServiceItem, service, services, tasks};
use swarmnet_model::{NodeView, PortSpec, Protocol, PublishMode, ServiceId};
use tokio::join;
use tokio::time::sleep;

use super::{Restrictions, ServicePort};
use crate::host::Settings;
use crate::record::MigrationFolder;

const MANAGERS_TIMEOUT: Duration = Duration::from_secs(5);

impl Restrictions {
    pub(crate) async fn observe(config: &Settings) -> anyhow::Result<Self> {
        let swarmnet = Api::new(&config.socket).within(MANAGERS_TIMEOUT);
        // The stored view must have the changes that were made just before this command.
        let (listed, policies, ()) = join!(
            swarmnet.services(),
            swarmnet.list::<ServicePolicy>("/swarm/policy"),
            sleep(WRITE_DELAY_MAX)
        );
        let (_, view) = LocalState::new(&config.state_dir).last_view()?.unzip();
        let view = view.unwrap_or_default();
        let folder = MigrationFolder::new(config);
        let inventory = folder.inventory()?.unwrap_or_default();
        let earlier_ports = inventory.service_ports().chain(folder.progress()?.ports).collect();
        let host = HostFirewall::observe().await?;
        Ok(Self {
            ports: ports(&view, &listed.unwrap_or_default()),
            earlier_ports,
            policies: policies.unwrap_or_else(|_| policies_of_own_tasks(&view)),
            node_rules: config.host.node_rules(),
            has_bans: bans::are_stored(&config.state_dir, config.clock.now()),
            firewall: host.rules.of_operator(),
            addresses: host.addresses,
        })
    }
}

/// Only a manager with a majority can list all policies. Without that list, each node names those that it enforces.
pub(super) fn policies_of_own_tasks(view: &NodeView) -> Vec<ServicePolicy> {
    let live = tasks(view).filter(|assigned| assigned.task.is_live());
    let by_service: BTreeMap<_, _> = live
        .map(|assigned| (&assigned.task.service_name, ServicePolicy::of_task(assigned, view)))
        .collect();
    by_service.into_values().collect()
}

/// Returns the ports of this node, and on a manager the host-mode ports of the other nodes.
fn ports(view: &NodeView, listed: &[Service]) -> Vec<ServicePort> {
    let mut found = Vec::new();
    let mut add = |name: &str, item: Option<&ServiceItem>, port: &PortSpec, is_served_here| {
        let rules = item.map(|item| item.publish.clone()).unwrap_or_default();
        found.push(ServicePort {
            service: name.to_owned(),
            port: port.clone(),
            rules,
            is_served_here,
        });
    };
    for item in services(view) {
        for port in &item.ports {
            add(&item.name, Some(item), port, true);
        }
    }
    let live = || tasks(view).map(|assigned| &assigned.task).filter(|task| task.is_live());
    for task in live() {
        for port in task.host_ports() {
            add(&task.service_name, service(view, &task.service_id), port, true);
        }
    }
    for other in
        listed.iter().filter(|other| live().all(|task| task.service_id.as_str() != other.id))
    {
        let item = service(view, &ServiceId::from_text(other.id.as_str()));
        for port in host_ports(other) {
            add(&other.spec.name, item, &port, false);
        }
    }
    found
}

fn host_ports(service: &Service) -> impl Iterator<Item = PortSpec> {
    let ports = service.endpoint.ports.iter().filter(|port| port.publish_mode == "host");
    ports.filter_map(|port| {
        Some(PortSpec {
            name: String::new(),
            protocol: Protocol::from_name(&port.protocol)?,
            target_port: port.target_port.try_into().ok()?,
            // The node of the task knows a number that the swarm has chosen.
            published_port: port.published_port.try_into().ok().filter(|number| *number != 0)?,
            mode: PublishMode::Host,
        })
    })
}
