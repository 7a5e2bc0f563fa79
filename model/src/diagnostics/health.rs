//! Pure: the health of a swarm: faults and warnings, with effect and remedy.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::failed_update::FailedUpdate;
use super::floating::FloatingAddress;
use super::task_evidence::TaskEvidence;
use crate::finding_code::FindingCode;
use crate::name::short_list;
use crate::{Availability, NodeState, Service, ServiceSpec, Tables};

/// Host of a finding about the asked node, if its name is unknown. Programs compare the text.
pub const OWN_HOST: &str = "this server";
/// Separates the hosts of a finding that concerns several nodes.
pub const HOST_SEPARATOR: &str = ", ";
/// Beginning of the finding that ends with the output of a hook. Managers know the finding by it.
pub const HOOK_FAILS: &str = "the floating-hook fails for ";

/// Severity of a finding; the worst comes first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Severity {
    /// There is evidence of harm: a client was refused, tasks are missing, or data is at risk.
    Fault,
    /// A probable mistake, or a state in which a further failure would cause harm.
    #[serde(rename = "risk")]
    Warning,
}

/// Fault or warning in a swarm.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Finding {
    pub severity: Severity,
    #[serde(default)]
    pub code: FindingCode,
    /// Host names of the nodes, or `swarm`.
    pub host: String,
    pub what: String,
    /// Effect that users notice.
    pub effect: String,
    pub remedy: String,
    /// Name of the service that has the problem.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub service: Option<String>,
    /// Text that the program or its health check has written.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub output: Option<String>,
    /// Image that a node lacks and cannot pull, if that is the cause.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub missing_image: Option<String>,
}

impl Finding {
    /// Returns a finding about a broken function.
    pub fn fault(
        code: FindingCode,
        host: &str,
        what: impl Into<String>,
        effect: &str,
        remedy: &str,
    ) -> Self {
        Self {
            severity: Severity::Fault,
            code,
            host: host.to_owned(),
            what: what.into(),
            effect: effect.to_owned(),
            remedy: remedy.to_owned(),
            service: None,
            output: None,
            missing_image: None,
        }
    }

    /// Returns the finding as one about this service.
    #[must_use]
    pub fn about(self, service: &str) -> Self {
        Self { service: Some(service.to_owned()), ..self }
    }

    /// Returns the finding about a setting of an object that has no effect; `title` is like `service web`.
    pub fn ineffective_setting(title: &str, text: &str) -> Self {
        let effect = "it does not behave as configured";
        let remedy = "fix the definition and redeploy it";
        Self::warning(
            FindingCode::IneffectiveSetting,
            "swarm",
            format!("{title}: {text}"),
            effect,
            remedy,
        )
    }

    /// Removes the output of a hook, which may have a token of the cloud.
    pub fn hide_hook_output(&mut self) {
        if let Some(end) = self.what.find(": ").filter(|_| self.what.starts_with(HOOK_FAILS)) {
            self.what.replace_range(end.., "; `swarmnet status` on a manager shows its output");
        }
    }

    /// Returns a finding about a function that may soon break.
    pub fn warning(
        code: FindingCode,
        host: &str,
        what: impl Into<String>,
        effect: &str,
        remedy: &str,
    ) -> Self {
        Self { severity: Severity::Warning, ..Self::fault(code, host, what, effect, remedy) }
    }

    /// True if the service of this finding does not count as running.
    pub fn blocks_rollout(&self) -> bool {
        self.severity == Severity::Fault || self.code.means_missing_tasks()
    }
}

/// Finding that a label has acknowledged.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Acknowledged {
    pub code: FindingCode,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub service: Option<String>,
}

impl Tables {
    /// True if the service's label or the swarm's settings acknowledge findings with this code.
    pub fn ignores(&self, service: &ServiceSpec, code: FindingCode) -> bool {
        let of_service = service.options().ignored_codes.as_ref();
        of_service.is_some_and(|codes| codes.contains(&code)) || self.ignores_everywhere(code)
    }

    fn ignores_everywhere(&self, code: FindingCode) -> bool {
        let options = self.cluster.as_ref().map(|cluster| cluster.spec.labels.options());
        let codes = options.and_then(|options| options.ignored_codes.as_ref());
        codes.is_some_and(|codes| codes.contains(&code))
    }
}

/// Removes the findings that the swarm's settings or their service's label acknowledge, and returns them.
pub fn take_acknowledged(findings: &mut Vec<Finding>, tables: &Tables) -> Vec<Acknowledged> {
    let specs: BTreeMap<_, _> =
        tables.kept_services().map(|service| (&service.spec.name, &service.spec)).collect();
    let is_acknowledged =
        |finding: &mut Finding| match finding.service.as_ref().and_then(|name| specs.get(name)) {
            Some(service) => tables.ignores(service, finding.code),
            None => tables.ignores_everywhere(finding.code),
        };
    findings
        .extract_if(.., is_acknowledged)
        .map(|finding| Acknowledged { code: finding.code, service: finding.service })
        .collect()
}

/// Difference between a node's actual state and the state that the managers want.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Difference {
    pub between: Sources,
    pub what: String,
}

/// The two sources that disagree.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Sources {
    #[serde(rename = "managers and server")]
    ManagersAndNode,
    #[serde(rename = "server and kernel")]
    NodeAndKernel,
    #[serde(rename = "server and containers")]
    NodeAndContainers,
}

impl Sources {
    pub fn as_str(self) -> &'static str {
        match self {
            Self::ManagersAndNode => "managers and node",
            Self::NodeAndKernel => "node and kernel",
            Self::NodeAndContainers => "node and containers",
        }
    }
}

impl Difference {
    pub fn new(between: Sources, what: impl Into<String>) -> Self {
        Self { between, what: what.into() }
    }
}

/// Facts about a node of the swarm, for people.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeFacts {
    pub hostname: String,
    /// `leader`, `manager` or `worker`.
    pub role: String,
    /// State of the node: `ready`, `down`, …
    pub state: String,
    /// `None` if the leader runs 0.5.
    #[serde(default)]
    pub availability: Option<Availability>,
    /// Version of the Docker Engine; empty while the engine does not answer.
    pub engine: String,
    /// Version of swarmnet.
    pub swarmnet: String,
    /// Running containers of services.
    pub running: usize,
}

/// Operation that has not finished yet, and has no problem.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct InProgress {
    pub what: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub service: Option<String>,
    /// True for a job whose tasks are running.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_running_job: bool,
}

impl InProgress {
    /// Returns an operation that concerns no single service.
    pub fn new(what: String) -> Self {
        Self { what, service: None, is_running_job: false }
    }
}

/// Health of a swarm.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Health {
    /// Findings, the worst first.
    #[serde(rename = "alerts")]
    pub findings: Vec<Finding>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub acknowledged: Vec<Acknowledged>,
    pub in_progress: Vec<InProgress>,
    /// Services that do not run, but whose findings are acknowledged or found no room in the lists.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub omitted_services: BTreeSet<String>,
    /// Only in the answer about some services.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub failed_updates: Vec<FailedUpdate>,
    /// Only in the answer about some services, on request.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub tasks: Vec<TaskEvidence>,
    /// Number of tasks of these services that have found no room in `tasks`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub further_tasks: Option<usize>,
    /// Servers of the swarm; empty if no manager could be asked.
    #[serde(rename = "servers")]
    pub nodes: Vec<NodeFacts>,
    /// Floating addresses, as the asked node sees them.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub floating: Vec<FloatingAddress>,
}

impl Health {
    /// True if no finding is a fault.
    pub fn is_good(&self) -> bool {
        self.findings.iter().all(|finding| finding.severity != Severity::Fault)
    }

    /// Removes what does not concern these services, and lists the wait for their nodes that are not connected.
    pub fn keep_services(&mut self, services: &BTreeMap<&String, &Service>, tables: &Tables) {
        let is_wanted = |service: &Option<String>| {
            service.as_ref().is_some_and(|name| services.contains_key(name))
        };
        let tasks = services.values().flat_map(|service| tables.tasks.of(&service.id));
        let live_tasks = tasks.filter(|task| task.is_live());
        let nodes: Vec<_> = live_tasks.filter_map(|task| tables.node_of(task)).collect();
        let hosts: BTreeSet<_> = nodes.iter().map(|node| node.hostname()).collect();
        let lost_nodes = nodes.iter().filter(|node| node.status.state == NodeState::Unknown);
        let lost_hosts: BTreeSet<_> = lost_nodes.map(|node| node.hostname()).collect();
        // While an engine does not answer, the state of the tasks on its node is unknown.
        let hides_tasks = |finding: &Finding| {
            finding.code == FindingCode::EngineDown
                && finding.host.split(HOST_SEPARATOR).any(|host| hosts.contains(host))
        };
        // Without a leader, the findings explain why nothing is known about the services.
        if !self.nodes.is_empty() {
            self.findings.retain(|finding| is_wanted(&finding.service) || hides_tasks(finding));
        }
        self.acknowledged.retain(|finding| is_wanted(&finding.service));
        self.in_progress.retain(|operation| is_wanted(&operation.service));
        // Such a node soon connects again, or is declared down and loses its tasks.
        for host in lost_hosts {
            let what =
                format!("node {host} is not connected, so the state of its tasks is unknown");
            self.in_progress.push(InProgress::new(what));
        }
        self.omitted_services.retain(|name| services.contains_key(name));
    }

    /// True if some services count as running only because of an acknowledgement.
    pub fn has_acknowledged_missing_tasks(&self) -> bool {
        self.acknowledged.iter().any(|finding| finding.code.means_missing_tasks())
    }

    /// Returns the line that counts the acknowledged findings, if there are any.
    pub fn acknowledged_text(&self) -> Option<String> {
        let codes: BTreeSet<_> = self.acknowledged.iter().map(|finding| finding.code).collect();
        let count = self.acknowledged.len();
        (count > 0).then(|| format!("acknowledged findings: {count} ({})", short_list(codes)))
    }
}
