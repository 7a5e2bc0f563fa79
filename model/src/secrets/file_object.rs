//! Pure: secrets and configs: data that the tasks of services read as files.
//!
//! Managers treat both as the same kind of object. New data create a new *revision* under the same
//! id. Services and tasks name the revision they use, so that updates and rollbacks apply to data
//! as well as to specs.
//!
//! The secrets and configs of a task never change, so a new revision requires a new task.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::clock::Timestamp;
use crate::id::FileObjectId;
use crate::labels::FileLabels;
use crate::object_version::Version;
use crate::secrets::secret_bytes::SecretBytes;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum FileObjectKind {
    Secret,
    Config,
}

impl FileObjectKind {
    /// Returns the word that users know.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Secret => "secret",
            Self::Config => "config",
        }
    }
}

/// Data that tasks read.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FileData {
    pub bytes: SecretBytes,
    /// True if each node replaces placeholders in the data, for each task.
    #[serde(default)]
    pub is_template: bool,
}

/// Spec of a secret or config, from the user.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FileObjectSpec {
    pub kind: FileObjectKind,
    pub name: String,
    pub labels: BTreeMap<String, String>,
    /// New data; `None` in an update: the data stay unchanged.
    pub data: Option<FileData>,
}

/// Secret or config with the managers' bookkeeping.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FileObject {
    pub id: FileObjectId,
    pub version: Version,
    pub created_at: Timestamp,
    pub updated_at: Timestamp,
    pub kind: FileObjectKind,
    pub name: String,
    pub labels: FileLabels,
    /// Revisions by number, from 1: the newest, and older revisions that a service or a task may
    /// still use.
    pub revisions: BTreeMap<u64, FileData>,
}

impl FileObject {
    /// Returns number and data of the newest revision; `None` without revisions, which no stored
    /// object has.
    pub fn newest(&self) -> Option<(u64, &FileData)> {
        self.revisions.last_key_value().map(|(number, data)| (*number, data))
    }

    /// True if the data of the object may not change.
    pub fn is_immutable(&self) -> bool {
        self.labels.options().immutable == Some(true)
    }
}

/// Reference of a service to a secret or config.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct FileReference {
    pub kind: FileObjectKind,
    pub object_id: FileObjectId,
    /// Name of the object, which users know.
    pub name: String,
    /// File in the container; `None`: a task on Linux reads no file (a credential spec).
    pub target: Option<FileTarget>,
}

/// Path of a file in the container, with owner and mode.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct FileTarget {
    /// Path as the user wrote it; see [`Self::path`].
    pub name: String,
    pub uid: u32,
    pub gid: u32,
    pub mode: u32,
}

impl FileTarget {
    /// Returns the path in the container: a relative name is below `/run/secrets` for secrets and below
    /// `/` for configs.
    pub fn path(&self, kind: FileObjectKind) -> String {
        match kind {
            _ if self.name.starts_with('/') => self.name.clone(),
            FileObjectKind::Secret => format!("/run/secrets/{}", self.name),
            FileObjectKind::Config => format!("/{}", self.name),
        }
    }
}

/// Revision in use of each secret and config.
pub type Revisions = BTreeMap<FileObjectId, u64>;

/// Revisions that the tasks of a service read, stored beside the spec, which only users write.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct FileRevisions {
    pub current: Revisions,
    /// Revisions of the previous spec.
    pub previous: Revisions,
}

impl FileRevisions {
    /// Returns the revisions after a rollback.
    #[must_use]
    pub fn rolled_back(self) -> Self {
        Self { current: self.previous, previous: self.current }
    }
}

/// Returns labels that show users the revision in use, from the second revision on:
/// `swarmnet.config.<name>` with the number.
pub fn revision_labels<'a>(
    references: &'a [FileReference],
    revisions: &'a Revisions,
) -> impl Iterator<Item = (String, String)> + 'a {
    references.iter().filter_map(|reference| {
        let revision = revisions.get(&reference.object_id).filter(|number| **number > 1)?;
        let label = format!("swarmnet.{}.{}", reference.kind.as_str(), reference.name);
        Some((label, revision.to_string()))
    })
}

/// True for a label from [`revision_labels`], which clients send back after an inspection.
pub fn is_revision_label(label: &str) -> bool {
    label.starts_with("swarmnet.secret.") || label.starts_with("swarmnet.config.")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn relative_targets_are_where_docker_puts_them() {
        let path = |kind, name: &str| {
            FileTarget { name: name.to_owned(), uid: 0, gid: 0, mode: 0o444 }.path(kind)
        };
        assert_eq!(path(FileObjectKind::Secret, "db"), "/run/secrets/db");
        assert_eq!(path(FileObjectKind::Config, "etc/app.conf"), "/etc/app.conf");
        assert_eq!(path(FileObjectKind::Secret, "/etc/db"), "/etc/db");
    }

    #[test]
    fn labels_tell_the_revision_of_data_that_have_changed() {
        let reference = |kind, name: &str| FileReference {
            kind,
            object_id: FileObjectId::from_text(name),
            name: name.to_owned(),
            target: None,
        };
        let references =
            [reference(FileObjectKind::Secret, "db"), reference(FileObjectKind::Config, "app")];
        let revisions =
            [("db", 1), ("app", 3)].map(|(id, number)| (FileObjectId::from_text(id), number));
        let labels: Vec<_> = revision_labels(&references, &revisions.into()).collect();
        assert_eq!(labels, [("swarmnet.config.app".to_owned(), "3".to_owned())]);
        assert!(labels.iter().all(|(label, _)| is_revision_label(label)));
    }
}
