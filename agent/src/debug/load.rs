//! Load of the services and of the tables, for metrics.

use std::collections::BTreeMap;
use std::path::Path;

use swarmnet_model::TaskId;
use swarmnet_model::diagnostics::flows::{NodeFlows, Verdict};
use swarmnet_model::diagnostics::task_ports::{Failure, PortFigures};
use swarmnet_model::view::{assigned, backend};

use super::evidence::Evidence;
use super::{DebugError, fill, flows};
use crate::dataplane::diagnostics::task_ports;
use crate::dataplane::ejection;
use crate::dataplane::inputs::numbers::ServiceKey;

/// Most ports of tasks with series of their own.
const PORTS_MAX: usize = 200;
/// Refusals from which a port that never served has metrics, so that a scan creates no series.
const REFUSALS_MIN: u64 = 3;

/// Load figures of this node's data plane.
#[derive(Clone, Debug, Default)]
pub struct Load {
    /// Load of each service, by name.
    pub services: BTreeMap<String, Asked>,
    /// Used part of each table that can become full, from 0 to 1.
    pub fill: Vec<(&'static str, f64)>,
    /// Connections by the verdict of network policy.
    pub verdicts: Vec<(&'static str, u64)>,
    pub flows: NodeFlows,
    /// The ports of this node's tasks with the most connections.
    pub ports: BTreeMap<TaskPort, PortFigures>,
    pub ejections: BTreeMap<TaskPort, Failure>,
}

/// TCP port of a task, by names.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct TaskPort {
    pub service: String,
    pub task: String,
    pub port: u16,
}

/// Requests to a service through this node, since the service came to the node.
#[derive(Clone, Copy, Debug, Default)]
pub struct Asked {
    pub connections: u64,
    /// Bytes to the service's published ports, and to its VIPs if the packet path balanced them.
    pub bytes: u64,
    /// Connections that were refused because no container served.
    pub refused: u64,
}

/// Reads the figures; blocks for longer if the tables are large.
///
/// # Errors
/// `DebugError`.
pub fn load(bpffs: &Path, state_dir: &Path) -> Result<Load, DebugError> {
    let evidence = Evidence::read(bpffs, state_dir)?;
    let mut services: BTreeMap<String, Asked> = BTreeMap::new();
    for (index, key) in evidence.service_keys() {
        let name = match key {
            // A version's figures end with its update. Without them, a paused update would hide all clients.
            ServiceKey::Vip(service, _)
            | ServiceKey::Mesh(service)
            | ServiceKey::Version(service, _) => evidence.service_name(service),
            // The figures of host-mode ports end with their task, and a sum that includes them
            // would fall.
            ServiceKey::Host(_) => continue,
        };
        let stat = evidence.maps.svc_stat(index)?;
        let asked = services.entry(name).or_default();
        asked.connections += stat.flows;
        asked.bytes += stat.bytes;
        asked.refused += stat.refused;
    }
    let fill = fill::read(&evidence.maps)?;
    let verdicts = (0..)
        .zip(Verdict::ALL)
        .map(|(index, it)| Ok((it.as_str(), flows::total(&evidence, index)?)));
    let verdicts = verdicts.collect::<Result<_, DebugError>>()?;
    let mut ports = task_ports::read(&evidence.maps, &evidence.view)?;
    ports.retain(|(_, figures)| {
        figures.connections > figures.refused || figures.refused >= REFUSALS_MIN
    });
    let ports = ports.into_iter().take(PORTS_MAX);
    let ports = ports.map(|(task, figures)| (task_port(&evidence, &task, figures.port), figures));
    let ejections = ejection::by_task(&ejection::in_force(&evidence.maps)?, &evidence.numbers);
    let ejections = ejections
        .iter()
        .map(|ejected| (task_port(&evidence, &ejected.task, ejected.port), ejected.reason));
    Ok(Load {
        services,
        fill,
        verdicts,
        flows: flows::of(&evidence)?,
        ports: ports.collect(),
        ejections: ejections.collect(),
    })
}

fn task_port(evidence: &Evidence, task: &TaskId, port: u16) -> TaskPort {
    let known = backend(&evidence.view, task);
    let service = known.and_then(|backend| backend.service_id.as_ref());
    let own = assigned(&evidence.view, task).map(|assigned| &assigned.task);
    let (service, task) = match own {
        Some(own) => (own.service_name.clone(), own.name()),
        None => (
            service.map(|id| evidence.service_name(id)).unwrap_or_default(),
            evidence.task_name(task),
        ),
    };
    TaskPort { service, task, port }
}
