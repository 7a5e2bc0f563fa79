//! Pure: check of the placeholders in a spec, before the first task exists.

use std::collections::BTreeMap;

use super::{TemplateError, variables};
use crate::secrets::file_object::FileData;
use crate::secrets::secret_bytes::SecretBytes;
use crate::service::ServiceSpec;
use crate::task::container::{ContainerSpec, MountKind};
use crate::template::eval::{Facts, expand_with, variable};

/// Error for a text of a container that cannot be expanded.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("expanding {field} failed: {}{source}", prefix(.name))]
pub struct ExpandError {
    pub field: &'static str,
    /// Variable, mount target or key of the text. Not the value, which may be a secret.
    pub name: String,
    pub source: TemplateError,
}

fn prefix(name: &str) -> String {
    if name.is_empty() { String::new() } else { format!("{name}: ") }
}

/// Expands every field of a spec as for the first task, on a node that does not exist.
///
/// # Errors
/// `ExpandError` for the first field that cannot be expanded.
pub fn check(spec: &ServiceSpec) -> Result<(), ExpandError> {
    let facts = Facts {
        service_id: "serviceid",
        service_name: &spec.name,
        service_labels: &spec.labels,
        node_id: "nodeid",
        node_hostname: "nodehostname",
        node_os: "linux",
        node_architecture: "x86_64",
        task_id: "taskid",
        task_name: format!("{}.1.taskid", spec.name),
        task_slot: "1".to_owned(),
        data: None,
    };
    let example = FileData { bytes: SecretBytes::new(b"data".to_vec()), is_template: false };
    let files: Vec<_> = spec
        .task
        .container
        .files
        .iter()
        .map(|reference| (reference.clone(), example.clone()))
        .collect();
    for text in &spec.task.container.env {
        let named = |source| ExpandError { field: "env", name: variable(text).to_owned(), source };
        variables::expand(text, &files, facts.clone()).map_err(named)?;
    }
    for (field, name, text) in fields(&spec.task.container) {
        let named = |source| ExpandError { field, name: name.to_owned(), source };
        expand_with(text, &facts).map_err(named)?;
    }
    Ok(())
}

/// Returns field, name and text of the other parts that may have placeholders.
fn fields(container: &ContainerSpec) -> impl Iterator<Item = (&'static str, &str, &str)> {
    let hostname = container.hostname.iter().map(|text| ("hostname", "", text.as_str()));

    let mounts = container.mounts.iter().flat_map(|mount| {
        let target = mount.target.as_str();
        let paths = [("mount source", target, &*mount.source), ("mount target", target, target)];
        paths.into_iter().chain(volume(&mount.kind))
    });
    hostname.chain(mounts)
}

fn volume(kind: &MountKind) -> impl Iterator<Item = (&'static str, &str, &str)> {
    let (labels, options): (Option<&BTreeMap<_, _>>, _) = match kind {
        MountKind::Volume { labels, driver, .. } => {
            (Some(labels), driver.as_ref().map(|driver| &driver.options))
        }
        MountKind::Bind { .. }
        | MountKind::Tmpfs { .. }
        | MountKind::Image { .. }
        | MountKind::Npipe => (None, None),
    };
    values("volume label", labels).chain(values("volume driver option", options))
}

fn values<'a>(
    field: &'static str,
    map: Option<&'a BTreeMap<String, String>>,
) -> impl Iterator<Item = (&'static str, &'a str, &'a str)> {
    map.into_iter().flatten().map(move |(key, value)| (field, key.as_str(), value.as_str()))
}
