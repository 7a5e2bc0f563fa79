//! Pure: named volumes whose files are on the disk of a single node.

use crate::container::{ContainerSpec, MountKind};
use crate::labels::{self, Labels, STICKY_VOLUMES_LABEL};
use crate::tables::Tables;

/// Entry among a node's volumes if the list is incomplete. No volume has this name.
pub const MORE_VOLUMES: &str = "*";
/// Length of the random name of an anonymous volume.
const ANONYMOUS_LENGTH: usize = 64;

/// True for a name that the engine has chosen.
pub fn is_anonymous(name: &str) -> bool {
    name.len() == ANONYMOUS_LENGTH && name.bytes().all(|byte| byte.is_ascii_hexdigit())
}

/// Returns the names, with placeholders, of the volumes without a driver and without options. A
/// volume that was created beforehand may be shared nevertheless; only the node knows.
pub fn names(container: &ContainerSpec) -> impl Iterator<Item = &str> {
    let local = container.mounts.iter().filter(|mount| match &mount.kind {
        MountKind::Volume { driver, .. } => driver.as_ref().is_none_or(|driver| {
            matches!(&*driver.name, "" | "local") && driver.options.is_empty()
        }),
        MountKind::Bind { .. }
        | MountKind::Tmpfs { .. }
        | MountKind::Image { .. }
        | MountKind::Npipe => false,
    });
    local.map(|mount| &*mount.source).filter(|name| !name.is_empty())
}

/// True if such a container stays on the node that has its volumes.
pub fn are_sticky(container: &ContainerSpec, of_service: &Labels, tables: &Tables) -> bool {
    names(container).next().is_some()
        && labels::switch(STICKY_VOLUMES_LABEL, of_service, tables).unwrap_or(true)
}
