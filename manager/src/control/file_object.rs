//! Pure: calls about secrets and configs: create, update, remove.

use swarmnet_model::labels::Place;
use swarmnet_model::limits::{CONFIG_BYTES_BOUND, FILE_OBJECTS_BYTES_MAX, SECRET_BYTES_BOUND};
use swarmnet_model::name::check_file_object_name;
use swarmnet_model::{
    CallError, Code, FileData, FileObject, FileObjectId, FileObjectKind, FileObjectSpec, IdSource,
    Tables, Timestamp, Version,
};

use crate::control::call::CallDecision;
use crate::store::Change;

/// Creates a secret or config.
pub(super) fn create(
    tables: &Tables,
    spec: &FileObjectSpec,
    now: Timestamp,
    ids: &mut dyn IdSource,
) -> Result<CallDecision, CallError> {
    let kind = spec.kind.as_str();
    check_file_object_name(&spec.name)?;
    Place::File.check_new(&spec.labels)?;
    let Some(data) = &spec.data else { return Err(wrong_size(spec.kind)) };
    check_size(spec.kind, data)?;
    check_room(tables, data)?;
    if tables.file_objects.named(spec.kind, &spec.name).is_some() {
        let message = format!("{kind} {} already exists", spec.name);
        return Err(CallError::manager(Code::AlreadyExists, message));
    }
    let id = FileObjectId::generate(ids);
    let object = FileObject {
        id: id.clone(),
        version: tables.version,
        created_at: now,
        updated_at: now,
        kind: spec.kind,
        name: spec.name.clone(),
        labels: spec.labels.clone().into(),
        revisions: [(1, data.clone())].into(),
    };
    Ok(CallDecision::created(Change::CreateFileObject(Box::new(object)), id))
}

/// Changes the labels or data of a secret or config; an empty name keeps the present name. New data
/// update the services that use the object.
pub(super) fn update(
    tables: &Tables,
    id: &FileObjectId,
    version: Version,
    spec: &FileObjectSpec,
) -> Result<CallDecision, CallError> {
    let present = find(tables, id, spec.kind)?;
    if present.version != version {
        return Err(CallError::out_of_sequence());
    }
    Place::File.check_changes(&spec.labels, &present.labels)?;
    let newest = present.newest().map(|(_, data)| data);
    let data = spec.data.clone().filter(|data| Some(data) != newest);
    let is_renamed = !spec.name.is_empty() && spec.name != present.name;
    if is_renamed || (data.is_some() && present.is_immutable()) {
        return Err(CallError::invalid("only updates to Labels are allowed"));
    }
    if let Some(data) = &data {
        check_size(spec.kind, data)?;
        check_room(tables, data)?;
    }
    let (id, labels) = (id.clone(), spec.labels.clone());
    Ok(CallDecision::done(Change::UpdateFileObject { id, expected: version, labels, data }))
}

/// Removes a secret or config, unless a service uses it; services under removal do not count.
pub(super) fn remove(tables: &Tables, id: &FileObjectId) -> Result<CallDecision, CallError> {
    let object = tables.file_objects.get(id);
    let object = object.ok_or_else(|| CallError::not_found("secret or config", id.as_str()))?;
    let mut users: Vec<_> = tables.users_of_file_object(id).collect();
    users.sort_unstable();
    if users.is_empty() {
        return Ok(CallDecision::done(Change::RemoveFileObject { id: id.clone() }));
    }
    let services = if users.len() == 1 { "service" } else { "services" };
    let (kind, name, users) = (object.kind.as_str(), &object.name, users.join(", "));
    let message = format!("{kind} '{name}' is in use by the following {services}: {users}");
    Err(CallError::invalid(message))
}

fn find<'a>(
    tables: &'a Tables,
    id: &FileObjectId,
    kind: FileObjectKind,
) -> Result<&'a FileObject, CallError> {
    let found = tables.file_objects.get(id).filter(|object| object.kind == kind);
    found.map(AsRef::as_ref).ok_or_else(|| CallError::not_found(kind.as_str(), id.as_str()))
}

fn check_size(kind: FileObjectKind, data: &FileData) -> Result<(), CallError> {
    if data.bytes.is_empty() || data.bytes.len() >= bound(kind) {
        return Err(wrong_size(kind));
    }
    Ok(())
}

fn bound(kind: FileObjectKind) -> usize {
    match kind {
        FileObjectKind::Secret => SECRET_BYTES_BOUND,
        FileObjectKind::Config => CONFIG_BYTES_BOUND,
    }
}

fn wrong_size(kind: FileObjectKind) -> CallError {
    CallError::invalid(format!(
        "{} data must be larger than 0 and less than {} bytes",
        kind.as_str(),
        bound(kind)
    ))
}

/// Checks the total size of all secrets and configs, because every manager holds all data in
/// memory.
fn check_room(tables: &Tables, data: &FileData) -> Result<(), CallError> {
    let held = tables.file_objects.bytes();
    if held + data.bytes.len() <= FILE_OBJECTS_BYTES_MAX {
        return Ok(());
    }
    let message = format!(
        "the secrets and configs of this swarm already hold {held} bytes, and may hold \
         {FILE_OBJECTS_BYTES_MAX}: remove some first"
    );
    Err(CallError::manager(Code::FailedPrecondition, message))
}

#[cfg(test)]
#[path = "file_object_tests.rs"]
mod tests;
