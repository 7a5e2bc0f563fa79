//! Routes for tasks.

use std::collections::BTreeSet;
use std::sync::Arc;

use serde_json::Value;
use swarmnet_model::reference::find_node;
use swarmnet_model::reference::{Named, resolve, same_only};
use swarmnet_model::rules::up_to_date;
use swarmnet_model::{
    AttachedContainer, CallError, DesiredState, NodeId, ServiceId, Tables, Task, TaskState,
};

use crate::app::Exchange;
use crate::convert::task as convert;
use crate::docker_routes::service;
use crate::error::ApiError;
use crate::filters::Filters;
use crate::query::Query;
use crate::reply::{self, Answer};

const FILTERS: [&str; 8] =
    ["id", "name", "service", "node", "label", "desired-state", "runtime", "_up-to-date"];

pub(crate) async fn list(x: Exchange) -> Answer {
    let filters = filters(&x.query)?;
    reply::ok(&Vec::from_iter(matching(&filters, x.app.tables().await?)?))
}

pub(crate) fn filters(query: &Query) -> Result<Filters, ApiError> {
    let mut filters = Filters::parse(query.get("filters"), &FILTERS)?;
    filters.words("desired-state", &TaskState::ALL.map(TaskState::as_str))?;
    Ok(filters)
}

/// Returns the tasks that pass the filters, each rendered when it is read.
pub(crate) fn matching(
    filters: &Filters,
    tables: Arc<Tables>,
) -> Result<impl Iterator<Item = Value> + use<>, CallError> {
    let wanted = TaskFilter::resolve(filters, &tables)?;
    let fitting = wanted.candidates(&tables).into_iter().filter(|task| wanted.fits(task, &tables));
    let tasks = Vec::from_iter(fitting.filter_map(|task| tables.tasks.get(&task.id).cloned()));
    let attached = tables.attached.values().filter(|container| wanted.fits_attached(container));
    let attached =
        Vec::from_iter(attached.map(|container| convert::standalone_container(container, &tables)));
    Ok(tasks.into_iter().map(move |task| convert::task(&task, &tables)).chain(attached))
}

pub(crate) async fn inspect(x: Exchange, id: &str) -> Answer {
    let tables = x.app.tables().await?;
    match find(&tables, id) {
        Ok(task) => reply::ok(&convert::task(task, &tables)),
        Err(error) => {
            let container = find_attached(&tables, id).ok_or(error)?;
            reply::ok(&convert::standalone_container(container, &tables))
        }
    }
}

/// Returns the task that a reference means.
pub(crate) fn find<'a>(tables: &'a Tables, reference: &str) -> Result<&'a Task, CallError> {
    let names: Vec<(String, &Task)> =
        tables.tasks.values().map(|task| (task.container_name(), &**task)).collect();
    let named = names
        .iter()
        .map(|(name, task)| Named { id: task.id.as_str(), name, object: *task })
        .collect();
    resolve("task", reference, named, same_only)
}

/// Returns a standalone container on swarm networks, which Docker's users see as a task.
fn find_attached<'a>(tables: &'a Tables, reference: &str) -> Option<&'a AttachedContainer> {
    let all = tables.attached.values();
    let named = all.map(|of| Named { id: of.id.as_str(), name: "", object: &**of }).collect();
    resolve("task", reference, named, same_only).ok()
}

/// Task filters with resolved references.
struct TaskFilter<'a> {
    filters: &'a Filters,
    services: BTreeSet<ServiceId>,
    nodes: BTreeSet<NodeId>,
}

impl<'a> TaskFilter<'a> {
    fn resolve(filters: &'a Filters, tables: &Tables) -> Result<Self, CallError> {
        let services = filters.values("service").iter();
        let nodes = filters.values("node").iter();
        Ok(Self {
            filters,
            services: services
                .map(|reference| service::find(tables, reference).map(|found| found.id.clone()))
                .collect::<Result<_, _>>()?,
            nodes: nodes
                .map(|reference| find_node(tables, reference).map(|found| found.id.clone()))
                .collect::<Result<_, _>>()?,
        })
    }

    /// Returns the tasks of the named services, or else of the named nodes, or else all; by id.
    fn candidates<'t>(&'t self, tables: &'t Tables) -> Vec<&'t Task> {
        let mut tasks: Vec<_> = match (self.services.len(), self.nodes.len()) {
            (0, 0) => tables.tasks.values().map(AsRef::as_ref).collect(),
            (0, _) => self.nodes.iter().flat_map(|id| tables.tasks.on(id)).collect(),
            _ => self.services.iter().flat_map(|id| tables.tasks.of(id)).collect(),
        };
        tasks.sort_by_key(|task| &task.id);
        tasks
    }

    fn fits(&self, task: &Task, tables: &Tables) -> bool {
        let filters = self.filters;
        (!filters.has("node")
            || task.node_id.as_ref().is_some_and(|node| self.nodes.contains(node)))
            && filters.prefix("id", task.id.as_str())
            && filters.prefix("name", &task.name())
            && filters.labels("label", &task.service_labels)
            && filters.any("desired-state", |wanted| wanted == task.desired_state.as_str())
            && filters.any("runtime", |wanted| wanted == "container")
            && (!filters.has("_up-to-date") || is_up_to_date(task, tables))
    }

    /// True if a standalone container passes the filters; a list has standalone containers only on request.
    fn fits_attached(&self, container: &AttachedContainer) -> bool {
        let filters = self.filters;
        let of_services = ["service", "label", "_up-to-date"];
        filters.values("runtime").iter().any(|wanted| wanted == "attachment")
            && !of_services.iter().any(|key| filters.has(key))
            && (!filters.has("node") || self.nodes.contains(&container.node_id))
            && filters.prefix("id", container.id.as_str())
            && filters.prefix("name", &container.name)
            && filters.any("desired-state", |wanted| wanted == DesiredState::Running.as_str())
    }
}

fn is_up_to_date(task: &Task, tables: &Tables) -> bool {
    let service = tables.services.get(&task.service_id);
    service.is_some_and(|service| up_to_date::is_up_to_date(task, service, tables))
}
