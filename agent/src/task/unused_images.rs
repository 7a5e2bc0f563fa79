//! Pure: decides about images that the agent has pulled. Images that a user has pulled, built or
//! loaded are never among them.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use swarmnet_model::Timestamp;

use crate::engine::image::is_pinned;
use crate::engine::image_store::EngineImage;

/// Use of the disk, in percent, from which images are removed early, and at which this ends. The values
/// and the minimum age are the kubelet's.
pub(super) const DISK_HIGH: u64 = 85;
const DISK_LOW: u64 = 80;
const MIN_AGE: Duration = Duration::from_secs(120);

/// Image that the agent has pulled for a task.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) struct PulledImage {
    /// Reference in canonical form.
    pub(super) reference: String,
    pub(super) id: String,
}

/// Times of a pulled image.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct ImageTimes {
    /// End of the agent's last pull.
    pub(super) pulled_at: Timestamp,
    /// `None` while a task or container has the image.
    pub(super) unused_since: Option<Timestamp>,
}

pub(super) type PulledImages = BTreeMap<PulledImage, ImageTimes>;

/// Returns the unused images with their ages, least recently used first.
pub(super) fn by_age(pulled: &PulledImages, now: Timestamp) -> Vec<(Duration, PulledImage)> {
    let aged = pulled
        .iter()
        .filter_map(|(image, times)| Some((now.since(times.unused_since?), image.clone())));
    let mut aged: Vec<_> = aged.collect();
    aged.sort_by(|a, b| b.cmp(a));
    aged
}

/// True if an unused image may go. `disk` is the present use of a disk that has reached [`DISK_HIGH`].
pub(super) fn is_due(age: Duration, max_age: Duration, disk: Option<u64>) -> bool {
    age >= max_age || age >= MIN_AGE && disk.is_some_and(|percent| percent > DISK_LOW)
}

/// Way to remove an image.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Removal {
    /// Reference or id, for the engine.
    pub(super) target: String,
    /// References by which a service may need the image.
    pub(super) names: Vec<String>,
}

/// Returns the images that this node's tasks may no longer need; `of_tasks` has canonical references.
/// A tag that has meant several images is checked, too.
pub(super) fn candidates<'p>(
    pulled: &'p PulledImages,
    of_tasks: &BTreeSet<String>,
) -> BTreeSet<&'p PulledImage> {
    let neighbours = pulled.keys().zip(pulled.keys().skip(1));
    let moved: BTreeSet<_> =
        neighbours.filter(|(a, b)| a.reference == b.reference).map(|(a, _)| &a.reference).collect();
    pulled
        .keys()
        .filter(|it| !of_tasks.contains(&it.reference) || moved.contains(&it.reference))
        .collect()
}

/// Returns how to remove a pulled image, given the engine's image with this id, and the id that the
/// reference means now. `None` if the image is gone, or is kept only under a user's tag.
pub(super) fn removal(
    pulled: &PulledImage,
    image: Option<EngineImage>,
    meant: Option<&str>,
) -> Option<Removal> {
    let EngineImage { id, has_tags, digests: mut names } = image?;
    names.push(id.clone());
    // With containerd's image store, the removal of a digest takes the image's tags along.
    if meant == Some(&id) && !(has_tags && is_pinned(&pulled.reference)) {
        names.push(pulled.reference.clone());
        return Some(Removal { target: pulled.reference.clone(), names });
    }
    (!has_tags).then_some(Removal { target: id, names })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pulled(reference: &str, id: &str) -> PulledImage {
        PulledImage { reference: reference.to_owned(), id: id.to_owned() }
    }

    #[test]
    fn images_of_tasks_are_no_candidates_unless_their_tag_has_moved() {
        let all = [pulled("a:1", "1"), pulled("b:1", "2"), pulled("c:1", "3"), pulled("c:1", "4")]
            .map(|it| (it, ImageTimes::default()))
            .into();
        let found = candidates(&all, &["a:1".to_owned(), "c:1".to_owned()].into());
        assert_eq!(found.iter().map(|image| &image.id).collect::<Vec<_>>(), ["2", "3", "4"]);
    }

    #[test]
    fn images_go_after_days_or_on_a_full_disk_least_recently_used_first() {
        let (day, now) = (86_400, Timestamp(1_000_000 * 1_000_000_000));
        let image = |(id, age): (&str, Option<i64>)| {
            let unused_since = age.map(|seconds| Timestamp(now.0 - seconds * 1_000_000_000));
            (pulled(id, id), ImageTimes { unused_since, ..ImageTimes::default() })
        };
        let all = [
            ("hour", Some(3_600)),
            ("used", None),
            ("week", Some(8 * day)),
            ("minute", Some(60)),
            ("day", Some(day)),
        ];
        let due = |disk| {
            let mut aged = by_age(&all.map(image).into(), now);
            aged.retain(|(age, _)| is_due(*age, Duration::from_secs(7 * 86_400), disk));
            aged.into_iter().map(|(_, image)| image.id).collect::<Vec<_>>().join(" ")
        };
        assert_eq!([None, Some(80), Some(81)].map(due), ["week", "week", "week day hour"]);
    }

    #[test]
    fn a_tag_that_means_another_image_now_is_left_alone() {
        let target = |has_tags, meant| {
            let image = EngineImage { id: "1".to_owned(), has_tags, digests: Vec::new() };
            removal(&pulled("a:1", "1"), Some(image), meant).map(|removal| removal.target)
        };
        assert_eq!(target(true, Some("1")).unwrap(), "a:1");
        assert_eq!(target(false, Some("built by the user")).unwrap(), "1");
        assert_eq!(target(true, None), None, "the user has tagged the image");
        let tagged = EngineImage { id: "1".to_owned(), has_tags: true, digests: Vec::new() };
        assert_eq!(removal(&pulled("a@sha256:1", "1"), Some(tagged), Some("1")), None);
        assert_eq!(removal(&pulled("a:1", "1"), None, None), None);
    }
}
