//! Secrets, configs and API sockets of this node's tasks.
//!
//! Owns: their data on this node, from the managers to the containers. Does not own: the assignment
//! of secrets and configs to tasks (the task's spec).
//!
//! ```text
//!   <directory>/<task id>/<number of the reference in the task's spec>
//!   <directory>/<task id>/api
//! ```
//!
//! The directory is a tmpfs without swap; the data is stored nowhere else on this node. Each file
//! is mounted read-only into its container. A task has all its files or none, and they never
//! change: a new revision belongs to a new task. Files are removed soon after the end of their
//! task, and not before, so that `docker restart` finds them.

mod api_proxy;
mod api_socket;
mod content;
mod error;
mod mask;
mod source;
mod tmpfs;

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, DirBuilder, OpenOptions, Permissions};
use std::io::{self, Write as _};
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt, PermissionsExt, chown};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

pub use api_socket::ListenerStore;
pub(crate) use api_socket::{API_SOCKET, ApiSockets};
use content::content;
pub use error::FilesError;
pub(crate) use mask::SecretMask;
pub use source::{FileSource, ManagerFileSource};
use swarmnet_model::template::TemplateContext;
use swarmnet_model::{
    FileData, FileObjectKind, FileReference, FileTarget, SecretBytes, Task, TaskId,
};
use tokio::time::timeout;
use tonic::Status;

/// Longest wait for a task's files from the managers.
const DELIVERY_BOUND: Duration = Duration::from_secs(20);
/// Access for root, and for the group of the root user in remapped containers; no other user.
const DIRECTORY_MODE: u32 = 0o710;
/// Suffix of a task's directory until complete.
const INCOMPLETE: &str = ".new";

/// Files of secrets and configs on this node.
pub struct FileStore {
    directory: PathBuf,
    source: Arc<dyn FileSource>,
    /// Mounts a tmpfs at the directory.
    mount: fn(&Path) -> io::Result<()>,
    sockets: Option<ApiSockets>,
    /// These outlive the files, until their tasks are removed.
    masks: Mutex<BTreeMap<TaskId, Arc<SecretMask>>>,
}

/// First uid and gid of the engine's containers; 0 unless remapped (`userns-remap`).
pub(crate) type FirstIds = (u32, u32);

impl FileStore {
    /// Creates no directory and mounts no tmpfs before the first file.
    pub fn new(directory: PathBuf, source: Arc<dyn FileSource>) -> Self {
        Self { directory, source, mount: tmpfs::ensure, sockets: None, masks: Mutex::default() }
    }

    /// Adds API sockets, and serves those of running tasks at once.
    pub(crate) fn with_sockets(self, sockets: ApiSockets) -> Self {
        sockets.resume(&self.directory);
        Self { sockets: Some(sockets), ..self }
    }

    /// Returns the directory for a task's files, whether it exists or not.
    pub(crate) fn of(&self, task: &TaskId) -> PathBuf {
        self.directory.join(task.as_str())
    }

    /// Requests and writes the files of a task, unless present.
    ///
    /// # Errors
    /// `FilesError`; no partial files are left.
    pub(crate) async fn deliver(
        &self,
        context: &TemplateContext<'_>,
        first: FirstIds,
    ) -> Result<(), FilesError> {
        let task = context.task;
        let has_files = task.spec.container.files.iter().any(|file| file.target.is_some());
        if has_files && !self.of(&task.id).exists() {
            self.fetch(context, first).await?;
        }
        let Some(sockets) = task.service_labels.options().api.and(self.sockets.as_ref()) else {
            return Ok(());
        };
        let made = (self.mount)(&self.directory)
            .and_then(|()| self.make_directory(&self.of(&task.id), first));
        made.and_then(|()| sockets.serve(&self.directory, &task.id)).map_err(FilesError::ApiSocket)
    }

    /// Reads the delivered files of a task.
    pub(crate) fn read(&self, task: &Task) -> Result<Vec<(FileReference, FileData)>, FilesError> {
        let mut files = Vec::new();
        for (number, reference) in task.spec.container.files.iter().enumerate() {
            if reference.target.is_some() {
                let bytes = fs::read(self.of(&task.id).join(number.to_string()))
                    .map_err(FilesError::Read)?;
                files.push((
                    reference.clone(),
                    FileData { bytes: SecretBytes::new(bytes), is_template: false },
                ));
            }
        }
        Ok(files)
    }

    /// Returns the mask for a task's secrets and secret variables, and keeps it for the time after the
    /// task's end. `None` if the task has secrets that this daemon has not seen.
    pub(crate) fn mask(&self, task: &Task) -> Option<Arc<SecretMask>> {
        let is_secret = |reference: &FileReference| reference.kind == FileObjectKind::Secret;
        let mut mask = SecretMask::of_environment(&task.spec.container.env);
        if !task.spec.container.files.iter().any(is_secret) {
            return Some(Arc::new(mask));
        }
        if let Some(mask) = self.masks().get(&task.id) {
            return Some(Arc::clone(mask));
        }
        for (reference, data) in self.read(task).ok()? {
            if is_secret(&reference) {
                mask.add(data.bytes.expose());
            }
        }
        let mask = Arc::new(mask);
        self.masks().insert(task.id.clone(), Arc::clone(&mask));
        Some(mask)
    }

    fn masks(&self) -> MutexGuard<'_, BTreeMap<TaskId, Arc<SecretMask>>> {
        self.masks.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn make_directory(&self, path: &Path, first: FirstIds) -> io::Result<()> {
        for directory in [&self.directory, path] {
            DirBuilder::new().recursive(true).mode(DIRECTORY_MODE).create(directory)?;
            chown(directory, None, Some(first.1))?;
        }
        Ok(())
    }

    async fn fetch(
        &self,
        context: &TemplateContext<'_>,
        first: FirstIds,
    ) -> Result<(), FilesError> {
        let task = context.task;
        let files = match timeout(DELIVERY_BOUND, self.source.files(&task.id)).await {
            Ok(files) => files?,
            Err(_) => {
                return Err(FilesError::Away(Status::deadline_exceeded("no manager answered")));
            }
        };
        let mut contents = Vec::new();
        for (reference, data) in &files {
            contents.push((reference, content(reference, data, &files, context)?));
        }
        let path = self.of(&task.id);
        let written = self.write(&path, &task.spec.container.files, &contents, first);
        written.map_err(|source| FilesError::Write { path: self.directory.clone(), source })
    }

    fn write(
        &self,
        path: &Path,
        references: &[FileReference],
        contents: &[(&FileReference, SecretBytes)],
        first: FirstIds,
    ) -> io::Result<()> {
        (self.mount)(&self.directory)?;
        let beside = path.with_extension(&INCOMPLETE[1..]);
        remove(&beside)?;
        let write = || {
            self.make_directory(&beside, first)?;
            for (number, reference) in references.iter().enumerate() {
                let found = contents.iter().find(|(known, _)| *known == reference);
                if let (Some((_, bytes)), Some(target)) = (found, &reference.target) {
                    write_file(&beside.join(number.to_string()), bytes, target, first)?;
                }
            }
            fs::rename(&beside, path)
        };
        write().inspect_err(|_| drop(remove(&beside)))
    }

    /// Removes the files of a removed task.
    pub(crate) fn remove(&self, task: &TaskId) {
        self.sockets.iter().for_each(|it| it.retain(|other| other != task));
        report(remove(&self.of(task)));
        self.masks().remove(task);
    }

    /// Removes the files of all tasks except the given ones.
    pub(crate) fn keep(&self, tasks: &BTreeSet<&TaskId>) {
        self.sockets.iter().for_each(|it| it.retain(|task| tasks.contains(task)));
        report(remove_others(&self.directory, tasks));
    }
}

fn remove_others(directory: &Path, tasks: &BTreeSet<&TaskId>) -> io::Result<()> {
    let entries = match fs::read_dir(directory) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        other => other?,
    };
    for entry in entries {
        let entry = entry?;
        let name = entry.file_name();
        let name = name.to_str().unwrap_or_default();
        let task = TaskId::from_text(name.strip_suffix(INCOMPLETE).unwrap_or(name));
        if !tasks.contains(&task) {
            remove(&entry.path())?;
        }
    }
    Ok(())
}

/// Logs a failed removal; the next sweep tries again.
fn report(removed: io::Result<()>) {
    if let Err(error) = removed {
        tracing::warn!(
            %error,
            "cannot remove a task's secrets and configs; the next cleanup tries again"
        );
    }
}

fn write_file(
    path: &Path,
    bytes: &SecretBytes,
    target: &FileTarget,
    (first_uid, first_gid): FirstIds,
) -> io::Result<()> {
    let mut file = OpenOptions::new().write(true).create_new(true).mode(0o000).open(path)?;
    file.write_all(bytes.expose())?;
    let (uid, gid) = (first_uid.saturating_add(target.uid), first_gid.saturating_add(target.gid));
    chown(path, Some(uid), Some(gid))?;
    // As in Docker, without the set-user-id, set-group-id and sticky bits.
    fs::set_permissions(path, Permissions::from_mode(target.mode & 0o777))
}

/// Removes the files of all tasks and unmounts the tmpfs, on a node without tasks.
///
/// # Errors
/// Error of the kernel; the next call removes the rest.
pub fn remove_all(directory: &Path) -> io::Result<()> {
    remove_others(directory, &BTreeSet::new())?;
    tmpfs::remove(directory)
}

fn remove(directory: &Path) -> io::Result<()> {
    api_socket::unmount(&directory.join(API_SOCKET));
    match fs::remove_dir_all(directory) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        other => other,
    }
}

#[cfg(test)]
mod tests;
