//! Pure: the stored form of a task.
//!
//! ```text
//!   swarmnet.slot = "2@1700000000000000000 5@1700000000000000000@NODE"
//!                    restarts@last time    failures@last time@node
//! ```

use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::labels::{LAST_NODE, REPLACES, SLOT_RECORD, put_json, read, read_json, take_extensions};
use crate::clock::Timestamp;
use crate::id::{NodeId, TaskId};
use crate::task::Task;
use crate::task::image_content::ReportedImage;
use crate::task::slot_record::{SlotFacts, SlotRecord, Tally};

// Names of extensions.
const LOGICAL_TIME: &str = "logical-time";
const ROLLBACK_DIGEST: &str = "rollback-digest";
const IMAGES: &str = "images";
const SLOT_HISTORY: &str = "slot-history";

impl Serialize for Task {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        if self.slot_facts == SlotFacts::default() {
            return Self::serialize(self, serializer);
        }
        let SlotFacts { record, history, last_node, replaces, logical_time, images } =
            &self.slot_facts;
        let mut stored = self.clone();
        let extensions = &mut stored.extensions;
        extensions.extend(logical_time.map(|time| (LOGICAL_TIME.to_owned(), time.0.to_string())));
        put_json(extensions, IMAGES, images)?;
        put_json(extensions, SLOT_HISTORY, history)?;
        let facts = [
            (SLOT_RECORD, record.as_ref().map(record_text)),
            (LAST_NODE, last_node.as_ref().map(NodeId::to_string)),
            (REPLACES, replaces.as_ref().map(TaskId::to_string)),
        ];
        let labels = &mut stored.service_labels;
        labels
            .extend(facts.into_iter().filter_map(|(name, value)| Some((name.to_owned(), value?))));
        Self::serialize(&stored, serializer)
    }
}

impl<'de> Deserialize<'de> for Task {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let mut task = Self::deserialize(deserializer)?;
        let labels = &mut task.service_labels;
        let extensions = &mut task.extensions;
        extensions.extend(take_extensions(labels));
        let facts = &mut task.slot_facts;
        read(labels, SLOT_RECORD, &mut facts.record, |text| parse_record(text).map(Some));
        read(labels, LAST_NODE, &mut facts.last_node, |id| Some(Some(NodeId::from_text(id))));
        read(labels, REPLACES, &mut facts.replaces, |id| Some(Some(TaskId::from_text(id))));
        read_json(extensions, LOGICAL_TIME, &mut facts.logical_time);
        read_json(extensions, SLOT_HISTORY, &mut facts.history);
        read_json(extensions, IMAGES, &mut facts.images);
        // The digest of a rollback is stored alone, or as a copy of the first report.
        if let Some(digest) = extensions.remove(ROLLBACK_DIGEST)
            && facts.images.reported.is_empty()
        {
            let architecture = String::new();
            facts.images.reported.push(ReportedImage { architecture, digest, nodes: [].into() });
            facts.images.is_restored = true;
        }
        Ok(task)
    }
}

fn record_text(record: &SlotRecord) -> String {
    let restarts = record.restarts.iter().map(|of| format!("{}@{}", of.count, of.last.0));
    let failures =
        record.failures.iter().map(|(node, of)| format!("{}@{}@{node}", of.count, of.last.0));
    restarts.chain(failures).collect::<Vec<_>>().join(" ")
}

fn parse_record(text: &str) -> Option<SlotRecord> {
    let mut record = SlotRecord::default();
    for entry in text.split_whitespace() {
        let mut parts = entry.splitn(3, '@');
        let count = parts.next()?.parse().ok()?;
        let tally = Tally { count, last: Timestamp(parts.next()?.parse().ok()?) };
        match parts.next() {
            Some(node) => record.failures.push((NodeId::from_text(node), tally)),
            None => record.restarts.push(tally),
        }
    }
    Some(record)
}
