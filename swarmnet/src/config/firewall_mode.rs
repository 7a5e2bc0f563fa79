//! Default of the option `firewall`. A node that was in a swarm before the option existed keeps `bypass`,
//! so that an upgrade closes no port. Every other node has `auto`.

use swarmnet_agent::firewall::read::foreign::FirewallMode;

use crate::config::Config;
use crate::files::{self, PUBLIC, StateError};
use crate::node::has_membership;

/// File in the state directory, written by a daemon that starts outside a swarm.
const MARK: &str = "firewall-auto";

/// Returns the mode of this node.
pub(crate) fn of(config: &Config) -> FirewallMode {
    let is_upgraded = has_membership(&config.state_dir) && !config.state_dir.join(MARK).exists();
    config.firewall.unwrap_or(if is_upgraded { FirewallMode::Bypass } else { FirewallMode::Auto })
}

/// Records that a later membership of this node is a new one.
///
/// # Errors
/// The file cannot be written.
pub(crate) fn mark_new_node(config: &Config) -> Result<(), StateError> {
    let mark = config.state_dir.join(MARK);
    if has_membership(&config.state_dir) || mark.exists() {
        return Ok(());
    }
    files::write(&mark, PUBLIC, "")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cli::DaemonArgs;

    fn modes(is_member_at_first: bool) -> [FirewallMode; 2] {
        let folder = tempfile::tempdir().unwrap();
        let defaults = Config::without_file(&DaemonArgs::default()).unwrap();
        let config = Config { state_dir: folder.path().to_owned(), ..defaults };
        let join = || std::fs::write(folder.path().join("node.json"), "").unwrap();
        is_member_at_first.then(join);
        mark_new_node(&config).unwrap();
        join();
        [of(&config), of(&Config { firewall: Some(FirewallMode::Always), ..config })]
    }

    #[test]
    fn only_an_upgraded_member_without_the_option_bypasses_the_firewall() {
        assert_eq!(modes(false), [FirewallMode::Auto, FirewallMode::Always]);
        assert_eq!(modes(true), [FirewallMode::Bypass, FirewallMode::Always]);
    }
}
