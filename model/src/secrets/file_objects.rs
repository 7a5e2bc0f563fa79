//! Pure: all secrets and configs, indexed by id and by name.

use std::ops::Deref;
use std::sync::Arc;

use imbl::OrdMap;
use serde::{Deserialize, Serialize, Serializer};

use crate::id::FileObjectId;
use crate::secrets::file_object::{FileObject, FileObjectKind};

type ById = OrdMap<FileObjectId, Arc<FileObject>>;
/// Shared text, because a persistent map copies its keys with every write.
type Name = (FileObjectKind, Arc<str>);

/// Secrets and configs of a swarm; usable and stored as a map by id.
///
/// The index by name and the sum of all bytes are kept beside the map, so that a write costs the
/// same for any number of objects.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(from = "ById")]
pub struct FileObjects {
    by_id: ById,
    ids: OrdMap<Name, FileObjectId>,
    /// Bytes of all revisions.
    bytes: usize,
}

impl FileObjects {
    /// Returns the object of that kind and name.
    pub fn named(&self, kind: FileObjectKind, name: &str) -> Option<&Arc<FileObject>> {
        self.by_id.get(self.ids.get(&(kind, name.into()))?)
    }

    /// Returns the bytes of data in all revisions.
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// Adds an object, or replaces the object with the same id.
    pub fn insert(&mut self, object: Arc<FileObject>) {
        let (name, id) = (name_of(&object), object.id.clone());
        self.bytes += bytes_of(&object);
        if let Some(old) = self.by_id.insert(id.clone(), object) {
            self.forget(&old);
        }
        self.ids.insert(name, id);
    }

    /// Removes an object; an unknown id is ignored.
    pub fn remove(&mut self, id: &FileObjectId) {
        if let Some(object) = self.by_id.remove(id) {
            self.forget(&object);
        }
    }

    fn forget(&mut self, object: &FileObject) {
        self.bytes -= bytes_of(object);
        self.ids.remove(&name_of(object));
    }
}

fn name_of(object: &FileObject) -> Name {
    (object.kind, object.name.as_str().into())
}

fn bytes_of(object: &FileObject) -> usize {
    object.revisions.values().map(|data| data.bytes.len()).sum()
}

impl Deref for FileObjects {
    type Target = ById;

    fn deref(&self) -> &ById {
        &self.by_id
    }
}

impl FromIterator<Arc<FileObject>> for FileObjects {
    fn from_iter<T: IntoIterator<Item = Arc<FileObject>>>(objects: T) -> Self {
        let mut all = Self::default();
        objects.into_iter().for_each(|object| all.insert(object));
        all
    }
}

impl From<ById> for FileObjects {
    fn from(by_id: ById) -> Self {
        by_id.values().cloned().collect()
    }
}

impl Serialize for FileObjects {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.by_id.serialize(serializer)
    }
}

#[cfg(test)]
mod tests {

    use super::*;
    use crate::clock::Timestamp;
    use crate::object_version::Version;
    use crate::secrets::file_object::FileData;
    use crate::secrets::secret_bytes::SecretBytes;

    fn config(id: &str, name: &str, bytes: &[u8]) -> Arc<FileObject> {
        let data = FileData { bytes: SecretBytes::new(bytes.to_vec()), is_template: false };
        Arc::new(FileObject {
            id: FileObjectId::from_text(id),
            version: Version(1),
            created_at: Timestamp::default(),
            updated_at: Timestamp::default(),
            kind: FileObjectKind::Config,
            name: name.to_owned(),
            labels: Default::default(),
            revisions: [(1, data)].into(),
        })
    }

    #[test]
    fn names_and_bytes_follow_the_objects() {
        let mut all: FileObjects =
            [config("a", "one", b"1"), config("b", "two", b"22")].into_iter().collect();
        assert_eq!(all.named(FileObjectKind::Config, "two").unwrap().id.as_str(), "b");
        assert!(all.named(FileObjectKind::Secret, "two").is_none());
        all.insert(config("b", "three", b"333"));
        assert!(all.named(FileObjectKind::Config, "two").is_none());
        assert_eq!((all.len(), all.bytes()), (2, 4));
        assert_eq!(FileObjects::from(all.by_id.clone()), all, "as it is read from a snapshot");
        all.remove(&FileObjectId::from_text("a"));
        all.remove(&FileObjectId::from_text("b"));
        assert_eq!(all, FileObjects::default());
    }
}
