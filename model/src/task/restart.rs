//! Pure: the restart policy of a service, which `manager::orchestrator::restart` applies.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::defaults::RESTART_DELAY;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum RestartCondition {
    None,
    OnFailure,
    #[default]
    Any,
}

/// Restart policy; absent fields take Docker's defaults.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct RestartPolicy {
    pub condition: RestartCondition,
    pub delay: Option<Duration>,
    /// Restarts in the window; 0: no limit.
    pub max_attempts: u64,
    /// Window in which restarts count; zero: the whole life of the spec.
    pub window: Duration,
}

impl RestartPolicy {
    /// Returns the wait before the replacement of an ended task starts.
    pub fn delay(&self) -> Duration {
        self.delay.unwrap_or(RESTART_DELAY)
    }
}
