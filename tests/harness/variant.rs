//! Variants of a run: environment variables that change every lab, so that the same cases test other conditions.

use std::path::PathBuf;

use super::lab::binaries;

/// Worker that runs the last release in [`Variant::Mixed`].
pub const OLDER_NODE: &str = "node02";

/// Difference from the plain lab. Variants can be combined.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Variant {
    /// As with `up --awkward`. The lab reads the variable itself.
    Awkward,
    /// The swarms have the setting `network.direct-routing` at `true`.
    Direct,
    /// As with `up --nics tap`. The lab reads the variable itself.
    Tap,
    /// [`OLDER_NODE`] runs the last release.
    Mixed,
    /// As with `up --image-store classic`. The lab reads the variable itself.
    ClassicStore,
}

impl Variant {
    pub const ALL: [Self; 5] =
        [Self::Awkward, Self::Direct, Self::Tap, Self::Mixed, Self::ClassicStore];

    /// The variants that the matrix combines in its harsh run. Awkward hosts have no tunnel offload, so their bulk
    /// traffic is direct by default.
    pub const HARSH: [Self; 2] = [Self::Awkward, Self::Tap];

    /// Returns the variants of this run.
    pub fn chosen() -> impl Iterator<Item = Self> {
        Self::ALL.into_iter().filter(|variant| variant.is_on())
    }

    pub fn is_on(self) -> bool {
        match self {
            Self::Awkward => is_set("SWARMNET_LAB_AWKWARD"),
            Self::Direct => is_set("SWARMNET_LAB_DIRECT"),
            Self::Tap => std::env::var("SWARMNET_LAB_NICS").is_ok_and(|kind| kind == "tap"),
            Self::Mixed => is_set("SWARMNET_LAB_MIXED"),
            Self::ClassicStore => {
                std::env::var("SWARMNET_LAB_IMAGE_STORE").is_ok_and(|kind| kind == "classic")
            }
        }
    }

    /// Returns the end of a case's name in reports.
    pub fn suffix(self) -> &'static str {
        match self {
            Self::Awkward => "-awkward",
            Self::Direct => "-direct",
            Self::Tap => "-tap",
            Self::Mixed => "-mixed",
            Self::ClassicStore => "-classic",
        }
    }

    /// Returns words that complete the sentence "The case runs".
    pub fn description(self) -> &'static str {
        match self {
            Self::Awkward => "on awkward hosts",
            Self::Direct => "with direct routing",
            Self::Tap => "on tap NICs",
            Self::Mixed => "with a node of the last release",
            Self::ClassicStore => "with the classic image store",
        }
    }
}

fn is_set(variable: &str) -> bool {
    let value = std::env::var(variable).unwrap_or_default();
    assert!(["", "0", "1"].contains(&value.as_str()), "{variable} must be 0 or 1");
    value == "1"
}

/// Returns the value of `network.direct-routing` in this run; `None` for the default.
pub(super) fn direct_routing() -> Option<&'static str> {
    if Variant::Direct.is_on() {
        Some("true")
    } else if Variant::Awkward.is_on() && !Variant::Tap.is_on() {
        // The harsh run has the default, so this run covers the tunnel without offload.
        Some("false")
    } else {
        None
    }
}

/// Returns the last release's program, which `tests/build-previous.sh` builds. `PREVIOUS` replaces it.
pub fn last_release() -> PathBuf {
    let built = || binaries().with_file_name("previous-debug").join("swarmnet");
    std::env::var_os("PREVIOUS").map_or_else(built, PathBuf::from)
}

/// Returns the option of `up` that [`Variant::Mixed`] adds, unless a case chooses its hosts or programs itself.
pub(super) fn option_for_older_node(options: &[&str]) -> Option<String> {
    let chooses =
        |option: &&str| ["--hosts", "--no-daemon", "--swarmnet", "--swarmnet-on"].contains(option);
    if !Variant::Mixed.is_on() || options.iter().any(chooses) {
        return None;
    }
    Some(format!("--swarmnet-on={OLDER_NODE}={}", last_release().display()))
}
