//! Inspects and removes images of the Docker Engine, for the cleanup of images.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::time::Duration;

use bollard::models::EventMessage;
use futures::TryStreamExt as _;
use nix::sys::statvfs::statvfs;
use serde::de::IgnoredAny;
use swarmnet_docker_client::Api;
use swarmnet_docker_client::objects::Image;
use swarmnet_docker_client::transport::{escaped, request, tag_path};
use swarmnet_model::Timestamp;
use swarmnet_model::service::image_name::{HELD_PREFIX, SORTS_FIRST, is_held};

use super::EngineError;
use super::image::is_in_containerd;
use super::response::away;

/// Deadline of a call: removing an image waits for the disk.
const DEADLINE: Duration = Duration::from_secs(60);
/// Folder in which engines with containerd's image store keep images, whatever their own folder is.
pub(crate) const CONTAINERD_FOLDER: &str = "/var/lib/containerd";

/// Image in the engine.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct EngineImage {
    pub(crate) id: String,
    /// A name under which the agent holds the image does not count.
    pub(crate) has_tags: bool,
    /// References of the form `name@digest`.
    pub(crate) digests: Vec<String>,
}

/// Event of the engine about an image.
pub(crate) struct ImageEvent {
    /// Reference for a pull, and otherwise the id.
    pub(crate) image: String,
    /// For `untag`, the removed name in containerd's store, and the id in the classic store.
    pub(crate) name: String,
    pub(crate) at: Timestamp,
}

/// Images of the engine at a unix socket.
#[derive(Clone, Debug)]
pub struct ImageStore {
    api: Api,
}

impl ImageStore {
    pub fn new(socket: &Path) -> Self {
        Self { api: Api::new(socket).within(DEADLINE) }
    }

    /// Returns the image with this reference or id, or `None`.
    pub(crate) async fn inspect(&self, image: &str) -> Result<Option<EngineImage>, EngineError> {
        let path = format!("/images/{}/json", escaped(image));
        let Some(found) = self.api.find::<Image>(&path).await? else { return Ok(None) };
        let has_tags = found.repo_tags.iter().any(|tag| !tag.contains('@') && !is_held(tag));
        Ok(Some(EngineImage { id: found.id, has_tags, digests: found.repo_digests }))
    }

    /// Returns the names under which the agent holds images, with the ids of these images.
    pub(crate) async fn held(&self) -> Result<BTreeMap<String, String>, EngineError> {
        let mut held = BTreeMap::new();
        for image in self.list(&format!("*{HELD_PREFIX}*")).await? {
            let names = image.repo_tags.into_iter().filter(|name| is_held(name));
            held.extend(names.map(|name| (name, image.id.clone())));
        }
        Ok(held)
    }

    /// Puts [`SORTS_FIRST`] before the held names that release 0.5 has left in the classic store.
    pub(crate) async fn rename_held(&self) -> Result<(), EngineError> {
        let images = self.list(&format!("{HELD_PREFIX}*")).await?;
        for image in images.iter().filter(|image| !is_in_containerd(image)) {
            for name in image.repo_tags.iter().filter(|name| name.starts_with(HELD_PREFIX)) {
                // The new name comes first, because the old one may be the image's last.
                self.tag(&image.id, &format!("{SORTS_FIRST}{name}")).await?;
                self.remove(name).await?;
            }
        }
        Ok(())
    }

    async fn list(&self, pattern: &str) -> Result<Vec<Image>, EngineError> {
        let filters = escaped(&format!(r#"{{"reference":["{pattern}"]}}"#));
        Ok(self.api.get(&format!("/images/json?filters={filters}")).await?)
    }

    pub(crate) async fn tag(&self, id: &str, name: &str) -> Result<(), EngineError> {
        self.api.call::<IgnoredAny>("POST", &tag_path(id, name), None).await?;
        Ok(())
    }

    /// Returns the ids of the images of all containers, including stopped containers.
    pub(crate) async fn used(&self) -> Result<BTreeSet<String>, EngineError> {
        let containers = self.api.all_containers().await?;
        Ok(containers.into_iter().map(|container| container.image_id).collect())
    }

    /// Returns the use of the disk with the images in percent, as `df` counts.
    pub(crate) async fn disk_use(&self) -> Result<u64, EngineError> {
        let info = self.api.info().await?;
        let in_containerd = info
            .driver_status
            .iter()
            .flatten()
            .any(|text| text.contains("io.containerd.snapshotter"));
        let folders = in_containerd
            .then_some(CONTAINERD_FOLDER)
            .into_iter()
            .chain([info.docker_root_dir.as_str()]);
        let percents = folders.filter_map(|folder| {
            let disk = statvfs(folder).ok()?;
            let used = disk.blocks().saturating_sub(disk.blocks_free());
            used.saturating_mul(100).checked_div(used.saturating_add(disk.blocks_available()))
        });
        Ok(percents.max().unwrap_or_default())
    }

    /// Calls `handle` for each event with this action, beginning with those that the engine remembers, until the
    /// engine stops.
    pub(crate) async fn events<F: Future<Output = Result<(), EngineError>>>(
        &self,
        action: &str,
        handle: impl Fn(ImageEvent) -> F,
    ) -> Result<(), EngineError> {
        let filters = escaped(&format!(r#"{{"type":["image"],"event":["{action}"]}}"#));
        let request =
            request(&format!("GET /events?since=1&filters={filters}"), None).map_err(away)?;
        let mut events = self.api.open(request).await?.json_lines();
        while let Some(event) = events.try_next().await.map_err(away)? {
            let event: EventMessage = serde_json::from_value(event).unwrap_or_default();
            let actor = event.actor.unwrap_or_default();
            let name = actor.attributes.unwrap_or_default().remove("name").unwrap_or_default();
            if let Some((image, at)) = actor.id.zip(event.time_nano) {
                handle(ImageEvent { image, name, at: Timestamp(at) }).await?;
            }
        }
        Ok(())
    }

    /// Removes a reference, and the image with its last reference. Never by force.
    pub(crate) async fn remove(&self, image: &str) -> Result<(), EngineError> {
        let path = format!("/images/{}", escaped(image));
        self.api.call::<IgnoredAny>("DELETE", &path, None).await?;
        Ok(())
    }
}
