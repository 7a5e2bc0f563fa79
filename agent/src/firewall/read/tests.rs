//! Tests of foreign rules and verdicts, on listings of iptables. `tests/host` has those with a real nft.

use swarmnet_model::Protocol;

use super::evaluate::{End, Verdict};
use super::from_iptables::tables;
use super::paths::{Incoming, egress};
use super::ruleset::Ruleset;
use crate::netlink::family::Family;

/// Rules of the engines 20.10 and 28, and of swarmnet. Other lines replace the words in capitals.
const HOST: &str = "*raw
:PREROUTING ACCEPT [0:0]
-A PREROUTING -d 172.17.0.2/32 ! -i docker0 -j DROP
RAW
*nat
:PREROUTING ACCEPT [0:0]
:POSTROUTING ACCEPT [0:0]
:DOCKER - [0:0]
-A PREROUTING -m addrtype --dst-type LOCAL -j DOCKER
-A POSTROUTING -s 172.17.0.0/16 ! -o docker0 -j MASQUERADE
-A DOCKER ! -i docker0 -p tcp -m tcp --dport 81 -j DNAT --to-destination 172.17.0.2:80
TRANSLATION
*filter
:INPUT ACCEPT [0:0]
:FORWARD DROP [0:0]
:DOCKER-USER - [0:0]
:SWARMNET-FORWARD - [0:0]
:own - [0:0]
FIRST
-A FORWARD -j DOCKER-USER
-A FORWARD -i docker0 ! -o docker0 -j ACCEPT
-A FORWARD -j SWARMNET-FORWARD
-A SWARMNET-FORWARD -m conntrack --ctstate ESTABLISHED,DNAT -j ACCEPT
-A SWARMNET-FORWARD -i swg+ -j ACCEPT
-A DOCKER-USER -j RETURN
LAST";

fn host(place: &str, lines: &str) -> Ruleset {
    Ruleset {
        tables: tables("iptables", Family::Ipv4, &HOST.replace(place, lines)),
        ..Ruleset::default()
    }
}

/// Returns the verdict on 192.0.2.7, which calls the port 8080 in host mode, with the target port 80.
fn on_client(rules: &Ruleset) -> Verdict {
    let client = Some([192, 0, 2, 7].into());
    let to = ([10, 0, 0, 1], 8080).into();
    Incoming { interface: "eth0", client, protocol: Protocol::Tcp, to }.at_service(rules, 80)
}

#[test]
fn only_rules_on_the_way_of_clients_are_foreign() {
    for (place, line, is_foreign) in [
        ("FIRST", "", false),
        ("FIRST", "-A INPUT -j DROP", false),
        ("LAST", "-A FORWARD -j own", false),
        ("TRANSLATION", "-A POSTROUTING -j SNAT --to-source 10.0.0.2", false),
        ("FIRST", "-A FORWARD -j own", true),
        ("FIRST", "-A DOCKER-USER -i swg+ -j ACCEPT", true),
        ("FIRST", "-A DOCKER-USER -m future --option -j FUTURE", true),
        ("RAW", "-A PREROUTING -s 192.0.2.7/32 -j DROP", true),
        ("TRANSLATION", "-A PREROUTING -p tcp -m tcp --dport 80 -j REDIRECT", true),
    ] {
        assert_eq!(
            host(place, line).foreign_families(),
            Vec::from_iter(is_foreign.then_some(Family::Ipv4)),
            "{line}"
        );
    }
}

#[test]
fn input_and_output_rules_concern_the_processes_of_the_host() {
    for (place, lines, concern_processes) in [
        ("FIRST", "-A DOCKER-USER -j DROP", false),
        ("TRANSLATION", ":OUTPUT ACCEPT [0:0]\n-A OUTPUT ! -d 127.0.0.0/8 -j DOCKER", false),
        ("TRANSLATION", ":OUTPUT ACCEPT [0:0]\n-A OUTPUT -d 127.0.0.1/32 -j REDIRECT", true),
        ("FIRST", ":OUTPUT DROP [0:0]", true),
        ("FIRST", "-A INPUT ! -i lo -j DROP", true),
    ] {
        assert_eq!(
            host(place, lines).foreign_rules().concern_processes,
            concern_processes,
            "{lines}"
        );
    }
}

#[test]
fn only_nat_rules_of_the_operator_may_redirect() {
    let may_redirect = |place, line| host(place, line).foreign_rules().may_redirect;
    assert!(may_redirect("TRANSLATION", "-A PREROUTING -j REDIRECT --to-ports 8080"));
    assert!(!may_redirect("RAW", "-A PREROUTING -j DROP"));
}

#[test]
fn rules_that_cannot_be_read_are_foreign_and_have_no_verdict() {
    let rules = Ruleset { unread: Some("nft refused".to_owned()), ..Ruleset::default() };
    assert_eq!(rules.foreign_families(), Family::BOTH);
    assert!(matches!(on_client(&rules), Verdict::Unknown(_)));
}

#[test]
fn a_verdict_is_certain_only_if_all_ways_through_the_rules_agree() {
    let chain = || "chain own of iptables".to_owned();
    for (rules, verdict) in [
        ("-s 192.0.2.0/24 -j REJECT --reject-with tcp-reset", Verdict::Drop(chain())),
        ("-i eth0 ! -s 192.0.2.0/24 -j DROP", Verdict::Accept),
        (
            "-d 172.16.0.0/12 -p tcp -m tcp --tcp-flags FIN,SYN,RST,ACK SYN -j DROP",
            Verdict::Drop(chain()),
        ),
        ("-p tcp -m tcp --dport 8080 -j DROP", Verdict::Accept),
        ("-p tcp -m multiport --dports 22,79:81 -j DROP", Verdict::Drop(chain())),
        ("-m conntrack --ctorigdstport 8080 -j DROP", Verdict::Drop(chain())),
        (r#"-m comment --comment "a \" -j ACCEPT b" -j DROP"#, Verdict::Drop(chain())),
        ("-i eth+ -j RETURN; -j DROP", Verdict::Drop(chain())),
        ("-i eth+ -j RETURN; -m state --state ESTABLISHED -j RETURN; -j DROP", Verdict::Accept),
        ("-m limit --limit 3/min -j LOG", Verdict::Accept),
        ("-m set --match-set friends src -j RETURN", Verdict::Accept),
        ("-m set --match-set friends src -j RETURN; -j DROP", Verdict::Unknown(chain())),
        ("-j NFQUEUE --queue-num 1", Verdict::Unknown(chain())),
        ("-j own", Verdict::Unknown(chain())),
    ] {
        let lines = format!("-A DOCKER-USER -j own; {rules}").replace("; ", "\n-A own ");
        assert_eq!(on_client(&host("FIRST", &lines)), verdict, "{rules}");
    }
}

#[test]
fn egress_needs_its_replies() {
    let of = |line| {
        let to =
            End { interface: Some("eth0"), address: Some([192, 0, 2, 7].into()), port: Some(443) };
        egress(&host("FIRST", line), [172, 31, 240, 1].into(), to)
    };
    assert_eq!(of("-A DOCKER-USER -s 172.16.0.0/12 -j RETURN"), Verdict::Accept);
    assert_eq!(
        of("-A DOCKER-USER -i eth0 -j DROP"),
        Verdict::Drop("chain DOCKER-USER of iptables".to_owned())
    );
}

#[test]
fn a_bridge_with_a_name_of_its_own_is_known_by_the_engines_chains() {
    let shielded = HOST.replace("RAW", "-A PREROUTING -d 172.19.0.2/32 ! -i mybr -j DROP");
    for (line, is_foreign) in
        [("", true), (":DOCKER - [0:0]\n-A DOCKER ! -i mybr -o mybr -j DROP", false)]
    {
        let tables = tables("iptables", Family::Ipv4, &shielded.replace("LAST", line));
        let rules = Ruleset { tables, ..Ruleset::default() };
        assert_eq!(rules.foreign_families().is_empty(), !is_foreign, "{line}");
    }
}
