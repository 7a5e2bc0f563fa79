//! Finds out which of the devices that services name this host has, for the node's description.

use std::collections::{BTreeMap, BTreeSet};
use std::os::unix::fs::FileTypeExt as _;
use std::path::Path;
use std::time::Duration;

use swarmnet_model::gpu::{GPU_DEVICE, gpu_count};
use swarmnet_model::labels::container::is_cdi_name;
use swarmnet_model::{Item, ItemKey};
use tokio::sync::watch;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

use crate::managers::received_view::ReceivedView;

/// Time between two checks, in which a device may be plugged in or out.
const POLL_INTERVAL: Duration = Duration::from_secs(5);
/// Files that show NVIDIA's driver. Its device files appear only with their first use.
const GPU_FILES: [&str; 2] = ["dev/nvidiactl", "proc/driver/nvidia/version"];
/// Programs of NVIDIA's Container Toolkit; without one, the engine refuses `--gpus`.
const GPU_HOOKS: [&str; 2] = ["nvidia-container-runtime-hook", "nvidia-cdi-hook"];
/// Default folders of CDI specifications.
const CDI_FOLDERS: [&str; 2] = ["etc/cdi", "run/cdi"];

/// Devices that services name, each with true if this host has the device.
pub(crate) type Devices = BTreeMap<String, bool>;

/// Keeps `found` current until cancelled. Has no timer while no service names a device.
pub(crate) async fn follow(
    mut views: watch::Receiver<ReceivedView>,
    found: watch::Sender<Devices>,
    stop: CancellationToken,
) {
    loop {
        let asked = named(&views.borrow_and_update()).cloned().unwrap_or_default();
        let present: Devices =
            asked.iter().map(|device| (device.clone(), is_there(Path::new("/"), device))).collect();
        found.send_if_modified(|known| std::mem::replace(known, present) != *known);
        tokio::select! {
            other = views.wait_for(|view| named(view).is_some_and(|named| *named != asked)) => {
                if other.is_err() {
                    return;
                }
            }
            () = sleep(POLL_INTERVAL), if !asked.is_empty() => {}
            () = stop.cancelled() => return,
        }
    }
}

fn named(received: &ReceivedView) -> Option<&BTreeSet<String>> {
    let Item::Settings(settings) = received.view.get(&ItemKey::Settings)? else { return None };
    Some(&settings.devices)
}

/// True if the host below `root` has NVIDIA's driver, but not the Container Toolkit.
pub fn lacks_gpu_toolkit(root: &Path) -> bool {
    let path = std::env::var("PATH").unwrap_or_default();
    let mut folders = path.split(':').map(|folder| root.join(folder.trim_start_matches('/')));
    has_gpu_driver(root)
        && !folders.any(|folder| GPU_HOOKS.iter().any(|hook| folder.join(hook).exists()))
}

fn has_gpu_driver(root: &Path) -> bool {
    GPU_FILES.iter().any(|file| root.join(file).exists())
}

fn is_there(root: &Path, device: &str) -> bool {
    let files = |folder: &str| root.join(folder).read_dir().into_iter().flatten().flatten();
    if device == GPU_DEVICE {
        return has_gpu_driver(root) && !lacks_gpu_toolkit(root);
    }
    if let Some(count) = gpu_count(device) {
        return files("proc/driver/nvidia/gpus").count() >= count;
    }
    if let Some((kind, _)) = device.split_once('=').filter(|_| is_cdi_name(device)) {
        let mut specs = CDI_FOLDERS.into_iter().flat_map(files);
        return specs.any(|spec| {
            std::fs::read_to_string(spec.path()).is_ok_and(|text| text.contains(kind))
        });
    }
    let kind = std::fs::metadata(device).map(|metadata| metadata.file_type());
    kind.is_ok_and(|kind| kind.is_char_device() || kind.is_block_device() || kind.is_dir())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn gpus_need_the_toolkit_and_are_counted() {
        let root = tempfile::tempdir().unwrap();
        let after = |file: &str| {
            let path = root.path().join(file);
            std::fs::create_dir_all(path.parent().unwrap()).unwrap();
            std::fs::write(path, "kind: amd.com/gpu").unwrap();
            [GPU_DEVICE, "2 NVIDIA GPUs", "amd.com/gpu=0"]
                .map(|device| is_there(root.path(), device))
        };
        assert_eq!(after("dev/nvidiactl"), [false; 3]);
        assert_eq!(after("usr/bin/nvidia-cdi-hook"), [true, false, false]);
        assert_eq!(after("proc/driver/nvidia/gpus/a"), [true, false, false]);
        assert_eq!(after("proc/driver/nvidia/gpus/b"), [true, true, false]);
        assert_eq!(after("etc/cdi/amd.yaml"), [true; 3]);
    }
}
