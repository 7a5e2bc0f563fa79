//! swarmnet's chain of accept rules in iptables.
//!
//! The engine sets the policy of FORWARD to DROP, and an accept in our own table cannot undo a drop
//! in another table. As the engine's accepts do, ours come after `DOCKER-USER` has returned. They are
//! written by the iptables program, because it refuses to list a chain with rules written by nft.

use super::nft::has_engine_table;
use crate::firewall::program::{FirewallError, run};
use crate::netlink::family::Family;

/// The engine's chain for the rules of the operator.
pub const USER_CHAIN: &str = "DOCKER-USER";
/// Chain of an engine whose firewall backend is iptables.
pub const ENGINE_CHAIN: &str = "DOCKER";
pub const OWN_CHAIN: &str = "SWARMNET-FORWARD";

/// Rules of our chain, as `iptables -S` prints them. The clients of published ports, and IPv6 packets
/// of tasks, pass `swn-host`.
const RULES: [&str; 4] = [
    "-i swn-host -j ACCEPT",
    "-o swn-host -m conntrack --ctstate RELATED,ESTABLISHED,DNAT -j ACCEPT",
    "-i swg+ -j ACCEPT",
    "-o swg+ -m conntrack --ctstate RELATED,ESTABLISHED -j ACCEPT",
];

/// What the kernel's rules show of the engine's firewall backend. The engine itself may not run yet.
pub struct EngineRules {
    pub uses_nftables: bool,
    pub has_own_chain: bool,
    pub calls_user_chain: bool,
    pub has_user_rules: bool,
}

impl EngineRules {
    /// True if the engine accepts the packets of its containers in iptables, and our accepts would bypass no rule
    /// in [`USER_CHAIN`]. After `iptables -F`, only the engine's empty chains are left.
    pub fn allows_accepts(&self) -> bool {
        !self.uses_nftables && (self.calls_user_chain || self.has_own_chain && !self.has_user_rules)
    }
}

pub fn program(family: Family) -> &'static str {
    family.pick("iptables", "ip6tables")
}

/// Writes what is missing of our chain; returns true after a change. Where the engine does not use
/// iptables, the rules there are the operator's alone.
///
/// # Errors
/// `FirewallError`.
pub async fn ensure_accepts(forwards_ipv6: bool) -> Result<bool, FirewallError> {
    let rules = listing(Family::Ipv4).await?;
    let engine = EngineRules {
        uses_nftables: has_engine_table().await?,
        has_own_chain: has_chain(&rules, ENGINE_CHAIN),
        calls_user_chain: !jumps_to(&rules, USER_CHAIN).is_empty(),
        has_user_rules: rules_of(&rules, USER_CHAIN).any(|rule| rule != "-j RETURN"),
    };
    if !engine.allows_accepts() {
        if has_chain(&rules, OWN_CHAIN) {
            remove_accepts().await?;
        }
        return Ok(false);
    }
    let mut is_changed = change(Family::Ipv4, &additions(&rules)).await?;
    if forwards_ipv6 {
        is_changed |= change(Family::Ipv6, &additions(&listing(Family::Ipv6).await?)).await?;
    }
    Ok(is_changed)
}

/// Removes our rules.
///
/// # Errors
/// `FirewallError`.
pub async fn remove_accepts() -> Result<(), FirewallError> {
    for family in Family::BOTH {
        change(family, &removals(&listing(family).await?)).await?;
    }
    Ok(())
}

/// Returns the rules of the table `filter`; none if iptables cannot list them, because the engine
/// cannot use it either then.
async fn listing(family: Family) -> Result<String, FirewallError> {
    match run(program(family), &["-w", "2", "-S"], "").await {
        Err(FirewallError::Refused { .. } | FirewallError::Start { .. }) => Ok(String::new()),
        listed => listed,
    }
}

/// Runs commands of iptables in one transaction; returns false if there are none.
async fn change(family: Family, commands: &[String]) -> Result<bool, FirewallError> {
    if !commands.is_empty() {
        let script = format!("*filter\n{}\nCOMMIT\n", commands.join("\n"));
        let restore = family.pick("iptables-restore", "ip6tables-restore");
        run(restore, &["-w", "2", "--noflush"], &script).await?;
    }
    Ok(!commands.is_empty())
}

fn additions(listing: &str) -> Vec<String> {
    let mut commands = Vec::new();
    if !rules_of(listing, OWN_CHAIN).eq(RULES) {
        commands.push(format!(":{OWN_CHAIN} - [0:0]"));
        commands.extend(RULES.map(|rule| format!("-A {OWN_CHAIN} {rule}")));
    }
    let (own, user) = (jumps_to(listing, OWN_CHAIN), jumps_to(listing, USER_CHAIN));
    if own.len() != 1 || own.first() < user.first() {
        commands.extend(own.iter().map(|_| format!("-D FORWARD -j {OWN_CHAIN}")));
        commands.push(match user.first() {
            Some(user) => {
                let removed = own.iter().filter(|own| *own < user).count();
                format!("-I FORWARD {} -j {OWN_CHAIN}", user + 1 - removed)
            }
            None => format!("-A FORWARD -j {OWN_CHAIN}"),
        });
    }
    commands
}

fn removals(listing: &str) -> Vec<String> {
    let mut commands = Vec::new();
    if has_chain(listing, OWN_CHAIN) {
        let jumps = jumps_to(listing, OWN_CHAIN);
        commands.extend(jumps.iter().map(|_| format!("-D FORWARD -j {OWN_CHAIN}")));
        commands.extend([format!("-F {OWN_CHAIN}"), format!("-X {OWN_CHAIN}")]);
    }
    commands
}

/// Returns the numbers of the rules of FORWARD that call a chain for all packets.
fn jumps_to(listing: &str, chain: &str) -> Vec<usize> {
    let rules = rules_of(listing, "FORWARD").zip(1..);
    rules.filter(|(rule, _)| rule.strip_prefix("-j ") == Some(chain)).map(|(_, at)| at).collect()
}

fn rules_of<'a>(listing: &'a str, chain: &'a str) -> impl Iterator<Item = &'a str> {
    listing
        .lines()
        .filter_map(move |it| it.strip_prefix("-A ")?.strip_prefix(chain)?.strip_prefix(' '))
}

fn has_chain(listing: &str, chain: &str) -> bool {
    listing.lines().any(|line| line.strip_prefix("-N ") == Some(chain))
}
