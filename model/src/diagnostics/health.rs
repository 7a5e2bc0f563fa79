//! Pure: the health of a swarm: faults and risks, with effect and remedy.

use serde::{Deserialize, Serialize};

use super::floating::FloatingAddress;

/// Host of an alert about the asked node, if its name is unknown. Programs compare the text.
pub const OWN_HOST: &str = "this server";
/// Beginning of the alert that ends with the output of a hook. Managers know the alert of any version by it.
pub const HOOK_FAILS: &str = "the floating-hook fails for ";

/// Severity of an alert; the worst comes first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Severity {
    /// A function of the swarm is broken.
    Fault,
    /// All functions work, but a further failure may break the swarm.
    Risk,
}

/// Fault or risk in a swarm.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Alert {
    pub severity: Severity,
    /// Host name of the server, or `swarm`.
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

impl Alert {
    /// Returns an alert about a broken function.
    pub fn fault(host: &str, what: impl Into<String>, effect: &str, remedy: &str) -> Self {
        Self {
            severity: Severity::Fault,
            host: host.to_owned(),
            what: what.into(),
            effect: effect.to_owned(),
            remedy: remedy.to_owned(),
            service: None,
            output: None,
            missing_image: None,
        }
    }

    /// Returns the alert as one about this service.
    #[must_use]
    pub fn about(self, service: &str) -> Self {
        Self { service: Some(service.to_owned()), ..self }
    }

    /// Returns the alert for a warning about an object; `title` is like `service web`.
    pub fn warning(title: &str, text: &str) -> Self {
        let effect = "it does not behave as configured";
        let remedy = "fix the definition and redeploy it";
        Self::risk("swarm", format!("{title}: {text}"), effect, remedy)
    }

    /// Removes the output of a hook, which may have a token of the cloud.
    pub fn hide_hook_output(&mut self) {
        if let Some(end) = self.what.find(": ").filter(|_| self.what.starts_with(HOOK_FAILS)) {
            self.what.replace_range(end.., "; `swarmnet status` on a manager shows its output");
        }
    }

    /// Returns an alert about a function that may soon break.
    pub fn risk(host: &str, what: impl Into<String>, effect: &str, remedy: &str) -> Self {
        Self { severity: Severity::Risk, ..Self::fault(host, what, effect, remedy) }
    }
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
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeFacts {
    pub hostname: String,
    /// `leader`, `manager` or `worker`.
    pub role: String,
    /// State of the node: `ready`, `down`, …
    pub state: String,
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
}

/// Health of a swarm.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Health {
    /// Alerts, the worst first.
    pub alerts: Vec<Alert>,
    pub in_progress: Vec<InProgress>,
    /// Servers of the swarm; empty if no manager could be asked.
    #[serde(rename = "servers")]
    pub nodes: Vec<NodeFacts>,
    /// Floating addresses, as the asked node sees them.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub floating: Vec<FloatingAddress>,
}

impl Health {
    /// True if no alert is a fault.
    pub fn is_good(&self) -> bool {
        self.alerts.iter().all(|alert| alert.severity != Severity::Fault)
    }
}
