//! Asks the managers for a pushed image that this node lacks.

use std::sync::Arc;

use swarmnet_model::TaskId;
use swarmnet_model::limits::IMAGE_FETCHES_PER_NODE_MAX;
use swarmnet_proto::v1::FetchImageRequest;
use swarmnet_proto::v1::pushed_images_client::PushedImagesClient;
use tokio::sync::Semaphore;
use tonic::{Code, Status};

use crate::managers::KnownManagers;

pub struct ImageFetcher {
    managers: Arc<KnownManagers>,
    places: Semaphore,
}

impl ImageFetcher {
    pub(crate) fn new(managers: &Arc<KnownManagers>) -> Self {
        Self { managers: Arc::clone(managers), places: Semaphore::new(IMAGE_FETCHES_PER_NODE_MAX) }
    }

    /// Asks one manager after another, because each would copy the whole image.
    ///
    /// # Errors
    /// `NotFound` if no node has the image. After any other error, a later attempt may succeed.
    pub(super) async fn fetch(&self, task: &TaskId, image: &str) -> Result<(), Status> {
        let _place = self.places.acquire().await;
        let mut failures = Vec::new();
        for address in self.managers.addresses() {
            let request = FetchImageRequest { task_id: task.to_string(), image: image.to_owned() };
            match PushedImagesClient::new((self.managers.connect)(&address)).fetch(request).await {
                Ok(_) => return Ok(()),
                Err(status) if status.code() == Code::NotFound => return Err(status),
                Err(status) => failures.push(format!("manager {address}: {}", status.message())),
            }
        }
        Err(Status::unavailable(failures.join("; ")))
    }
}
