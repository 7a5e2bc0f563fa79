//! Inspects and removes images of the Docker Engine, for the cleanup of images.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::Duration;

use bytes::Bytes;
use serde_json::Value;
use tokio::time::timeout;

use super::pull::escaped;
use super::response::refusal;
use super::{EngineError, raw};

/// Deadline of a call: removing an image waits for the disk.
const DEADLINE: Duration = Duration::from_secs(60);

/// Image in the engine.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct EngineImage {
    pub(crate) id: String,
    pub(crate) has_tags: bool,
    /// References of the form `name@digest`.
    pub(crate) digests: Vec<String>,
}

/// Images of the engine at a unix socket.
#[derive(Clone, Debug)]
pub struct ImageStore {
    socket: PathBuf,
}

impl ImageStore {
    pub fn new(socket: PathBuf) -> Self {
        Self { socket }
    }

    /// Returns the image with this reference or id, or `None`.
    pub(crate) async fn inspect(&self, image: &str) -> Result<Option<EngineImage>, EngineError> {
        let path = format!("/images/{}/json", escaped(image));
        let found = match call(raw::read(&self.socket, &path)).await {
            Err(EngineError::Missing { .. }) => return Ok(None),
            answer => answer?,
        };
        Ok(Some(EngineImage {
            id: found["Id"].as_str().unwrap_or_default().to_owned(),
            has_tags: elements(&found["RepoTags"])
                .filter_map(Value::as_str)
                .any(|it| !it.contains('@')),
            digests: elements(&found["RepoDigests"]).filter_map(text).collect(),
        }))
    }

    /// Returns the ids of the images of all containers, including stopped containers.
    pub(crate) async fn used(&self) -> Result<BTreeSet<String>, EngineError> {
        let containers = call(raw::read(&self.socket, "/containers/json?all=1")).await?;
        Ok(elements(&containers).filter_map(|container| text(&container["ImageID"])).collect())
    }

    /// Removes a reference, and the image with its last reference. Never by force.
    pub(crate) async fn remove(&self, image: &str) -> Result<(), EngineError> {
        call(raw::delete(&self.socket, &format!("/images/{}", escaped(image)))).await.map(drop)
    }
}

async fn call(
    request: impl Future<Output = Result<(u16, Bytes), EngineError>>,
) -> Result<Value, EngineError> {
    let late = |_| EngineError::TimedOut { after: DEADLINE };
    let (status, body) = timeout(DEADLINE, request).await.map_err(late)??;
    let answer: Value = serde_json::from_slice(&body).map_err(raw::away)?;
    match status {
        200..300 => Ok(answer),
        _ => Err(refusal(status, answer["message"].as_str().unwrap_or_default())),
    }
}

fn elements(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

fn text(value: &Value) -> Option<String> {
    value.as_str().map(str::to_owned)
}
