//! Pure: the stored form of a service.

use serde::{Deserialize, Deserializer, Serialize, Serializer, ser};

use super::labels::{EXTENSION, put_json, read_json};
use crate::id::FileObjectId;
use crate::service::Service;
use crate::task::image_content::ServiceImages;

/// Entry among the revisions of the previous spec that stands for `is_spec_repeated`.
const SPEC_REPEATED: &str = "swarmnet.spec-repeated";
/// Prefix of such an entry with `images` as JSON.
const IMAGES: &str = "swarmnet.images=";

// Names of extensions.
const SERVED: &str = "served";
const CONSTRAINTS_BEFORE_MOVE: &str = "constraints-before-move";
const HAD_SEVERAL_REPLICAS: &str = "had-several-replicas";
const PRIVATE_PORTS: &str = "private-ports";

impl Serialize for Service {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut stored = self.clone();
        let entries = &mut stored.revisions.previous;
        if self.is_spec_repeated {
            entries.insert(FileObjectId::from_text(SPEC_REPEATED), 0);
        }
        if self.images != ServiceImages::default() {
            let json = serde_json::to_string(&self.images).map_err(ser::Error::custom)?;
            entries.insert(FileObjectId::from_text(format!("{IMAGES}{json}")), 0);
        }
        put_json(&mut stored.extensions, SERVED, &self.served)?;
        put_json(&mut stored.extensions, CONSTRAINTS_BEFORE_MOVE, &self.constraints_before_move)?;
        put_json(&mut stored.extensions, HAD_SEVERAL_REPLICAS, &self.had_several_replicas)?;
        put_json(&mut stored.extensions, PRIVATE_PORTS, &self.private_ports)?;
        Self::serialize(&stored, serializer)
    }
}

impl<'de> Deserialize<'de> for Service {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let mut service = Self::deserialize(deserializer)?;
        let entry = service.revisions.previous.remove(&FileObjectId::from_text(SPEC_REPEATED));
        service.is_spec_repeated |= entry.is_some();
        service.revisions.previous.retain(|entry, _| {
            let json = entry.as_str().strip_prefix(IMAGES);
            let Some(Ok(images)) = json.map(serde_json::from_str) else { return true };
            service.images = images;
            false
        });
        service.revisions.previous.retain(|entry, _| {
            let extension = entry.as_str().strip_prefix(EXTENSION);
            let Some((name, value)) = extension.and_then(|text| text.split_once('=')) else {
                return true;
            };
            service.extensions.insert(name.to_owned(), value.to_owned());
            false
        });
        read_json(&mut service.extensions, SERVED, &mut service.served);
        read_json(
            &mut service.extensions,
            CONSTRAINTS_BEFORE_MOVE,
            &mut service.constraints_before_move,
        );
        read_json(&mut service.extensions, HAD_SEVERAL_REPLICAS, &mut service.had_several_replicas);
        read_json(&mut service.extensions, PRIVATE_PORTS, &mut service.private_ports);
        Ok(service)
    }
}
