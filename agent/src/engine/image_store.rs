//! Inspects and removes images of the Docker Engine, for the cleanup of images.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::Duration;

use futures::TryStreamExt as _;
use nix::sys::statvfs::statvfs;
use serde_json::Value;
use swarmnet_model::Timestamp;

use super::pull::escaped;
use super::{EngineError, raw};

/// Deadline of a call: removing an image waits for the disk.
const DEADLINE: Duration = Duration::from_secs(60);
/// Folder in which engines with containerd's image store keep images, whatever their own folder is.
pub(crate) const CONTAINERD_FOLDER: &str = "/var/lib/containerd";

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
        let found = match self.call(&format!("GET {path}")).await {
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
        let containers = self.call("GET /containers/json?all=1").await?;
        Ok(elements(&containers).filter_map(|container| text(&container["ImageID"])).collect())
    }

    /// Returns the use of the disk with the images in percent, as `df` counts.
    pub(crate) async fn disk_use(&self) -> Result<u64, EngineError> {
        let info = self.call("GET /info").await?;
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
        let request = raw::request(&format!("GET /events?since=1&filters={filters}"), None)?;
        let mut events = raw::open(&self.socket, request).await?.json_lines();
        while let Some(event) = events.try_next().await.map_err(raw::away)? {
            if let Some((image, at)) = text(&event["Actor"]["ID"]).zip(event["timeNano"].as_i64()) {
                pulled(image, Timestamp(at)).await?;
            }
        }
        Ok(())
    }

    /// Removes a reference, and the image with its last reference. Never by force.
    pub(crate) async fn remove(&self, image: &str) -> Result<(), EngineError> {
        self.call(&format!("DELETE /images/{}", escaped(image))).await.map(drop)
    }

    async fn call(&self, line: &str) -> Result<Value, EngineError> {
        raw::call(&self.socket, line, None, DEADLINE).await
    }
}

fn elements(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

fn text(value: &Value) -> Option<String> {
    value.as_str().map(str::to_owned)
}
