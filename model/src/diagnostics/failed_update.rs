//! Pure: an update that is paused or was rolled back, as the health of some services reports it.

use std::fmt::{self, Display};

use serde::{Deserialize, Serialize};

use super::health::Finding;
use crate::finding_code::FindingCode;
use crate::rules::up_to_date::{has_same_spec, is_up_to_date};
use crate::{Service, Tables, Task, UpdateState};

/// Update that has ended without the version that it should bring.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FailedUpdate {
    pub service: String,
    /// `paused`, `rollback_paused` or `rollback_completed`, as in Docker's API.
    pub state: String,
    pub cause: Option<String>,
}

impl FailedUpdate {
    /// Returns the last update of a service if it is paused or was rolled back.
    pub fn of(service: &Service, tables: &Tables) -> Option<Self> {
        let status = service.update_status.as_ref()?;
        let is_rolled_back = match status.state {
            UpdateState::Paused | UpdateState::RollbackPaused => false,
            UpdateState::RollbackCompleted => true,
            UpdateState::Updating | UpdateState::Completed | UpdateState::RollbackStarted => {
                return None;
            }
        };
        // After a rollback, the failed version is no longer the service's own.
        let is_of_failed_version =
            |task: &&Task| is_up_to_date(task, service, tables) != is_rolled_back;
        let tasks: Vec<_> = tables.tasks.of(&service.id).filter(is_of_failed_version).collect();
        // The history may also have failures of versions before that one.
        let newest = tasks.iter().max_by_key(|task| task.order());
        let failed = tasks
            .iter()
            .filter(|task| task.status.err.is_some() || task.status.ended_by_itself())
            .filter(|task| newest.is_some_and(|newest| is_same_version(newest, task)))
            .max_by_key(|task| task.order());
        let cause = failed.map(|task| {
            let error = task.status.err.as_deref().unwrap_or("its process has exited with 0");
            format!("task {}: {error}", task.name())
        });
        Some(Self {
            service: service.spec.name.clone(),
            state: status.state.as_str().to_owned(),
            cause: cause.or_else(|| (!is_rolled_back).then(|| status.message.clone())),
        })
    }

    pub fn is_rolled_back(&self) -> bool {
        self.state == UpdateState::RollbackCompleted.as_str()
    }

    fn cause_suffix(&self) -> String {
        self.cause.as_ref().map(|cause| format!(": {cause}")).unwrap_or_default()
    }

    /// Returns the warning about a completed rollback.
    pub fn rollback_finding(&self) -> Finding {
        let name = &self.service;
        let what = format!("service {name} was rolled back{}", self.cause_suffix());
        let remedy = format!("docker service ps --no-trunc {name}; docker service logs {name}");
        Finding::warning(
            FindingCode::UpdateRolledBack,
            "swarm",
            what,
            "its previous version is running",
            &remedy,
        )
        .about(name)
    }
}

fn is_same_version(first: &Task, second: &Task) -> bool {
    has_same_spec(first, second)
        && first.slot_facts.images.pushed == second.slot_facts.images.pushed
}

impl Display for FailedUpdate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { service, state, .. } = self;
        write!(f, "the update of service {service} has failed ({state}){}", self.cause_suffix())
    }
}
