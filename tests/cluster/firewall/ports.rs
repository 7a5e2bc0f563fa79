//! Published ports whose clients pass netfilter.

use swarmnet_tests::harness::clients::Client;

use super::{WHO, await_filtered, of_manual, page, reaches, run, start_whoami};
use crate::lab::{CLIENT, HOSTS, Lab, assert_contains, wait_for};
use crate::mesh::ipv6::{CLIENT6, change_addresses};
use crate::mesh::{client_port, floating, host_ports, ipv6, neighbours, paths, publish, uplinks};

const FLOATING: [&str; 2] = ["10.20.20.200", "fd20::200"];

fn always_filter(lab: &Lab) {
    for host in HOSTS {
        lab.set_options(host, "firewall = \"always\"");
        await_filtered(lab, host, true);
    }
    wait_for("all nodes", || lab.ready_nodes() == HOSTS.len());
}

fn repeat_filtered(lab: &Lab, cases: &[fn(&Lab)]) {
    always_filter(lab);
    for case in cases {
        case(lab);
        lab.remove_all_services();
    }
}

pub(crate) fn serve_as_on_the_fast_path(lab: &Lab) {
    repeat_filtered(
        lab,
        &[
            paths::the_client_address_survives,
            paths::udp_is_answered,
            paths::large_answers_pass,
            paths::hosts_reach_ports_by_every_name,
            paths::scaling_down_loses_no_request,
            paths::an_unpublished_port_ends_its_connections,
            client_port::serves_through_every_node,
            ipv6::apps_see_real_addresses,
        ],
    );
}

pub(crate) fn obey_labels_and_share_the_node(lab: &Lab) {
    repeat_filtered(
        lab,
        &[
            publish::labels_say_who_may_reach_a_port,
            publish::labels_say_where_a_port_answers,
            host_ports::are_shared_by_address,
            neighbours::may_call_from_a_published_port,
            uplinks::addresses_move_with_their_connections,
        ],
    );
}

pub(crate) fn follow_a_floating_address(lab: &Lab) {
    always_filter(lab);
    floating::handover::loses_no_request(lab);
}

pub(crate) fn look_as_under_docker(lab: &Lab) {
    lab.create(WHO);
    let printed = of_manual("iptables -I").split_once("USER ").unwrap().1.replace("5432", "8080");
    for (rules, open) in [
        (&["-d 172.16.0.0/12 -j DROP"][..], [false, false]),
        (&[&printed], [true, true]),
        (&[&printed.replace("10.0.0.0", "11.0.0.0")], [false, true]),
        (&["-p tcp --dport 80 -j DROP"], [true, false]),
        (&["-p tcp --dport 8080 -j DROP"], [false, true]),
        (&["-p tcp -m conntrack --ctorigdstport 8081 -j DROP"], [true, false]),
        (
            &["-m conntrack --ctstate ESTABLISHED -j RETURN", "-i eth0 -j RETURN", "-j DROP"],
            [true, true],
        ),
    ] {
        let lines: String = rules.iter().map(|it| format!("-A DOCKER-USER {it}\n")).collect();
        run(
            lab,
            "node02",
            &format!("echo '*filter\n:DOCKER-USER -\n{lines}COMMIT' | iptables-restore -n"),
        );
        await_filtered(lab, "node02", true);
        assert_eq!(
            ["node02:8080", "node02:8081"].map(|to| reaches(lab, CLIENT, to)),
            open,
            "{lines}"
        );
    }
    change_addresses(lab, "add");
    for label in ["address=10.20.20.0/24,fd20::/64", &format!("floating={}", FLOATING.join(","))] {
        let update =
            format!("docker service update --detach --label-add swarmnet.publish.{label} who");
        wait_for("an accepted label", || lab.sh("master", &update).ok());
    }
    let calls = [
        (CLIENT, "10.20.20.110"),
        (CLIENT, "10.20.20.200"),
        (CLIENT6, "[fd20::110]"),
        (CLIENT6, "[fd20::200]"),
    ];
    for (port, is_open) in [(9, true), (8080, false), (9, true)] {
        let rule = format!("$it -F DOCKER-USER; $it -I DOCKER-USER -p tcp --dport {port} -j DROP");
        _ = HOSTS
            .map(|host| run(lab, host, &format!("for it in iptables ip6tables; do {rule}; done")));
        for (from, to) in calls {
            wait_for(to, || reaches(lab, from, &format!("{to}:8080")) == is_open);
        }
    }
}

pub(crate) fn outlive_faults_of_the_node(lab: &Lab) {
    always_filter(lab);
    lab.create(WHO);
    change_addresses(lab, "add");
    let entries = [(CLIENT, "10.20.20.110:8080"), (CLIENT6, "[fd20::110]:8080")];
    for (client, to) in entries {
        wait_for(to, || reaches(lab, client, to));
        run(lab, "node01", &format!("ip route add {client} dev eth0 mtu lock 1280"));
        let bytes =
            run(lab, "client", &format!("curl -gsfm 20 'http://{to}/?size=300000' | wc -c"));
        assert_eq!(bytes.trim(), "300000", "by a narrow route to {client}");
    }
    let mut open =
        Vec::from_iter(entries.iter().flat_map(|(_, to)| Client::outside(lab, to).connect(2)));
    let mut go_on = |after| open.iter_mut().for_each(|it| _ = it.request().expect(after));
    lab.lab_ok(&["stop", "node01", "daemon"]);
    go_on("without a daemon");
    assert!(entries.iter().all(|(from, to)| reaches(lab, from, to)));
    lab.lab_ok(&["start", "node01", "daemon"]);
    wait_for("all nodes", || lab.ready_nodes() == HOSTS.len());
    run(lab, "node01", "nft flush ruleset");
    go_on("after a flush");

    lab.docker("service scale --detach who=0");
    for (_, to) in entries {
        wait_for("a refusal", || lab.sh("client", &format!("curl -gsm 2 {to}")).code == Some(7));
    }
}

/// The range is the default of the TURN server coturn, and covers a part of the ephemeral ports.
pub(crate) fn may_be_a_long_range(lab: &Lab) {
    start_whoami(lab, "client", "", 8090);
    let options = "--constraint node.hostname==node02 -p 49152-65535:49152-65535/udp";
    lab.create(&format!("--name turn --hostname turn {options} whoami --port 65535"));
    let call = format!(
        "{} call --udp 10.20.20.110 65535",
        crate::lab::binaries().join("whoami").display()
    );
    let await_answer =
        || wait_for("the last port", || lab.sh("client", &call).stdout.contains(" turn"));
    await_answer();
    run(lab, "node01", "iptables -I DOCKER-USER -s 192.0.2.1 -j DROP");
    await_filtered(lab, "node01", true);
    lab.converge("service update --force turn");
    await_answer();
    assert_contains(&page(lab, ("node02", "turn"), "10.20.20.50:8090"), "Remote: 10.20.20.120:");
    run(lab, "master", "swarmnet status --wait 60");
}
