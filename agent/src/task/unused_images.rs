//! Pure: decides about images that the agent has pulled. Images that a user has pulled, built or
//! loaded are never among them.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use crate::engine::image::is_pinned;
use crate::engine::image_store::EngineImage;

/// Image that the agent has pulled for a task.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) struct PulledImage {
    /// Reference in canonical form.
    pub(super) reference: String,
    pub(super) id: String,
}

/// Way to remove an image.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Removal {
    /// Reference or id, for the engine.
    pub(super) target: String,
    /// References by which a spec may name the image.
    pub(super) names: Vec<String>,
}

/// Returns the images that this node's tasks may no longer need; `of_tasks` has canonical references.
/// A tag that has meant several images is checked, too.
pub(super) fn candidates<'p>(
    pulled: &'p BTreeSet<PulledImage>,
    of_tasks: &BTreeSet<String>,
) -> BTreeSet<&'p PulledImage> {
    let neighbours = pulled.iter().zip(pulled.iter().skip(1));
    let moved: BTreeSet<_> =
        neighbours.filter(|(a, b)| a.reference == b.reference).map(|(a, _)| &a.reference).collect();
    pulled
        .iter()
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
        let all =
            [pulled("a:1", "1"), pulled("b:1", "2"), pulled("c:1", "3"), pulled("c:1", "4")].into();
        let found = candidates(&all, &["a:1".to_owned(), "c:1".to_owned()].into());
        assert_eq!(found.iter().map(|image| &image.id).collect::<Vec<_>>(), ["2", "3", "4"]);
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
