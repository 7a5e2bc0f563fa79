//! Pure: checks the labels `swarmnet.*` of a service, by themselves and against the rest of the cluster.

use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;

use swarmnet_model::labels::after::Dependency;
use swarmnet_model::labels::{AFTER, ALLOW, BadLabel, DEVICES, Labels, PREFIX, Place, with_prefix};
use swarmnet_model::limits::{NAME_ENTRY_BYTES, NAME_LIST_BYTES_MAX, ZONE_LABELS_MAX};
use swarmnet_model::policy::labels::check_callers;
use swarmnet_model::rules::fixed_address;
use swarmnet_model::task::container::MountKind;
use swarmnet_model::{
    Attachment, CallError, EndpointMode, Feature, Network, Service, ServiceId, ServiceSpec, Tables,
    Task,
};

use crate::allocator::ipam::AddressPool;

/// Checks the names and values of the labels that a spec adds or changes; `stored` is the spec that it replaces.
pub(super) fn check_changes(
    spec: &ServiceSpec,
    stored: Option<&ServiceSpec>,
) -> Result<(), BadLabel> {
    let before = stored.map(by_place).unwrap_or_default();
    let places = [Place::Service, Place::Container, Place::Volume];
    for ((place, labels), known) in places.into_iter().zip(by_place(spec)).zip(before) {
        place.check_changes(&labels, &known)?;
    }
    check_callers(ALLOW.name, &spec.options().allow, stored.map(|old| &old.options().allow))
}

/// Returns the labels of the service, of its container and of its volumes.
fn by_place(spec: &ServiceSpec) -> [Labels; 3] {
    let mut of_volumes = Labels::new();
    for mount in &spec.task.container.mounts {
        if let MountKind::Volume { labels, .. } = &mount.kind {
            of_volumes.extend(labels.clone());
        }
    }
    [Labels::clone(&spec.labels), spec.task.container.labels.clone(), of_volumes]
}

/// Checks a spec; `own` is the service that gets the spec.
pub(super) fn check(
    tables: &Tables,
    spec: &ServiceSpec,
    own: Option<&ServiceId>,
) -> Result<(), CallError> {
    if with_prefix(&spec.labels, PREFIX).next().is_none() {
        return Ok(());
    }
    let denies_nobody = spec.options().publish_deny.as_ref().is_some_and(Vec::is_empty);
    if denies_nobody || !spec.labels.lifted_policies().is_empty() {
        tables.require(Feature::LiftedRestrictions)?;
    }
    let services = tables.services.values().map(AsRef::as_ref);
    let others: Vec<_> = services.filter(|it| !it.pending_delete && Some(&it.id) != own).collect();
    check_devices(spec, &others)?;
    check_zones(spec, &others)?;
    super::egress_source::check_service(tables, spec, &others)?;
    super::floating::check(tables, spec, &others)?;
    check_start_order(spec, &others)?;
    Ok(check_addresses(tables, spec, own, &others)?)
}

fn check_devices(spec: &ServiceSpec, others: &[&Service]) -> Result<(), BadLabel> {
    let mut devices: BTreeSet<_> = spec.options().needed_devices().into_iter().collect();
    if devices.is_empty() {
        return Ok(());
    }
    devices.extend(others.iter().flat_map(|other| other.spec.options().needed_devices()));
    let bytes: usize = devices.iter().map(|path| path.len() + NAME_ENTRY_BYTES).sum();
    if bytes <= NAME_LIST_BYTES_MAX {
        return Ok(());
    }
    let reason = format!(
        "the devices of all services need more than {NAME_LIST_BYTES_MAX} bytes: specify directories"
    );
    Err(BadLabel::new(DEVICES, reason))
}

fn check_zones(spec: &ServiceSpec, others: &[&Service]) -> Result<(), BadLabel> {
    let Some((label, _)) = spec.options().zones().next() else { return Ok(()) };
    let specs = others.iter().map(|other| &other.spec).chain([spec]);
    let names = specs.flat_map(|spec| spec.options().zones()).map(|(_, name)| name);
    if names.collect::<BTreeSet<_>>().len() <= ZONE_LABELS_MAX {
        return Ok(());
    }
    Err(BadLabel::new(
        label,
        format!("all services together can use at most {ZONE_LABELS_MAX} node labels"),
    ))
}

/// Refuses services that wait for each other. An unknown service is accepted: `docker stack deploy`
/// creates services in any order.
fn check_start_order(spec: &ServiceSpec, others: &[&Service]) -> Result<(), BadLabel> {
    let specs = others.iter().map(|other| &other.spec).chain([spec]);
    let by_name: BTreeMap<_, _> = specs.map(|spec| (spec.name.as_str(), spec)).collect();
    // Each entry is a service that `spec` waits for, with the first step on the way there.
    let (mut open, mut seen) = (vec![(spec, None)], BTreeSet::new());
    while let Some((waiting, first)) = open.pop() {
        let find =
            |entry: &Dependency| waiting.find(&entry.name, |name| by_name.get(name).copied());
        for awaited in waiting.options().after.iter().flatten().filter_map(find) {
            let first = first.unwrap_or(&awaited.name);
            if awaited.name == spec.name {
                let reason = format!("{} and {first} would wait for each other", spec.name);
                return Err(BadLabel::new(AFTER, reason));
            }
            if seen.insert(&awaited.name) {
                open.push((awaited, Some(first)));
            }
        }
    }
    Ok(())
}

fn check_addresses(
    tables: &Tables,
    spec: &ServiceSpec,
    own: Option<&ServiceId>,
    others: &[&Service],
) -> Result<(), BadLabel> {
    let mut unused: BTreeSet<_> =
        fixed_address::all(&spec.labels).map(|(label, _)| label).collect();
    let mut keeping: BTreeSet<_> = fixed_address::keeping(&spec.labels).collect();
    for network in &spec.task.node_networks {
        fixed_address::on(&spec.labels, &network.spec.name).map(|(label, _)| unused.remove(label));
    }
    for network in spec.task.networks.iter().filter_map(|it| tables.kept_network(&it.network_id)) {
        fixed_address::kept_on(&spec.labels, &network.spec.name).map(|label| keeping.remove(label));
        let Some((label, fixed)) = fixed_address::on(&spec.labels, &network.spec.name) else {
            continue;
        };
        unused.remove(label);
        let (name, subnet) = (&network.spec.name, network.subnet.subnet);
        // The service's own task ends with the update, unless only the VIP changes.
        let is_replaced = |task: &Task| {
            Some(&task.service_id) == own
                && [task.endpoint_spec.mode, spec.endpoint.mode].contains(&EndpointMode::Dnsrr)
        };
        let reason = if !subnet.contains(fixed) {
            format!("{fixed} is outside the subnet {subnet} of network {name}")
        } else if AddressPool::of(network).claim(fixed).is_none() {
            format!("{fixed} is reserved on network {name}")
        } else if let Some(holder) = holder(tables, (network, fixed), others, is_replaced) {
            format!("{fixed} is in use by {holder}")
        } else {
            continue;
        };
        return Err(fixed_address::fault(label, reason));
    }
    if let Some(label) = keeping.first() {
        return Err(fixed_address::fault(
            label,
            "the service is not on an overlay network of this name",
        ));
    }
    unused.first().map_or(Ok(()), |label| {
        Err(fixed_address::fault(label, "the service is not on this network"))
    })
}

/// Returns the service, task or container that keeps an address.
fn holder(
    tables: &Tables,
    (network, fixed): (&Network, Ipv4Addr),
    others: &[&Service],
    is_replaced: impl Fn(&Task) -> bool,
) -> Option<String> {
    let has = |attachments: &[Attachment]| {
        attachments.iter().any(|it| it.network_id == network.id && it.address.ip() == fixed)
    };
    let service = others.iter().find(|other| {
        let mut vips = other.endpoint.iter().flat_map(|endpoint| &endpoint.vips);
        let labelled = fixed_address::on(&other.spec.labels, &network.spec.name);
        let slots = other.endpoint.iter().filter_map(|it| it.slot_addresses.get(&network.id));
        vips.any(|vip| vip.network_id == network.id && vip.address.ip() == fixed)
            || slots.flat_map(BTreeMap::values).any(|kept| *kept == fixed)
            || other.spec.task.wants(&network.id) && labelled.is_some_and(|(_, it)| it == fixed)
    });
    let task =
        tables.tasks.values().find(|it| it.is_live() && has(&it.attachments) && !is_replaced(it));
    let container = tables.attached.values().find(|container| has(&container.attachments));
    service
        .map(|service| format!("service {}", service.spec.name))
        .or_else(|| Some(format!("task {}", task?.name())))
        .or_else(|| Some(format!("container {}", container?.name)))
}

#[cfg(test)]
mod tests {
    use swarmnet_model::policy::protection::losses;
    use swarmnet_model::{DesiredState, TaskState};

    use super::*;
    use crate::control::validate::check_spec;
    use crate::store::Change;
    use crate::world::{World, service};
    use crate::{allocator, orchestrator, scheduler};

    const GIVEN: &str = "
        network s_net 10.0.1.0/24
        service s_db net=s_net swarmnet.address.s_net=10.0.1.9 swarmnet.after=s_cache
        service s_cache swarmnet.after=s_new
        task s_db.1 t1 n1 running address=10.0.1.3";

    /// Returns the refusal of a new service of the stack `s`; empty if the service is accepted.
    fn refusal(given: &str, words: &str) -> String {
        let mut spec = service("s_new", &words.split(' ').collect::<Vec<_>>()).spec;
        spec.labels.insert("com.docker.stack.namespace".to_owned(), "s".to_owned());
        let checked = check_changes(&spec, None)
            .map_err(CallError::from)
            .and_then(|()| check_spec(&spec))
            .and_then(|()| check(&World::given(given).tables, &spec, None));
        checked.err().map(|error| error.message).unwrap_or_default()
    }

    #[test]
    fn a_wrong_label_is_refused_by_name() {
        for (words, reason) in [
            ("swarmnet.privileged=yes", "\"yes\" is not true or false"),
            ("swarmnet.rebalance=", "\"\" is not true or false"),
            ("swarmnet.devices=ttyACM0", "is not a list of devices"),
            ("swarmnet.vip.prefer=zone", "is not local, or a node label"),
            ("swarmnet.vip.prefer=node.labels.zone==a", "is not local, or a node label"),
            ("swarmnet.vip.prefer=local dnsrr", "has no VIP"),
            ("swarmnet.publish.prefer=node.labels.", "or a node label"),
            ("swarmnet.publish.floating=10.1.0.9", "publishes no port"),
            ("swarmnet.publish.floating.constraints=node.role==worker", "needs the label"),
            ("swarmnet.shm-size=big", "is not a size"),
            ("swarmnet.schedule=@daily", "only for the modes"),
            ("swarmnet.schedule=3 job=1/1", "is not a cron expression"),
            ("swarmnet.schedule.timezone=Berlin", "is not a time zone"),
            ("swarmnet.after=db,?", "is not a list"),
            ("swarmnet.after=db:up", "is not a list"),
            ("swarmnet.after=db:started", "would wait for each other"),
            ("swarmnet.after=db:healthy", "would wait for each other"),
            ("swarmnet.publish.address.80=::1 publish=8080:80", "does not publish this port"),
            ("swarmnet.publish.address.53/udp=::1 publish=53:53", "does not publish this port"),
            ("swarmnet.after=db", "s_new and s_db would wait for each other"),
            ("swarmnet.address.net=10.0.1.5", "the service is not on this network"),
            ("swarmnet.address.net=10.0.1 net=s_net", "is not an IPv4 address"),
            ("swarmnet.address.net=10.0.2.5 net=s_net", "outside the subnet 10.0.1.0/24"),
            ("swarmnet.address.net=10.0.1.1 net=s_net", "is reserved"),
            ("swarmnet.address.net=10.0.1.9 net=s_net", "in use by service s_db"),
            ("swarmnet.address.net=10.0.1.3 net=s_net", "in use by task s_db.1"),
            ("swarmnet.address.net=10.0.1.5 net=s_net dnsrr replicas=2", "only one replica"),
        ] {
            let (text, label) = (refusal(GIVEN, words), words.split('=').next().unwrap());
            assert!(
                text.starts_with(&format!("label {label}: ")) && text.contains(reason),
                "{words}: {text}"
            );
        }
        assert_eq!(
            refusal(GIVEN, "swarmnet.address.net=10.0.1.5 net=s_net swarmnet.after=later"),
            ""
        );
    }

    #[test]
    fn the_devices_of_all_services_fit_into_the_description_of_a_node() {
        let devices: Vec<_> = (0..500).map(|number| format!("/dev/ttyUSB{number}")).collect();
        assert!(
            refusal("", &format!("swarmnet.devices={}", devices.join(",")))
                .ends_with("specify directories")
        );
    }

    #[test]
    fn a_floating_address_is_free_and_within_reach() {
        let node = "node n1 subnet=10.1.0.1/24 subnet=fd00::1/64";
        let refusal = |more: &str, value: &str| {
            refusal(
                &format!("{node}\n{more}"),
                &format!("publish=80:80 swarmnet.publish.floating={value}"),
            )
        };
        let many = Vec::from_iter((2..67).map(|n| format!("10.1.0.{n}"))).join(",");
        for (value, reason) in [
            ("", "not a unicast address"),
            ("10.1.0.64/28", "not a unicast address"),
            ("224.0.0.1", "not a unicast address"),
            ("::ffff:10.1.0.9", "not a unicast address"),
            ("10.1.0.1", "an address of node n1"),
            ("10.1.0.9,fd00::1", "an address of node n1"),
            ("10.2.0.9", "in a subnet of any node"),
            ("10.1.0.255", "in a subnet of any node"),
            (
                "10.1.0.9 swarmnet.publish.floating.constraints=edge==1",
                "is not a list of constraints",
            ),
            (&many, "at most 64"),
        ] {
            assert!(refusal("", value).contains(reason), "{value}: {}", refusal("", value));
        }
        assert_eq!(refusal("", "10.1.0.9,fd00::9"), "");
        for more in
            ["node n2 hook=true", "node n2", "service old swarmnet.publish.floating=10.2.0.9"]
        {
            assert_eq!(refusal(more, "10.2.0.9"), "", "{more}");
        }
        assert_eq!(refusal("node n2 hook=true subnet=10.2.0.9/32", "10.2.0.9"), "");
    }

    #[test]
    fn the_loss_of_a_private_port_is_reported() {
        for label in ["swarmnet.publish.address.80=::1", "swarmnet.publish.address=::1"] {
            let words = ["publish=80:80", label];
            assert_eq!(refusal("node n1", &words.join(" ")), "");
            let private = service("web", &words).spec;
            let public = service("web", &words[..1]).spec;
            let lost = losses(&private, &public, &Tables::default());
            assert_eq!(lost, ["the address restriction of a port"]);
        }
    }

    /// Runs the planners and an obedient agent for long enough to complete an update.
    fn settle(world: &mut World) {
        const ROUNDS: usize = 60;
        for _ in 0..ROUNDS {
            world.step(orchestrator::plan);
            world.step(allocator::plan);
            world.step(scheduler::plan);
            let reports = world.tables.tasks.values().filter_map(|task| {
                let mut status = Box::new(task.status.clone());
                status.state = match task.desired_state {
                    DesiredState::Ready => TaskState::Ready,
                    DesiredState::Running | DesiredState::Complete => TaskState::Running,
                    DesiredState::Shutdown | DesiredState::Remove => TaskState::Shutdown,
                };
                Some(Change::ReportTask {
                    id: task.id.clone(),
                    node_id: task.node_id.clone()?,
                    status,
                })
            });
            let reports = Vec::from_iter(reports);
            world.write(reports);
            world.wait(1);
        }
    }

    #[test]
    fn a_fixed_address_moves_between_the_vip_and_the_container() {
        let mut world = World::given(
            "node n1
             network net 10.0.1.0/24
             service db net=net swarmnet.address.net=10.0.1.9",
        );
        let id = ServiceId::from_text("db");
        let fixed = Ipv4Addr::new(10, 0, 1, 9);
        settle(&mut world);
        for mode in [EndpointMode::Dnsrr, EndpointMode::Vip] {
            world.update("db", &[]);
            world.edit("db", |service| service.spec.endpoint.mode = mode);
            let spec = &world.tables.services[&id].spec;
            check_spec(spec).unwrap();
            check(&world.tables, spec, Some(&id)).unwrap();
            settle(&mut world);
            let tables = &world.tables;
            let task = tables.tasks.of(&id).find(|task| tables.serves(task)).unwrap();
            let vips = &tables.services[&id].endpoint.as_ref().unwrap().vips;
            assert_eq!(task.attachments[0].address.ip() == fixed, mode == EndpointMode::Dnsrr);
            assert_eq!(vips.iter().any(|vip| vip.address.ip() == fixed), mode == EndpointMode::Vip);
        }
    }
}
