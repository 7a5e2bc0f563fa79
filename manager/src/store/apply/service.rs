//! Pure: writes of services.

use std::sync::Arc;

use swarmnet_model::{
    DesiredState, FileObjectId, Service, ServiceEndpoint, ServiceId, ServiceSpec, UpdateStatus,
    Version, Vip,
};

use super::{TableWriter, VersionedObject, conflict, exists, in_use, missing, replace};
use crate::store::Refused;

impl TableWriter<'_> {
    pub(super) fn create_service(&mut self, service: &Service) -> Result<(), Refused> {
        if self.tables.services.contains_key(&service.id) {
            return Err(exists("service", &service.id));
        }
        self.check_spec(&service.id, &service.spec)?;
        let mut service = service.clone();
        self.choose_revisions(&mut service);
        service.created_at = self.now;
        service.spec_version = self.version;
        service.stamp(self.version, self.now);
        self.tables.services.insert(service.id.clone(), Arc::new(service));
        Ok(())
    }

    pub(super) fn update_service(
        &mut self,
        service: &Service,
        expected: Version,
    ) -> Result<(), Refused> {
        let present =
            self.kept_service(&service.id).ok_or_else(|| missing("service", &service.id))?;
        if present.spec_version != expected {
            return Err(conflict("service", &service.id));
        }
        self.check_spec(&service.id, &service.spec)?;
        let mut changed = Service::clone(&present);
        changed.spec = service.spec.clone();
        changed.job = service.job;
        changed.revisions = service.revisions.clone();
        self.choose_revisions(&mut changed);
        if changed.spec != present.spec
            || changed.job != present.job
            || changed.revisions.current != present.revisions.current
            // The write of the next execution must not bring older credentials back.
            || changed.spec.is_scheduled() && service.registry != present.registry
        {
            changed.spec_version = self.version;
        }
        changed.previous_spec = service.previous_spec.clone();
        changed.is_spec_repeated = service.is_spec_repeated;
        changed.images = service.images.clone();
        changed.served = service.served;
        changed.constraints_before_move = service.constraints_before_move.clone();
        changed.had_several_replicas = service.had_several_replicas;
        changed.private_ports = service.private_ports.clone();
        changed.extensions = service.extensions.clone();
        changed.registry = service.registry.clone();
        changed.update_status = service.update_status.clone();
        self.put_service(changed);
        Ok(())
    }

    /// Chooses the newest revision of each secret and config without a chosen revision, and drops revisions that the
    /// spec does not use.
    fn choose_revisions(&self, service: &mut Service) {
        let files = &service.spec.task.container.files;
        let chosen = &service.revisions.current;
        let revision = |id: &FileObjectId| {
            let newest = || Some(self.tables.file_objects.get(id)?.newest()?.0);
            chosen.get(id).copied().or_else(newest)
        };
        let current = files.iter().filter_map(|file| {
            let id = &file.object_id;
            Some((id.clone(), revision(id)?))
        });
        service.revisions.current = current.collect();
    }

    /// Checks that the name is unique among services that are not being removed, and that networks, secrets and configs
    /// exist.
    fn check_spec(&self, id: &ServiceId, spec: &ServiceSpec) -> Result<(), Refused> {
        let namesake =
            self.tables.services.values().any(|other| {
                !other.pending_delete && other.id != *id && other.spec.name == spec.name
            });
        if namesake {
            return Err(exists("service", &spec.name));
        }
        let known = |id| self.tables.kept_network(id).is_some();
        let of_nodes = |id| self.tables.node_networks.contains_key(id);
        if let Some(n) = spec.task.node_networks.iter().find(|n| !of_nodes(&n.network_id)) {
            return Err(missing("network", &n.network_id));
        }
        let mut files = spec.task.container.files.iter();
        if let Some(f) = files.find(|f| !self.tables.file_objects.contains_key(&f.object_id)) {
            return Err(missing(f.kind.as_str(), &f.name));
        }
        match spec.task.networks.iter().find(|network| !known(&network.network_id)) {
            Some(network) => Err(missing("network", &network.network_id)),
            None => Ok(()),
        }
    }

    /// Clears the endpoint together with marking, so that a VIP or port never has two services in the tables.
    pub(super) fn mark_service_removed(&mut self, id: &ServiceId) -> Result<(), Refused> {
        let present = self.tables.services.get(id).ok_or_else(|| missing("service", id))?;
        let mut changed = Service::clone(present);
        changed.pending_delete = true;
        changed.endpoint = None;
        self.put_service(changed);
        let tasks: Vec<_> = self.tables.tasks.of(id).map(|task| task.id.clone()).collect();
        for task in &tasks {
            self.set_desired_state(task, DesiredState::Remove);
        }
        Ok(())
    }

    pub(super) fn remove_service(&mut self, id: &ServiceId) -> Result<(), Refused> {
        if !self.tables.services.contains_key(id) {
            return Err(missing("service", id));
        }
        if let Some(task) = self.tables.tasks.of(id).next() {
            return Err(in_use("service", id, format!("task {}", task.id)));
        }
        self.tables.services.remove(id);
        Ok(())
    }

    pub(super) fn set_service_endpoint(
        &mut self,
        id: &ServiceId,
        spec_version: Version,
        endpoint: &ServiceEndpoint,
    ) {
        let Some(present) = self.kept_service(id) else {
            return;
        };
        // A standalone container may have taken an address since the allocator chose the VIPs.
        let known = |vip: &&Vip| present.endpoint.as_ref().is_some_and(|e| e.vips.contains(*vip));
        let mut new = endpoint.vips.iter().filter(|vip| !known(vip));
        let taken = new.any(|vip| self.attached_has(&vip.network_id, vip.address.ip()));
        if present.spec_version == spec_version && !taken {
            let mut changed = Service::clone(&present);
            changed.endpoint = Some(endpoint.clone());
            self.put_service(changed);
        }
    }

    pub(super) fn set_update_status(
        &mut self,
        id: &ServiceId,
        spec_version: Version,
        status: Option<&UpdateStatus>,
    ) {
        let Some(present) = self.kept_service(id) else {
            return;
        };
        if present.spec_version == spec_version {
            let mut changed = Service::clone(&present);
            changed.update_status = status.cloned();
            self.put_service(changed);
        }
    }

    /// Returns the service, unless it is gone or being removed.
    pub(super) fn kept_service(&self, id: &ServiceId) -> Option<Arc<Service>> {
        self.tables.services.get(id).filter(|service| !service.pending_delete).cloned()
    }

    pub(super) fn put_service(&mut self, service: Service) {
        let id = service.id.clone();
        replace(&mut self.tables.services, &id, service, (self.version, self.now));
    }
}
