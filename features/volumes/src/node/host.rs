//! Interface between a node's volume commands and its host: the Docker Engine, and the agent.

use async_trait::async_trait;
use serde_json::json;
use swarmnet_docker_client::Api;
use swarmnet_docker_client::objects::{ContainerSummary, Labels, Volume, VolumeList};
use swarmnet_model::rules::local_volumes::is_valid_name;
use swarmnet_model::volume_move::TaskCheck;

/// Checks whether a task could start on this node.
#[async_trait]
pub trait Preflight: Send + Sync {
    /// Returns user and group id of root in this node's containers.
    fn root(&self) -> anyhow::Result<(u32, u32)>;

    async fn check(self, check: TaskCheck) -> anyhow::Result<()>;
}

/// The node's Docker Engine. Removing a missing object is not an error.
#[async_trait]
pub trait Engine: Send + Sync {
    async fn volumes(&self) -> anyhow::Result<Vec<Volume>>;

    async fn find_volume(&self, name: &str) -> anyhow::Result<Option<Volume>>;

    /// Creates a volume unless it exists.
    async fn create_volume(&self, name: &str, labels: &Labels) -> anyhow::Result<()>;

    async fn remove_volume(&self, name: &str) -> anyhow::Result<()>;

    async fn all_containers(&self) -> anyhow::Result<Vec<ContainerSummary>>;

    async fn running_containers(&self) -> anyhow::Result<Vec<ContainerSummary>>;

    /// Removes a container that is not running, and keeps its anonymous volumes.
    async fn remove_container(&self, id: &str) -> anyhow::Result<()>;
}

#[async_trait]
impl Engine for Api {
    async fn volumes(&self) -> anyhow::Result<Vec<Volume>> {
        Ok(self.get::<VolumeList>("/volumes").await?.volumes)
    }

    async fn find_volume(&self, name: &str) -> anyhow::Result<Option<Volume>> {
        Ok(self.find(&format!("/volumes/{}", checked(name)?)).await?)
    }

    async fn create_volume(&self, name: &str, labels: &Labels) -> anyhow::Result<()> {
        let volume = json!({"Name": checked(name)?, "Labels": labels});
        Ok(self.post("/volumes/create", &volume).await?)
    }

    async fn remove_volume(&self, name: &str) -> anyhow::Result<()> {
        Ok(self.delete(&format!("/volumes/{}", checked(name)?)).await?)
    }

    async fn all_containers(&self) -> anyhow::Result<Vec<ContainerSummary>> {
        Ok(Self::all_containers(self).await?)
    }

    async fn running_containers(&self) -> anyhow::Result<Vec<ContainerSummary>> {
        Ok(Self::running_containers(self).await?)
    }

    async fn remove_container(&self, id: &str) -> anyhow::Result<()> {
        Ok(self.delete(&format!("/containers/{id}")).await?)
    }
}

fn checked(name: &str) -> anyhow::Result<&str> {
    anyhow::ensure!(is_valid_name(name), "{name:?} is not a valid volume name");
    Ok(name)
}
