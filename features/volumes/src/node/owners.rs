//! Shifts the ids in an archive to those of the target's engine, which differ with `userns-remap`.

use std::io;

use super::acl::{self, ACCESS_ACL, DEFAULT_ACL};
use super::handle::Attributes;

/// Usual size of a range in /etc/subuid. The engine does not report it.
const RANGE_IDS: u32 = 1 << 16;
const CAPABILITY: &str = "security.capability";
/// Size of capabilities that were set in a user namespace. They end with the id of its root.
const NAMESPACED_CAPABILITY_BYTES: usize = 24;

/// Host ids of root in the containers of both engines.
pub(super) struct Shift {
    /// Known only if the archive records it.
    pub(super) source: Option<(u32, u32)>,
    pub(super) target: (u32, u32),
}

impl Shift {
    /// Returns false if an id stays as it is, because it had no meaning in the source's containers.
    pub(super) fn apply(&self, attributes: &mut Attributes, is_root: bool) -> io::Result<bool> {
        let mut is_complete = true;
        let mut map = |id, is_group, fallback| -> io::Result<u32> {
            let shifted = self.id(id, is_group)?;
            is_complete &= shifted.is_some() || fallback != id;
            Ok(shifted.unwrap_or(fallback))
        };
        let owner = attributes.owner;
        // A task must be able to use the directory of the volume.
        let fallback = if is_root { self.target } else { owner };
        attributes.owner = (map(owner.0, false, fallback.0)?, map(owner.1, true, fallback.1)?);
        for (name, value) in &mut attributes.extended {
            if name == ACCESS_ACL || name == DEFAULT_ACL {
                acl::map_ids(value, |id, is_group| map(id, is_group, id))?;
            } else if name == CAPABILITY
                && value.len() == NAMESPACED_CAPABILITY_BYTES
                && let Some(bytes) = value.last_chunk_mut()
            {
                let id = u32::from_le_bytes(*bytes);
                *bytes = map(id, false, id)?.to_le_bytes();
            }
        }
        Ok(is_complete)
    }

    fn id(&self, id: u32, is_group: bool) -> io::Result<Option<u32>> {
        let pick = |ids: (u32, u32)| if is_group { ids.1 } else { ids.0 };
        let target = pick(self.target);
        let last = target.saturating_add(RANGE_IDS - 1);
        match self.source.map(pick) {
            Some(source) => Ok(id.checked_sub(source).and_then(|inner| inner.checked_add(target))),
            None if id < RANGE_IDS => Ok(id.checked_add(target)),
            None if target == 0 || (target..=last).contains(&id) => Ok(Some(id)),
            None => Err(io::Error::other(format!(
                "the target's engine uses userns-remap, and the id {id} is neither a container's (below \
                 {RANGE_IDS}) nor in the engine's range ({target} to {last}): create the archive inside a \
                 container, or import it on another node"
            ))),
        }
    }
}
