//! Pure: the stored form of the cluster object.

use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::labels::{put_json, read_json, take_extensions};
use crate::cluster::Cluster;
use crate::cluster::volumes::Hold;

/// Name of the extension with the records about volumes, as JSON.
const VOLUMES: &str = "volumes";
/// The other records have their own extensions.
const LEFT_VOLUMES: &str = "left-volumes";
const SUSPENDED_MARKS: &str = "suspended-volume-marks";
const CONSENTS: &str = "volume-consents";
const HELD_VOLUMES: &str = "held-volumes";
/// Names in [`HELD_VOLUMES`] whose node was removed. The previous release holds them as volumes of a replaced node.
const HELD_AFTER_REMOVAL: &str = "held-after-removal";
const FORMER_HOMES: &str = "former-volume-homes";
const ORIGINAL_REPLICAS: &str = "original-replicas";
const VOLUME_EVENTS: &str = "volume-events";
const PUSHED_TAGS: &str = "pushed-tags";
const SWITCHING_NODES: &str = "switching-nodes";

impl Serialize for Cluster {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut stored = self.clone();
        put_json(&mut stored.extensions, VOLUMES, &self.volumes)?;
        put_json(&mut stored.extensions, LEFT_VOLUMES, &self.volumes.left)?;
        put_json(&mut stored.extensions, SUSPENDED_MARKS, &self.volumes.suspended)?;
        put_json(&mut stored.extensions, CONSENTS, &self.volumes.consents)?;
        let mut after_removal = Vec::new();
        for (name, hold) in &mut stored.volumes.held {
            if let Hold::NodeRemoved { hostname } = hold {
                *hold = Hold::NodeReplaced { hostname: hostname.clone() };
                after_removal.push(name.clone());
            }
        }
        put_json(&mut stored.extensions, HELD_VOLUMES, &stored.volumes.held)?;
        put_json(&mut stored.extensions, HELD_AFTER_REMOVAL, &after_removal)?;
        put_json(&mut stored.extensions, FORMER_HOMES, &self.volumes.former_homes)?;
        put_json(&mut stored.extensions, ORIGINAL_REPLICAS, &self.volumes.original_replicas)?;
        put_json(&mut stored.extensions, VOLUME_EVENTS, &self.volumes.events)?;
        put_json(&mut stored.extensions, PUSHED_TAGS, &self.pushed_tags)?;
        put_json(&mut stored.extensions, SWITCHING_NODES, &self.switching_nodes)?;
        Self::serialize(&stored, serializer)
    }
}

impl<'de> Deserialize<'de> for Cluster {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let mut cluster = Self::deserialize(deserializer)?;
        cluster.extensions.extend(take_extensions(&mut cluster.spec.labels));
        read_json(&mut cluster.extensions, VOLUMES, &mut cluster.volumes);
        read_json(&mut cluster.extensions, LEFT_VOLUMES, &mut cluster.volumes.left);
        read_json(&mut cluster.extensions, SUSPENDED_MARKS, &mut cluster.volumes.suspended);
        read_json(&mut cluster.extensions, CONSENTS, &mut cluster.volumes.consents);
        read_json(&mut cluster.extensions, HELD_VOLUMES, &mut cluster.volumes.held);
        let mut after_removal: Vec<String> = Vec::new();
        read_json(&mut cluster.extensions, HELD_AFTER_REMOVAL, &mut after_removal);
        for name in after_removal {
            if let Some(hold) = cluster.volumes.held.get_mut(&name)
                && let Hold::NodeReplaced { hostname } = hold
            {
                *hold = Hold::NodeRemoved { hostname: hostname.clone() };
            }
        }
        read_json(&mut cluster.extensions, FORMER_HOMES, &mut cluster.volumes.former_homes);
        read_json(
            &mut cluster.extensions,
            ORIGINAL_REPLICAS,
            &mut cluster.volumes.original_replicas,
        );
        read_json(&mut cluster.extensions, VOLUME_EVENTS, &mut cluster.volumes.events);
        read_json(&mut cluster.extensions, PUSHED_TAGS, &mut cluster.pushed_tags);
        read_json(&mut cluster.extensions, SWITCHING_NODES, &mut cluster.switching_nodes);
        Ok(cluster)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::extensions::Extensions;
    use crate::{ClusterId, JoinTokens, RootCa, SecretText};

    #[test]
    fn the_stored_decisions_about_volumes_are_read_and_written_unchanged() {
        let root_ca = RootCa { certificate_pem: String::new(), key_pem: SecretText::default() };
        let tokens = JoinTokens { worker: SecretText::default(), manager: SecretText::default() };
        let mut cluster = Cluster::new(ClusterId::from_text("cluster"), root_ca, tokens);
        for (name, text) in [
            ("volumes", r#"{"moves":[],"outdated":[],"lost":[]}"#),
            (
                "volume-consents",
                r#"[{"volume":"a","node":"n","service":"s","is_loss_accepted":true}]"#,
            ),
            (
                "held-volumes",
                r#"{"a":{"Restored":{"hostname":"h"}},"b":{"NodeReplaced":{"hostname":"h"}}}"#,
            ),
            ("held-after-removal", r#"["b"]"#),
            ("former-volume-homes", r#"[{"volume":"a","hostname":"h","has_unique_data":true}]"#),
            ("original-replicas", r#"{"db":{"slot":1,"volumes":["a"]}}"#),
            ("pushed-tags", r#"{"a:1":{"contents":{"amd64":"c"},"pushed_at":1}}"#),
            ("volume-events", r#"[{"time":1,"volume":"a","text":"t"}]"#),
        ] {
            cluster.extensions.insert(name.to_owned(), text.to_owned());
        }
        let stored = serde_json::to_string(&cluster).unwrap();
        let read: Cluster = serde_json::from_str(&stored).unwrap();
        assert_eq!(read.extensions, Extensions::default());
        assert_eq!(serde_json::to_string(&read).unwrap(), stored);
    }
}
