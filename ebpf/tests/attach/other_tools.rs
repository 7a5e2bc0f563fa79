//! Filters and qdiscs of other tools on an uplink.

use swarmnet_ebpf::foreign::{self, Obstacle};
use swarmnet_ebpf::program::{AttachMode, Hook};

use crate::attach_modes;
use crate::lab::{self, Host, Lab, inside, must, output};

/// Adds the device `nic` with a qdisc, and returns its index.
fn add_nic(host: &Host, qdisc: &str) -> u32 {
    must(&format!("ip -n {} link add nic type veth peer name wire", host.name));
    must(&format!("tc -n {} qdisc add dev nic {qdisc}", host.name));
    host.ifindex("nic")
}

/// Returns each foreign filter's name, and whether it sees IPv4 and IPv6.
fn foreign_filters(host: &Host, ifindex: u32) -> Vec<(String, bool, bool)> {
    let filters = inside(&host.name, move || foreign::ingress_filters(ifindex).unwrap());
    filters.into_iter().map(|filter| (filter.name, filter.sees_ipv4, filter.sees_ipv6)).collect()
}

fn obstacle(host: &Host, ifindex: u32) -> Option<Obstacle> {
    host.run(move |plane| plane.as_ref().unwrap().obstacles().unwrap().remove(&ifindex))
}

fn listing(host: &Host) -> String {
    output(&format!("tc -n {} filter show dev nic ingress", host.name)).1
}

#[test]
#[ignore = "needs root; run by make test"]
fn only_ingress_filters_of_other_tools_are_foreign() {
    for (mode, _) in attach_modes() {
        let lab = Lab::new(&format!("ff{mode:?}"), mode);
        let host = &lab.hosts[0];
        let nic = add_nic(host, "clsact");
        lab::attach(host, Hook::Uplink, "nic");
        lab::attach(host, Hook::UplinkEgress, "nic");
        let add = |place: &str| {
            must(&format!("tc -n {} filter add dev nic {place} u32 match u32 0 0", host.name));
        };
        add("egress pref 9 protocol all");
        assert_eq!(foreign_filters(host, nic), [], "{mode:?}");
        assert_eq!(obstacle(host, nic), None);

        for (preference, protocol) in [(10, "ip"), (11, "ipv6"), (12, "all"), (13, "arp")] {
            add(&format!("ingress pref {preference} protocol {protocol}"));
        }
        let expected = [(10, true, false), (11, false, true), (12, true, true), (13, false, false)]
            .map(|(preference, ipv4, ipv6)| {
                (format!("tc filter u32 with pref {preference}"), ipv4, ipv6)
            });
        assert_eq!(foreign_filters(host, nic), expected, "{mode:?}");

        must(&format!("ip -n {} link del nic", host.name));
        assert_eq!(foreign_filters(host, nic), [], "{mode:?}");
    }
}

#[test]
#[ignore = "needs root; run by make test"]
fn a_shared_block_has_foreign_filters_and_is_an_obstacle_only_for_clsact() {
    for (mode, _) in attach_modes() {
        let lab = Lab::new(&format!("sb{mode:?}"), mode);
        let host = &lab.hosts[0];
        let nic = add_nic(host, "ingress_block 7 clsact");
        must(&format!(
            "tc -n {} filter add block 7 pref 5 protocol ip u32 match u32 0 0",
            host.name
        ));
        let expected = [("tc filter u32 with pref 5".to_owned(), true, false)];
        assert_eq!(foreign_filters(host, nic), expected);
        let is_clsact = mode == AttachMode::Clsact;
        assert_eq!(obstacle(host, nic), is_clsact.then_some(Obstacle::SharedIngress));
    }
}

#[test]
#[ignore = "needs root; run by make test"]
fn an_ingress_qdisc_never_gets_the_egress_program() {
    let lab = Lab::new("iq", AttachMode::Clsact);
    let host = &lab.hosts[0];
    let nic = add_nic(host, "ingress");
    must(&format!("tc -n {} filter add dev nic ingress pref 100 u32 match u32 0 0", host.name));
    lab::attach(host, Hook::Uplink, "nic");
    assert_eq!(obstacle(host, nic), Some(Obstacle::IngressQdisc));
    let before = listing(host);
    assert!(before.contains("sn_from_uplink") && before.contains("pref 100 u32"), "{before}");

    let is_refused = host
        .run(move |plane| plane.as_ref().unwrap().attach(Hook::UplinkEgress, "nic", nic).is_err());
    assert!(is_refused);
    assert_eq!(listing(host), before);
}
