//! `docker stop` and `docker restart` of a task by its name, on a manager.
//!
//! The managers end the task as in an update, so that all nodes withdraw it before its stop signal. A restart also
//! waits for the task that takes its place.

use std::time::Duration;

use http::{Method, Request, Response, StatusCode};
use swarmnet_model::defaults::OLD_TASK_STOP_MARGIN;
use swarmnet_model::limits::WITHDRAW_BOUND;
use swarmnet_model::rules::stop_delay::{stop_delay, stop_time};
use swarmnet_model::task::restart::RestartCondition;
use swarmnet_model::{
    Availability, Call, DesiredState, Feature, Node, NodeId, Tables, Task, TaskState,
};
use tokio::time::{sleep, timeout};

use super::remote_container::{check_access, container, is_local, is_task_name, named_task};
use crate::app::{App, Exchange};
use crate::body::{self, Body};
use crate::error::ApiError;
use crate::path::encode;
use crate::{other_node, reply};

const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// Longest wait of a restart for the next task to run.
const START_TIMEOUT: Duration = Duration::from_secs(120);

/// Answers a request to stop or restart a task; `None` leaves the request to the other routes.
///
/// # Errors
/// The caller may not reach the task's node; the request cannot be met; the task does not end, or no other starts.
pub(crate) async fn answer(x: &Exchange) -> Result<Option<Response<Body>>, ApiError> {
    let segments = x.path.segments();
    let &["containers", name, verb @ ("stop" | "restart")] = segments.as_slice() else {
        return Ok(None);
    };
    let app = &*x.app;
    if x.request.method() != Method::POST || !is_task_name(name) {
        return Ok(None);
    }
    let Some(tables) = app.control.known_tables() else { return Ok(None) };
    let Some(task) = named_task(&tables, name) else { return Ok(None) };
    let Some(node) = &task.node_id else { return Ok(None) };
    // A standalone container may be called `web.1`, too.
    if name != task.container_name() && is_local(app, name).await {
        return Ok(None);
    }
    let is_remote = other_node::is_other(app, node);
    if is_remote {
        check_access(x)?;
    }
    if verb == "restart" {
        check_restart(&tables, task)?;
    } else if task.status.state.is_terminal() {
        return reply::empty(StatusCode::NOT_MODIFIED).map(Some);
    }
    let grace = shorter_grace(task, x.query.get("t"), x.query.get("signal"))?;
    match order_stop(app, &tables, task).await {
        Ok(()) => {}
        Err(error) if is_remote => return Err(error),
        // The containers of this node can be stopped without a leader.
        Err(_) => return Ok(None),
    }
    let stopping = Task { desired_state: DesiredState::Shutdown, ..task.clone() };
    await_end(app, &tables, &stopping, node, grace).await?;
    if verb == "restart" {
        await_successor(app, task).await?;
    }
    reply::empty(StatusCode::NO_CONTENT).map(Some)
}

/// Refuses the restart of a task that would get no successor.
fn check_restart(tables: &Tables, task: &Task) -> Result<(), ApiError> {
    let condition = task.spec.restart.clone().unwrap_or_default().condition;
    let is_paused = |node: &Node| node.spec.availability != Availability::Active;
    let cause = if task.status.state.is_terminal() {
        "it has ended"
    } else if condition == RestartCondition::None {
        "its restart condition is none"
    } else if task.slot == 0 && tables.node_of(task).is_some_and(is_paused) {
        "its node takes no new tasks"
    } else {
        return Ok(());
    };
    let message = format!(
        "task {} cannot be restarted, because {cause}: run `docker service update --force {}`",
        task.name(),
        task.service_name
    );
    Err(ApiError::new(StatusCode::CONFLICT, message))
}

/// Returns the timeout of the request, if it has one. The node stops the task as its spec says, so a request can
/// only shorten the grace period.
fn shorter_grace(task: &Task, seconds: &str, signal: &str) -> Result<Option<Duration>, ApiError> {
    let grace = task.grace_period();
    let asked = seconds.parse().ok().map(Duration::from_secs).filter(|asked| *asked <= grace);
    if signal.is_empty() && (seconds.is_empty() || asked.is_some()) {
        return Ok(asked);
    }
    Err(ApiError::bad_request(format!(
        "task {} stops with the signal of its service, and within {grace:?}: omit --signal and \
         --timeout, or change --stop-signal and --stop-grace-period of service {}",
        task.name(),
        task.service_name
    )))
}

async fn order_stop(app: &App, tables: &Tables, task: &Task) -> Result<(), ApiError> {
    tables.require(Feature::TaskStops)?;
    app.ask(Call::StopTask { id: task.id.clone() }).await.map(drop)
}

/// Waits until the task has ended, and kills it after the grace period of the request.
async fn await_end(
    app: &App,
    tables: &Tables,
    task: &Task,
    node: &NodeId,
    grace: Option<Duration>,
) -> Result<(), ApiError> {
    let has_ended = |tables: &Tables| match tables.tasks.get(&task.id) {
        Some(present) if tables.is_lost(present) => Some(false),
        Some(present) if !present.status.state.is_terminal() => None,
        Some(_) | None => Some(true),
    };
    if let Some(grace) = grace {
        let delay = stop_delay(tables, task);
        let mut siblings = tables.tasks.of(&task.service_id).filter(|other| other.id != task.id);
        let is_delayed = !delay.needs_sibling || siblings.any(|other| tables.serves(other));
        let signalled = if is_delayed { WITHDRAW_BOUND + delay.time } else { WITHDRAW_BOUND };
        let limit = signalled.saturating_add(grace);
        if wait(app, limit, has_ended).await.is_none() {
            kill(app, task, node).await?;
        }
    }
    let limit = stop_time(tables, task).saturating_add(OLD_TASK_STOP_MARGIN);
    if wait(app, limit, has_ended).await == Some(true) {
        return Ok(());
    }
    let hostname = tables.nodes.get(node).map_or(node.as_str(), |node| node.hostname());
    Err(ApiError::unavailable(format!(
        "task {} is withdrawn, but node {hostname} has not reported its end: run `swarmnet status`",
        task.name()
    )))
}

/// Ignores a refusal by the engine: the container may have ended meanwhile.
async fn kill(app: &App, task: &Task, node: &NodeId) -> Result<(), ApiError> {
    let request = Request::post(format!("/containers/{}/kill", encode(&container(task))))
        .header(http::header::HOST, "docker")
        .body(body::empty())
        .map_err(|error| ApiError::bad_request(format!("invalid path: {error}")))?;
    other_node::send_to_engine(app, node, request).await.map(drop)
}

async fn await_successor(app: &App, old: &Task) -> Result<(), ApiError> {
    let has_started = |tables: &Tables| {
        let Some(service) = tables.services.get(&old.service_id) else { return Some(false) };
        let mut tasks = tables.tasks.of(&service.id);
        let successor = tasks.find(|task| {
            task.order() > old.order()
                && service.slot_of(task) == service.slot_of(old)
                && task.status.state >= TaskState::Running
        })?;
        Some(matches!(successor.status.state, TaskState::Running | TaskState::Complete))
    };
    if wait(app, START_TIMEOUT, has_started).await == Some(true) {
        return Ok(());
    }
    Err(ApiError::unavailable(format!(
        "task {} has stopped, but no new task runs in its place: run `docker service ps --no-trunc {}`",
        old.name(),
        old.service_name
    )))
}

/// Returns the first result of `outcome`; `None` after the time limit.
async fn wait(
    app: &App,
    limit: Duration,
    outcome: impl Fn(&Tables) -> Option<bool> + Send + Sync,
) -> Option<bool> {
    let poll = async {
        loop {
            if let Some(result) = app.control.known_tables().and_then(|tables| outcome(&tables)) {
                return result;
            }
            sleep(POLL_INTERVAL).await;
        }
    };
    timeout(limit, poll).await.ok()
}

#[cfg(test)]
mod tests {
    use swarmnet_model::task::restart::RestartPolicy;
    use swarmnet_model::testing;

    use super::*;

    #[test]
    fn a_request_can_only_shorten_the_grace_period() {
        let task = testing::task("t1", "web");
        let grace = |seconds, signal| shorter_grace(&task, seconds, signal).ok();
        assert_eq!(grace("", ""), Some(None));
        assert_eq!(grace("2", ""), Some(Some(Duration::from_secs(2))));
        assert_eq!([grace("11", ""), grace("-1", ""), grace("", "INT")], [None; 3]);
    }

    #[test]
    fn a_task_that_would_get_no_successor_is_not_restarted() {
        let tables = Tables::default();
        let mut task = testing::task("t1", "web");
        assert!(check_restart(&tables, &task).is_ok());
        task.spec.restart =
            Some(RestartPolicy { condition: RestartCondition::None, ..RestartPolicy::default() });
        assert!(
            check_restart(&tables, &task).unwrap_err().message().contains("update --force web")
        );
    }
}
