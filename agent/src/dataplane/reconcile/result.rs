//! Result of one round of the reconcile loop.

use swarmnet_ebpf::map::MapError;

use crate::dataplane::kernel::ApplyError;
use crate::dataplane::kernel::loader::LoadError;
use crate::error::chain;

/// Result of a round: whether the kernel is as desired.
#[derive(Debug)]
pub enum RoundResult {
    /// The kernel is as desired: no change was left.
    Settled,
    /// The next round has to check this change, and may have to make more.
    Unfinished(String),
    /// An address is claimed twice, so the next round has to plan for the whole maps.
    Contested,
    Failed(RoundError),
}

#[derive(Debug, thiserror::Error)]
pub enum RoundError {
    #[error(transparent)]
    Load(#[from] LoadError),
    /// The host or a map could not be read.
    #[error(transparent)]
    Observe(ApplyError),
    /// The numbers of nodes, services and backends could not be assigned or released.
    #[error(transparent)]
    Numbers(ApplyError),
    /// The first step of the plan that has failed.
    #[error("{step}")]
    Apply { step: String, source: Box<ApplyError> },
    /// The ports for the firewall could not be read back.
    #[error(transparent)]
    ServedPorts(MapError),
}

impl RoundResult {
    pub fn is_settled(&self) -> bool {
        matches!(self, Self::Settled)
    }

    /// True if another round should follow immediately. After a failure, the loop pauses first.
    pub fn continues(&self) -> bool {
        matches!(self, Self::Unfinished(_) | Self::Contested)
    }

    /// Returns the reason why the kernel is not as desired.
    pub fn reason(&self) -> Option<String> {
        match self {
            Self::Settled => None,
            Self::Unfinished(action) => Some(format!("still to do: {action}")),
            Self::Contested => Some("an address is claimed twice".to_owned()),
            Self::Failed(error) => Some(chain(error)),
        }
    }
}
