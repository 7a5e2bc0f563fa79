//! Pure: what a conversion needs to know about this node and the swarm. Services have their names in the project,
//! and nodes their host names.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use swarmnet_docker_client::inventory::ImageFacts;

#[derive(Debug, Default)]
pub(crate) struct Facts {
    pub(crate) hostname: String,
    pub(crate) directory: PathBuf,
    /// Node on which Docker Compose has run the project, during a takeover.
    pub(crate) compose_node: Option<String>,
    /// Host names by node id.
    pub(crate) hostnames: BTreeMap<String, String>,
    /// Nodes with the data of existing volumes, by volume name.
    pub(crate) volume_homes: BTreeMap<String, BTreeSet<String>>,
    /// Places of the bind sources that are in use, by the path that the project has for them here.
    pub(crate) bind_homes: BTreeMap<PathBuf, BindHome>,
    /// Constraints by which deployed services are pinned to a node.
    pub(crate) pins: BTreeMap<String, String>,
    /// Volumes in use that the file does not name, by service and target path. Replicas have one each.
    pub(crate) anonymous_volumes: BTreeMap<String, BTreeMap<String, BTreeSet<String>>>,
    /// Names that the containers of each service have under Docker Compose.
    pub(crate) container_names: BTreeMap<String, BTreeSet<String>>,
    pub(crate) may_discard_volumes: bool,
    /// Images that the services will run, as far as they are known.
    pub(crate) images: BTreeMap<String, ImageFacts>,
    pub(crate) internal_networks: BTreeSet<String>,
    /// Nodes of other projects' containers that can read container labels, by network name.
    pub(crate) proxy_nodes: BTreeMap<String, BTreeSet<String>>,
    /// Docker Compose 2 omits `create_host_path` if it is false, and later versions if it is true.
    pub(crate) omits_false_bind_option: bool,
}

#[derive(Clone, Debug)]
pub(crate) struct BindHome {
    pub(crate) node: String,
    pub(crate) path: PathBuf,
}

impl Facts {
    /// Returns the node that a constraint names, if only one node meets it.
    pub(crate) fn node_of(&self, constraint: &str) -> Option<String> {
        let (key, value) = constraint.split_once("==")?;
        let value = value.trim();
        let known = match key.trim() {
            "node.hostname" => {
                self.hostnames.values().find(|name| name.eq_ignore_ascii_case(value))
            }
            "node.id" => self.hostnames.get(value),
            _ => return None,
        };
        Some(known.map_or(value, String::as_str).to_owned())
    }
}
