//! Tests of policy labels and their rules.

use super::labels::for_nodes;
use super::rules::ingress;
use crate::labels::policy::Peer;
use crate::labels::{ALLOW, EGRESS, Labels, NetworkLabels, POLICY_PREFIX, ServiceLabels};
use crate::service::STACK_LABEL;

fn labels(text: &str) -> Labels {
    let full = |key| {
        if key == "stack" { STACK_LABEL.to_owned() } else { format!("{POLICY_PREFIX}.{key}") }
    };
    text.split(' ')
        .filter_map(|it| it.split_once('='))
        .map(|(key, value)| (full(key), value.to_owned()))
        .collect()
}

#[test]
fn entries_are_read_or_refused_by_name() {
    for (label, right, wrong) in [
        (
            ALLOW.name,
            "none a, a,b:80 stack/a:53/udp container/a.b:icmp a:1-65535/sctp *:80 a:80,443/UDP *",
            " , none,a a:0 a:65536 a:2-1 a:80/icmp node/a stack/ *,a 10.0.0.1 10.0.0.0/8",
        ),
        (
            EGRESS.name,
            "none internet:443 10.1.0.0/16:443 10.1.1.1:53/udp fd00::1 [fd00::1]:80 fd00::/8:80 Example.org. *.example.org:80,443 *:80 *",
            " example *.org a*.example.org https://example.org 10.0.0.256 10.0.0.1,443 10.1/16 10.0.0.0/33 internet: none:80 [::1",
        ),
    ] {
        let read = |value: &str| {
            ServiceLabels::from(Labels::from([(label.to_owned(), value.to_owned())])).check(label)
        };
        right.split(' ').for_each(|value| assert_eq!(read(value), Ok(())));
        wrong
            .split(' ')
            .for_each(|value| assert!(read(value).expect_err(value).to_string().contains(label)));
    }
    for wrong in ["isolate=stack", "isolated=stacks", "allow=a", "mode=", "trusted=a:b"] {
        assert!(NetworkLabels::from(labels(wrong)).check("").is_err(), "{wrong}");
    }
}

#[test]
fn nodes_do_not_get_a_lifted_policy() {
    assert_eq!(*for_nodes(&labels("allow=* egress=*").into()), Labels::new());
    assert_eq!(*for_nodes(&labels("allow=*:80 egress=*").into()), labels("allow=*:80"));
}

#[test]
fn rules_follow_from_service_and_network() {
    for (service, network, expected) in [
        ("stack=shop mode=audit", "trusted=proxy", "open"),
        ("stack=shop", "isolate=stacks", "db stack/shop"),
        ("", "isolate=stacks", "db"),
        ("allow=*", "", "open"),
        ("stack=shop allow=*", "isolate=stacks", "db stack/shop"),
        ("stack=shop", "isolate=services trusted=api", "db api"),
        ("stack=shop allow=none", "isolate=stacks trusted=proxy", "db proxy"),
        ("stack=shop allow=api,proxy", "", "db shop_api shop_proxy proxy"),
        ("stack=shop allow=service/api,new", "", "db api shop_new new container/new"),
        ("stack=shop allow=far:80,443,*:22", "", "db shop_far shop_far ?"),
        ("allow=none", "mode=audit", "audit db"),
        ("allow=none mode=enforce", "mode=audit", "db"),
        ("allow=api,a:b mode=watch", "mode=audit", "db"),
        ("stack=shop", "isolate=stack", "db"),
    ] {
        let [of_service, of_network] = [service, network].map(labels);
        let policy = ingress(
            "db",
            &of_service.into(),
            &of_network.into(),
            &["shop_far".to_owned()].into(),
            &|name| ["shop_api", "api", "proxy"].contains(&name),
        );
        let text = policy.map_or("open".to_owned(), |policy| {
            let names = policy
                .rules
                .iter()
                .map(|(_, it)| if let Peer::Name(name) = &it.peer { name } else { "?" });
            policy
                .is_audit
                .then_some("audit")
                .into_iter()
                .chain(names)
                .collect::<Vec<_>>()
                .join(" ")
        });
        assert_eq!(text, expected, "{service} on {network}");
    }
}
