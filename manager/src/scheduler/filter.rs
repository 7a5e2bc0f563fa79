//! Pure: filters the nodes that a task may run on, and explains refusals.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use swarmnet_model::labels::egress_source::{EgressSource, source_text};
use swarmnet_model::name::short_list;
use swarmnet_model::node::placement::runs_on;
use swarmnet_model::rules::service_labels::is_same_container;
use swarmnet_model::task::container::MountKind;
use swarmnet_model::{
    Availability, Constraint, GenericResource, Node, NodeDescription, NodeState, Protocol, Tables,
    Task, TaskReason,
};

use super::generic;
use super::granted::{GrantedResources, named_ports};
use super::nodes::NodeLoad;
use super::volume_home::VolumeHome;
use crate::allocator::ports::PortPool;
use crate::scheduler::ports::choose_ports;

/// Filter that refused a node, in the order of the checks.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum NodeRefusal {
    Volume,
    NotReady,
    Engine,
    Resources,
    Plugins,
    Encryption,
    Constraints,
    Platform,
    Device,
    EgressSource,
    HostPort,
    MaxReplicas,
}

/// Number of nodes that each filter has refused.
pub(super) type RefusalCounts = BTreeMap<NodeRefusal, usize>;

impl NodeRefusal {
    fn explain(self, nodes: usize) -> String {
        let count = if nodes == 1 { "1 node".to_owned() } else { format!("{nodes} nodes") };
        match self {
            Self::NotReady => format!("{count} not available for new tasks"),
            Self::Engine => format!("Docker Engine not answering on {count}"),
            Self::Resources => format!("insufficient resources on {count}"),
            Self::Plugins => format!("missing plugin on {count}"),
            Self::Encryption => format!("no WireGuard on {count}"),
            Self::Constraints => format!("scheduling constraints not satisfied on {count}"),
            Self::Platform => format!("unsupported platform on {count}"),
            Self::Device => format!("missing device on {count}"),
            Self::EgressSource => format!("missing source address on {count}"),
            Self::Volume => format!("local volume not on {count}"),
            Self::HostPort => format!("host-mode port already in use on {count}"),
            Self::MaxReplicas => "max replicas per node limit exceed".to_owned(),
        }
    }
}

/// Reason why a node refuses a task.
impl fmt::Display for NodeRefusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::NotReady => "not available for new tasks",
            Self::Engine => "Docker Engine not answering",
            Self::Resources => "insufficient resources",
            Self::Plugins => "missing plugin",
            Self::Encryption => "no WireGuard",
            Self::Constraints => "scheduling constraints not satisfied",
            Self::Platform => "unsupported platform",
            Self::Device => "missing device",
            Self::EgressSource => "missing source address",
            Self::Volume => "the local volume is on another node",
            Self::HostPort => "host-mode port already in use",
            Self::MaxReplicas => "max replicas per node reached",
        })
    }
}

/// Requirements of a task, prepared once for all tasks with the same requirements.
pub(super) struct TaskNeeds<'t> {
    task: &'t Task,
    constraints: Vec<Constraint>,
    volume_drivers: BTreeSet<&'t str>,
    named_ports: Vec<(Protocol, u16)>,
    encryption: bool,
    devices: Vec<String>,
    egress_source: EgressSource,
    /// Nodes to which the present attempt is limited.
    pub(super) home: Option<VolumeHome>,
}

impl<'t> TaskNeeds<'t> {
    pub(super) fn of(tables: &Tables, task: &'t Task, home: Option<VolumeHome>) -> Self {
        // Expressions were checked when the spec was accepted.
        let constraints = Constraint::parse_all(&task.spec.placement.constraints);
        Self {
            task,
            constraints: constraints.unwrap_or_default(),
            volume_drivers: volume_drivers(task).collect(),
            named_ports: named_ports(task).collect(),
            encryption: tables.needs_encryption(task),
            devices: task.service_labels.options().needed_devices(),
            egress_source: tables.source_of_task(task),
            home,
        }
    }

    /// True if `other` has the same requirements, so that a single check of the nodes serves both.
    pub(super) fn are_those_of(&self, other: &Task) -> bool {
        let (a, b) = (&self.task.spec, &other.spec);
        self.task.service_id == other.service_id
            && self.task.node_id.is_some() == other.node_id.is_some()
            && a.placement == b.placement
            && self.task.slot_facts.images == other.slot_facts.images
            && a.resources == b.resources
            && a.networks == b.networks
            && a.has_foreign_interfaces() == b.has_foreign_interfaces()
            && self.task.log_driver() == other.log_driver()
            && a.container.mounts == b.container.mounts
            && self.task.endpoint_spec.ports == other.endpoint_spec.ports
            && is_same_container(self.task, &other.service_labels)
    }

    /// True if other tasks of the same service can make a node refuse the task.
    pub(super) fn are_limited_per_node(&self) -> bool {
        let resources = &self.task.spec.resources;
        self.task.spec.placement.max_replicas > 0
            || resources.reserve_nano_cpus > 0
            || resources.reserve_memory_bytes > 0
            || !resources.reserve_generic.is_empty()
            || !self.named_ports.is_empty()
    }

    /// Returns the resources that the node grants to the task, or the first filter that refuses the
    /// node.
    pub(super) fn check(
        &self,
        load: &NodeLoad,
        mesh: &PortPool,
    ) -> Result<GrantedResources, NodeRefusal> {
        let Some(node) = &load.node else { return Err(NodeRefusal::NotReady) };
        if self.home.as_ref().is_some_and(|home| !home.admits(node)) {
            return Err(NodeRefusal::Volume);
        }
        if !takes_new_tasks(node) {
            return Err(NodeRefusal::NotReady);
        }
        if !node.has_engine() {
            return Err(NodeRefusal::Engine);
        }
        if node.is_stopping() {
            return Err(NodeRefusal::NotReady);
        }
        let generic = resources(self.task, load).ok_or(NodeRefusal::Resources)?;
        if self.missing_plugin(node).is_some() {
            return Err(NodeRefusal::Plugins);
        }
        if self.encryption && node.tunnel_key().is_none() {
            return Err(NodeRefusal::Encryption);
        }
        if !self.constraints.iter().all(|constraint| constraint.matches(node)) {
            return Err(NodeRefusal::Constraints);
        }
        let mut pushed = self.task.slot_facts.images.pushed.values();
        if !runs_on(node, &self.task.spec.placement.platforms)
            || pushed.any(|contents| !contents.contains_key(node.architecture()))
        {
            return Err(NodeRefusal::Platform);
        }
        if self.missing_device(node).is_some() {
            return Err(NodeRefusal::Device);
        }
        if !node.provides(self.egress_source) {
            return Err(NodeRefusal::EgressSource);
        }
        if self.named_ports.iter().any(|port| load.serves(*port)) {
            return Err(NodeRefusal::HostPort);
        }
        let ports = choose_ports(self.task, load, mesh).ok_or(NodeRefusal::HostPort)?;
        let bound = self.task.spec.placement.max_replicas;
        let placed = u64::try_from(load.tasks_of(&self.task.service_id)).unwrap_or(u64::MAX);
        if bound > 0 && placed >= bound {
            return Err(NodeRefusal::MaxReplicas);
        }
        Ok(GrantedResources { generic, ports })
    }

    fn missing_device(&self, node: &Node) -> Option<&String> {
        self.devices.iter().find(|device| node.has_device(device) != Some(true))
    }

    /// Returns the source address that the node lacks, as the text for the user.
    fn missing_source(&self, node: &Node) -> Option<String> {
        let mut prefixes = self.egress_source.prefixes();
        let missing = prefixes.find(|prefix| node.has_source(*prefix) != Some(true))?;
        let condition = if missing.is_ipv6() { " with ipv6-egress" } else { "" };
        Some(format!("source address {}{condition}", source_text(missing)))
    }

    /// Returns the first plugin that the node lacks, as the text for the user.
    ///
    /// Network plugins are not checked: every node has the driver for overlay networks.
    fn missing_plugin(&self, node: &Node) -> Option<String> {
        let description = node.description.as_ref()?;
        let volume = self.volume_drivers.iter().find(|name| !has(description, "Volume", name));
        let log = self.task.log_driver().map_or("", |driver| &driver.name);
        let log_is_there = matches!(log, "" | "none") || has_log_driver(description, log);
        let volume = volume.map(|name| format!("volume driver {name}"));
        volume.or_else(|| (!log_is_there).then(|| format!("log driver {log}")))
    }

    /// Returns the reason code for [`Self::explain`].
    pub(super) fn reason(&self) -> TaskReason {
        self.home.as_ref().map_or(TaskReason::NoSuitableNode, VolumeHome::reason)
    }

    /// Explains in Docker's words why no node fits; the filter that refused most nodes comes first.
    pub(super) fn explain<'l>(
        &self,
        refusals: &RefusalCounts,
        loads: impl Iterator<Item = &'l NodeLoad>,
        mesh: &PortPool,
    ) -> String {
        if let Some(home) = &self.home {
            return home.explain(
                loads.filter_map(|load| load.node.as_deref().zip(self.check(load, mesh).err())),
            );
        }
        let mut by_count: Vec<_> = refusals.iter().collect();
        by_count.sort_by_key(|(refusal, nodes)| (std::cmp::Reverse(**nodes), **refusal));
        let reasons: Vec<_> =
            by_count.into_iter().map(|(refusal, nodes)| refusal.explain(*nodes)).collect();
        if reasons.is_empty() {
            return "no suitable node".to_owned();
        }
        let text = format!("no suitable node ({})", reasons.join("; "));
        let named = [
            NodeRefusal::Engine,
            NodeRefusal::Plugins,
            NodeRefusal::Encryption,
            NodeRefusal::Device,
            NodeRefusal::EgressSource,
        ];
        if !named.iter().any(|refusal| refusals.contains_key(refusal)) {
            return text;
        }
        let lacks = loads.filter_map(|load| {
            let refusal = self.check(load, mesh).err().filter(|refusal| named.contains(refusal))?;
            let node = load.node.as_ref()?;
            Some((self.lack(node, refusal), node.hostname()))
        });
        format!("{text}: {}", name_nodes(lacks).join("; "))
    }

    /// Returns the words before the name of a node that lacks its engine, a plugin, a device, a
    /// source address or encryption.
    fn lack(&self, node: &Node, refusal: NodeRefusal) -> String {
        if !node.has_engine() {
            return "no answer from the engine of".to_owned();
        }
        if refusal == NodeRefusal::EgressSource
            && let Some(source) = self.missing_source(node)
        {
            return format!("{source} is not on");
        }
        let device = || Some(format!("device {}", self.missing_device(node)?));
        match (self.missing_plugin(node).or_else(device), node.encryption_blocker()) {
            (Some(missing), _) => format!("{missing} is not on"),
            (None, Some(reason)) => format!("no encryption ({reason}) on"),
            (None, None) => "no key yet on".to_owned(),
        }
    }
}

/// Lists each lack with the nodes concerned.
fn name_nodes<'n>(lacks: impl Iterator<Item = (String, &'n str)>) -> Vec<String> {
    let mut nodes_of: BTreeMap<String, Vec<&str>> = BTreeMap::new();
    for (lack, node) in lacks {
        nodes_of.entry(lack).or_default().push(node);
    }
    let tell = |(lack, mut nodes): (String, Vec<&str>)| {
        nodes.sort_unstable();
        format!("{lack} {}", short_list(nodes))
    };
    nodes_of.into_iter().map(tell).collect()
}

/// True if the engine has the log driver. Engines that do not list log drivers may have any.
fn has_log_driver(description: &NodeDescription, name: &str) -> bool {
    !description.plugins.iter().any(|(kind, _)| kind == "Log") || has(description, "Log", name)
}

/// True if the node has the plugin; the tag `latest` may be left out.
fn has(description: &NodeDescription, kind: &str, name: &str) -> bool {
    let same = |found: &str| found == name || found.strip_suffix(":latest") == Some(name);
    description.plugins.iter().any(|(of, found)| of == kind && same(found))
}

/// Returns the drivers of the task's volumes, without the built-in `local`.
fn volume_drivers(task: &Task) -> impl Iterator<Item = &str> {
    let mounts = task.spec.container.mounts.iter();
    mounts
        .filter_map(|mount| match &mount.kind {
            MountKind::Volume { driver: Some(driver), .. } => Some(driver.name.as_str()),
            MountKind::Volume { driver: None, .. }
            | MountKind::Bind { .. }
            | MountKind::Tmpfs { .. }
            | MountKind::Image { .. }
            | MountKind::Npipe => None,
        })
        .filter(|name| !matches!(*name, "" | "local"))
}

fn takes_new_tasks(node: &Node) -> bool {
    node.status.state == NodeState::Ready && node.spec.availability == Availability::Active
}

/// Returns the generic resources for the task if the node also has enough CPU and memory left.
fn resources(task: &Task, load: &NodeLoad) -> Option<Vec<GenericResource>> {
    let wanted = &task.spec.resources;
    let description = load.node.as_ref()?.description.as_ref();
    let (cpus, memory) = description.map_or((0, 0), |d| (d.nano_cpus, d.memory_bytes));
    let fits =
        |wanted: i64, used: i64, total: i64| wanted <= 0 || used.saturating_add(wanted) <= total;
    if !fits(wanted.reserve_nano_cpus, load.nano_cpus, cpus)
        || !fits(wanted.reserve_memory_bytes, load.memory_bytes, memory)
    {
        return None;
    }
    if wanted.reserve_generic.is_empty() {
        return Some(Vec::new());
    }
    generic::choose(&wanted.reserve_generic, description.map_or(&[], |d| &d.generic), &load.generic)
}
