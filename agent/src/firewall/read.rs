//! Reads the rules of this host.

use super::ruleset::{Ruleset, Table};
use super::{from_iptables, from_nft};
use crate::error::chain;
use crate::netlink::nft::{self, FirewallError};
use crate::netlink::nft_table::Family;
use crate::netlink::{blackholes, iptables};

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
    let mut tables = from_nft::tables(&nft::ruleset().await?);
    for family in Family::BOTH {
        let program = iptables::program(family);
        // Without this listing, the same rules stay in the form of nft, with unknown matches.
        let listing = iptables::save_nft(family).await.unwrap_or_default();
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
        if iptables::has_legacy_tables(family) {
            let listing = iptables::save_legacy(family).await?;
            tables.extend(from_iptables::tables(&format!("{program}-legacy"), family, &listing));
        }
    }
    Ok(tables)
}
