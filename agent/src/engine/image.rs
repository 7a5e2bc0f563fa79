//! Pure: splits image references for the engine's pull call, and recognises digests.

use swarmnet_docker_client::objects::Image;

/// Name and tag for a pull.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PullReference {
    /// Image name, with the digest if the reference has a digest.
    pub name: String,
    /// Empty with a digest, never empty without: an empty tag would pull every tag.
    pub tag: String,
}

/// Splits an image reference for `POST /images/create`.
pub fn pull_reference(image: &str) -> PullReference {
    if is_pinned(image) {
        return PullReference { name: image.to_owned(), tag: String::new() };
    }
    // A colon before the last slash belongs to a registry's port.
    let name_start = image.rfind('/').map_or(0, |slash| slash + 1);
    match image[name_start..].rfind(':') {
        Some(colon) => PullReference {
            name: image[..name_start + colon].to_owned(),
            tag: image[name_start + colon + 1..].to_owned(),
        },
        None => PullReference { name: image.to_owned(), tag: "latest".to_owned() },
    }
}

/// True if the reference has a digest.
pub fn is_pinned(image: &str) -> bool {
    image.contains('@')
}

/// True for a named image in containerd's store, whose id is the digest of each of its names.
pub(crate) fn is_in_containerd(image: &Image) -> bool {
    image.repo_digests.iter().any(|reference| reference.ends_with(&image.id))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn references_are_split_at_the_tag_and_nowhere_else() {
        let digest = format!("nginx:1@sha256:{}", "a".repeat(64));
        let cases = [
            ("nginx", "nginx", "latest"),
            ("library/nginx:1.27", "library/nginx", "1.27"),
            ("10.20.20.1:5000/web", "10.20.20.1:5000/web", "latest"),
            ("reg.example:5000/a/web:x", "reg.example:5000/a/web", "x"),
            ("localhost/web:x", "localhost/web", "x"),
            (&digest, &digest, ""),
        ];
        for (image, name, tag) in cases {
            let expected = PullReference { name: name.to_owned(), tag: tag.to_owned() };
            assert_eq!(pull_reference(image), expected, "{image}");
        }
    }
}
