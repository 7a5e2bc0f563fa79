//! Our accepts and the reader of rules, in the states that the engine's firewall backends leave.

use swarmnet_agent::firewall::read::read;
use swarmnet_agent::firewall::write::iptables;
use swarmnet_agent::netlink::family::Family;

use crate::test_host::{on_a_new_host, run};

async fn has_accepts_after(script: &str) -> bool {
    run("sh", &["-ec", script]);
    iptables::ensure_accepts(false).await.unwrap();
    run("iptables", &["-S"]).contains(iptables::OWN_CHAIN)
}

#[test]
#[ignore = "needs root; run by make test"]
fn accepts_open_nothing_that_the_engine_leaves_closed() {
    on_a_new_host(|_host| async {
        // At a boot, the operator's rules come before the engine's.
        assert!(!has_accepts_after("iptables -P FORWARD DROP; iptables -N DOCKER-USER").await);
        assert_eq!(read().await.foreign_families(), [Family::Ipv4], "the policy counts");
        assert!(!has_accepts_after("iptables -A DOCKER-USER -j DROP").await);
        let nftables = "nft add table ip docker-bridges; nft add chain ip docker-bridges forward";
        assert!(!has_accepts_after(nftables).await);
        assert_eq!(read().await.uncalled_user_chains().len(), 1);

        let legacy = "nft delete table ip docker-bridges; iptables -N DOCKER; iptables -A FORWARD -j DOCKER-USER";
        assert!(has_accepts_after(legacy).await);
        assert!(read().await.uncalled_user_chains().is_empty());
        assert!(
            !has_accepts_after("iptables -F FORWARD").await,
            "they would bypass the operator's rule"
        );
        assert!(has_accepts_after("iptables -F").await);
        assert!(has_accepts_after("iptables -I FORWARD -j DOCKER-USER").await);
        assert!(!has_accepts_after(nftables).await, "the old jump stays until the next boot");
    });
}

#[test]
#[ignore = "needs root; run by make test"]
fn a_dormant_table_has_no_rules() {
    on_a_new_host(|_host| async {
        run(
            "nft",
            &[
                "table ip own { chain forward { type filter hook forward priority 0; policy drop; }; }",
            ],
        );
        assert_eq!(read().await.foreign_families(), [Family::Ipv4]);
        run("nft", &["add table ip own { flags dormant; }"]);
        assert_eq!(read().await.foreign_families(), []);
        run("ip6tables", &["-A", "FORWARD", "-j", "DROP"]);
        run(
            "nft",
            &["table ip other { chain forward { type filter hook forward priority 0; drop; }; }"],
        );
        let rules = read().await;
        assert_eq!(rules.unread, None);
        assert_eq!(rules.foreign_families(), Family::BOTH);
    });
}
