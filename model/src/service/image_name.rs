//! Pure: parts of image references, `[host[:port]/]path[:tag][@digest]`.

const DEFAULT_REGISTRY: &str = "docker.io";

/// True if the first part of a name is a host, and not a folder on Docker Hub.
pub fn is_host_like(part: &str) -> bool {
    part == "localhost"
        || part.contains(['.', ':'])
        || part.contains(|c: char| c.is_ascii_uppercase())
}

/// Returns the registry of an image, with its port.
pub fn registry(image: &str) -> &str {
    split_registry(image).0
}

/// Returns the first folder in the path of an image, which names its owner; empty without a folder.
pub fn namespace(image: &str) -> &str {
    split_registry(image).1.split_once('/').map_or("", |(first, _)| first)
}

/// Returns the one spelling of all references that mean the same image.
pub fn canonical(image: &str) -> String {
    let (registry, rest) = split_registry(image);
    let (name, digest) = rest.split_once('@').map_or((rest, None), |(name, it)| (name, Some(it)));
    let (path, tag) = name.split_once(':').unwrap_or((name, "latest"));
    let folder = if registry == DEFAULT_REGISTRY && !path.contains('/') { "library/" } else { "" };
    match digest {
        Some(digest) => format!("{registry}/{folder}{path}@{digest}"),
        None => format!("{registry}/{folder}{path}:{tag}"),
    }
}

/// Returns a canonical reference as users write it.
pub fn familiar(image: &str) -> &str {
    image.strip_prefix("docker.io/library/").or(image.strip_prefix("docker.io/")).unwrap_or(image)
}

/// True for an official image on Docker Hub, which everybody may pull.
pub fn is_official(image: &str) -> bool {
    let (registry, rest) = split_registry(image);
    registry == DEFAULT_REGISTRY && (!rest.contains('/') || rest.starts_with("library/"))
}

fn split_registry(image: &str) -> (&str, &str) {
    match image.split_once('/') {
        Some(("index.docker.io", rest)) => (DEFAULT_REGISTRY, rest),
        Some((first, rest)) if is_host_like(first) => (first, rest),
        Some(_) | None => (DEFAULT_REGISTRY, image),
    }
}

/// True for an image with a digest, and for the id of an image: no registry has a newer one.
pub fn is_immutable(image: &str) -> bool {
    registry(image) == BUILT_IMAGES || image.contains('@') || image.starts_with("sha256:")
}

pub fn is_sha256(digest: &str) -> bool {
    const DIGITS: usize = 64;
    let Some(digits) = digest.strip_prefix("sha256:") else { return false };
    digits.len() == DIGITS && digits.bytes().all(|digit| digit.is_ascii_hexdigit())
}

/// Returns the digest in a reference such as `app@sha256:…`, if it is for the repository of `image`.
pub fn digest_for<'r>(image: &str, reference: &'r str) -> Option<&'r str> {
    let (_, digest) = reference.split_once('@')?;
    let is_same_repository = canonical(reference) == canonical(&format!("{image}@{digest}"));
    (is_same_repository && is_sha256(digest)).then_some(digest)
}

/// Registry part of the images that `swarmnet compose deploy` builds. Their tag is a digest of their content, and
/// the reserved domain keeps any real registry from supplying them.
pub const BUILT_IMAGES: &str = "swarmnet.invalid";

/// Returns the name under which nodes keep the content of a pushed tag, wherever that tag moves.
pub fn kept_name(image: &str, content: &str) -> String {
    if registry(image) == BUILT_IMAGES {
        return image.to_owned();
    }
    format!("{BUILT_IMAGES}/pushed/{}:{content}", base_name(image))
}

/// Start of the names under which a node holds the images that its tasks have run.
pub const HELD_PREFIX: &str = "swarmnet.invalid/held/";
/// Precedes a held name in the classic image store. There, `docker image prune --all` removes the names of an image
/// in alphabetical order, and leaves only the last one to a container. That must be the user's tag.
pub const SORTS_FIRST: &str = "0.";

pub fn is_held(name: &str) -> bool {
    name.trim_start_matches(SORTS_FIRST).starts_with(HELD_PREFIX)
}

/// Returns the name under which a node holds the image that a tag has meant. `digest` is what its task reports.
pub fn held_name(image: &str, digest: &str) -> String {
    format!("{HELD_PREFIX}{}:{}", base_name(image), digest.trim_start_matches("sha256:"))
}

/// Returns the digest in a held name of either image store.
pub fn held_digest(name: &str) -> Option<String> {
    let (_, digits) =
        name.trim_start_matches(SORTS_FIRST).strip_prefix(HELD_PREFIX)?.split_once(':')?;
    Some(format!("sha256:{digits}")).filter(|digest| is_sha256(digest))
}

pub fn without_digest(image: &str) -> &str {
    image.split_once('@').map_or(image, |(tagged, _)| tagged)
}

/// Returns the last part of the repository, such as `redis` in `docker.io/bitnami/redis:7`.
pub fn base_name(image: &str) -> &str {
    let last_part = without_digest(image).rsplit('/').next().unwrap_or(image);
    last_part.split(':').next().unwrap_or(last_part)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn held_names_of_both_stores_are_read() {
        let digest = format!("sha256:{}", "a".repeat(64));
        let name = held_name("team/app:1", &digest);
        let classic = format!("{SORTS_FIRST}{name}");
        assert!(classic < canonical("10.0.0.1:5000/app") && classic < canonical("app"));
        for name in [name, classic] {
            assert!(is_held(&name));
            assert_eq!(held_digest(&name).as_ref(), Some(&digest));
        }
    }

    #[test]
    fn spellings_of_an_image_have_one_form() {
        for image in ["nginx", "nginx:latest", "library/nginx", "index.docker.io/nginx"] {
            assert_eq!(canonical(image), "docker.io/library/nginx:latest");
        }
        assert_eq!(canonical("r.example:5000/web:1@sha256:ab"), "r.example:5000/web@sha256:ab");
        assert_eq!(
            ["team/web", "[fd00::1]:5000/web"].map(registry),
            ["docker.io", "[fd00::1]:5000"]
        );
    }
}
