//! Pure: the record of whether the versions of a service have served. `model/src/rules/service_versions.rs` has the
//! rules.

use serde::{Deserialize, Serialize};

use crate::clock::Timestamp;

/// Record about one version.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Served {
    /// No write has replaced the version yet.
    #[default]
    Unrecorded,
    Never,
    /// A task has run, but none for the monitor period. The time is as in `Since`.
    Ran(Timestamp),
    /// The version has failed before it served, and was not kept for a rollback. New data do not change that.
    Failed,
    /// The version has served. The time is that at which its first running task was assigned to a node.
    Since(Timestamp),
}

/// Records about the two versions of a service, stored beside their specs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ServedVersions {
    pub current: Served,
    pub previous: Served,
    /// Last execution of a job that a rollback has begun. It is the migration of an earlier version.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rolled_back_iteration: Option<u64>,
}

impl ServedVersions {
    /// Begins the record of a version that differs from the present one only by the data of secrets and configs.
    pub(crate) fn take_new_data(&mut self) {
        if self.current != Served::Failed {
            self.current = Served::Unrecorded;
        }
    }

    #[must_use]
    pub(crate) fn rolled_back(self) -> Self {
        Self { current: self.previous, previous: self.current, ..self }
    }
}
