//! Pure: answers of a Docker Swarm manager's API, and their common fields.

use serde::de::DeserializeOwned;
use serde_json::Value;
use swarmnet_docker_client::Document;
use swarmnet_docker_client::objects::{FileObject, Network, Node, Service, Swarm};
use swarmnet_model::migrate::ImportedObject;
use swarmnet_model::{Call, SecretText, Timestamp};

use crate::error::ApiError;
use crate::json::{self, Shape};

/// Objects of a Docker swarm, as the API lists them.
#[derive(Clone, Default)]
pub struct DockerAnswers {
    pub swarm: Swarm,
    /// `None` without autolock.
    pub unlock_key: Option<SecretText>,
    pub nodes: Vec<Node>,
    /// Only networks with the scope `swarm`.
    pub networks: Vec<Document<Network>>,
    pub secrets: Vec<FileObject>,
    pub configs: Vec<FileObject>,
    pub services: Vec<Service>,
}

pub(super) fn time(text: &str) -> Timestamp {
    Timestamp::from_rfc3339(text).unwrap_or(Timestamp::UNSET)
}

pub(super) fn title(kind: &str, name: &str, id: &str) -> String {
    format!("{kind} {}", if name.is_empty() { id } else { name })
}

/// Returns a part of an answer in the form of a request's document: without nulls.
pub(super) fn document<T: Shape>(part: &Value) -> Result<Value, ApiError> {
    Ok(json::read::<T>(part.to_string().as_bytes())?.value)
}

pub(super) fn body<T: Shape + DeserializeOwned>(part: &Value) -> Result<T, ApiError> {
    json::typed(&document::<T>(part)?)
}

pub(super) fn imported(title: &str, id: &str, created_at: &str, call: Call) -> ImportedObject {
    ImportedObject {
        title: title.to_owned(),
        id: id.to_owned(),
        created_at: time(created_at),
        call,
        service: None,
    }
}

/// Returns the error for an object whose newest state is not in the files of this manager.
pub(super) fn not_on_disk() -> ApiError {
    ApiError::unavailable("its last change is not in the Raft log of this manager")
}
