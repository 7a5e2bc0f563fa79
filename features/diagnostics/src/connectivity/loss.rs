//! Pure: decides whether a pair of nodes has lasting packet loss.

use std::collections::BTreeMap;
use std::fmt::{self, Display};

use swarmnet_model::NodeId;
use swarmnet_model::diagnostics::connectivity::{LOSSY_GAPS, PathFound, ProbeReport};

/// Share of lost frames that is a fault even without [`LOSSY_GAPS`]: the loss comes in long runs, or
/// the node has sent only a few frames.
const HEAVY_LOSS_PERCENT: u64 = 20;

/// Frames of those nodes of a pair that have found loss.
pub(super) struct Loss {
    sent: u64,
    lost: u64,
}

impl Loss {
    /// Returns the loss in one tunnel between two nodes; `None` if neither has found any that lasts.
    pub(super) fn between(
        reports: &BTreeMap<NodeId, ProbeReport>,
        one: &NodeId,
        other: &NodeId,
        encrypted: bool,
    ) -> Option<Self> {
        let found_by = |(from, to): (&NodeId, &NodeId)| {
            let report = reports.get(from)?;
            let paths = if encrypted { &report.encrypted_paths } else { &report.paths };
            Self::of(paths.iter().find(|path| path.to == *to)?)
        };
        let losses = [(one, other), (other, one)].into_iter().filter_map(found_by);
        losses.reduce(|sum, loss| Self { sent: sum.sent + loss.sent, lost: sum.lost + loss.lost })
    }

    fn of(path: &PathFound) -> Option<Self> {
        let sent = u64::from(path.sent);
        let lost = u64::from(path.sent.saturating_sub(path.answered));
        let is_lossy = path.gaps >= LOSSY_GAPS || 100 * lost > HEAVY_LOSS_PERCENT * sent;
        (is_lossy && path.answered > 0 && lost > 0).then_some(Self { sent, lost })
    }
}

impl Display for Loss {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { sent, lost } = *self;
        let percent = 100.0 * lost as f64 / sent as f64;
        write!(f, "packet loss of {percent:.1} %, there or on the way back ")?;
        write!(f, "({lost} of {sent} frames)")
    }
}
