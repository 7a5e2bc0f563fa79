//! `swarmnet debug drops`: dropped packets by reason, with cause and remedy.

use std::path::Path;

use serde::Serialize;
use swarmnet_ebpf::drops::counts;

use super::DebugError;
use super::evidence::Evidence;

/// Drop reasons with packets since the node joined.
#[derive(Debug, Serialize)]
pub struct DropsView {
    pub drops: Vec<DroppedFor>,
}

#[derive(Debug, Serialize)]
pub struct DroppedFor {
    pub number: u32,
    pub reason: &'static str,
    pub packets: u64,
    pub bytes: u64,
    pub cause: &'static str,
    pub fix: &'static str,
    /// True for normal noise.
    pub quiet: bool,
}

/// Reads maps and files, and makes the view, which includes the quiet reasons.
///
/// # Errors
/// `DebugError`.
pub fn view(bpffs: &Path, state_dir: &Path) -> Result<DropsView, DebugError> {
    of(&Evidence::read(bpffs, state_dir)?)
}

/// Makes the view.
///
/// # Errors
/// `Maps` if a map cannot be read.
pub fn of(evidence: &Evidence) -> Result<DropsView, DebugError> {
    let counted = counts(&evidence.maps)?;
    let drops = counted.into_iter().map(|drop| DroppedFor {
        number: drop.reason.number,
        reason: drop.reason.name,
        packets: drop.count.packets,
        bytes: drop.count.bytes,
        cause: drop.reason.cause,
        fix: drop.reason.fix,
        quiet: drop.reason.quiet,
    });
    Ok(DropsView { drops: drops.collect() })
}
