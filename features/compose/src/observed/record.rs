//! Pure: what the swarm remembers of a project in a config, because it cannot be observed after `docker stack rm`.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use serde::{Deserialize, Serialize};

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Record {
    /// Bind mounts and anonymous volumes, those of the latest deploy first.
    pub(crate) mounts: Vec<KnownMount>,
    /// Images that a project with data has run last, by their canonical names.
    pub(crate) images: BTreeMap<String, KnownImage>,
    /// Ids of the containers that a takeover has replaced. Their images and volumes may be outdated.
    pub(crate) replaced_containers: BTreeSet<String>,
    /// Names that the containers of each service have under Docker Compose.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) container_names: BTreeMap<String, BTreeSet<String>>,
    /// Host names that services with mounts have taken over from a container.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) hostnames: BTreeMap<String, String>,
    /// Id of the node whose containers and networks are still to be replaced.
    pub(crate) unfinished_takeover: Option<String>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct KnownMount {
    pub(crate) service: String,
    pub(crate) target: String,
    /// Name of a volume, or an absolute path.
    pub(crate) source: String,
    pub(crate) node: Option<String>,
    /// Path of the source relative to the project's directory, by which another copy of the project finds it.
    pub(crate) relative_path: Option<PathBuf>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct KnownImage {
    pub(crate) manager: String,
    pub(crate) created_at: String,
    pub(crate) content: String,
}
