//! Pure: volumes in the request for a container.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use bollard::models::{Mount as EngineMount, MountType, MountVolumeOptions};
use swarmnet_docker_client::objects::Image;

use super::{ContainerRequest, EngineVolume};

/// Driver of volumes that are folders or mounts of the node.
const LOCAL: &str = "local";

/// Returns the volumes into which the engine copies files of the image if they are empty.
pub(crate) fn fillable(request: &ContainerRequest) -> BTreeSet<String> {
    let copies = |options: &MountVolumeOptions| options.no_copy != Some(true);
    let named = named(request).filter(|(_, options)| options.is_none_or(copies));
    named.map(|(name, _)| name.to_owned()).collect()
}

/// Adds a mount for each volume that the image declares, as the engine would.
pub(crate) fn add_declared(request: &mut ContainerRequest, image: &Image) {
    let mounts = request.body.host_config.get_or_insert_default().mounts.get_or_insert_default();
    let declared =
        image.config["Volumes"].as_object().into_iter().flat_map(|volumes| volumes.keys());
    for target in declared.filter(|target| target.starts_with('/')) {
        let is_there =
            |mount: &EngineMount| mount.target.as_deref().map(Path::new) == Some(Path::new(target));
        if !mounts.iter().any(is_there) {
            let target = Some(target.clone());
            mounts.push(EngineMount {
                typ: Some(MountType::VOLUME),
                target,
                ..EngineMount::default()
            });
        }
    }
}

/// Returns the mounts for which the engine would create local volumes.
pub(crate) fn anonymous(request: &mut ContainerRequest) -> Vec<&mut EngineMount> {
    let mounts = request.body.host_config.get_or_insert_default().mounts.get_or_insert_default();
    mounts.iter_mut().filter(|mount| is_anonymous(mount)).collect()
}

fn is_anonymous(mount: &EngineMount) -> bool {
    mount.typ == Some(MountType::VOLUME)
        && mount.source.is_none()
        && mount.read_only != Some(true)
        && has_no_driver(mount)
}

fn has_no_driver(mount: &EngineMount) -> bool {
    let driver = mount.volume_options.as_ref().and_then(|options| options.driver_config.as_ref());
    driver.is_none_or(|driver| {
        matches!(driver.name.as_deref(), None | Some("" | LOCAL))
            && driver.options.as_ref().is_none_or(|options| options.is_empty())
    })
}

/// Place of the files at a path of a container.
pub(crate) enum Storage {
    /// Anonymous volume at this very path, which the task can take over.
    Anonymous,
    /// Directory in a named volume or a bind mount.
    Local(PathBuf),
    /// Volume with a driver, whose files the node cannot see before it is mounted.
    Remote,
    /// The container's own files, or a new volume.
    Temporary,
}

/// Returns the storage of the closest mount at or above a path. `volumes_folder` has the engine's local volumes.
pub(crate) fn storage_at(
    request: &ContainerRequest,
    path: &Path,
    volumes_folder: &Path,
) -> Storage {
    let mounts =
        || request.body.host_config.iter().flat_map(|config| config.mounts.iter().flatten());
    let mount_at =
        |path: &Path| mounts().find(|mount| mount.target.as_deref().map(Path::new) == Some(path));
    let closest = path
        .ancestors()
        .find_map(|target| Some((mount_at(target)?, path.strip_prefix(target).ok()?)));
    let Some((mount, below)) = closest else { return Storage::Temporary };
    match (&mount.source, mount.typ == Some(MountType::VOLUME)) {
        (None, _) if is_anonymous(mount) && below.as_os_str().is_empty() => Storage::Anonymous,
        (None, _) => Storage::Temporary,
        (Some(_), true) if !has_no_driver(mount) => Storage::Remote,
        (Some(name), true) => Storage::Local(volumes_folder.join(name).join("_data").join(below)),
        (Some(source), false) => Storage::Local(Path::new(source).join(below)),
    }
}

/// Returns the driver options requested for the container's volumes, by volume name.
pub(crate) fn options(request: &ContainerRequest) -> BTreeMap<&str, BTreeMap<&str, &str>> {
    let options = named(request).filter_map(|(name, options)| {
        let given = options?.driver_config.as_ref()?.options.as_ref()?;
        let given = given.iter().map(|(key, value)| (key.as_str(), value.as_str()));
        Some((name, given.collect::<BTreeMap<_, _>>()))
    });
    options.filter(|(_, given)| !given.is_empty()).collect()
}

/// Returns a warning if the volume exists with different driver options, which the engine keeps.
///
/// The warning contains no values, because options may contain passwords. Plugins may not report
/// their options.
pub(crate) fn warning(
    name: &str,
    asked: &BTreeMap<&str, &str>,
    volume: &EngineVolume,
) -> Option<String> {
    if volume.driver != LOCAL && volume.options.is_empty() {
        return None;
    }
    let present = |key: &str| volume.options.get(key).map(String::as_str);
    let keys: BTreeSet<&str> =
        asked.keys().copied().chain(volume.options.keys().map(String::as_str)).collect();
    let differs = |key: &&str| asked.get(key).copied() != present(key);
    let differing: Vec<&str> = keys.into_iter().filter(differs).collect();
    if differing.is_empty() {
        return None;
    }
    let differing = differing.join(", ");
    Some(format!(
        "volume {name} was created with different driver options ({differing}) and keeps them until it is \
             removed from this node"
    ))
}

fn named(request: &ContainerRequest) -> impl Iterator<Item = (&str, Option<&MountVolumeOptions>)> {
    let host_config = request.body.host_config.iter();
    let mounts = host_config.flat_map(|config| config.mounts.iter().flatten());
    let volumes = mounts.filter(|mount| mount.typ == Some(MountType::VOLUME));
    volumes.filter_map(|mount| Some((mount.source.as_deref()?, mount.volume_options.as_ref())))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn map<'a>(options: &[(&'a str, &'a str)]) -> BTreeMap<&'a str, &'a str> {
        options.iter().copied().collect()
    }

    fn volume(driver: &str, options: &[(&str, &str)]) -> EngineVolume {
        let options = options.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned()));
        EngineVolume { driver: driver.to_owned(), options: options.collect() }
    }

    #[test]
    fn a_volume_with_other_options_is_named_with_the_options_and_without_their_values() {
        let asked = map(&[("device", ":/b"), ("o", "addr=nas,password=secret"), ("type", "nfs")]);
        let old = [("device", ":/a"), ("o", "addr=nas,password=old"), ("type", "nfs")];
        let warning = |volume| warning("data", &asked, &volume);
        assert_eq!(
            warning(volume("local", &old)).unwrap(),
            "volume data was created with different driver options (device, o) and keeps them until it is \
             removed from this node"
        );
        assert!(warning(volume("local", &[])).unwrap().contains("(device, o, type)"));
        let same: Vec<_> = asked.iter().map(|(key, value)| (*key, *value)).collect();
        assert_eq!(warning(volume("local", &same)), None);
        assert_eq!(warning(volume("nfs", &[])), None, "a plugin that does not tell");
    }
}
