//! Pure: the stored form of a service.

use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::id::FileObjectId;
use crate::service::Service;

/// Entry among the revisions of the previous spec that stands for `is_spec_repeated`. Older managers keep the
/// entry, and drop it exactly when the flag ends: at the next changed spec or rollback.
const SPEC_REPEATED: &str = "swarmnet.spec-repeated";

impl Serialize for Service {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        if !self.is_spec_repeated {
            return Self::serialize(self, serializer);
        }
        let mut stored = self.clone();
        stored.revisions.previous.insert(FileObjectId::from_text(SPEC_REPEATED), 0);
        Self::serialize(&stored, serializer)
    }
}

impl<'de> Deserialize<'de> for Service {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let mut service = Self::deserialize(deserializer)?;
        let entry = service.revisions.previous.remove(&FileObjectId::from_text(SPEC_REPEATED));
        service.is_spec_repeated = entry.is_some();
        Ok(service)
    }
}
