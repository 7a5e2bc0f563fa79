//! Pure: selects the engine events that concern containers and named volumes.

use bollard::models::{EventMessage, EventMessageTypeEnum};
use swarmnet_model::TaskId;
use swarmnet_model::rules::local_volumes::is_anonymous;

/// Label with the id of the container's task.
pub const TASK_ID_LABEL: &str = "com.docker.swarm.task.id";
/// Label with the id of the node that the container was created for.
pub const NODE_ID_LABEL: &str = "com.docker.swarm.node.id";

/// Change of a container, without details: the receiver looks at the container itself, so that a
/// lost or repeated event does no harm.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum EngineEvent {
    /// Change of a task's container.
    Task(TaskId),
    /// Change of a standalone container, or of its networks.
    Standalone,
    /// A named volume was created, removed, or unmounted with new files.
    Volume,
}

/// Returns the container concerned, or `None` for an event without effect on tasks and networks.
pub fn engine_event(message: &EventMessage) -> Option<EngineEvent> {
    let action = message.action.as_deref()?;
    if message.typ == Some(EventMessageTypeEnum::NETWORK) {
        return matches!(action, "connect" | "disconnect").then_some(EngineEvent::Standalone);
    }
    if message.typ == Some(EventMessageTypeEnum::VOLUME) {
        let is_named = !is_anonymous(message.actor.as_ref()?.id.as_deref()?);
        return (is_named && matches!(action, "create" | "destroy" | "prune" | "unmount"))
            .then_some(EngineEvent::Volume);
    }
    let attributes = message.actor.as_ref()?.attributes.as_ref()?;
    let task_id = attributes.get(TASK_ID_LABEL);
    // After a pause, the status is `unhealthy` already, so failing checks cause no `health_status` event.
    let may_be_failed_check =
        action == "exec_die" && attributes.get("exitCode").is_some_and(|code| code != "0");
    let concerns =
        matches!(action, "create" | "start" | "die" | "destroy" | "oom" | "stop" | "rename")
            || action.starts_with("health_status")
            || may_be_failed_check && task_id.is_some();
    concerns.then(|| {
        task_id.map_or(EngineEvent::Standalone, |id| EngineEvent::Task(TaskId::from_text(id)))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn message(action: &str, label: &str) -> EventMessage {
        serde_json::from_value(serde_json::json!({
            "Type": "container", "Action": action,
            "Actor": {"ID": "c1", "Attributes": {label: "t1", "name": "web.1.t1"}},
            "scope": "local", "time": 1, "timeNano": 1
        }))
        .unwrap()
    }

    #[test]
    fn changes_of_containers_wake_whom_they_concern() {
        let event = EngineEvent::Task(TaskId::from_text("t1"));
        for action in ["die", "start", "health_status: unhealthy", "destroy"] {
            assert_eq!(
                engine_event(&message(action, TASK_ID_LABEL)),
                Some(event.clone()),
                "{action}"
            );
        }
        assert_eq!(engine_event(&message("exec_start: sh", TASK_ID_LABEL)), None);
        assert_eq!(engine_event(&message("die", "other")), Some(EngineEvent::Standalone));
        let mut left = message("disconnect", "container");
        assert_eq!(engine_event(&left), None);
        left.typ = Some(EventMessageTypeEnum::NETWORK);
        assert_eq!(engine_event(&left), Some(EngineEvent::Standalone));
    }
}
