//! Pure: mounts of a task → mounts in the request to the engine.

use std::collections::BTreeMap;
use std::path::Path;

use bollard::models::{
    Mount as EngineMount, MountBindOptions, MountBindOptionsPropagationEnum, MountImageOptions,
    MountTmpfsOptions, MountType, MountVolumeOptions, MountVolumeOptionsDriverConfig,
};
use swarmnet_model::task::container::{LogDriver, Mount, MountKind};
use swarmnet_model::template::{ExpandError, TemplateContext, expand_field};

use crate::etc_files::{hosts, resolv};
use crate::files::API_SOCKET;
use crate::wiring::TaskNetworks;

/// Invalid mount; the texts are Docker's.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum MountError {
    #[error(transparent)]
    Template(#[from] ExpandError),
    #[error("invalid mount target, must be an absolute path: {0}")]
    Target(String),
    #[error("invalid bind mount source, must be an absolute path: {0}")]
    BindSource(String),
    #[error("invalid volume mount source, must not be an absolute path: {0}")]
    VolumeSource(String),
    #[error("invalid tmpfs source, source must be empty")]
    TmpfsSource,
}

/// Returns the mounts of a task's container: the mounts in the spec, secrets and configs from the
/// folder `files`, and the agent's files for `/etc`.
///
/// # Errors
/// `MountError` for the first invalid mount.
pub(super) fn mounts(
    context: &TemplateContext<'_>,
    networks: &TaskNetworks,
    files: &Path,
) -> Result<Vec<EngineMount>, MountError> {
    let container = &context.task.spec.container;
    let mounts = container.mounts.iter().map(|mount| engine_mount(mount, context));
    let mut mounts = mounts.collect::<Result<Vec<_>, _>>()?;
    for (number, reference) in container.files.iter().enumerate() {
        let path = reference.target.as_ref().map(|target| target.path(reference.kind));
        let source = files.join(number.to_string());
        mounts.extend(path.map(|path| file_mount(&source, &path, false)));
    }
    mounts.extend(context.task.service_labels.options().api.map(|()| api_mount(files)));
    let writable = !container.read_only;
    for (ours, target) in
        [(&networks.resolv_conf, resolv::TARGET), (&networks.hosts, hosts::TARGET)]
    {
        let ours = ours.as_deref().filter(|_| !covers(&mounts, target));
        mounts.extend(ours.map(|source| file_mount(source, target, writable)));
    }
    Ok(mounts)
}

/// Returns the mount of the task's own API socket; its replacement on the host must propagate.
fn api_mount(files: &Path) -> EngineMount {
    let options =
        MountBindOptions { propagation: bind_propagation("rslave"), ..Default::default() };
    EngineMount {
        bind_options: Some(options),
        ..file_mount(&files.join(API_SOCKET), "/var/run/docker.sock", false)
    }
}

/// True if the user mounts a file at this path.
fn covers(mounts: &[EngineMount], target: &str) -> bool {
    let is_there =
        |mount: &EngineMount| mount.target.as_deref().map(Path::new) == Some(Path::new(target));
    mounts.iter().any(is_there)
}

/// Returns the mount of a file that the agent has written.
fn file_mount(source: &Path, target: &str, writable: bool) -> EngineMount {
    EngineMount {
        typ: Some(MountType::BIND),
        source: Some(source.display().to_string()),
        target: Some(target.to_owned()),
        read_only: Some(!writable),
        ..Default::default()
    }
}

fn engine_mount(mount: &Mount, context: &TemplateContext<'_>) -> Result<EngineMount, MountError> {
    let Mount { kind, source, target, read_only, consistency } = mount;
    let source = expand_field("mount source", target, source, context)?;
    let target = expand_field("mount target", target, target, context)?;
    check_paths(kind, &source, &target)?;
    let base = EngineMount {
        target: Some(target),
        source: Some(source).filter(|source| !source.is_empty()),
        read_only: Some(*read_only),
        consistency: consistency.clone(),
        ..Default::default()
    };
    Ok(match kind {
        MountKind::Bind {
            propagation,
            non_recursive,
            create_mountpoint,
            read_only_non_recursive,
            read_only_force_recursive,
        } => EngineMount {
            typ: Some(MountType::BIND),
            bind_options: Some(MountBindOptions {
                propagation: propagation.as_deref().and_then(bind_propagation),
                non_recursive: non_recursive.then_some(true),
                create_mountpoint: create_mountpoint.then_some(true),
                read_only_non_recursive: read_only_non_recursive.then_some(true),
                read_only_force_recursive: read_only_force_recursive.then_some(true),
            }),
            ..base
        },
        MountKind::Volume { no_copy, labels, driver, subpath } => EngineMount {
            typ: Some(MountType::VOLUME),
            volume_options: Some(MountVolumeOptions {
                no_copy: no_copy.then_some(true),
                labels: Some(expanded_map("volume label", labels, context)?),
                driver_config: driver.as_ref().map(|d| volume_driver(d, context)).transpose()?,
                subpath: subpath.clone(),
            }),
            ..base
        },
        MountKind::Tmpfs { size_bytes, mode, options } => EngineMount {
            typ: Some(MountType::TMPFS),
            tmpfs_options: Some(MountTmpfsOptions {
                size_bytes: *size_bytes,
                mode: mode.map(i64::from),
                options: Some(options.clone()).filter(|options| !options.is_empty()),
            }),
            ..base
        },
        MountKind::Image { subpath } => EngineMount {
            typ: Some(MountType::IMAGE),
            image_options: subpath
                .clone()
                .map(|subpath| MountImageOptions { subpath: Some(subpath) }),
            ..base
        },
        MountKind::Npipe => EngineMount { typ: Some(MountType::NPIPE), ..base },
    })
}

/// Checks the paths first, because users know Docker's texts for these errors; the engine would
/// word the refusal differently.
fn check_paths(kind: &MountKind, source: &str, target: &str) -> Result<(), MountError> {
    if !target.starts_with('/') {
        return Err(MountError::Target(target.to_owned()));
    }
    match (kind, source.starts_with('/')) {
        (MountKind::Bind { .. }, false) => Err(MountError::BindSource(source.to_owned())),
        (MountKind::Volume { .. }, true) => Err(MountError::VolumeSource(source.to_owned())),
        (MountKind::Tmpfs { .. }, _) if !source.is_empty() => Err(MountError::TmpfsSource),
        (
            MountKind::Bind { .. }
            | MountKind::Volume { .. }
            | MountKind::Tmpfs { .. }
            | MountKind::Image { .. }
            | MountKind::Npipe,
            _,
        ) => Ok(()),
    }
}

fn volume_driver(
    driver: &LogDriver,
    context: &TemplateContext<'_>,
) -> Result<MountVolumeOptionsDriverConfig, MountError> {
    Ok(MountVolumeOptionsDriverConfig {
        name: Some(driver.name.clone()).filter(|name| !name.is_empty()),
        options: Some(expanded_map("volume driver option", &driver.options, context)?),
    })
}

/// Returns the engine's value; `None`, the engine's default, for unknown words, which the API has
/// already refused.
fn bind_propagation(word: &str) -> Option<MountBindOptionsPropagationEnum> {
    Some(match word {
        "private" => MountBindOptionsPropagationEnum::PRIVATE,
        "rprivate" => MountBindOptionsPropagationEnum::RPRIVATE,
        "shared" => MountBindOptionsPropagationEnum::SHARED,
        "rshared" => MountBindOptionsPropagationEnum::RSHARED,
        "slave" => MountBindOptionsPropagationEnum::SLAVE,
        "rslave" => MountBindOptionsPropagationEnum::RSLAVE,
        _ => return None,
    })
}

/// Expands the values of a map into any map type of the engine's model.
fn expanded_map<M: FromIterator<(String, String)>>(
    field: &'static str,
    map: &BTreeMap<String, String>,
    context: &TemplateContext<'_>,
) -> Result<M, MountError> {
    let pair = |(key, value): (&String, &String)| {
        Ok((key.clone(), expand_field(field, key, value, context)?))
    };
    map.iter().map(pair).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn mounts_that_cannot_be_meant_are_refused_in_dockers_words() {
        let bind = MountKind::Bind {
            propagation: None,
            non_recursive: false,
            create_mountpoint: false,
            read_only_non_recursive: false,
            read_only_force_recursive: false,
        };
        let tmpfs = MountKind::Tmpfs { size_bytes: None, mode: None, options: Vec::new() };
        let volume = MountKind::Volume {
            no_copy: false,
            labels: BTreeMap::new(),
            driver: None,
            subpath: None,
        };
        for (kind, source, target, text) in [
            (&volume, "v", "rel", "invalid mount target, must be an absolute path: rel"),
            (&bind, "rel", "/x", "invalid bind mount source, must be an absolute path: rel"),
            (&volume, "/v", "/x", "invalid volume mount source, must not be an absolute path: /v"),
            (&tmpfs, "/v", "/x", "invalid tmpfs source, source must be empty"),
        ] {
            let refused = check_paths(kind, source, target).unwrap_err();
            assert_eq!(refused.to_string(), text);
        }
        assert_eq!(check_paths(&volume, "v", "/x"), Ok(()));
        assert_eq!(check_paths(&volume, "", "/x"), Ok(()), "an anonymous volume");
        assert_eq!(check_paths(&bind, "/v", "/x"), Ok(()));
    }
}
