//! Configs in a test cluster.

use std::collections::BTreeMap;
use std::sync::Arc;

use swarmnet_model::{
    FileData, FileObject, FileObjectId, FileObjectKind, FileReference, FileTarget, SecretBytes,
    Service, Version,
};

use super::{START, World};
use crate::store::Change;

fn data(revision: u64) -> FileData {
    let bytes = SecretBytes::new(revision.to_string().into_bytes());
    FileData { bytes, is_template: false }
}

impl World {
    pub(super) fn put_config(&mut self, name: &str) {
        let object = FileObject {
            id: FileObjectId::from_text(name),
            version: Version(1),
            created_at: START,
            updated_at: START,
            kind: FileObjectKind::Config,
            name: name.to_owned(),
            labels: Default::default(),
            revisions: [(1, data(1))].into(),
        };
        self.tables.file_objects.insert(Arc::new(object));
    }

    /// Changes the data of a config, as an update call does.
    pub fn change_config(&mut self, name: &str) {
        let id = FileObjectId::from_text(name);
        let object = &self.tables.file_objects[&id];
        let expected = object.version;
        let number = object.newest().expect("it has data").0 + 1;
        let labels = BTreeMap::new();
        let data = Some(data(number));
        self.write(vec![Change::UpdateFileObject { id, expected, labels, data }]);
    }
}

/// Adds a config to the tasks of a service.
pub(super) fn refer(service: &mut Service, name: &str) {
    let object_id = FileObjectId::from_text(name);
    let target = FileTarget { name: name.to_owned(), uid: 0, gid: 0, mode: 0o444 };
    service.revisions.current.insert(object_id.clone(), 1);
    service.spec.task.container.files.push(FileReference {
        kind: FileObjectKind::Config,
        object_id,
        name: name.to_owned(),
        target: Some(target),
    });
}
