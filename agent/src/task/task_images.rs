//! Finds the images of a task in the engine, and obtains those that are missing.
//!
//! ```text
//!   pushed tag          the content that the managers name; fetched from another node, never from a registry
//!   rolled back tag     the digest that ran before; pulled by that digest
//!   any other name      pulled as in Docker; if missing and not pullable, what the slot ran last on this node
//! ```
//!
//! The container of a pushed tag gets the name from the spec while that name means the right content, because users
//! and their programs read it. A rolled back tag becomes `tag@digest`; an image without a registry's digest is named
//! by its tag, or else by its id. No tag is moved for this purpose.
//!
//! With containerd's image store, a build deletes the image whose tag it takes. So the image behind an ordinary tag
//! gets a second name before its first container. `held_images.rs` removes these names again.

use std::collections::BTreeMap;
use std::sync::Arc;

use swarmnet_docker_client::objects::Image;
use swarmnet_model::Task;
use swarmnet_model::node::constraint::architecture;
use swarmnet_model::service::image_name::{
    SORTS_FIRST, digest_for, held_name, is_immutable, is_sha256, kept_name,
};
use swarmnet_model::template::TemplateContext;
use tonic::Code;
use tracing::warn;

use super::image_cleanup::ImageCleanup;
use super::image_fetch::ImageFetcher;
use super::images::{ImagePuller, Logins};
use super::shared_pulls::SharedPulls;
use crate::engine::container::ContainerRequest;
use crate::engine::image::is_in_containerd;
use crate::engine::{Engine, EngineError};

#[derive(Clone, Debug, thiserror::Error)]
pub enum ImageError {
    #[error(transparent)]
    Engine(#[from] EngineError),
    #[error("image {image} has not been pushed for {architecture}")]
    Platform { image: String, architecture: String },
    #[error("the pushed image {image} is not on this node. To copy it: swarmnet image push {kept}")]
    Absent { image: String, kept: String },
    #[error("the pushed image {image} cannot be fetched: {reason}")]
    Fetch { image: String, reason: String, is_temporary: bool },
    #[error(
        "the rollback needs {image}, which is not on this node and cannot be pulled: {error}. \
         To run the tag's present image instead: docker service update --force {service}"
    )]
    Rollback { image: String, service: String, error: EngineError },
    #[error("image {image} changed while the container was created")]
    Changed { image: String },
}

impl ImageError {
    pub(super) fn is_temporary(&self) -> bool {
        match self {
            Self::Engine(error) | Self::Rollback { error, .. } => error.is_temporary(),
            Self::Fetch { is_temporary, .. } => *is_temporary,
            Self::Platform { .. } | Self::Absent { .. } | Self::Changed { .. } => false,
        }
    }
}

/// Image in this node's engine, with a name that means it at present.
#[derive(Clone)]
struct LocalImage {
    name: String,
    id: String,
}

#[derive(Default)]
pub(super) struct ResolvedImages {
    /// Images with a prescribed content, by their names in the spec.
    prescribed: BTreeMap<String, LocalImage>,
    /// Value of `TaskStatus::image_digest`.
    pub(super) digest: Option<String>,
    pub(super) warnings: Vec<String>,
}

impl ResolvedImages {
    /// Replaces the names of images with those that have the right content on this node.
    pub(super) fn rename(&self, request: &mut ContainerRequest) {
        for name in request.images_mut() {
            if let Some(local) = self.prescribed.get(name) {
                name.clone_from(&local.name);
            }
        }
    }
}

pub(super) struct TaskImages {
    engine: Arc<dyn Engine>,
    puller: ImagePuller,
    /// `None` for checks of tasks that are not on this node.
    fetcher: Option<ImageFetcher>,
    fetches: SharedPulls<Result<LocalImage, ImageError>>,
}

impl TaskImages {
    pub(super) fn new(
        engine: Arc<dyn Engine>,
        cleanup: Option<Arc<ImageCleanup>>,
        fetcher: Option<ImageFetcher>,
    ) -> Self {
        let puller = ImagePuller::new(Arc::clone(&engine), cleanup);
        Self { engine, puller, fetcher, fetches: SharedPulls::new() }
    }

    /// Obtains the container's image, and the images that it mounts.
    pub(super) async fn resolve(
        &self,
        context: &TemplateContext<'_>,
        logins: &Logins,
    ) -> Result<ResolvedImages, ImageError> {
        let task = context.task;
        let main_image = &task.spec.container.image;
        let architecture = architecture(context.node_architecture);
        let report = task.slot_facts.images.report_for(context.node_id, architecture);
        let mut resolved = ResolvedImages::default();
        for image in task.spec.container.images() {
            if let Some(contents) = task.slot_facts.images.pushed.get(image) {
                let content = contents.get(architecture).ok_or_else(|| ImageError::Platform {
                    image: image.to_owned(),
                    architecture: architecture.to_owned(),
                })?;
                let key = (format!("{image} {content}"), None);
                let local = self.fetches.run(key, self.pushed(task, image, content)).await?;
                resolved.prescribed.insert(image.to_owned(), local);
            } else if let Some(report) = report.filter(|_| image == main_image) {
                let digest = &report.digest;
                let ran_here = report.nodes.contains(context.node_id);
                let local = self.earlier(task, digest, ran_here, logins).await?;
                self.prescribe(image, digest, local, &mut resolved).await?;
            } else if image == main_image {
                self.follow_tag(context, logins, &mut resolved).await?;
            } else {
                let logins = logins.for_image(image, main_image);
                resolved.warnings.extend(self.puller.ensure(image, &logins).await?);
            }
        }
        Ok(resolved)
    }

    /// Pulls the container's image. If its tag is gone and cannot be pulled, uses what the slot has run here before.
    async fn follow_tag(
        &self,
        context: &TemplateContext<'_>,
        logins: &Logins,
        resolved: &mut ResolvedImages,
    ) -> Result<(), EngineError> {
        let image = &context.task.spec.container.image;
        match self.puller.ensure(image, logins).await {
            Ok(warning) => {
                resolved.warnings.extend(warning);
                resolved.digest = self.hold_tag(image).await?;
                Ok(())
            }
            Err(error) if error.is_temporary() => Err(error),
            Err(error) => {
                let Some(digest) = last_digest(context) else { return Err(error) };
                let Some(local) = self.find_digest(image, digest, true).await? else {
                    return Err(error);
                };
                resolved.warnings.push(format!(
                    "image {image} is missing, so the task runs its previous image: {error}"
                ));
                self.prescribe(image, digest, local, resolved).await
            }
        }
    }

    /// Makes the container run an image that its tag has meant earlier.
    async fn prescribe(
        &self,
        image: &str,
        digest: &str,
        local: LocalImage,
        resolved: &mut ResolvedImages,
    ) -> Result<(), EngineError> {
        if let Some(found) = self.engine.image(&local.name).await? {
            self.hold(&found, held_name(image, digest)).await?;
        }
        resolved.prescribed.insert(image.to_owned(), local);
        resolved.digest = Some(digest.to_owned());
        Ok(())
    }

    /// Checks that no push, pull or build has moved a name since it was resolved.
    pub(super) async fn confirm(&self, resolved: &ResolvedImages) -> Result<(), ImageError> {
        for (image, local) in &resolved.prescribed {
            if self.find(&[&local.name], |found| found.id == local.id).await?.is_none() {
                return Err(ImageError::Changed { image: image.clone() });
            }
        }
        Ok(())
    }

    /// Holds the image that a tag means on this node. Returns its digest, or else its id.
    pub(super) async fn hold_tag(&self, image: &str) -> Result<Option<String>, EngineError> {
        if is_immutable(image) {
            return Ok(None);
        }
        let Some(found) = self.engine.image(image).await? else { return Ok(None) };
        let digest = found.repo_digests.iter().find_map(|reference| digest_for(image, reference));
        let digest = digest.unwrap_or(&found.id);
        if !is_sha256(digest) {
            return Ok(None);
        }
        self.hold(&found, held_name(image, digest)).await?;
        Ok(Some(digest.to_owned()))
    }

    /// Gives an image its second name. The task also runs if the engine refuses that.
    async fn hold(&self, image: &Image, name: String) -> Result<(), EngineError> {
        // containerd's store lists each name in `RepoDigests`, where scripts expect the user's name first.
        let name = if is_in_containerd(image) { name } else { format!("{SORTS_FIRST}{name}") };
        if image.repo_tags.contains(&name) {
            return Ok(());
        }
        match self.engine.tag_image(&image.id, &name).await {
            Err(error) if !error.is_temporary() => {
                warn!(name, %error, "cannot give an image a second name; a rollback may not find it");
                Ok(())
            }
            result => result,
        }
    }

    async fn pushed(
        &self,
        task: &Task,
        image: &str,
        content: &str,
    ) -> Result<LocalImage, ImageError> {
        let kept = kept_name(image, content);
        let has_content = |found: &Image| found.has_content(content);
        if let Some(local) = self.find(&[image, &kept], has_content).await? {
            return Ok(local);
        }
        if let Some(fetcher) = &self.fetcher {
            fetcher.fetch(&task.id, image).await.map_err(|status| ImageError::Fetch {
                image: image.to_owned(),
                reason: status.message().to_owned(),
                is_temporary: status.code() != Code::NotFound,
            })?;
        }
        let fetched = self.find(&[image, &kept], has_content).await?;
        fetched.ok_or_else(|| ImageError::Absent { image: image.to_owned(), kept })
    }

    /// Returns the image that the task's tag had before a rolled back update.
    async fn earlier(
        &self,
        task: &Task,
        digest: &str,
        ran_here: bool,
        logins: &Logins,
    ) -> Result<LocalImage, ImageError> {
        let image = &task.spec.container.image;
        if let Some(local) = self.find_digest(image, digest, ran_here).await? {
            return Ok(local);
        }
        let pinned = format!("{image}@{digest}");
        let failure = |error| ImageError::Rollback {
            image: pinned.clone(),
            service: task.service_name.clone(),
            error,
        };
        self.puller.ensure(&pinned, logins).await.map_err(failure)?;
        let pulled = self.find_digest(image, digest, ran_here).await?;
        pulled.ok_or_else(|| failure(EngineError::Missing { message: "no such image".to_owned() }))
    }

    /// Finds the image for which a task has reported `digest`.
    async fn find_digest(
        &self,
        image: &str,
        digest: &str,
        ran_here: bool,
    ) -> Result<Option<LocalImage>, EngineError> {
        let pinned = format!("{image}@{digest}");
        // A digest from another node counts only within the repository. As an id, it could name any image here.
        let is_in_repository = |found: &Image| {
            found.repo_digests.iter().any(|reference| digest_for(image, reference) == Some(digest))
        };
        if let Some(local) = self.find(&[&pinned], is_in_repository).await? {
            return Ok(Some(local));
        }
        let names: &[&str] = if ran_here { &[image, digest] } else { &[image] };
        let local = self.find(names, |found| found.id == digest).await?;
        if local.is_some() || !ran_here {
            return Ok(local);
        }
        let held = held_name(image, digest);
        let classic = format!("{SORTS_FIRST}{held}");
        self.find(&[&classic, &held], |_| true).await
    }

    async fn find(
        &self,
        names: &[&str],
        is_wanted: impl Fn(&Image) -> bool,
    ) -> Result<Option<LocalImage>, EngineError> {
        for name in names {
            if let Some(found) = self.engine.image(name).await?.filter(&is_wanted) {
                return Ok(Some(LocalImage { name: (*name).to_owned(), id: found.id }));
            }
        }
        Ok(None)
    }
}

/// Returns what the predecessors of a task have last found behind its tag on this node.
fn last_digest<'t>(context: &TemplateContext<'t>) -> Option<&'t str> {
    let used = context.task.slot_facts.history.as_ref()?.images.as_ref()?;
    let (_, digest) = used.digests.iter().find(|(node, _)| node == context.node_id)?;
    Some(digest.as_str())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn request(image: &str) -> ContainerRequest {
        let mounts = json!([
            {"Type": "image", "Source": image},
            {"Type": "image", "Source": "other"},
            {"Type": "volume", "Source": "web"},
        ]);
        let document = json!({"Image": image, "HostConfig": {"Mounts": mounts}});
        let body = serde_json::from_value(document).unwrap();
        ContainerRequest { name: String::new(), body, further: Vec::new() }
    }

    #[test]
    fn prescribed_images_are_renamed_but_not_a_volume_of_the_same_name() {
        let local = LocalImage { name: "kept".to_owned(), id: String::new() };
        let prescribed = [("web".to_owned(), local)].into();
        let images = ResolvedImages { prescribed, ..ResolvedImages::default() };
        let mut renamed = request("web");
        images.rename(&mut renamed);
        assert_eq!(renamed, request("kept"));
    }
}
