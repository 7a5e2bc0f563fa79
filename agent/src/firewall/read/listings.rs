//! Lists all rules of the host with nft and iptables.

use crate::firewall::program::{FirewallError, LISTING_BYTES_MAX, run};
use crate::netlink::family::Family;

/// Returns all rules of nftables, without the elements of named sets.
///
/// # Errors
/// `FirewallError`.
pub async fn ruleset() -> Result<serde_json::Value, FirewallError> {
    // For a table with a single flag, older versions of nft print random text, or stop.
    let has_single_flag = |listing: &serde_json::Value| {
        items(listing).any(|item| item["table"].get("flags").is_some_and(|flags| !flags.is_array()))
    };
    match list_json(&["ruleset"]).await {
        Ok(listing) if has_single_flag(&listing) => Ok(active_tables().await.unwrap_or(listing)),
        Err(FirewallError::Listing { .. } | FirewallError::Refused { .. }) => active_tables().await,
        result => result,
    }
}

/// Lists the tables that are not dormant, one by one.
async fn active_tables() -> Result<serde_json::Value, FirewallError> {
    let text = run("nft", &["--terse", "--stateless", "list", "ruleset"], "").await?;
    if text.len() > LISTING_BYTES_MAX {
        return Err(FirewallError::TooLong);
    }
    let mut all = Vec::new();
    for (line, next_line) in text.lines().zip(text.lines().skip(1)) {
        if line.starts_with("table ") && !next_line.starts_with("\tflags dormant") {
            let table: Vec<&str> = line.split(' ').take(3).collect();
            all.extend(items(&list_json(&table).await?).cloned());
        }
    }
    Ok(serde_json::json!({"nftables": all}))
}

fn items(listing: &serde_json::Value) -> impl Iterator<Item = &serde_json::Value> {
    listing["nftables"].as_array().into_iter().flatten()
}

async fn list_json(object: &[&str]) -> Result<serde_json::Value, FirewallError> {
    let arguments = [&["--json", "--terse", "--stateless", "list"], object].concat();
    let listing = run("nft", &arguments, "").await?;
    if listing.len() > LISTING_BYTES_MAX {
        return Err(FirewallError::TooLong);
    }
    serde_json::from_str(&listing)
        .map_err(|source| FirewallError::Listing { program: "nft", source })
}

/// True if the kernel has tables of iptables-legacy, which nft does not see, and whose changes it
/// does not report.
pub fn has_legacy_tables(family: Family) -> bool {
    let names = format!("/proc/thread-self/net/{}_tables_names", family.name());
    std::fs::read(names).is_ok_and(|names| !names.is_empty())
}

/// Returns the rules that iptables keeps in nftables.
///
/// # Errors
/// `FirewallError`.
pub async fn save_nft(family: Family) -> Result<String, FirewallError> {
    run(family.pick("iptables-nft-save", "ip6tables-nft-save"), &[], "").await
}

/// Returns the rules of iptables-legacy.
///
/// # Errors
/// `FirewallError`.
pub async fn save_legacy(family: Family) -> Result<String, FirewallError> {
    run(family.pick("iptables-legacy-save", "ip6tables-legacy-save"), &[], "").await
}
