//! Containers of tasks by the names that users see (`web.1`), on any node.
//!
//! The engine's own names come first. A manager passes a request for a container of another node on
//! to the API of that node. The id of an `exec` on another node begins with the id of that node, so
//! that later requests reach the same node.

use std::sync::Arc;

use http::{Method, StatusCode};
use serde_json::{Value, json};
use swarmnet_model::id::ID_LENGTH;
use swarmnet_model::name::short_list;
use swarmnet_model::view::tasks;
use swarmnet_model::{NodeId, RelayShare, Tables, Task, TaskState};

use crate::app::{App, Exchange};
use crate::body::collect;
use crate::engine::exchange;
use crate::error::ApiError;
use crate::passthrough::{forward_by, relay_bytes};
use crate::path::{Path, encode};
use crate::remote_access::RemoteAccess;
use crate::reply::Answer;
use crate::version::ANNOUNCED_MIN;

/// Bytes of the answer to the creation of an `exec`, which holds a single id.
const EXEC_ANSWER_BYTES_MAX: usize = 4 << 10;

/// Node that has to answer a request.
pub(crate) enum AnsweringNode {
    /// This node; the path may now have the id of the engine's container.
    This(Exchange),
    /// Another node, by the API of that node.
    Other { exchange: Exchange, node: NodeId },
}

/// Finds the node of the container that a request names.
///
/// # Errors
/// A manager cannot read the tasks; 409 for an id that several tasks claim.
pub(crate) async fn answering_node(mut x: Exchange) -> Result<AnsweringNode, ApiError> {
    let path = x.path.clone();
    Ok(match path.segments().as_slice() {
        ["exec", id, ..] => {
            let Some((node, id)) = split_exec_id(id) else { return Ok(AnsweringNode::This(x)) };
            x.path = renamed(&path, id);
            AnsweringNode::Other { exchange: x, node }
        }
        ["containers", name, ..] if is_task_name(name) => {
            if is_local(&x.app, name).await {
                return Ok(AnsweringNode::This(x));
            }
            let Some((node, container)) = find(&x, name).await? else {
                return Ok(AnsweringNode::This(x));
            };
            x.path = renamed(&path, &container);
            match node {
                Some(node) => AnsweringNode::Other { exchange: x, node },
                None => AnsweringNode::This(x),
            }
        }
        // After an inspection, commands name the container by id.
        ["containers", id, ..] if is_container_id(id) => {
            let tables = x.app.control.known_tables().unwrap_or_default();
            let nodes = claiming_nodes(&tables, id);
            let own = x.app.control.local_node().node_id;
            let other = nodes.iter().find(|node| Some(*node) != own.as_ref()).cloned();
            match other {
                None => AnsweringNode::This(x),
                Some(_) if is_local(&x.app, id).await => AnsweringNode::This(x),
                Some(node) if nodes.len() == 1 => AnsweringNode::Other { exchange: x, node },
                Some(_) => return Err(ambiguous(id, &nodes)),
            }
        }
        _ => AnsweringNode::This(x),
    })
}

pub(super) async fn is_local(app: &App, container: &str) -> bool {
    app.engine.get_json(&format!("/containers/{}/json", encode(container))).await.is_ok()
}

/// Returns the node of each task that reports this container. A node can report any id.
fn claiming_nodes(tables: &Tables, id: &str) -> Vec<NodeId> {
    let claims = |task: &&Arc<Task>| {
        task.status.container.as_ref().is_some_and(|container| container.container_id == id)
    };
    tables.tasks.values().filter(claims).filter_map(|task| task.node_id.clone()).collect()
}

fn ambiguous(id: &str, nodes: &[NodeId]) -> ApiError {
    let nodes = short_list(nodes.iter().map(NodeId::to_string));
    let message = format!(
        "several tasks claim container {id}, on the nodes {nodes}: one of these reports a false id"
    );
    ApiError::new(StatusCode::CONFLICT, message)
}

fn is_container_id(name: &str) -> bool {
    name.len() == 64 && name.bytes().all(|byte| byte.is_ascii_hexdigit())
}

/// Returns the container of a task by name, and the node if the container is on another node.
async fn find(x: &Exchange, name: &str) -> Result<Option<(Option<NodeId>, String)>, ApiError> {
    let own = x.app.control.local_networks().view;
    let here = newest(tasks(&own).map(|assigned| &*assigned.task), name);
    let has_predecessor = |task: &Task| {
        let tables = x.app.control.known_tables();
        tables.is_some_and(|tables| {
            named_task(&tables, name).is_some_and(|named| named.id != task.id)
        })
    };
    if let Some(task) =
        here.filter(|task| task.is_running() || task.is_live() && !has_predecessor(task))
    {
        return Ok(Some((None, container(task))));
    }
    // A worker knows only the tasks of that worker.
    if !x.app.control.local_node().is_manager {
        return Ok(None);
    }
    let tables = x.app.tables().await?;
    let Some(task) = named_task(&tables, name) else {
        return Ok(None);
    };
    let node = task
        .node_id
        .clone()
        .filter(|node| Some(node) != x.app.control.local_node().node_id.as_ref());
    Ok(Some((node, container(task))))
}

/// Returns the engine's reference for the container of a task: the id, which stays valid after a
/// rename.
pub(super) fn container(task: &Task) -> String {
    let known = task.status.container.as_ref().map(|container| container.container_id.clone());
    known.filter(|id| !id.is_empty()).unwrap_or_else(|| task.container_name())
}

/// Returns the task of that name. One that is still stopping comes before its prepared successor.
pub(super) fn named_task<'a>(tables: &'a Tables, name: &str) -> Option<&'a Task> {
    let all = || tables.tasks.values().map(|task| &**task);
    let runs = |task: &&Task| task.status.state == TaskState::Running && !tables.is_lost(task);
    newest(all().filter(runs), name).or_else(|| newest(all(), name))
}

/// Returns the newest task of that name with a container; a running task comes first.
fn newest<'a>(tasks: impl Iterator<Item = &'a Task>, name: &str) -> Option<&'a Task> {
    let named = tasks.filter(|task| task.name() == name || task.container_name() == name);
    let placed =
        named.filter(|task| task.node_id.is_some() && task.status.state > TaskState::Assigned);
    let runs = |task: &Task| task.is_running();
    placed.max_by_key(|task| (runs(task), task.is_live(), task.logical_time()))
}

/// True for `web.1`, `web.1.<task id>` and names in global services, with a node id in place of the
/// number. False for a task id alone, by which `docker inspect` means the task.
pub(super) fn is_task_name(name: &str) -> bool {
    let is_id = |part: &str| {
        part.len() == ID_LENGTH
            && part.bytes().all(|b| b.is_ascii_digit() || b.is_ascii_lowercase())
    };
    let is_slot = |part: &str| !part.is_empty() && part.bytes().all(|b| b.is_ascii_digit());
    match name.split('.').collect::<Vec<_>>().as_slice() {
        [_, place] => is_slot(place) || is_id(place),
        [_, place, task] => (is_slot(place) || is_id(place)) && is_id(task),
        _ => false,
    }
}

/// Splits `<node id>-<the engine's id>`.
fn split_exec_id(id: &str) -> Option<(NodeId, &str)> {
    let (node, id) = id.split_once('-')?;
    (node.len() == ID_LENGTH).then(|| (NodeId::from_text(node), id))
}

/// Returns the path with another name as second segment.
fn renamed(path: &Path, name: &str) -> Path {
    let after = path.rest.trim_start_matches('/').splitn(3, '/').nth(2);
    let first = path.segments().first().copied().unwrap_or_default().to_owned();
    let rest = match after {
        Some(after) => format!("/{first}/{}/{after}", encode(name)),
        None => format!("/{first}/{}", encode(name)),
    };
    Path { version: path.version, ..Path::parse(&rest) }
}

/// Returns 404, as in Docker, if the caller may not reach other nodes.
pub(super) fn check_access(x: &Exchange) -> Result<(), ApiError> {
    RemoteAccess::of_request(x)
        .check("No such container on this node")
        .map_err(|refusal| ApiError::not_found(refusal.message()))
}

/// Passes a request on to another node.
///
/// # Errors
/// 404, as in Docker, if the caller may not reach other nodes; 503 if the node cannot be reached.
pub(crate) async fn answer(x: Exchange, node: NodeId) -> Answer {
    check_access(&x)?;
    let (control, tracker) = (x.app.control.clone(), x.app.tracker.clone());
    let hostname = x
        .app
        .tables()
        .await
        .ok()
        .and_then(|tables| tables.nodes.get(&node).map(|node| node.hostname().to_owned()));
    let hostname = hostname.unwrap_or_else(|| node.to_string());
    let away = |reason: &str| {
        ApiError::unavailable(format!(
            "the container is on node {hostname}, which does not respond: {reason}"
        ))
    };
    // Every node understands this version, also with an older engine.
    let version = x.version.min(ANNOUNCED_MIN);
    let path = match x.request.uri().query() {
        Some(query) => format!("/v{version}{}?{query}", x.path.rest),
        None => format!("/v{version}{}", x.path.rest),
    };
    let makes_exec = x.request.method() == Method::POST
        && matches!(x.path.segments().as_slice(), ["containers", _, "exec"]);
    let there = node.clone();
    let answer = forward_by(x, &path, |mut request| async move {
        let host = http::HeaderValue::from_static("docker");
        request.headers_mut().entry(http::header::HOST).or_insert(host);
        let stream = control
            .connect_to(&there, RelayShare::Commands)
            .await
            .map_err(|error| away(&error.message))?;
        exchange(stream, request, &tracker).await.map_err(|error| away(&error.to_string()))
    });
    let response = answer.await?;
    if !makes_exec || response.status() != StatusCode::CREATED {
        return Ok(response);
    }
    let (head, body) = response.into_parts();
    let made =
        collect(body, EXEC_ANSWER_BYTES_MAX).await.map_err(|error| away(&error.to_string()))?;
    let made: Value = serde_json::from_slice(&made).unwrap_or_default();
    let id = made["Id"].as_str().unwrap_or_default();
    Ok(relay_bytes(head, json!({"Id": format!("{node}-{id}")}).to_string().into()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_of_tasks_are_recognized() {
        let id = "0".repeat(ID_LENGTH);
        for name in [
            "web.1".to_owned(),
            format!("web.1.{id}"),
            format!("web.{id}"),
            format!("shop_web.{id}.{id}"),
        ] {
            assert!(is_task_name(&name), "{name}");
        }
        for name in ["web", "web.", "1a2b3c", "web.one", "web.1.2", "registry.example.com"] {
            assert!(!is_task_name(name), "{name}");
        }
    }

    #[test]
    fn a_path_keeps_all_but_the_name() {
        let renamed = |text: &str| renamed(&Path::parse(text), "web.1.t1");
        assert_eq!(renamed("/v1.41/containers/web.1/json").rest, "/containers/web.1.t1/json");
        assert_eq!(renamed("/containers/web.1").rest, "/containers/web.1.t1");
        assert_eq!(
            renamed("/containers/web.1/archive").segments(),
            ["containers", "web.1.t1", "archive"]
        );
    }

    #[test]
    fn the_id_of_an_exec_says_on_which_node_it_is() {
        let node = "n".repeat(ID_LENGTH);
        let id = format!("{node}-abc");
        assert_eq!(split_exec_id(&id), Some((NodeId::from_text(node), "abc")));
        assert_eq!(split_exec_id(&"a".repeat(64)), None);
    }
}
