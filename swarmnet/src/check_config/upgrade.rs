//! Check of the installers, for the published ports that an upgrade would close.

use super::CheckResult;
use crate::config::{Config, firewall_mode};

/// Most ports that are named.
const PORTS_MAX: usize = 32;
const NO_COMMAND: &str =
    "accept its clients in that chain, or set firewall = \"bypass\" in /etc/swarmnet/swarmnet.toml";
const CHOICE: &str = "add the rules that you want, then install with --firewall auto. \
    With --firewall forward, the input rules do not apply";

/// Returns a failure for each port that would close or cannot be judged.
pub(crate) async fn closing_ports(config: &Config) -> Vec<CheckResult> {
    let lockouts = match firewall_mode::lockouts_of_upgrade(config).await {
        Ok(lockouts) if lockouts.is_empty() => return Vec::new(),
        Ok(lockouts) => lockouts,
        Err(error) => {
            let what = format!("cannot tell whether the upgrade would close a port: {error:#}");
            return vec![CheckResult::bad(what, CHOICE)];
        }
    };
    let mut results = Vec::new();
    for (port, lockout) in lockouts.iter().take(PORTS_MAX) {
        let remedy = lockout.commands(*port).unwrap_or_else(|| NO_COMMAND.to_owned());
        results.push(CheckResult::bad(lockout.problem("the upgrade", *port), remedy));
    }
    let what = format!(
        "this release applies the host's input rules to published ports, which may close {} of them",
        lockouts.len()
    );
    results.push(CheckResult::warning(what, CHOICE));
    results
}
