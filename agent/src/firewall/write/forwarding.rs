//! Switches IP forwarding on without making the host a router.
//!
//! If swarmnet is the one that switches forwarding on, a table of its own first drops all forwarded
//! packets but those of containers. The table stays as long as the setting: until the next boot.
//!
//! The engine gets the first chance to switch forwarding on (`ingress/desired.rs`).

use std::collections::BTreeSet;
use std::io;

use super::nft;
use super::nft_rules::no_routing_table;
use crate::firewall::program::{FirewallError, run};
use crate::netlink::family::Family;
use crate::netlink::sysctl;

/// Reason why forwarding stays off.
#[derive(Debug, thiserror::Error)]
pub enum ForwardingError {
    #[error("writing the rules that keep the host from routing")]
    Firewall(#[from] FirewallError),
    #[error("enabling forwarding")]
    Sysctl(#[from] io::Error),
}

/// Lets the host forward the packets of containers. A host that forwards already stays as it is.
///
/// # Errors
/// `ForwardingError`.
pub async fn enable(
    family: Family,
    outer_bridges: &BTreeSet<String>,
) -> Result<(), ForwardingError> {
    let is_ipv4 = family == Family::Ipv4;
    let is_on = if is_ipv4 { sysctl::is_forwarding() } else { sysctl::is_forwarding6() };
    if is_on? {
        return Ok(());
    }
    nft::ensure(&no_routing_table(family, outer_bridges)).await?;
    Ok(if is_ipv4 { sysctl::ensure_forwarding().map(drop) } else { sysctl::ensure_forwarding6() }?)
}

/// Families whose table against routing this daemon has seen.
#[derive(Debug, Default)]
pub struct NoRoutingTables(Vec<Family>);

impl NoRoutingTables {
    /// Updates the tables for the present bridges, and writes them again after a flush of the firewall.
    ///
    /// # Errors
    /// `FirewallError`.
    pub async fn keep(&mut self, outer_bridges: &BTreeSet<String>) -> Result<(), FirewallError> {
        let listed = run("nft", &["list", "tables"], "").await?;
        for family in [Family::Ipv4, Family::Ipv6] {
            let table = no_routing_table(family, outer_bridges);
            if !self.0.contains(&family) && listed.lines().any(|line| line == table.title()) {
                self.0.push(family);
            }
            if self.0.contains(&family) {
                nft::ensure(&table).await?;
            }
        }
        Ok(())
    }
}
