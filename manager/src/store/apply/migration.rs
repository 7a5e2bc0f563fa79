//! Pure: writes of the records that stored objects lack. They keep `updated_at`, from which timers count.

use std::sync::Arc;

use swarmnet_model::service::served::ServedVersions;
use swarmnet_model::task::image_content::ServiceImages;
use swarmnet_model::task::slot_history::SlotHistory;
use swarmnet_model::{Service, ServiceId, SlotRecord, Task, TaskId, Version};

use super::TableWriter;

impl TableWriter<'_> {
    pub(super) fn record_versions(
        &mut self,
        id: &ServiceId,
        expected: Version,
        images: &ServiceImages,
        served: ServedVersions,
    ) {
        let Some(present) = self.kept_service(id).filter(|service| service.version == expected)
        else {
            return;
        };
        let recorded = Service {
            version: self.version,
            images: images.clone(),
            served,
            ..Service::clone(&present)
        };
        self.tables.services.insert(id.clone(), Arc::new(recorded));
    }

    pub(super) fn record_slot(
        &mut self,
        id: &TaskId,
        history: &SlotHistory,
        record: Option<&SlotRecord>,
    ) {
        let Some(present) =
            self.tables.tasks.get(id).filter(|task| task.slot_facts.history.is_none())
        else {
            return;
        };
        let mut recorded = Task::clone(present);
        recorded.version = self.version;
        recorded.slot_facts.history = Some(history.clone());
        recorded.slot_facts.record = record.cloned();
        self.tables.tasks.insert(recorded);
    }
}
