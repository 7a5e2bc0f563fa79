//! Pure: the time between the withdrawal of a task and its stop signal, for callers that keep its address.

use std::time::Duration;

use crate::cluster::tables::Tables;
use crate::labels::traefik;
use crate::task::Task;
use crate::task::state::TaskState;

/// Traefik lists the tasks that run and are desired to run every 15 seconds, and may apply a change two seconds later.
const TRAEFIK_DELAY: Duration = Duration::from_secs(20);

/// Delay of a stop signal.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct StopDelay {
    pub time: Duration,
    /// True if the delay ends as soon as no other task of the service serves.
    pub needs_sibling: bool,
}

/// Returns the delay of a task that the managers have told to end, and no delay for any other task.
///
/// An unhealthy task gets none: it does not serve, and Traefik lists it until it has ended.
pub fn stop_delay(tables: &Tables, task: &Task) -> StopDelay {
    let serves = task.status.state == TaskState::Running && !task.status.is_unhealthy();
    if !serves || !task.desired_state.is_terminal() {
        return StopDelay::default();
    }
    let labels = tables.service_labels(task);
    // Such a port closes with the withdrawal, and stays closed until the successor runs. Traefik itself often has
    // one, together with a route to its dashboard.
    let has_host_port = task.endpoint_spec.host_ports().next().is_some();
    match labels.options().stop_delay {
        Some(time) => StopDelay { time, needs_sibling: false },
        None if !has_host_port && traefik::calls_tasks(labels) => {
            StopDelay { time: TRAEFIK_DELAY, needs_sibling: true }
        }
        None => StopDelay::default(),
    }
}

/// Returns the longest time from the withdrawal of a stopping task to its end by force.
pub fn stop_time(tables: &Tables, task: &Task) -> Duration {
    stop_delay(tables, task).time.saturating_add(task.grace_period())
}
