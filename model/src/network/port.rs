//! Pure: the range of automatically published ports.

use std::ops::RangeInclusive;

/// Range for published ports without a number from the user, as in Docker Swarm.
pub const DYNAMIC_PORTS: RangeInclusive<u16> = 30_000..=32_767;
