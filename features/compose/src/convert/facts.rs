//! Pure: what a conversion needs to know about this node and the swarm.

use std::collections::BTreeMap;
use std::path::PathBuf;

#[derive(Debug, Default)]
pub(crate) struct Facts {
    pub(crate) hostname: String,
    pub(crate) directory: PathBuf,
    /// Host names of the nodes with the data of existing volumes, by volume name.
    pub(crate) volume_homes: BTreeMap<String, String>,
    /// Constraints by which deployed services are pinned to a node, by their name in the project.
    pub(crate) pins: BTreeMap<String, String>,
    /// Anonymous volumes that `docker compose up` has created, by service and target path.
    pub(crate) anonymous_volumes: BTreeMap<String, BTreeMap<String, String>>,
}
