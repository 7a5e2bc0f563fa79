//! Docker Engines that tests and benchmarks run on. If Debian's archive has other versions, the lab takes those.

/// Docker Engine of a Debian release.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Engine {
    V20,
    V26,
    V28,
}

impl Engine {
    pub const NEWEST: Self = Self::V28;
    /// All engines, the newest first.
    pub const ALL: &[Self] = &[Self::V28, Self::V26, Self::V20];

    /// Returns the engine that the user has chosen with `SWARMNET_LAB_ENGINE`.
    pub fn from_env() -> Option<Self> {
        let name = std::env::var("SWARMNET_LAB_ENGINE").ok()?;
        let found = Self::ALL.iter().copied().find(|engine| engine.release() == name);
        assert!(found.is_some(), "SWARMNET_LAB_ENGINE={name}: use bookworm, trixie or sid");
        found
    }

    /// Returns the engine that the user has chosen, or else the newest.
    pub fn main() -> Self {
        Self::from_env().unwrap_or(Self::NEWEST)
    }

    /// Returns the Debian release, for `swarmnet-lab up --engine`.
    pub fn release(self) -> &'static str {
        match self {
            Self::V20 => "bookworm",
            Self::V26 => "trixie",
            Self::V28 => "sid",
        }
    }

    pub fn major(self) -> u32 {
        match self {
            Self::V20 => 20,
            Self::V26 => 26,
            Self::V28 => 28,
        }
    }
}
