//! Pure: reports the tables of a node's kernel that are nearly full.

use swarmnet_agent::debug::fill::{CONNTRACK, FLOWS};
use swarmnet_model::FindingCode;
use swarmnet_model::diagnostics::health::Finding;

/// Used part from which `swarmnet status` names a table.
const NEARLY_FULL: f64 = 0.8;

/// Returns a finding for each table that is nearly full.
pub fn findings(tables: &[(&str, f64)], host: &str) -> Vec<Finding> {
    let finding = |(table, ratio): &(&str, f64)| {
        let (effect, remedy) = match *table {
            CONNTRACK => (
                "when it is full, the kernel drops new connections",
                "raise the sysctl net.netfilter.nf_conntrack_max",
            ),
            FLOWS => (
                "when it is full, swarmnet flows misses connections",
                "nothing: the daemon removes the oldest counters",
            ),
            _ if table.ends_with("_connections") => (
                "additional connections of the busiest service may break while they are idle",
                "raise max-connections in /etc/swarmnet/swarmnet.toml, and reboot the node",
            ),
            _ => (
                "when it is full, new services and tasks are unreachable from this node",
                "remove unused services and networks",
            ),
        };
        Finding::warning(
            FindingCode::TableNearlyFull,
            host,
            format!("the table {table} is {:.0} % full", ratio * 100.0),
            effect,
            remedy,
        )
    };
    tables.iter().filter(|(_, ratio)| *ratio >= NEARLY_FULL).map(finding).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_nearly_full_table_is_named_with_its_own_remedy() {
        let tables = [("backends", 0.79), ("udp_connections", 1.0), (CONNTRACK, 0.85)];
        let [udp, kernel] = &findings(&tables, "node01")[..] else { panic!("two tables") };
        assert_eq!(kernel.what, "the table conntrack is 85 % full");
        assert!(
            udp.remedy.contains("max-connections") && kernel.remedy.contains("nf_conntrack_max")
        );
    }
}
