//! Pure: the mounts that hold databases. Two tasks must never write one at once, and no task may lose one.

use std::path::Path;

use super::local_volumes::{is_anonymous, is_transient};
use crate::service::image_name::base_name;
use crate::task::container::{ContainerSpec, Mount, MountKind};

/// Data folders in the official and in Bitnami's images. A common path counts only for images with a word in their name.
const DATA_FOLDERS: [(&str, &[&str]); 10] = [
    ("/var/lib/postgresql", &[]),
    ("/var/lib/mysql", &[]),
    ("/var/lib/etcd", &[]),
    ("/var/lib/rabbitmq", &[]),
    ("/var/lib/clickhouse", &[]),
    ("/var/opt/mssql", &[]),
    ("/usr/share/elasticsearch/data", &[]),
    ("/etcd-data", &[]),
    ("/data", &["mongo", "redis", "valkey"]),
    ("/bitnami", &["postgres", "mysql", "mariadb", "mongo", "redis", "valkey", "etcd"]),
];

/// Words in the names of images that are caches, unless the user mounts something for their data.
const CACHES: [&str; 2] = ["redis", "valkey"];

/// True if the anonymous volume or the directory at a path of a container holds data that its slot must keep.
///
/// A volume that the image declares below a named volume counts, because it gets the files that the user has meant
/// for the named one.
pub fn holds_database(container: &ContainerSpec, target: &str, has_sqlite_file: bool) -> bool {
    let mount_at =
        |path: &Path| container.mounts.iter().find(|mount| Path::new(&mount.target) == path);
    let is_requested = mount_at(Path::new(target)).is_some();
    let enclosing = Path::new(target).ancestors().skip(1).find_map(mount_at);
    let hides_named_volume = !is_requested && enclosing.is_some_and(is_named_volume);
    let name = base_name(&container.image);
    let is_cache = !is_requested && CACHES.iter().any(|word| name.contains(word));
    has_sqlite_file || hides_named_volume || !is_cache && is_data_folder(&container.image, target)
}

fn is_named_volume(mount: &Mount) -> bool {
    matches!(mount.kind, MountKind::Volume { .. })
        && !is_transient(mount)
        && !is_anonymous(&mount.source)
}

/// Returns the target of a mount that holds a database, and that the task's successor would get, too.
pub fn data_folder(container: &ContainerSpec) -> Option<&str> {
    let is_data = |mount: &&Mount| is_data_folder(&container.image, &mount.target);
    let lasting = container.mounts.iter().filter(|mount| {
        matches!(mount.kind, MountKind::Volume { .. } | MountKind::Bind { .. })
            && !mount.read_only
            && !is_transient(mount)
    });
    lasting.filter(is_data).map(|mount| mount.target.as_str()).next()
}

/// True if an image keeps a database at this path.
pub fn is_data_folder(image: &str, target: &str) -> bool {
    let name = base_name(image);
    DATA_FOLDERS.iter().any(|(folder, words)| {
        Path::new(target).starts_with(folder)
            && (words.is_empty() || words.iter().any(|word| name.contains(word)))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn databases_are_told_from_caches_and_code() {
        for (image, mounts, target, expected) in [
            ("postgres:17", &[][..], "/var/lib/postgresql/data", true),
            ("mongo", &[], "/data/db", true),
            ("redis:7", &[], "/data", false),
            ("bitnami/valkey", &[], "/bitnami/valkey/data", false),
            ("redis:7", &[("", "/data")], "/data", true),
            ("wordpress", &[], "/var/www/html", false),
            ("app", &[("rows", "/db/")], "/db/data", true),
            ("app", &[("rows", "/d")], "/db/data", false),
            ("app", &[("rows", "/db"), ("", "/db/cache")], "/db/cache", false),
            ("app", &[("rows", "/db"), ("", "/db/cache")], "/db/cache/pages", false),
        ] {
            let mount = |(source, target): &(&str, &str)| Mount {
                kind: MountKind::Volume {
                    no_copy: false,
                    labels: Default::default(),
                    driver: None,
                    subpath: None,
                },
                source: (*source).to_owned(),
                target: (*target).to_owned(),
                read_only: false,
                consistency: None,
            };
            let container = ContainerSpec {
                image: image.to_owned(),
                mounts: mounts.iter().map(mount).collect(),
                ..ContainerSpec::default()
            };
            assert_eq!(holds_database(&container, target, false), expected, "{image} {target}");
            assert!(holds_database(&container, target, true));
        }
    }
}
