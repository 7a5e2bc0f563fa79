//! Pure: networks, secrets and configs of a Docker swarm.

use std::collections::BTreeSet;

use serde_json::{Map, Value};
use swarmnet_docker_client::Document;
use swarmnet_docker_client::objects::{FileObject, Network};
use swarmnet_model::migrate::{DockerStore, ImportedObject};
use swarmnet_model::{Call, FileData, FileObjectKind};

use super::answers::{body, document, imported, not_on_disk};
use crate::convert::file_object;
use crate::convert::network::VNI_OPTION;
use crate::convert::network_spec::{self, NetworkBody};
use crate::error::ApiError;
use crate::json::typed;
use crate::version::SHAPES_MAX;

/// Keys of a listed network that a request for the network has, too.
const REQUEST_KEYS: [&str; 11] = [
    "Name",
    "Driver",
    "Scope",
    "EnableIPv6",
    "IPAM",
    "Internal",
    "Attachable",
    "Ingress",
    "ConfigFrom",
    "Options",
    "Labels",
];

/// Returns the networks with a single VNI each; Docker has one for each subnet. Networks without a
/// VNI of their own come last, so that they get a free one.
pub(super) fn with_unique_vnis(networks: &[Document<Network>]) -> Vec<Document<Network>> {
    let mut taken = BTreeSet::new();
    let mut kept = Vec::new();
    let mut renumbered = Vec::new();
    for old in networks {
        let mut network = old.clone();
        let mut options = old.options.clone();
        let vnis = options.remove(VNI_OPTION).unwrap_or_default();
        match vnis.split(',').next().filter(|vni| !vni.is_empty()) {
            Some(vni) if taken.insert(vni.to_owned()) => {
                options.insert(VNI_OPTION.to_owned(), vni.to_owned());
                network.set_options(&options);
                kept.push(network);
            }
            Some(_) | None => {
                if options != old.options {
                    network.set_options(&options);
                }
                renumbered.push(network);
            }
        }
    }
    [kept, renumbered].concat()
}

pub(super) fn network(title: &str, old: &Document<Network>) -> Result<ImportedObject, ApiError> {
    let request: Map<_, _> =
        REQUEST_KEYS.map(|key| (key.to_owned(), old.json()[key].clone())).into_iter().collect();
    let request = document::<NetworkBody>(&Value::Object(request))?;
    let body: NetworkBody = typed(&request)?;
    let call = match network_spec::node_spec(&body, &request)? {
        Some(spec) => Call::CreateNodeNetwork { spec: Box::new(spec) },
        None => Call::CreateNetwork { spec: Box::new(network_spec::spec(body, &request)?) },
    };
    Ok(imported(title, &old.id, &old.created, call))
}

pub(super) fn file(
    title: &str,
    kind: FileObjectKind,
    old: &FileObject,
    store: &DockerStore,
) -> Result<ImportedObject, ApiError> {
    let mut spec = file_object::spec(kind, body(old.spec.json())?, SHAPES_MAX)?;
    if kind == FileObjectKind::Secret {
        let bytes = store.secrets.get(&old.id).ok_or_else(not_on_disk)?.clone();
        let is_template = !old.spec.templating.name.is_empty();
        spec.data = Some(FileData { bytes, is_template });
    }
    Ok(imported(title, &old.id, &old.created_at, Call::CreateFileObject { spec: Box::new(spec) }))
}
