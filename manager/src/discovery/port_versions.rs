//! Pure: chooses the tasks behind each published port while an update changes the ports of a service.
//!
//! A port leads to all tasks if all of them have asked for it with the same target port. Any other port leads to one
//! version, because an entry node has a single target port for it. Among the versions that have asked for the port, that
//! is the one with the most active tasks, so a rolling update changes over in its middle. A tie goes to the older tasks,
//! which have proven themselves.
//!
//! The present spec counts as a version even without tasks. So nodes have separated the versions before the first new
//! task serves, and a port that only this spec has refuses its clients until then.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};

use swarmnet_model::network::port::DYNAMIC_PORTS;
use swarmnet_model::view::BackendState;
use swarmnet_model::view::port_versions::{PortVersion, VersionPorts};
use swarmnet_model::{
    EndpointSpec, Protocol, PublishMode, PublishedPort, ServiceEndpoint, ServiceId, Tables, Task,
    Timestamp,
};

use super::plan::{backend_state, is_backend};

/// Returns the ports of a service that lead to one version; none unless a task has other ports than the endpoint.
pub(super) fn of_service(
    tables: &Tables,
    service: &ServiceId,
    endpoint: &ServiceEndpoint,
) -> Vec<VersionPorts> {
    let backends = || tables.tasks.of(service).filter(|task| is_backend(tables, task));
    if backends().all(|task| outdated_version(task, endpoint).is_none()) {
        return Vec::new();
    }
    let mut versions = BTreeMap::from([(None, Candidate::new(&endpoint.spec))]);
    for task in backends() {
        let entry = versions.entry(outdated_version(task, endpoint));
        let candidate = entry.or_insert_with(|| Candidate::new(&task.endpoint_spec));
        candidate.add_task(task, backend_state(tables, task));
    }
    let mut candidates: Vec<_> = versions.into_values().collect();
    // The sort is stable, so the present version stays first if no task serves.
    candidates.sort_by_key(|candidate| Reverse((candidate.active, candidate.age)));

    let present = AskedPorts::of(&endpoint.spec);
    for port in endpoint.ports.iter().filter(|port| port.mode == PublishMode::Ingress) {
        let target_of = |candidate: &Candidate| candidate.asked.target(port, &present);
        if candidates.iter().all(|candidate| target_of(candidate) == Some(port.target_port)) {
            continue;
        }
        for candidate in &mut candidates {
            if let Some(target_port) = target_of(candidate) {
                candidate.ports.push(PublishedPort { target_port, ..port.clone() });
                break;
            }
        }
    }
    candidates.retain(|candidate| !candidate.ports.is_empty());
    let version_ports = |candidate: Candidate| VersionPorts {
        version: candidate.asked.version(),
        is_outdated: candidate.asked != present,
        ports: candidate.ports,
    };
    candidates.into_iter().map(version_ports).collect()
}

/// Returns the version of a task that has asked for other ingress ports than the endpoint has.
pub(super) fn outdated_version(task: &Task, endpoint: &ServiceEndpoint) -> Option<PortVersion> {
    if task.endpoint_spec.ports == endpoint.spec.ports {
        return None;
    }
    let asked = AskedPorts::of(&task.endpoint_spec);
    (asked != AskedPorts::of(&endpoint.spec)).then(|| asked.version())
}

/// Version of a service to which a port may lead.
struct Candidate {
    asked: AskedPorts,
    /// Number of active tasks.
    active: usize,
    /// Age of the oldest task that can serve. That includes tasks on lost nodes, which serve if no others are left.
    age: Option<Reverse<Timestamp>>,
    /// Ports that lead to this version alone.
    ports: Vec<PublishedPort>,
}

impl Candidate {
    fn new(spec: &EndpointSpec) -> Self {
        Self { asked: AskedPorts::of(spec), active: 0, age: None, ports: Vec::new() }
    }

    fn add_task(&mut self, task: &Task, state: BackendState) {
        self.active += usize::from(state == BackendState::Active);
        if matches!(state, BackendState::Active | BackendState::Down) {
            self.age = self.age.max(Some(Reverse(task.logical_time())));
        }
    }
}

/// Ingress ports of a spec, without their names and their order.
#[derive(Default, PartialEq, Eq, Hash)]
struct AskedPorts {
    /// Target ports, by published port.
    fixed: BTreeMap<(Protocol, u16), u16>,
    /// Target ports whose published port the allocator chooses.
    dynamic: BTreeSet<(Protocol, u16)>,
}

impl AskedPorts {
    fn of(spec: &EndpointSpec) -> Self {
        let mut asked = Self::default();
        for port in spec.ports.iter().filter(|port| port.mode == PublishMode::Ingress) {
            if port.published_port == 0 {
                asked.dynamic.insert((port.protocol, port.target_port));
            } else {
                asked.fixed.insert((port.protocol, port.published_port), port.target_port);
            }
        }
        asked
    }

    /// Returns the hash. Another leader may compute another one, because only items of the same view are compared.
    fn version(&self) -> PortVersion {
        BuildHasherDefault::<DefaultHasher>::new().hash_one(self)
    }

    /// Returns the target port that this spec has for a port of the `present` one; `None` if it has not asked for it.
    ///
    /// No task records the number of a dynamic port. As in the allocator, its target port identifies it.
    fn target(&self, port: &PublishedPort, present: &Self) -> Option<u16> {
        let published = (port.protocol, port.published_port);
        if let Some(target) = self.fixed.get(&published) {
            return Some(*target);
        }
        let target = (port.protocol, port.target_port);
        let is_dynamic = !present.fixed.contains_key(&published);
        // Users write the chosen number into the spec to keep it.
        let is_pinned =
            DYNAMIC_PORTS.contains(&port.published_port) && !present.dynamic.contains(&target);
        (self.dynamic.contains(&target) && (is_dynamic || is_pinned)).then_some(port.target_port)
    }
}

#[cfg(test)]
#[path = "port_versions_tests.rs"]
mod tests;
