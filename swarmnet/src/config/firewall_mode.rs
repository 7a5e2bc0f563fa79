//! Mode of the firewall on a node that was in a swarm before its input rules applied to published ports.
//!
//! The first start of this release decides. If a port would close, or might, the node holds `forward` until the
//! operator changes the option or removes the file of the hold. It never ends the hold by itself, because a firewall
//! has no rules for a moment while it reloads.

use std::collections::BTreeMap;
use std::fs;

use anyhow::{Context as _, ensure};
use swarmnet_agent::debug::firewall::HostFirewall;
use swarmnet_agent::debug::lockouts::ModeChange;
use swarmnet_agent::firewall::read::foreign::FirewallMode;
use swarmnet_agent::firewall::read::input::Lockout;
use swarmnet_agent::netlink::family::Family;
use swarmnet_agent::session::stored::LocalState;
use swarmnet_model::diagnostics::health::Finding;
use swarmnet_model::name::short_list;
use swarmnet_model::node::firewall::opening_commands;
use swarmnet_model::{FindingCode, NodePort};

use crate::config::Config;
use crate::files::{self, PUBLIC, StateError};
use crate::node::has_membership;

/// File in the state directory, which has [`DECIDED`] after the first start. Earlier releases leave it empty, and
/// bypass the firewall by default on a member without it.
const MARK: &str = "firewall-auto";
const DECIDED: &str = "decided\n";
/// File in the state directory during the hold, with the option's value at its start. `install.sh` knows its name.
const HOLD: &str = "firewall-hold";

type Lockouts = BTreeMap<NodePort, Lockout>;

/// Returns the mode of this node.
pub(crate) fn of(config: &Config) -> FirewallMode {
    if is_held(config) { FirewallMode::Forward } else { config.firewall.unwrap_or_default() }
}

/// Begins the hold if the first start needs it, and ends it after a change of the option.
///
/// # Errors
/// A file cannot be written.
pub(crate) async fn decide(config: &Config) -> Result<(), StateError> {
    let closes_ports = is_undecided(config)
        && !lockouts(config, FirewallMode::Forward).await.is_ok_and(|found| found.is_empty());
    record(config, closes_ports)
}

fn record(config: &Config, closes_ports: bool) -> Result<(), StateError> {
    let hold = config.state_dir.join(HOLD);
    if closes_ports {
        tracing::warn!(
            "the input rules may close published ports; they do not apply yet: see swarmnet status"
        );
        files::write(&hold, PUBLIC, option_text(config))?;
    } else if !is_held(config) {
        files::remove(&hold)?;
    }
    // The mark comes last, so that the start after a crash decides again.
    if has_text(config, MARK, DECIDED) {
        return Ok(());
    }
    files::write(&config.state_dir.join(MARK), PUBLIC, DECIDED)
}

/// Returns the ports that this release would close on a node that still runs an earlier one.
///
/// # Errors
/// The ports or the addresses of the node are unknown.
pub(crate) async fn lockouts_of_upgrade(config: &Config) -> anyhow::Result<Lockouts> {
    if !is_undecided(config) {
        return Ok(Lockouts::new());
    }
    let bypasses = config.firewall.is_none() && !config.state_dir.join(MARK).exists();
    lockouts(config, if bypasses { FirewallMode::Bypass } else { FirewallMode::Forward }).await
}

/// Returns the finding of a node that holds `forward`.
pub(crate) async fn finding(config: &Config, host: &str) -> Option<Finding> {
    if config.node_rules.firewall == config.firewall.unwrap_or_default() {
        return None;
    }
    let lockouts = lockouts(config, FirewallMode::Forward).await;
    Some(hold_finding(config, host, &lockouts))
}

fn hold_finding(config: &Config, host: &str, lockouts: &anyhow::Result<Lockouts>) -> Finding {
    let outlook = match lockouts {
        Ok(found) if found.is_empty() => "they would close none".to_owned(),
        Ok(found) => format!("they may close {}", short_list(found.keys())),
        Err(error) => format!("it is unknown which they would close: {error:#}"),
    };
    let rules = lockouts.iter().flatten().map(|(port, lockout)| (*port, &lockout.accept_rules));
    let preparation = match opening_commands(rules).as_str() {
        "" => "to apply them".to_owned(),
        commands => format!("to keep these ports open: {commands}. Then apply the rules"),
    };
    let remedy = format!(
        "{preparation}: rm {} && systemctl restart swarmnet. \
         To skip them for good, set firewall = \"forward\" in /etc/swarmnet/swarmnet.toml, and restart swarmnet",
        config.state_dir.join(HOLD).display()
    );
    Finding::warning(
        FindingCode::FirewallUndecided,
        host,
        format!("the input rules do not apply to published ports yet; {outlook}"),
        "as before the upgrade, clients reach these ports regardless of the input rules",
        &remedy,
    )
}

/// True until the first start of this release, on a member whose option would apply the input rules.
fn is_undecided(config: &Config) -> bool {
    has_membership(&config.state_dir)
        && !has_text(config, MARK, DECIDED)
        && config.firewall.unwrap_or_default().obeys_input_rules()
}

fn is_held(config: &Config) -> bool {
    has_text(config, HOLD, option_text(config))
}

fn has_text(config: &Config, file: &str, text: &str) -> bool {
    fs::read_to_string(config.state_dir.join(file)).is_ok_and(|content| content == text)
}

fn option_text(config: &Config) -> &'static str {
    match config.firewall {
        None => "default\n",
        Some(FirewallMode::Auto) => "auto\n",
        Some(FirewallMode::Always) => "always\n",
        Some(FirewallMode::Forward) => "forward\n",
        Some(FirewallMode::Bypass) => "bypass\n",
    }
}

/// Returns the ports that would close if the configured mode followed the mode `before`.
async fn lockouts(config: &Config, before: FirewallMode) -> anyhow::Result<Lockouts> {
    let HostFirewall { rules, addresses, .. } = HostFirewall::observe().await?;
    let rules = rules.of_operator();
    let has_new_rules = Family::BOTH.into_iter().any(|family| {
        rules.has_input_rules(family)
            || before == FirewallMode::Bypass && !rules.foreign(family).is_empty()
    });
    if !has_new_rules {
        return Ok(Lockouts::new());
    }
    ensure!(!addresses.is_empty(), "the node has no address yet");
    let state = LocalState::new(&config.state_dir);
    let node_rules = config.node_rules.clone();
    let after = config.firewall.unwrap_or_default();
    let compare = move || -> anyhow::Result<Lockouts> {
        let (_, view) = state.last_view()?.context("the node has not stored its ports")?;
        let change = ModeChange {
            rules: &rules,
            addresses: &addresses,
            node_rules: &node_rules,
            before,
            after,
        };
        Ok(change.lockouts(&view))
    };
    tokio::task::spawn_blocking(compare).await?
}

#[cfg(test)]
mod tests {
    use swarmnet_agent::firewall::read::evaluate::Verdict;
    use swarmnet_model::node::firewall::AcceptRule;
    use tempfile::TempDir;

    use super::*;
    use crate::cli::DaemonArgs;

    fn node(folder: &TempDir, firewall: Option<FirewallMode>) -> Config {
        let defaults = Config::without_file(&DaemonArgs::default()).unwrap();
        Config { state_dir: folder.path().to_owned(), firewall, ..defaults }
    }

    fn join(folder: &TempDir) {
        fs::write(folder.path().join("node.json"), "").unwrap();
    }

    /// Returns the mode after a start on a host whose input rules close a port.
    fn start(folder: &TempDir, option: Option<FirewallMode>) -> FirewallMode {
        let config = node(folder, option);
        record(&config, is_undecided(&config)).unwrap();
        of(&config)
    }

    #[test]
    fn a_new_node_is_never_held() {
        let folder = tempfile::tempdir().unwrap();
        assert_eq!(start(&folder, None), FirewallMode::Auto);
        join(&folder);
        assert_eq!(start(&folder, None), FirewallMode::Auto);
    }

    #[test]
    fn an_upgraded_member_is_held_until_its_option_changes() {
        for old in [None, Some(FirewallMode::Auto), Some(FirewallMode::Always)] {
            let folder = tempfile::tempdir().unwrap();
            join(&folder);
            fs::write(folder.path().join(MARK), "").unwrap();
            assert_eq!([start(&folder, old), start(&folder, old)], [FirewallMode::Forward; 2]);
            assert_eq!(start(&folder, Some(FirewallMode::Bypass)), FirewallMode::Bypass);
            assert_eq!(start(&folder, old), old.unwrap_or_default());
        }
    }

    #[test]
    fn the_removal_of_the_file_ends_the_hold() {
        let folder = tempfile::tempdir().unwrap();
        join(&folder);
        assert_eq!(start(&folder, None), FirewallMode::Forward);
        fs::remove_file(folder.path().join(HOLD)).unwrap();
        assert_eq!(start(&folder, None), FirewallMode::Auto);
    }

    #[test]
    fn an_explicit_bypass_is_not_held() {
        let folder = tempfile::tempdir().unwrap();
        join(&folder);
        assert_eq!(start(&folder, Some(FirewallMode::Bypass)), FirewallMode::Bypass);
    }

    #[test]
    fn the_finding_has_the_lines_while_a_port_would_close() {
        let config = Config::without_file(&DaemonArgs::default()).unwrap();
        let lockout = Lockout {
            verdict: Verdict::Drop(String::new()),
            accept_rules: [AcceptRule::Ufw].into(),
        };
        let remedy = |found: Lockouts| hold_finding(&config, "node01", &Ok(found)).remedy;
        let end = "rm /var/lib/swarmnet/firewall-hold && systemctl restart swarmnet. ";
        let with_line = remedy([("80".parse().unwrap(), lockout)].into());
        assert!(with_line.contains(&format!("ufw allow 80/tcp. Then apply the rules: {end}")));
        assert!(remedy(Lockouts::new()).starts_with(&format!("to apply them: {end}")));
    }
}
