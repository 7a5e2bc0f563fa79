//! Pure: answers of a Docker Swarm manager's API, and their common fields.

use std::collections::BTreeSet;

use serde::de::DeserializeOwned;
use serde_json::Value;
use swarmnet_model::migrate::ImportedObject;
use swarmnet_model::{Call, SecretText, Timestamp};

use crate::error::ApiError;
use crate::json::{self, Shape};

/// Objects of a Docker swarm, as the API lists them.
#[derive(Clone, Default)]
pub struct DockerAnswers {
    pub swarm: Value,
    /// `None` without autolock.
    pub unlock_key: Option<SecretText>,
    pub nodes: Vec<Value>,
    /// Only networks with the scope `swarm`.
    pub networks: Vec<Value>,
    pub secrets: Vec<Value>,
    pub configs: Vec<Value>,
    pub services: Vec<Value>,
}

/// Returns a JSON string; empty for any other value.
pub fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

/// Returns the elements of a JSON array; none for any other value.
pub fn list(value: &Value) -> &[Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}

pub(super) fn time(value: &Value) -> Timestamp {
    Timestamp::from_rfc3339(text(value)).unwrap_or(Timestamp::UNSET)
}

/// Returns an object's id; networks spell the key in their own way.
pub(super) fn id(object: &Value) -> &str {
    text(object.get("ID").unwrap_or(&object["Id"]))
}

pub(super) fn ids(objects: &[Value]) -> BTreeSet<&str> {
    objects.iter().map(id).collect()
}

pub(super) fn title(kind: &str, object: &Value) -> String {
    let name = [&object["Name"], &object["Spec"]["Name"]].into_iter().find_map(Value::as_str);
    format!("{kind} {}", name.unwrap_or(id(object)))
}

/// Returns a part of an answer in the form of a request's document: without nulls.
pub(super) fn document<T: Shape>(part: &Value) -> Result<Value, ApiError> {
    Ok(json::read::<T>(part.to_string().as_bytes())?.value)
}

pub(super) fn body<T: Shape + DeserializeOwned>(part: &Value) -> Result<T, ApiError> {
    json::typed(&document::<T>(part)?)
}

pub(super) fn imported(kind: &str, object: &Value, call: Call) -> ImportedObject {
    let created_at = time(object.get("CreatedAt").unwrap_or(&object["Created"]));
    let (title, id) = (title(kind, object), id(object).to_owned());
    ImportedObject { title, id, created_at, call, service: None }
}

/// Returns the error for an object whose newest state is not in the files of this manager.
pub(super) fn not_on_disk() -> ApiError {
    ApiError::unavailable("its last change is not in the Raft log of this manager")
}
