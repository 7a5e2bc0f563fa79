//! Pure: the policy by which the present update, or rollback, of a service replaces tasks.

use swarmnet_model::rules::update_rules::{self, StopsFirst};
use swarmnet_model::{Service, Tables, UpdateConfig, UpdateOrder, UpdateState};

/// Update policy of a service. Computed once per pass, because this may require a check of every
/// node.
pub(super) struct UpdatePolicy {
    pub(super) config: UpdateConfig,
    /// Reason why the old task of a slot stops first although the spec asks for start-first.
    pub(super) blocker: Option<StopsFirst>,
}

impl UpdatePolicy {
    pub(super) fn of(service: &Service, tables: &Tables) -> Self {
        let state = service.update_status.as_ref().map(|status| status.state);
        let rolls_back = state == Some(UpdateState::RollbackStarted);
        let spec = &service.spec;
        let config = if rolls_back { &spec.rollback } else { &spec.update };
        let config = config.clone().unwrap_or_default();
        let blocker = update_rules::stops_first(spec, &config, tables);
        Self { config, blocker }
    }

    /// True if new tasks run before old ones stop.
    pub(super) fn starts_first(&self) -> bool {
        self.config.order == UpdateOrder::StartFirst && self.blocker.is_none()
    }
}
