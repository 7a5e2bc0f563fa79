//! The manager's service for nodes that lack a pushed image: checks the node's right, and keeps it to its share.
//!
//! The copy itself is a route of this manager's API, in `engine-api/src/swarmnet_routes/images/fetch.rs`.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};

use serde_json::json;
use swarmnet_docker_client::transport;
use swarmnet_manager::Manager;
use swarmnet_model::limits::IMAGE_FETCHES_PER_NODE_MAX;
use swarmnet_model::rules::service_images::fetchable;
use swarmnet_model::service::image_push::FetchRequest;
use swarmnet_model::{NodeId, RelayShare, Role, TaskId};
use swarmnet_proto::transport::TlsContext;
use swarmnet_proto::v1::pushed_images_server::{PushedImages, PushedImagesServer};
use swarmnet_proto::v1::{FetchImageRequest, FetchImageResponse};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tonic::{Request, Response, Status};

/// Copies for all nodes together. Further requests wait in the order of their arrival.
const COPIES_MAX: usize = 12;

pub(super) struct Service {
    manager: Arc<Manager>,
    tls: TlsContext,
    shares: Mutex<BTreeMap<NodeId, Arc<Semaphore>>>,
    copies: Semaphore,
}

pub(super) fn service(manager: &Arc<Manager>, tls: TlsContext) -> PushedImagesServer<Service> {
    PushedImagesServer::new(Service {
        manager: Arc::clone(manager),
        tls,
        shares: Mutex::default(),
        copies: Semaphore::new(COPIES_MAX),
    })
}

#[tonic::async_trait]
impl PushedImages for Service {
    async fn fetch(
        &self,
        request: Request<FetchImageRequest>,
    ) -> Result<Response<FetchImageResponse>, Status> {
        let node = self.tls.require(&request, &[Role::Worker, Role::Manager])?.node_id;
        let _place = self.place_of(&node)?;
        let FetchImageRequest { task_id, image } = request.into_inner();
        let pushed = {
            let tables =
                self.manager.read().await.map_err(|error| Status::unavailable(error.message))?;
            let task = tables.tasks.get(&TaskId::from_text(task_id));
            task.and_then(|task| fetchable(&tables, &node, task, &image))
        };
        let pushed = pushed
            .ok_or_else(|| Status::failed_precondition("this node has no task with that image"))?;
        let _turn = self.copies.acquire().await;
        self.copy(FetchRequest { node, pushed }).await?;
        Ok(Response::new(FetchImageResponse {}))
    }
}

impl Service {
    fn place_of(&self, node: &NodeId) -> Result<OwnedSemaphorePermit, Status> {
        let mut shares = self.shares.lock().unwrap_or_else(PoisonError::into_inner);
        shares.retain(|_, share| share.available_permits() < IMAGE_FETCHES_PER_NODE_MAX);
        let share = shares
            .entry(node.clone())
            .or_insert_with(|| Arc::new(Semaphore::new(IMAGE_FETCHES_PER_NODE_MAX)));
        let place = Arc::clone(share).try_acquire_owned();
        place.map_err(|_| Status::resource_exhausted("too many image requests from this node"))
    }

    async fn copy(&self, fetch: FetchRequest) -> Result<(), Status> {
        let own_api = self.manager.connect_to(&self.tls.node_id(), RelayShare::Commands).await;
        let own_api = own_api.map_err(|error| Status::unavailable(error.message))?;
        let request = transport::request("POST /swarm/images/fetch", Some(&json!(fetch)))?;
        let response = transport::send_over(own_api, request).await?;
        match response.status {
            200 => Ok(()),
            404 => Err(Status::not_found(response.message().await)),
            _ => Err(Status::unavailable(response.message().await)),
        }
    }
}
