//! Pure: decides whether a configuration of dhcpcd leaves swarmnet's interfaces alone.

use super::interface_patterns::{PATTERNS, examples, matches};

pub(crate) const CONFIGURATION: &str = "/etc/dhcpcd.conf";
/// Keywords that begin a block. dhcpcd ignores lists of interfaces from the first block on.
const BLOCKS: [&str; 3] = ["interface", "profile", "ssid"];

/// Returns the line that excludes our interfaces.
pub(crate) fn deny_line() -> String {
    format!("denyinterfaces {}", PATTERNS.join(" "))
}

/// True if `denyinterfaces` or `allowinterfaces` excludes all our interfaces.
pub(crate) fn excludes_our_interfaces(configuration: &str) -> bool {
    let denied = patterns(configuration, "denyinterfaces");
    let allowed = patterns(configuration, "allowinterfaces");
    examples().all(|name| {
        let is_in = |list: &[&str]| list.iter().any(|pattern| matches(pattern, &name));
        is_in(&denied) || !(allowed.is_empty() || is_in(&allowed))
    })
}

/// Returns the patterns of all global lines with a keyword.
fn patterns<'a>(configuration: &'a str, keyword: &str) -> Vec<&'a str> {
    let mut found = Vec::new();
    for line in configuration.lines() {
        let statement = line.split('#').next().unwrap_or_default();
        let mut words = statement.split([' ', '\t', ',']).filter(|word| !word.is_empty());
        match words.next() {
            Some(first) if BLOCKS.contains(&first) => break,
            Some(first) if first == keyword => found.extend(words),
            _ => {}
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn our_line_and_wider_ones_exclude_the_interfaces() {
        assert!(excludes_our_interfaces(&format!("denyinterfaces veth*\n{}\n", deny_line())));
        assert!(excludes_our_interfaces("denyinterfaces veth*,sw*\ninterface eth0\n"));
        assert!(excludes_our_interfaces("allowinterfaces eth0 en* # uplinks, not sw*\n"));
    }

    #[test]
    fn other_configurations_do_not() {
        for configuration in [
            "",
            "denyinterfaces veth* docker* br-*",
            "denyinterfaces swg* swo*",
            "# denyinterfaces sw*",
            "allowinterfaces eth0 sw*",
            "interface eth0\ndenyinterfaces sw*",
        ] {
            assert!(!excludes_our_interfaces(configuration), "{configuration}");
        }
    }
}
