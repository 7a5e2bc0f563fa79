//! Pure: finds settings of a task that the engine is too old for; the engine would ignore them
//! silently.
//!
//! `Healthcheck.StartInterval` is accepted: without support for this setting a task only becomes
//! healthy later, and many stack files have it.

use bollard::models::{ContainerCreateBody, Mount};

/// Returns the reason why an engine with API version 1.`minor` cannot create the container as
/// specified.
pub(super) fn refusal(body: &ContainerCreateBody, minor: usize) -> Option<String> {
    let mounts = || body.host_config.iter().flat_map(|host| host.mounts.iter().flatten());
    let force = |mount: &Mount| {
        mount.bind_options.as_ref()?.read_only_force_recursive.filter(|forced| *forced)
    };
    let subpath = |mount: &Mount| mount.volume_options.as_ref()?.subpath.clone();
    let options = |mount: &Mount| mount.tmpfs_options.as_ref()?.options.clone();
    let wishes = [
        (44, "BindOptions.ReadOnlyForceRecursive", mounts().any(|mount| force(mount).is_some())),
        (45, "VolumeOptions.Subpath", mounts().any(|mount| subpath(mount).is_some())),
        (46, "TmpfsOptions.Options", mounts().any(|mount| options(mount).is_some())),
    ];
    let (since, field, _) = wishes.into_iter().find(|(since, _, set)| *set && minor < *since)?;
    Some(format!(
        "\"{field}\" requires API version 1.{since}, but the Docker Engine on this node has 1.{minor}"
    ))
}

#[cfg(test)]
mod tests {
    use bollard::models::{HealthConfig, HostConfig, MountVolumeOptions};

    use super::*;

    #[test]
    fn unsupported_options_are_reported() {
        let subpath =
            Some(MountVolumeOptions { subpath: Some("x".to_owned()), ..Default::default() });
        let mount = Mount { volume_options: subpath, ..Default::default() };
        let host = HostConfig { mounts: Some(vec![Mount::default(), mount]), ..Default::default() };
        let mut body = ContainerCreateBody { host_config: Some(host), ..Default::default() };
        assert_eq!(refusal(&body, 45), None);
        assert_eq!(
            refusal(&body, 44).unwrap(),
            "\"VolumeOptions.Subpath\" requires API version 1.45, but the Docker Engine on this node \
             has 1.44"
        );
        let check = HealthConfig { start_interval: Some(1), ..Default::default() };
        body = ContainerCreateBody { healthcheck: Some(check), ..Default::default() };
        assert_eq!(refusal(&body, 41), None, "the task does its work all the same");
        assert_eq!(refusal(&ContainerCreateBody::default(), 24), None);
    }
}
