//! Pure: the stored form of the cluster object.

use serde::{Deserialize, Deserializer, Serialize, Serializer, ser};

use super::labels::{put_extensions, take, take_extensions};
use crate::cluster::Cluster;
use crate::cluster::volumes::VolumeRecords;

/// Name of the extension with the records about volumes, as JSON.
const VOLUMES: &str = "volumes";

impl Serialize for Cluster {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut stored = self.clone();
        if self.volumes != VolumeRecords::default() {
            let text = serde_json::to_string(&self.volumes).map_err(ser::Error::custom)?;
            stored.extensions.insert(VOLUMES.to_owned(), text);
        }
        put_extensions(&mut stored.spec.labels, &stored.extensions);
        Self::serialize(&stored, serializer)
    }
}

impl<'de> Deserialize<'de> for Cluster {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let mut cluster = Self::deserialize(deserializer)?;
        cluster.extensions = take_extensions(&mut cluster.spec.labels);
        cluster.volumes =
            take(&mut cluster.extensions, VOLUMES, |text| serde_json::from_str(text).ok())
                .unwrap_or_default();
        Ok(cluster)
    }
}
