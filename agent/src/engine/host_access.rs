//! Pure: container options from the labels of a service → host configuration of the engine.

use bollard::models::{DeviceMapping, DeviceRequest, HostConfig};
use swarmnet_model::labels::Labels;
use swarmnet_model::labels::container::{ContainerOptions, Device, Gpus};

/// Adds devices, GPUs, privileges and the size of `/dev/shm`.
pub(super) fn with_labels(labels: &Labels, host_config: HostConfig) -> HostConfig {
    let ContainerOptions { devices, gpus, privileged, shm_bytes } =
        ContainerOptions::read(labels).unwrap_or_default();
    HostConfig {
        devices: (!devices.is_empty()).then(|| devices.into_iter().map(mapping).collect()),
        device_requests: gpus.map(|gpus| vec![request(gpus)]),
        privileged: privileged.then_some(true),
        shm_size: shm_bytes,
        ..host_config
    }
}

fn mapping(Device { host_path, container_path, permissions }: Device) -> DeviceMapping {
    DeviceMapping {
        path_on_host: Some(host_path),
        path_in_container: Some(container_path),
        cgroup_permissions: Some(permissions),
    }
}

/// Returns the request that `docker run --gpus` sends.
fn request(gpus: Gpus) -> DeviceRequest {
    let (count, device_ids) = match gpus {
        Gpus::All => (Some(-1), None),
        Gpus::Count(count) => (Some(count.into()), None),
        Gpus::Named(ids) => (None, Some(ids)),
    };
    let capabilities = Some(vec![vec!["gpu".to_owned()]]);
    DeviceRequest { count, device_ids, capabilities, ..Default::default() }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn gpus_are_requested_as_by_docker_run() {
        let requested = |text: &str| {
            let labels = [("swarmnet.gpus".to_owned(), text.to_owned())].into();
            json!(with_labels(&labels, HostConfig::default()))["DeviceRequests"].clone()
        };
        assert_eq!(requested("all"), json!([{"Count": -1, "Capabilities": [["gpu"]]}]));
        assert_eq!(requested("device=1"), json!([{"DeviceIDs": ["1"], "Capabilities": [["gpu"]]}]));
        assert_eq!(with_labels(&Labels::new(), HostConfig::default()), HostConfig::default());
    }
}
