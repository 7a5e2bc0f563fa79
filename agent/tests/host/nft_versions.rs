//! swarmnet's nft tables with the oldest and the newest `nft`, which reserve different words.

use std::collections::BTreeSet;

use swarmnet_agent::netlink::forwarding::{self, NoRoutingTables};
use swarmnet_agent::netlink::masquerade::MasqueradedNetworks;
use swarmnet_agent::netlink::nft;
use swarmnet_agent::netlink::nft_rules::TableSpec;
use swarmnet_agent::netlink::nft_table::Family;

use crate::netlink::table;
use crate::test_host::{Host, on_a_new_host, run};

/// Lets the name `nft` start another program, only on this host.
fn replace_nft(host: &Host, program: &str) {
    let script = host.directory.path().join("nft");
    std::fs::write(&script, format!("#!/bin/sh\nexec '{program}' \"$@\"\n")).unwrap();
    let replace = r#"install "$0" "$0.sh" && mount --bind "$0.sh" "$(command -v nft)""#;
    run("sh", &["-c", replace, script.to_str().unwrap()]);
    assert_eq!(run("nft", &["--version"]), run(program, &["--version"]));
}

fn with_every_rule() -> TableSpec {
    let sources = ["172.17.0.0/16".parse().unwrap()].into();
    let masqueraded =
        MasqueradedNetworks { sources, spared: ["10.0.0.0/8".parse().unwrap()].into() };
    TableSpec { masqueraded, ipv6_egress: true, ipv6_underlay: true, ..table() }
}

fn takes_all_tables(tool: &str) {
    let program = run(concat!(env!("CARGO_MANIFEST_DIR"), "/../tests/lab/fetch-tool.sh"), &[tool]);
    on_a_new_host(|host| async move {
        replace_nft(&host, program.trim());
        assert!(nft::ensure_table(&with_every_rule()).await.unwrap());
        assert!(!nft::ensure_table(&with_every_rule()).await.unwrap(), "the tables are read back");
        assert_eq!(nft::masqueraded().await.unwrap(), MasqueradedNetworks::default());
        run("sysctl", &["net.ipv4.ip_forward=0", "net.ipv6.conf.all.forwarding=0"]);
        for family in [Family::Ipv4, Family::Ipv6] {
            forwarding::enable(family, &BTreeSet::new()).await.unwrap();
        }
        NoRoutingTables::default().keep(&["br7".to_owned()].into()).await.unwrap();
        nft::remove_table().await.unwrap();
        let rules = run("nft", &["list", "ruleset"]);
        assert_eq!(rules.matches(r#"iifname "br7" oifname "br7""#).count(), 2, "{rules}");
        assert!(!rules.contains("swarmnet {"), "{rules}");
    });
}

#[test]
#[ignore = "needs root and Debian's archive; run by make test"]
fn the_nft_of_debian_11_takes_all_tables() {
    takes_all_tables("nft-oldest");
}

#[test]
#[ignore = "needs root and Debian's archive; run by make test"]
fn the_newest_nft_takes_all_tables() {
    takes_all_tables("nft-newest");
}

#[test]
#[ignore = "needs root; run by make test"]
fn an_upgrade_replaces_the_chain_named_gateway() {
    on_a_new_host(|_host| async {
        nft::ensure_table(&table()).await.unwrap();
        let rules = run("nft", &["list", "ruleset"]);
        // In JSON, no word is reserved.
        let rename = r#"{"nftables": [{"rename": {"chain":
            {"family": "ip", "table": "swarmnet", "name": "nat_prerouting", "newname": "gateway"}}}]}"#;
        run("nft", &["--json", rename]);
        assert!(nft::ensure_table(&table()).await.unwrap());
        assert_eq!(run("nft", &["list", "ruleset"]), rules);
    });
}
