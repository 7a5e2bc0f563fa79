//! Removes the firewall rules of the engine's own resolver from a task's sandbox.
//!
//! By address translation, the engine leads 127.0.0.11:53 to another port. For such rules the
//! kernel tracks every connection of the task, also those on overlays, which costs a tenth of each.
//! No task needs the rules, because the socket programs lead this address to the node's resolver
//! before there is a packet.
//!
//! Rules that the task itself has made stay, with the connection tracking that they need.

use std::path::Path;

use crate::firewall::program::{FirewallError, run_inside};

/// Address of the engine's resolver in a listing.
const RESOLVER: &str = "127.0.0.11/32";
/// Commands that remove the engine's rules, which exist before a container starts.
const REMOVAL: &str = "*nat
-D OUTPUT -d 127.0.0.11/32 -j DOCKER_OUTPUT
-D POSTROUTING -d 127.0.0.11/32 -j DOCKER_POSTROUTING
-F DOCKER_OUTPUT
-F DOCKER_POSTROUTING
-X DOCKER_OUTPUT
-X DOCKER_POSTROUTING
COMMIT
";
/// Number of the engine's rules: two rules lead to the engine's chains, and each of these has a
/// rule for UDP and a rule for TCP.
const RULES: usize = 6;
/// Commands that remove the built-in chains, which are empty now; refused if a chain has a rule of
/// another program.
const EMPTY_CHAINS: &str = "*nat
-X OUTPUT
-X POSTROUTING
COMMIT
";

/// Removes the engine's rules from the sandbox at `path`; false if there are none.
///
/// # Errors
/// `FirewallError`; the rules are then unchanged, or all removed.
pub async fn untrack(path: &Path) -> Result<bool, FirewallError> {
    let listing = run_inside(path, "iptables", &["-w", "2", "-t", "nat", "-S"], "").await?;
    if !is_complete(&listing) {
        return Ok(false);
    }
    let restore = ["-w", "2", "--noflush"];
    run_inside(path, "iptables-restore", &restore, REMOVAL).await?;
    match run_inside(path, "iptables-restore", &restore, EMPTY_CHAINS).await {
        // Older versions of iptables cannot remove built-in chains.
        Ok(_) | Err(FirewallError::Refused { .. }) => Ok(true),
        Err(error) => Err(error),
    }
}

/// True if the engine has written all rules. The engine writes the rules one by one, and fails if
/// an earlier rule has been removed.
fn is_complete(listing: &str) -> bool {
    let rules = listing.lines().filter(|line| line.starts_with("-A ") && line.contains(RESOLVER));
    rules.count() == RULES
}
