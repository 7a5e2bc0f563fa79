//! The tasks of some services, with what their nodes observe, for `swarmnet status SERVICE` and the web UI.

use std::collections::BTreeMap;

use swarmnet_model::diagnostics::applications::RECENT;
use swarmnet_model::diagnostics::flows::{Flow, Verdict};
use swarmnet_model::diagnostics::query::Question;
use swarmnet_model::diagnostics::task_evidence::{
    Counted, Observations, TASKS_MAX, TaskEvidence, without_escapes,
};
use swarmnet_model::{DesiredState, Service, Tables, Task};

use super::policy;
use crate::app::App;
use crate::ask::ask_about_tasks;

/// Returns the tasks that are shown, and the number of further ones.
pub(super) async fn collect(
    app: &App,
    tables: &Tables,
    services: &[&Service],
) -> (Vec<TaskEvidence>, usize) {
    let mut tasks = Vec::new();
    let mut further = 0;
    for service in services {
        let mut own = relevant_tasks(tables, service);
        further += own.len().saturating_sub(TASKS_MAX);
        own.truncate(TASKS_MAX);
        tasks.extend(own);
    }
    let (mut answers, mut flows) = tokio::join!(
        ask_about_tasks::<Observations>(app, tables, &tasks, Question::Observations),
        policy::collect(app, tables)
    );
    flows.keep_recent(RECENT.as_secs());
    flows.flows.retain(|flow| flow.refused > 0 || flow.id.verdict == Verdict::Denied);
    let mut all = Vec::new();
    for task in tasks {
        let (mut observations, unknown) = match answers.remove(&task.id).unwrap_or(Ok(None)) {
            Ok(observations) => (observations.unwrap_or_default(), None),
            Err(reason) => (Observations::default(), Some(reason)),
        };
        if task.is_live() {
            let calls =
                flows.flows.iter().filter_map(|flow| refused_call(flow, &task.service_name));
            observations.refused_connections.extend(calls);
        }
        // The answers come from other nodes.
        observations.limit();
        all.push(TaskEvidence {
            id: task.id.clone(),
            name: task.name(),
            service: task.service_name.clone(),
            node: tables.node_of(task).map(|node| node.hostname().to_owned()),
            state: task.status.state.as_str().to_owned(),
            error: task.status.err.as_deref().map(without_escapes),
            unknown,
            observations,
        });
    }
    (all, further)
}

/// Describes a flow from or to a service. The nodes do not count it by task, and record no time for its refusals.
/// What a task itself has refused is in the figures of its ports.
fn refused_call(flow: &Flow, service: &str) -> Option<Counted> {
    let port = flow.id.port_text();
    let call = if flow.id.caller == service {
        format!("to {}, port {port}", flow.id.destination())
    } else if flow.id.callee == service && flow.id.verdict == Verdict::Denied {
        format!("from {}, to port {port}", flow.id.caller)
    } else {
        return None;
    };
    Some(if flow.id.verdict == Verdict::Denied {
        Counted { text: format!("{call}, by a network policy"), count: flow.connections }
    } else {
        Counted {
            text: format!("{call}, of {} calls so far", flow.connections),
            count: flow.refused,
        }
    })
}

/// Returns the live tasks of each slot, and its last ended task if that explains the present state. Slots with a
/// problem come first.
fn relevant_tasks<'t>(tables: &'t Tables, service: &Service) -> Vec<&'t Task> {
    let mut slots: BTreeMap<_, Vec<&Task>> = BTreeMap::new();
    for task in tables.tasks.of(&service.id) {
        if task.desired_state != DesiredState::Remove {
            slots.entry(service.slot_of(task)).or_default().push(task);
        }
    }
    let mut shown = Vec::new();
    for tasks in slots.into_values() {
        let (mut live, ended): (Vec<&Task>, Vec<&Task>) =
            tasks.into_iter().partition(|task| task.is_live());
        let last_ended = ended.into_iter().max_by_key(|task| task.order());
        let explains_state = |task: &&Task| live.is_empty() || task.status.ended_by_itself();
        let last_ended = last_ended.filter(explains_state);
        live.extend(last_ended);
        shown.push(live);
    }
    shown.sort_by_key(|tasks| tasks.iter().all(|task| task.is_running()));
    shown.concat()
}
