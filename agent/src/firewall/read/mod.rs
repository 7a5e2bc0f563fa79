//! Reads the firewall rules of this host as typed data, and judges those of other programs.
//!
//! Owns: listing, parsing and evaluating rules. Nothing in this directory changes a rule.
//!
//! The data plane asks only whether foreign rules exist ([`foreign`]); the kernel evaluates them.
//! Diagnosis predicts their verdict for a packet ([`paths`]), and may answer "unknown".
//! The filters of other tools on the uplinks ([`tc`]) count as foreign rules too.
//!
//! ```text
//!   iptables-save ─┐              ┌─► foreign ─► fast path, or netfilter
//!   nft --json ────┼─► Ruleset ───┤
//!   routes ────────┘              └─► evaluate ─► paths, input ─► status, check-config, trace, migrate
//! ```

pub mod evaluate;
pub mod foreign;
pub mod from_iptables;
pub mod from_nft;
pub mod input;
#[cfg(test)]
pub(crate) mod input_tests;
pub mod listings;
pub mod paths;
pub mod ruleset;
pub mod tc;
#[cfg(test)]
mod tests;

use self::ruleset::{Ruleset, Table};
use crate::error::chain;
use crate::firewall::program::FirewallError;
use crate::firewall::write::iptables;
use crate::netlink::blackholes;
use crate::netlink::family::Family;

/// Returns the rules; a repeated failure is in [`Ruleset::unread`]. A single one may come from a stall of the host,
/// and would switch IPv6 forwarding on until the next boot.
pub async fn read() -> Ruleset {
    let rules = read_once().await;
    if rules.unread.is_some() { read_once().await } else { rules }
}

async fn read_once() -> Ruleset {
    let mut rules = Ruleset::default();
    match tables().await {
        Ok(tables) => rules.tables = tables,
        Err(error) => rules.unread = Some(chain(&error)),
    }
    match blackholes::families().await {
        Ok(families) => rules.blackholes = families,
        Err(error) => rules.unread = Some(format!("listing routes: {error}")),
    }
    rules
}

async fn tables() -> Result<Vec<Table>, FirewallError> {
    let mut tables = from_nft::tables(&listings::ruleset().await?);
    for family in Family::BOTH {
        let program = iptables::program(family);
        // Without this listing, the same rules stay in the form of nft, with unknown matches.
        let listing = listings::save_nft(family).await.unwrap_or_default();
        for table in from_iptables::tables(program, family, &listing) {
            let is_same =
                |known: &&mut Table| (known.family, &known.name) == (table.family, &table.name);
            if let Some(same) = tables.iter_mut().find(is_same) {
                // A table may also have base chains that were written with nft.
                same.chains.retain(|name, own| {
                    table.chains.get(name).is_none_or(|chain| chain.hook != own.hook)
                });
            }
            tables.push(table);
        }
        if listings::has_legacy_tables(family) {
            let listing = listings::save_legacy(family).await?;
            tables.extend(from_iptables::tables(&format!("{program}-legacy"), family, &listing));
        }
    }
    Ok(tables)
}
