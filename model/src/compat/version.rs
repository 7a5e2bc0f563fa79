//! Pure: the level of programs that report only their version.

use crate::feature::{Feature, Level};

/// Last feature of a version from a commit on, as (minor version, time of the commit, feature).
const BUILDS: [(u32, u64, Feature); 5] = [
    (1, 20261224180007, Feature::DataPathAddr),
    (2, 0, Feature::EncryptedNetworks),
    (2, 20261226023452, Feature::Ipv6AccessRules),
    (2, 20261226064354, Feature::Ipv6Networks),
    (2, 20261226194513, Feature::MixedNetworks),
];

/// Returns the level of a version such as `0.2.0+git20261226194513`. Only packages have the time: a
/// bare 0.2.0 counts as the release, a bare 0.1.0 as the first build.
pub(crate) fn level_of_version(version: &str) -> Level {
    let (number, time) = version.split_once("+git").unwrap_or((version, ""));
    let mut numbers = number.split('.').map(|part| part.parse::<u32>().unwrap_or_default());
    let release = (numbers.next().unwrap_or_default(), numbers.next().unwrap_or_default());
    let time = time.parse().unwrap_or(if release < (0, 2) { 0 } else { u64::MAX });
    let last = BUILDS.iter().rfind(|(minor, since, _)| ((0, *minor), *since) <= (release, time));
    last.map(|(.., feature)| feature.row().level).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn packages_of_one_version_differ_by_their_time() {
        for (version, level) in [
            ("", 0),
            ("0.1.0", 0),
            ("0.1.0+git20261224014700", 0),
            ("0.1.0+git20261225090000", 1),
            ("0.2.0+git20261226164339", 4),
            ("0.2.0+git20261227074247", 7),
            ("0.2.0", 7),
            ("0.10.1+git1", 7),
        ] {
            assert_eq!(level_of_version(version), Level(level), "{version}");
        }
    }
}
