//! Inspects and removes images of the Docker Engine, for the cleanup of images.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::Duration;

use bytes::Bytes;
use http_body_util::BodyExt;
use nix::sys::statvfs::statvfs;
use serde_json::Value;
use swarmnet_model::Timestamp;
use tokio::time::timeout;

use super::pull::escaped;
use super::response::refusal;
use super::{EngineError, raw};

/// Deadline of a call: removing an image waits for the disk.
const DEADLINE: Duration = Duration::from_secs(60);
/// Folder in which engines with containerd's image store keep images, whatever their own folder is.
pub(crate) const CONTAINERD_FOLDER: &str = "/var/lib/containerd";
/// Most bytes of an event, which has the labels of its image.
const EVENT_BYTES_MAX: usize = 4 << 20;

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

    /// Returns the use of the disk with the images in percent, as `df` counts.
    pub(crate) async fn disk_use(&self) -> Result<u64, EngineError> {
        let info = call(raw::read(&self.socket, "/info")).await?;
        let in_containerd = info["DriverStatus"].to_string().contains("io.containerd.snapshotter");
        let folders = in_containerd
            .then_some(CONTAINERD_FOLDER)
            .into_iter()
            .chain(info["DockerRootDir"].as_str());
        let percents = folders.filter_map(|folder| {
            let disk = statvfs(folder).ok()?;
            let used = disk.blocks().saturating_sub(disk.blocks_free());
            used.saturating_mul(100).checked_div(used.saturating_add(disk.blocks_available()))
        });
        Ok(percents.max().unwrap_or_default())
    }

    /// Calls `pulled` with reference and time of each pull, beginning with the pulls that the engine
    /// remembers, until the engine stops.
    pub(crate) async fn pulls<F: Future<Output = Result<(), EngineError>>>(
        &self,
        pulled: impl Fn(String, Timestamp) -> F,
    ) -> Result<(), EngineError> {
        let filters = escaped(r#"{"type":["image"],"event":["pull"]}"#);
        let request = raw::get_request(&format!("/events?since=1&filters={filters}"));
        raw::exchange(&self.socket, async move |mut sender| {
            let mut body = sender.send_request(request).await.map_err(raw::away)?.into_body();
            let mut unread: Vec<u8> = Vec::new();
            while let Some(frame) = body.frame().await {
                unread.extend(frame.map_err(raw::away)?.data_ref().into_iter().flatten());
                while let Some(end) = unread.iter().position(|byte| *byte == b'\n') {
                    let event: Value =
                        serde_json::from_slice(unread.drain(..=end).as_slice()).unwrap_or_default();
                    if let Some((image, at)) =
                        text(&event["Actor"]["ID"]).zip(event["timeNano"].as_i64())
                    {
                        pulled(image, Timestamp(at)).await?;
                    }
                }
                unread.truncate(EVENT_BYTES_MAX);
            }
            Ok(())
        })
        .await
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
