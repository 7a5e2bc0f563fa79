//! Pure: extent to which a round of the reconcile loop reads the large maps.

use std::collections::BTreeSet;

use swarmnet_ebpf::abi::EpKey;

/// Keys of the large maps that a round reads.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MapKeys {
    pub eps: BTreeSet<EpKey>,
    pub services: BTreeSet<u32>,
    pub backends: BTreeSet<u32>,
}

/// Extent to which the large maps are read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ReadExtent {
    Everything,
    Keys(MapKeys),
}
