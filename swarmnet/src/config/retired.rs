//! Pure: options that no longer exist.
//!
//! An unknown key in the file stops the daemon. A retired one must not, because packages are upgraded unattended.
//! It has no effect, and the log, `check-config` and `swarmnet status` name its replacement.

use swarmnet_model::FindingCode;
use swarmnet_model::diagnostics::health::Finding;

use crate::cli::options;

/// Keys of the retired options, each with the key of its replacement.
const RETIRED: [(&str, &str); 1] = [("page-addr", "ui-addr")];

/// Retired option that the file or the environment sets.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct RetiredOption {
    /// Key or variable, as the user has written it.
    pub(crate) name: String,
    pub(crate) replacement: String,
}

impl RetiredOption {
    pub(super) fn of_key(name: &str) -> Option<Self> {
        let key = options::key(name);
        let (_, replacement) = RETIRED.into_iter().find(|(retired, _)| *retired == key)?;
        Some(Self { name: name.to_owned(), replacement: replacement.to_owned() })
    }

    pub(super) fn of_variable(name: &str) -> Option<Self> {
        let option = Self::of_key(name).filter(|_| name.starts_with("SWARMNET_"))?;
        let replacement = option.replacement.to_uppercase().replace('-', "_");
        Some(Self { replacement: format!("SWARMNET_{replacement}"), ..option })
    }

    pub(crate) fn finding(&self, host: &str) -> Finding {
        Finding::warning(
            FindingCode::IneffectiveSetting,
            host,
            format!("the option {} no longer exists", self.name),
            "it is ignored",
            &format!("rename it to {}, and restart swarmnet", self.replacement),
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::KEYS;

    #[test]
    fn each_replacement_is_an_option() {
        for (retired, replacement) in RETIRED {
            assert!(!KEYS.contains(&retired) && KEYS.contains(&replacement), "{retired}");
        }
    }

    #[test]
    fn a_variable_is_replaced_by_a_variable() {
        let finding = RetiredOption::of_variable("SWARMNET_PAGE_ADDR").unwrap().finding("n1");
        assert_eq!(finding.what, "the option SWARMNET_PAGE_ADDR no longer exists");
        assert_eq!(finding.remedy, "rename it to SWARMNET_UI_ADDR, and restart swarmnet");
        for name in ["PAGE_ADDR", "SWARMNET_UI_ADDR"] {
            assert_eq!(RetiredOption::of_variable(name), None);
        }
    }
}
