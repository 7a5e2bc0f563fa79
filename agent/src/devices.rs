//! Finds out which of the devices that services name this host has, for the node's description.

use std::collections::{BTreeMap, BTreeSet};
use std::os::unix::fs::FileTypeExt as _;
use std::path::Path;
use std::time::Duration;

use swarmnet_model::labels::container::GPU_DEVICE;
use swarmnet_model::{Item, ItemKey};
use tokio::sync::watch;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

use crate::managers::received_view::ReceivedView;

/// Time between two looks, in which a device may be plugged in or out.
const LOOK_PAUSE: Duration = Duration::from_secs(5);
/// Files that show NVIDIA's driver. Its device files appear only with their first use.
const GPU_FILES: [&str; 2] = ["/dev/nvidiactl", "/proc/driver/nvidia/version"];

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
            asked.iter().map(|device| (device.clone(), is_there(device))).collect();
        found.send_if_modified(|known| std::mem::replace(known, present) != *known);
        tokio::select! {
            other = views.wait_for(|view| named(view).is_some_and(|named| *named != asked)) => {
                if other.is_err() {
                    return;
                }
            }
            () = sleep(LOOK_PAUSE), if !asked.is_empty() => {}
            () = stop.cancelled() => return,
        }
    }
}

fn named(received: &ReceivedView) -> Option<&BTreeSet<String>> {
    let Item::Settings(settings) = received.view.get(&ItemKey::Settings)? else { return None };
    Some(&settings.devices)
}

fn is_there(device: &str) -> bool {
    if device == GPU_DEVICE {
        return GPU_FILES.iter().any(|file| Path::new(file).exists());
    }
    let kind = std::fs::metadata(device).map(|metadata| metadata.file_type());
    kind.is_ok_and(|kind| kind.is_char_device() || kind.is_block_device() || kind.is_dir())
}
