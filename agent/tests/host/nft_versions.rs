//! swarmnet's nft tables with the oldest and the newest `nft`, which reserve different words.

use std::collections::BTreeSet;

use swarmnet_agent::firewall::read::evaluate::Verdict;
use swarmnet_agent::firewall::read::paths::Incoming;
use swarmnet_agent::firewall::read::read;
use swarmnet_agent::firewall::write::forwarding::{self, NoRoutingTables};
use swarmnet_agent::firewall::write::nft;
use swarmnet_agent::firewall::write::nft_ports::ServedPort;
use swarmnet_agent::firewall::write::nft_rules::TableSpec;
use swarmnet_agent::netlink::family::Family;
use swarmnet_model::Protocol;

use crate::netlink::{published_at, table};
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
    // These ranges touch both ends of the port numbers, and two of them could be listed as a prefix.
    let ranges = [1..=1, 1_024..=1_279, 65_532..=65_535];
    let mut published: BTreeSet<_> = ranges.into_iter().flatten().map(published_at).collect();
    for protocol in [Protocol::Tcp, Protocol::Udp, Protocol::Sctp] {
        let port = |number| ServedPort { protocol, ..published_at(number) };
        published
            .extend([port(80), ServedPort { translated: 8, has_allow_list: true, ..port(81) }]);
        for address in ["192.0.2.1", "2001:db8::1"].map(|it| it.parse().ok()) {
            published.extend([
                ServedPort { address, ..port(82) },
                ServedPort { address, is_of_host: true, ..port(80) },
            ]);
        }
    }
    let filtered = vec![Family::Ipv6];
    let sources = [
        ("172.31.240.1", "192.0.2.25"),
        ("172.31.240.2", "missing"),
        ("fd73:776e::ac1f:f001", "2001:db8::25"),
        ("fd73:776e::ac1f:f002", "missing"),
    ];
    TableSpec {
        sources: sources
            .map(|(gateway, source)| (gateway.parse().unwrap(), source.parse().ok()))
            .into(),
        published,
        filtered,
        input_families: Family::BOTH.into(),
        stand_ins_for_floating: ["192.0.2.1", "2001:db8::1"]
            .map(|address| (address.parse().unwrap(), "eth0".to_owned()))
            .into(),
        has_foreign_dnat: true,
        forwards_ipv6: true,
        ipv6_underlay: true,
        ..table()
    }
}

/// Checks the verdicts of rules in a chain with the policy drop, as this nft lists them.
async fn reads_foreign_rules() {
    let (client, to) = (Some([192, 0, 2, 7].into()), ([10, 0, 0, 1], 8080).into());
    let call = Incoming { interface: "eth0", client, protocol: Protocol::Tcp, to };
    let chain = || "chain f of nft table inet own".to_owned();
    for (rules, verdict) in [
        ("ct status dnat counter accept", Verdict::Accept),
        (
            "ct state established,related accept; ip saddr 192.0.2.0/24 tcp dport { 22, 79-81 } accept",
            Verdict::Accept,
        ),
        (
            "ct state vmap { established : accept, invalid : drop }; iifname \"eth*\" accept",
            Verdict::Accept,
        ),
        ("udp dport 80 accept; ip6 saddr != ::1 accept", Verdict::Drop(chain())),
        ("meta l4proto tcp ct original proto-dst 8080 reject; accept", Verdict::Drop(chain())),
        ("ip saddr @bans drop; accept", Verdict::Unknown(chain())),
    ] {
        let chain =
            format!("chain f {{ type filter hook forward priority 0; policy drop; {rules}; }}");
        run("nft", &[&format!("table inet own {{ set bans {{ type ipv4_addr; }}; {chain}; }}")]);
        let read = read().await;
        assert_eq!(
            (read.foreign_families(), call.at_service(&read, 80)),
            (Family::BOTH.into(), verdict),
            "{rules}"
        );
        run("nft", &["delete table inet own"]);
    }
}

/// Operators save `nft list ruleset` for the next boot, where one error would leave the host without any rule.
fn loads_its_own_listing() {
    run("sh", &["-c", "(echo flush ruleset; nft list ruleset) | nft --check --file -"]);
}

fn takes_all_tables(tool: &str) {
    let program = run(concat!(env!("CARGO_MANIFEST_DIR"), "/../tests/lab/fetch-tool.sh"), &[tool]);
    on_a_new_host(|host| async move {
        replace_nft(&host, program.trim());
        let with_fewest_hooks = TableSpec { protected: false, ..table() };
        assert!(nft::ensure_table(&with_fewest_hooks).await.unwrap());
        loads_its_own_listing();
        assert!(nft::ensure_table(&with_every_rule()).await.unwrap());
        assert!(!nft::ensure_table(&with_every_rule()).await.unwrap(), "the tables are read back");
        assert_eq!(read().await.foreign(Family::Ipv4), [""; 0]);
        loads_its_own_listing();
        reads_foreign_rules().await;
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
fn a_chain_whose_name_is_a_reserved_word_is_replaced() {
    on_a_new_host(|_host| async {
        nft::ensure_table(&table()).await.unwrap();
        let rules = run("nft", &["list", "ruleset"]);
        // In JSON, no word is reserved.
        let rename = r#"{"nftables": [{"rename": {"chain":
            {"family": "ip", "table": "swarmnet", "name": "published", "newname": "gateway"}}}]}"#;
        run("nft", &["--json", rename]);
        assert!(nft::ensure_table(&table()).await.unwrap());
        assert_eq!(run("nft", &["list", "ruleset"]), rules);
    });
}

#[test]
#[ignore = "needs root; run by make test"]
fn the_nft_of_this_machine_loads_a_saved_ruleset() {
    on_a_new_host(|_host| async {
        let mut spec = with_every_rule();
        spec.published.extend((1..20).map(|number| published_at(number * 1_000)));
        nft::ensure_table(&spec).await.unwrap();
        assert!(!nft::ensure_table(&spec).await.unwrap(), "the tables are read back");
        loads_its_own_listing();
    });
}
