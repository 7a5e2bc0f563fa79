//! Pure: writes of secrets and configs, and updates of the services that use them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use swarmnet_model::{FileData, FileObject, FileObjectId, Service, Version, compat};

use super::{TableWriter, VersionedObject, conflict, exists, in_use, missing};
use crate::store::Refused;

impl TableWriter<'_> {
    pub(super) fn create_file_object(&mut self, object: &FileObject) -> Result<(), Refused> {
        let (kind, name) = (object.kind, &object.name);
        let present = &self.tables.file_objects;
        if present.contains_key(&object.id) || present.named(kind, name).is_some() {
            return Err(exists(kind.as_str(), name));
        }
        let mut object = object.clone();
        object.created_at = self.now;
        object.stamp(self.version, self.now);
        self.tables.file_objects.insert(Arc::new(object));
        Ok(())
    }

    pub(super) fn update_file_object(
        &mut self,
        id: &FileObjectId,
        expected: Version,
        labels: &BTreeMap<String, String>,
        data: Option<&FileData>,
    ) -> Result<(), Refused> {
        let present =
            self.tables.file_objects.get(id).ok_or_else(|| missing("secret or config", id))?;
        if present.version != expected {
            return Err(conflict(present.kind.as_str(), id));
        }
        let mut changed = FileObject::clone(present);
        changed.labels = labels.clone().into();
        if let Some(data) = data {
            let number = changed.newest().map_or(1, |(number, _)| number + 1);
            self.bring_to_services(id, number);
            changed.revisions.insert(number, data.clone());
        }
        let (used, newest) = (self.used_revisions(id), changed.newest().map(|(number, _)| number));
        changed.revisions.retain(|number, _| used.contains(number) || Some(*number) == newest);
        if self.tables.file_objects.get(id).is_some_and(|present| **present != changed) {
            changed.stamp(self.version, self.now);
            self.tables.file_objects.insert(Arc::new(changed));
        }
        Ok(())
    }

    pub(super) fn remove_file_object(&mut self, id: &FileObjectId) -> Result<(), Refused> {
        let kind = self.tables.file_objects.get(id).map(|object| object.kind.as_str());
        let kind = kind.ok_or_else(|| missing("secret or config", id))?;
        if let Some(user) = self.tables.users_of_file_object(id).next() {
            return Err(in_use(kind, id, format!("service {user}")));
        }
        self.tables.file_objects.remove(id);
        Ok(())
    }

    /// Switches services to a new revision; a job switches when it is executed again.
    fn bring_to_services(&mut self, id: &FileObjectId, number: u64) {
        let uses = |service: &&Arc<Service>| {
            !service.pending_delete
                && service.job.is_none()
                && service.revisions.current.contains_key(id)
        };
        let users: Vec<_> = self.tables.services.values().filter(uses).cloned().collect();
        for service in users {
            let mut changed = Service::clone(&service);
            compat::apply_new_data(self.tables, &mut changed, (id, number), self.now);
            changed.spec_version = self.version;
            self.put_service(changed);
        }
    }

    /// Returns the revisions in use by services, their previous specs and tasks that have not ended.
    fn used_revisions(&self, id: &FileObjectId) -> BTreeSet<u64> {
        let services = self.tables.services.values();
        let of_services =
            services.flat_map(|service| [&service.revisions.current, &service.revisions.previous]);
        let tasks = self.tables.tasks.values().filter(|task| !task.status.state.is_terminal());
        let of_tasks = tasks.map(|task| &task.revisions);
        of_services.chain(of_tasks).filter_map(|revisions| revisions.get(id)).copied().collect()
    }
}
