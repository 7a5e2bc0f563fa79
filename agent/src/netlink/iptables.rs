//! Accept rules in the engine's chain `DOCKER-USER`, if the host has this chain.
//!
//! The engine sets the policy of FORWARD to DROP, and an accept in our own table cannot undo a drop
//! in another table. `DOCKER-USER` is Docker's chain for such rules; the operator's rules come
//! first in it. The rules are written by the iptables program, because it refuses to list a chain
//! with rules written by nft.

use super::nft::{FirewallError, run};
use super::nft_rules::TableSpec;

const CHAIN: &str = "DOCKER-USER";

/// Our rules, as `iptables -S` prints them: out of a task and back to the task; into the mesh for
/// clients whose packets came out of IPsec, and back to these clients.
const RULES: [&str; 4] = [
    "-i swg+ -j ACCEPT",
    "-o swg+ -m conntrack --ctstate RELATED,ESTABLISHED -j ACCEPT",
    "-o swn-host -m conntrack --ctstate DNAT -j ACCEPT",
    "-i swn-host -m conntrack --ctstate RELATED,ESTABLISHED -j ACCEPT",
];
/// Number of rules that a host without IPsec needs: the first ones.
const USUAL: usize = 2;

/// Our rules for IPv6, where all tasks are behind a single device.
const RULES6: [&str; 2] =
    ["-i swn-host -j ACCEPT", "-o swn-host -m conntrack --ctstate RELATED,ESTABLISHED -j ACCEPT"];

/// Adds our missing rules and returns their number. Without the chain, no rule is needed.
///
/// # Errors
/// `FirewallError`.
pub async fn ensure_accepts(spec: &TableSpec) -> Result<usize, FirewallError> {
    let added = add("iptables", if spec.protected { &RULES } else { &RULES[..USUAL] }).await?;
    Ok(added + if spec.ipv6_egress { add("ip6tables", &RULES6).await? } else { 0 })
}

async fn add(program: &'static str, wanted: &[&'static str]) -> Result<usize, FirewallError> {
    let Some(listing) = listing(program).await? else { return Ok(0) };
    let (missing, place) = (missing(wanted, &listing), place(&listing).to_string());
    for rule in &missing {
        change(program, &["-I", CHAIN, &place], rule).await?;
    }
    Ok(missing.len())
}

/// Removes our rules.
///
/// # Errors
/// `FirewallError`.
pub async fn remove_accepts() -> Result<(), FirewallError> {
    for (program, rules) in [("iptables", &RULES[..]), ("ip6tables", &RULES6)] {
        let Some(listing) = listing(program).await? else { continue };
        let gone = missing(rules, &listing);
        for rule in rules.iter().filter(|rule| !gone.contains(rule)) {
            change(program, &["-D", CHAIN], rule).await?;
        }
    }
    Ok(())
}

/// True if the iptables program is the older variant, whose rules are not those of nftables.
pub async fn is_legacy() -> bool {
    run("iptables", &["-V"], "").await.is_ok_and(|version| version.contains("legacy"))
}

/// Returns the listing of the chain; `None` without the chain, or without iptables, because the
/// engine makes the chain with iptables.
async fn listing(program: &'static str) -> Result<Option<String>, FirewallError> {
    match run(program, &["-w", "2", "-S", CHAIN], "").await {
        Ok(text) => Ok(Some(text)),
        Err(FirewallError::Refused { .. } | FirewallError::Start { .. }) => Ok(None),
        Err(error) => Err(error),
    }
}

async fn change(program: &'static str, verb: &[&str], rule: &str) -> Result<(), FirewallError> {
    let arguments: Vec<_> =
        ["-w", "2"].iter().chain(verb).copied().chain(rule.split(' ')).collect();
    run(program, &arguments, "").await?;
    Ok(())
}

/// Returns the position for our rules: after the operator's rules, before the engine's final
/// `RETURN`.
fn place(listing: &str) -> usize {
    let mut rules = listing.lines().filter(|line| line.starts_with("-A"));
    let last = rules.clone().count() + 1;
    let go_on = format!("-A {CHAIN} -j RETURN");
    rules.position(|rule| rule == go_on).map_or(last, |index| index + 1)
}

fn missing(rules: &[&'static str], listing: &str) -> Vec<&'static str> {
    let there = |rule: &str| listing.lines().any(|line| line == format!("-A {CHAIN} {rule}"));
    rules.iter().copied().filter(|rule| !there(rule)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_operators_rules_come_first() {
        let drop = "-A DOCKER-USER -d 10.0.0.0/8 -j DROP\n";
        assert_eq!(place("-N DOCKER-USER\n"), 1);
        assert_eq!(place("-N DOCKER-USER\n-A DOCKER-USER -j RETURN\n"), 1);
        assert_eq!(place(&format!("-N DOCKER-USER\n{drop}-A DOCKER-USER -j RETURN\n")), 2);
        assert_eq!(place(&format!("-N DOCKER-USER\n{drop}")), 2);
    }

    #[test]
    fn only_missing_rules_are_added() {
        assert_eq!(missing(&RULES, "-N DOCKER-USER\n-A DOCKER-USER -j RETURN\n"), RULES);
        let with_one = "-N DOCKER-USER\n-A DOCKER-USER -i swg+ -j ACCEPT\n";
        assert_eq!(missing(&RULES, with_one), &RULES[1..]);
    }
}
