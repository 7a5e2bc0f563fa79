//! Starts and ends of the fake engine and of its containers, as `engine/contract.rs` requires them.

use swarmnet_model::TaskId;

use super::{FakeContainer, FakeEngine};
use crate::engine::contract::{
    self, EngineUnderTest, Incident, NOT_FOUND, TERMINATED, without_checks,
};
use crate::engine::{ContainerRequest, ContainerState, Engine, EngineError, Health, KILLED};

const FIRST_PID: i64 = 42;

/// Returns the result of a container's health check. Checks other than `true` and `false` never end.
pub(super) fn check_result(request: &ContainerRequest) -> Health {
    let Some(check) = &request.body.healthcheck else { return Health::Unchecked };
    match check.test.iter().flatten().last().map(String::as_str) {
        Some("true") => Health::Healthy,
        Some("false") => Health::Unhealthy,
        Some(_) | None => Health::Starting,
    }
}

impl FakeContainer {
    pub(super) fn start(&mut self) -> Result<(), EngineError> {
        if !self.has_program {
            let message = "no such file or directory".to_owned();
            self.state = ContainerState::Exited {
                code: NOT_FOUND,
                error: message.clone(),
                health: Health::Unchecked,
            };
            return Err(EngineError::Refused { message });
        }
        self.state = ContainerState::Running { pid: FIRST_PID, health: self.health };
        Ok(())
    }

    pub(super) fn exit(&mut self, code: i64) {
        if let ContainerState::Running { health, .. } = self.state {
            self.state = ContainerState::Exited {
                code,
                error: String::new(),
                health: without_checks(health),
            };
        }
    }

    fn undergo(&mut self, incident: Incident) {
        let ContainerState::Running { pid, health } = &mut self.state else { return };
        match incident {
            Incident::Exit(code) => self.exit(code.into()),
            Incident::Kill | Incident::OutOfMemory | Incident::Remove => self.exit(KILLED),
            Incident::Pause => *health = without_checks(*health),
            Incident::Unpause => *health = self.health,
            Incident::Restart => *pid += 1,
        }
    }
}

impl FakeEngine {
    /// Lets something happen to the container of a task.
    pub(crate) fn cause(&self, task: &TaskId, incident: Incident) {
        let mut state = self.state();
        for container in state.containers.values_mut().filter(|container| container.task == *task) {
            container.undergo(incident);
        }
        if incident == Incident::Remove {
            state.containers.retain(|_, container| container.task != *task);
        }
        if !state.is_stalled && incident != Incident::Pause {
            self.tell(task);
        }
    }

    /// A stalled engine answers no request, and keeps its event streams open.
    pub(crate) fn set_stalled(&self, is_stalled: bool) {
        self.state().is_stalled = is_stalled;
    }

    pub(crate) fn stop(&self) {
        self.end_containers_without_live_restore();
        self.set_away(true);
        self.end_events();
    }

    pub(crate) fn start(&self, has_live_restore: bool) {
        self.state().has_live_restore = has_live_restore;
        self.end_containers_without_live_restore();
        self.set_away(false);
    }

    fn end_containers_without_live_restore(&self) {
        let mut state = self.state();
        if !state.has_live_restore {
            state.containers.values_mut().for_each(|container| container.exit(TERMINATED));
        }
    }
}

impl EngineUnderTest for FakeEngine {
    fn engine(&self) -> &dyn Engine {
        self
    }

    fn disturb(&self, task: &TaskId, _pid: i64, incident: Incident) {
        self.cause(task, incident);
    }

    fn stop_engine(&self) {
        self.stop();
    }

    fn start_engine(&self, has_live_restore: bool) {
        self.start(has_live_restore);
    }
}

#[tokio::test(start_paused = true)]
async fn the_fake_engine_keeps_the_contract() {
    contract::check(&FakeEngine::new()).await;
}
