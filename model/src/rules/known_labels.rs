//! Pure: the table of all labels that users write. Warnings and `docs/reference/labels.md` follow from it.

use self::Object::{Network, SecretOrConfig, Service, ServiceOrNetwork, ServiceOrSwarm, Swarm};
use crate::labels::{
    REBALANCE_LABEL, SHARE_LOGINS_LABEL, STICKY_VOLUMES_LABEL, address, container, failover,
    prefer, schedule, start_order,
};
use crate::network::publish;
use crate::policy::labels as policy;
use crate::rules::update_rules::DEADLINE_LABEL;
use crate::secrets::file_object::IMMUTABLE_LABEL;

/// Kind of object on which a label counts.
#[derive(Clone, Copy)]
enum Object {
    Service,
    ServiceOrSwarm,
    ServiceOrNetwork,
    Network,
    Swarm,
    SecretOrConfig,
}

/// Name, object, example, effect, and section of the manual. A network's name follows a final dot.
#[rustfmt::skip]
const LABELS: &[(&str, Object, &str, &str, &str)] = &[
    (address::ADDRESS_PREFIX, Service, "10.0.95.200",
        "fixed VIP or task address on this network; with `keep`, each slot keeps its address", "services.md#sticky-sessions-and-fixed-addresses"),
    (start_order::AFTER_LABEL, Service, "db,migrate",
        "tasks start after these services", "services.md#start-after-other-services"),
    (start_order::TIMEOUT_LABEL, Service, "30m",
        "longest wait for these services", "services.md#start-after-other-services"),
    (container::DEVICES_LABEL, Service, "/dev/ttyACM0,/dev/dri:rw",
        "as `docker run --device`", "services.md#devices-gpus-privileges-shared-memory"),
    (failover::FAILOVER_LABEL, ServiceOrSwarm, "2s",
        "time without heartbeats after which the tasks of a node are replaced", "operations.md#a-node-fails"),
    (container::GPUS_LABEL, Service, "all,capabilities=video",
        "as `docker run --gpus`", "services.md#devices-gpus-privileges-shared-memory"),
    (IMMUTABLE_LABEL, SecretOrConfig, "true",
        "refuses changes of the data", "services.md#secrets-and-configs"),
    (policy::ALLOW, Service, "proxy,api:5432/tcp",
        "callers that may connect over overlay networks", "policy.md#labels"),
    (policy::EGRESS, Service, "10.1.0.0/16:443,internet",
        "destinations outside the swarm that tasks may reach", "policy.md#labels"),
    (policy::ISOLATE, Network, "stacks",
        "each stack, or each service, by itself", "policy.md#labels"),
    (policy::MODE, ServiceOrNetwork, "audit",
        "counts what would be denied, and denies nothing", "policy.md#labels"),
    (policy::TRUSTED, Network, "traefik",
        "callers that reach everybody on the network", "policy.md#labels"),
    (container::PRIVILEGED_LABEL, Service, "true",
        "as `docker run --privileged`", "services.md#devices-gpus-privileges-shared-memory"),
    (publish::ADDRESS_LABEL, Service, "10.20.0.0/16",
        "node addresses at which published ports answer", "ports.md#who-may-reach-a-published-port"),
    (publish::ALLOW_LABEL, Service, "10.0.0.0/8,2001:db8::/32",
        "clients that may reach published ports", "ports.md#who-may-reach-a-published-port"),
    (publish::FLOATING_LABEL, Service, "10.20.20.200",
        "addresses for published ports that move to another node if theirs fails", "floating.md#floating-addresses"),
    (publish::FLOATING_CONSTRAINTS_LABEL, Service, "node.labels.edge==true",
        "nodes that may hold these addresses", "floating.md#which-node-holds-the-address"),
    (publish::PREFER_LABEL, Service, "local",
        "published ports prefer tasks on the same node, or in the same zone", "networking.md#locality"),
    (publish::STICKY_LABEL, Service, "client",
        "sticky sessions by client address", "services.md#sticky-sessions-and-fixed-addresses"),
    (REBALANCE_LABEL, ServiceOrSwarm, "true",
        "tasks move to emptier nodes", "services.md#rebalancing"),
    (SHARE_LOGINS_LABEL, Swarm, "true",
        "all services may use the newest login of a registry", "services.md#images"),
    (schedule::SCHEDULE_LABEL, Service, "0 3 * * *",
        "runs a job by a cron expression", "services.md#cron-jobs"),
    (schedule::TIMEZONE_LABEL, Service, "Europe/Berlin",
        "time zone of the schedule", "services.md#cron-jobs"),
    (container::SHM_SIZE_LABEL, Service, "1g",
        "as `docker run --shm-size`", "services.md#devices-gpus-privileges-shared-memory"),
    (DEADLINE_LABEL, ServiceOrSwarm, "2m",
        "time for a new task of a rolling update to run", "services.md#rolling-updates"),
    (prefer::VIP_PREFER_LABEL, Service, "node.labels.zone",
        "the VIP prefers tasks on the caller's node, or in its zone", "networking.md#locality"),
    (STICKY_VOLUMES_LABEL, ServiceOrSwarm, "true",
        "whether tasks wait for the node with their local volumes", "services.md#volumes"),
];

/// True if the label has an effect on a service.
pub fn is_of_service(label: &str) -> bool {
    let mut of_services = LABELS
        .iter()
        .filter(|(_, object, ..)| matches!(object, Service | ServiceOrSwarm | ServiceOrNetwork));
    of_services.any(|(name, ..)| label == *name || name.ends_with('.') && label.starts_with(name))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Timestamp;
    use crate::labels::{self, Labels};
    use crate::rules::update_rules::deadline_in;

    fn full(name: &str) -> String {
        if name.ends_with('.') { format!("{name}NETWORK") } else { name.to_owned() }
    }

    #[test]
    fn the_reference_has_every_label() {
        let mut page = "# Labels\n\n<!-- Generated by `make reference` from model/src/rules/known_labels.rs. -->\n\n\
            In a stack file, the labels of a service are below `deploy: labels:`. \
            [`swarmnet settings`](../operations.md#settings-of-the-swarm) sets those of the swarm.\n\n\
            | label | on | example | effect |\n|---|---|---|---|\n".to_owned();
        for (name, object, example, effect, section) in LABELS {
            let on = match object {
                Service => "service",
                ServiceOrSwarm => "service, swarm",
                Network => "network",
                ServiceOrNetwork => "service, network",
                Swarm => "swarm",
                SecretOrConfig => "secret, config",
            };
            page +=
                &format!("| [`{}`](../{section}) | {on} | `{example}` | {effect} |\n", full(name));
        }
        expect_test::expect_file!["../../../docs/reference/labels.md"].assert_eq(&page);
    }

    /// The first byte chooses the label, the rest is its value.
    #[test]
    fn fuzz_labels() {
        let sources =
            [include_str!("../labels/schedule.rs"), include_str!("../labels/container.rs")];
        let mut values = swarmnet_fuzz::literals(&sources.concat());
        values.extend(LABELS.iter().map(|(_, _, example, ..)| (*example).to_owned()));
        let seeds = values.iter().flat_map(|value| {
            ('\0'..).take(LABELS.len()).map(move |index| format!("{index}{value}"))
        });
        swarmnet_fuzz::run_on_text(seeds, |text| {
            let Some((name, ..)) =
                text.bytes().next().and_then(|index| LABELS.get(usize::from(index)))
            else {
                return false;
            };
            let mut labels = Labels::from([(full(name), text[1..].to_owned())]);
            if *name == schedule::TIMEZONE_LABEL {
                labels.insert(schedule::SCHEDULE_LABEL.into(), "30 2 * * *".into());
            }
            if let Ok(Some(schedule)) = schedule::Schedule::read(&labels) {
                let now = Timestamp(1_800_000_000_000_000_000);
                assert!(schedule.next_after(now).is_none_or(|next| next > now));
            }
            let _ = (
                address::all(&labels).count(),
                container::needed_devices(&labels),
                deadline_in(&labels),
            );
            let _ = (
                start_order::StartOrder::read(&labels),
                publish::rules(&labels),
                policy::entries(&labels, name),
                labels::check_swarm(&labels),
            );
            container::ContainerOptions::read(&labels).is_ok()
        });
    }
}
