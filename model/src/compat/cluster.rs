//! Pure: the stored form of the cluster object.

use serde::de::DeserializeOwned;
use serde::{Deserialize, Deserializer, Serialize, Serializer, ser};

use super::labels::{put_extensions, take, take_extensions};
use crate::cluster::Cluster;
use crate::extensions::Extensions;

/// Name of the extension with the records about volumes, as JSON.
const VOLUMES: &str = "volumes";
/// Later records have their own extensions, because earlier versions refuse unknown fields in the first.
const LEFT_VOLUMES: &str = "left-volumes";
const SUSPENDED_MARKS: &str = "suspended-volume-marks";

impl Serialize for Cluster {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut stored = self.clone();
        put_json(&mut stored.extensions, VOLUMES, &self.volumes)?;
        put_json(&mut stored.extensions, LEFT_VOLUMES, &self.volumes.left)?;
        put_json(&mut stored.extensions, SUSPENDED_MARKS, &self.volumes.suspended)?;
        put_extensions(&mut stored.spec.labels, &stored.extensions);
        Self::serialize(&stored, serializer)
    }
}

impl<'de> Deserialize<'de> for Cluster {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let mut cluster = Self::deserialize(deserializer)?;
        cluster.extensions = take_extensions(&mut cluster.spec.labels);
        cluster.volumes = take_json(&mut cluster.extensions, VOLUMES);
        cluster.volumes.left = take_json(&mut cluster.extensions, LEFT_VOLUMES);
        cluster.volumes.suspended = take_json(&mut cluster.extensions, SUSPENDED_MARKS);
        Ok(cluster)
    }
}

fn put_json<T: Serialize + Default + PartialEq, E: ser::Error>(
    extensions: &mut Extensions,
    name: &str,
    value: &T,
) -> Result<(), E> {
    if *value != T::default() {
        extensions.insert(name.to_owned(), serde_json::to_string(value).map_err(E::custom)?);
    }
    Ok(())
}

fn take_json<T: DeserializeOwned + Default>(extensions: &mut Extensions, name: &str) -> T {
    take(extensions, name, |text| serde_json::from_str(text).ok()).unwrap_or_default()
}
