//! `swarmnet version`.

use std::io::{Write, stdout};

use swarmnet_engine_api::api_versions;

use crate::version::VERSION;

/// Versions of swarmnet that can be in a swarm with this version: those of `tests/releases.sh`.
const WORKS_WITH: &str = "0.2, 0.3, 0.4 and 0.5";

pub(super) fn run() -> anyhow::Result<()> {
    let [lowest, highest] = api_versions();
    writeln!(
        stdout(),
        "swarmnet {}\nspeaks Docker's API {lowest} to {highest}\nworks in one swarm with swarmnet {WORKS_WITH}",
        VERSION,
    )?;
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_version_works_with_itself() {
        let minor = env!("CARGO_PKG_VERSION").rsplit_once('.').unwrap().0;
        assert!(WORKS_WITH.split([',', ' ']).any(|version| version == minor), "{minor}");
    }

    #[test]
    fn every_other_version_is_tested() {
        let releases = include_str!("../../../tests/releases.sh");
        let versions = WORKS_WITH.split([',', ' ']).filter(|word| word.contains('.'));
        for version in versions.filter(|version| !env!("CARGO_PKG_VERSION").starts_with(version)) {
            assert!(releases.contains(&format!("{version}]=")), "{version}");
        }
    }
}
