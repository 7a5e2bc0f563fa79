//! Pure: what the engines of all nodes have of a Compose project. A manager collects it for `swarmnet compose`.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::objects::Image;

/// Label of a stack's network, with the id of the bridge network whose name it may share during a takeover.
pub const REPLACES_LABEL: &str = "compose.swarmnet.replaces";
pub const COMPOSE_PROJECT_LABEL: &str = "com.docker.compose.project";
pub const COMPOSE_SERVICE_LABEL: &str = "com.docker.compose.service";
/// Only containers that Compose has started have this label. Others inherit the two above from built images.
pub const COMPOSE_ONE_OFF_LABEL: &str = "com.docker.compose.oneoff";

/// Answer to `POST /swarm/projects/NAME/inventory`.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Inventory {
    pub nodes: Vec<NodeInventory>,
    /// Content ids of each pushed tag, by its canonical name.
    pub pushed_tags: BTreeMap<String, Vec<String>>,
    /// True if this manager's option `remote-containers` is false.
    pub lacks_remote_access: bool,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct NodeInventory {
    pub id: String,
    pub hostname: String,
    pub architecture: String,
    pub is_local: bool,
    pub is_down: bool,
    /// Reason why the containers of a node that is not down are unknown.
    pub error: Option<String>,
    pub volumes: BTreeSet<String>,
    pub volumes_with_data: BTreeSet<String>,
    /// Settings of the volumes that are not anonymous, by name.
    #[serde(default)]
    pub volume_settings: BTreeMap<String, VolumeSettings>,
    /// Containers of the project and of its stack, others that run, and those on the project's networks.
    pub containers: Vec<Container>,
    /// Ids of the networks that Docker Compose has created for the project, by name.
    pub networks: BTreeMap<String, String>,
}

/// What a volume has got at its creation, and keeps.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct VolumeSettings {
    pub driver: String,
    pub options: BTreeMap<String, String>,
    pub labels: BTreeMap<String, String>,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Container {
    pub id: String,
    pub name: String,
    /// Empty unless this is a container of Docker Compose.
    #[serde(default)]
    pub hostname: String,
    pub owner: Owner,
    pub is_running: bool,
    pub mounts: Vec<ContainerMount>,
    pub networks: BTreeSet<String>,
    /// Name of the image as it was requested.
    pub image_name: String,
    /// `None` if the engine no longer has the image, as after a rebuild.
    pub image: Option<ImageFacts>,
    /// Health check of a container of Docker Compose that does not pass it.
    #[serde(default)]
    pub failing_health_test: Option<Vec<String>>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Owner {
    /// Service of the project under `docker compose up`.
    Compose(String),
    /// `docker compose run` in the project.
    ComposeRun,
    /// Id of a service of the stack.
    Stack(String),
    #[default]
    Other,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct ContainerMount {
    /// Name of a volume, or an absolute path.
    pub source: String,
    pub target: String,
    pub is_writable: bool,
    /// True for a volume that the node deletes together with the task.
    pub is_temporary: bool,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct ImageFacts {
    pub id: String,
    pub content: String,
    /// All content ids that may be stored for the image.
    pub content_ids: BTreeSet<String>,
    pub repo_digests: Vec<String>,
    pub architecture: String,
    pub created_at: String,
    pub tagged_at: String,
    pub volumes: BTreeSet<String>,
    /// Exposed ports, such as `80/tcp`.
    pub ports: BTreeSet<String>,
    pub health_test: Vec<String>,
    pub start_period: Duration,
}

/// Body of `POST /swarm/projects/retire`: something on a node that a stack has replaced.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Replaced {
    pub node: String,
    pub kind: ReplacedKind,
    pub id: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ReplacedKind {
    /// Loses its restart policy.
    ComposeContainer,
    /// Is removed without its volumes, if it has stopped.
    TaskContainer,
    /// Is removed.
    Network,
}

/// Body of `POST /swarm/projects/check`: what a deploy would request, in the form of Docker's API and in this order.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct StackRequests {
    pub removed_services: Vec<String>,
    pub networks: Vec<Value>,
    /// Secrets and configs count by their names, and need not exist.
    pub services: Vec<Value>,
}

/// Item of the answer to [`StackRequests`].
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Rejection {
    /// `network` or `service`.
    pub kind: String,
    pub name: String,
    pub reason: String,
}

impl Inventory {
    pub fn containers(&self) -> impl Iterator<Item = (&NodeInventory, &Container)> {
        self.nodes
            .iter()
            .flat_map(|node| node.containers.iter().map(move |container| (node, container)))
    }
}

impl ImageFacts {
    pub fn has_content(&self, content_id: &str) -> bool {
        self.content == content_id || self.content_ids.contains(content_id)
    }

    pub fn has_same_content(&self, other: &Self) -> bool {
        self.has_content(&other.content) || other.has_content(&self.content)
    }
}

impl From<&Image> for ImageFacts {
    fn from(image: &Image) -> Self {
        let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
        let keys = |setting: &str| {
            image.config[setting].as_object().into_iter().flat_map(|object| object.keys())
        };
        let health_test = image.config["Healthcheck"]["Test"].as_array();
        Self {
            id: image.id.clone(),
            content: image.content_id(),
            content_ids: image.content_ids(),
            repo_digests: image.repo_digests.clone(),
            architecture: image.architecture.clone(),
            created_at: text(&image.created),
            tagged_at: text(&image.metadata["LastTagTime"]),
            volumes: keys("Volumes").map(|path| path.trim_end_matches('/').to_owned()).collect(),
            ports: keys("ExposedPorts").cloned().collect(),
            start_period: Duration::from_nanos(
                image.config["Healthcheck"]["StartPeriod"].as_u64().unwrap_or_default(),
            ),
            health_test: health_test.into_iter().flatten().map(text).collect(),
        }
    }
}
