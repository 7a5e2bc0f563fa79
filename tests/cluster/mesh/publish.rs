//! Who may reach a published port: labels of the service, and the configuration of a node.

use swarmnet_tests::harness::lab::binaries;

use crate::lab::{CLIENT, HOSTS, Lab, address, assert_contains, wait_for};

fn answers(lab: &Lab, from: &str, entry: &str) -> bool {
    answers_at(lab, from, entry, 8080)
}

fn answers_at(lab: &Lab, from: &str, entry: &str, port: u16) -> bool {
    let line = format!("curl -gsf -o /dev/null --max-time 1 'http://{entry}:{port}/'");
    lab.sh(from, &line).ok()
}

fn label(lab: &Lab, options: &str) {
    lab.docker(&format!("service update --detach {options} who"));
}

pub(crate) fn labels_say_who_may_reach_a_port(lab: &Lab) {
    lab.form();
    let allow = format!("--label swarmnet.publish.allow={CLIENT},192.0.2.0/24");
    lab.create(&format!("--name who {allow} --publish 8080:80 whoami"));
    for entry in HOSTS {
        wait_for("the client is served", || answers(lab, "client", entry));
        assert!(answers(lab, entry, "localhost"), "a host always reaches its own port");
    }
    assert!(!answers(lab, "node01", "node02"), "another host is a client that is not allowed");
    let swarmnet = binaries().join("swarmnet");
    let debug = |view: &str| lab.ok("node02", &[swarmnet.to_str().unwrap(), "debug", view]);
    assert_contains(&debug("ingress"), "192.0.2.0/24");
    assert_contains(&debug("drops"), "NOT_ALLOWED");

    label(lab, "--label-add swarmnet.publish.allow=192.0.2.0/24");
    wait_for("the client is shut out", || HOSTS.iter().all(|at| !answers(lab, "client", at)));
    let refused = lab.refused("master", "service update --label-add swarmnet.publish.alow=all who");
    assert_contains(&refused, "label swarmnet.publish.alow: unknown");
}

pub(crate) fn labels_say_where_a_port_answers(lab: &Lab) {
    lab.form();
    lab.create("--name who --mode global --publish 8080:80 whoami");
    wait_for("the port answers everywhere", || HOSTS.iter().all(|at| answers(lab, "client", at)));
    label(lab, &format!("--label-add swarmnet.publish.address={}", address("node01")));
    wait_for("the port answers at its address alone", || {
        HOSTS.iter().all(|at| answers(lab, "client", at) == (*at == "node01"))
    });

    let prefer = "--label-add swarmnet.publish.prefer=local";
    label(lab, &format!("--label-rm swarmnet.publish.address {prefer}"));
    for entry in HOSTS {
        let line = format!(
            "for i in $(seq 20); do curl -sf --max-time 5 http://{entry}:8080/ | grep Hostname; done"
        );
        let own = lab.lab_ok(&["engine", entry, "--", "ps", "-q"]);
        wait_for("a node prefers its own task", || {
            let answers = lab.sh("client", &line).stdout;
            answers.lines().count() == 20
                && answers.lines().all(|line| own.contains(&line["Hostname: ".len()..]))
        });
    }
    single_ports_are_private(lab);
}

fn single_ports_are_private(lab: &Lab) {
    let ingress = "--label-add swarmnet.publish.address.8081=127.0.0.1,::1";
    let host = "--label-add swarmnet.publish.address.8082/tcp=127.0.0.1";
    let refused = lab.refused("master", &format!("service update {ingress} who"));
    assert_contains(&refused, "the service does not publish this port");
    let ports = "--publish-add 8081:80 --publish-add mode=host,published=8082,target=80";
    label(lab, &format!("--update-parallelism 0 {ports} {ingress} {host}"));
    for entry in HOSTS {
        for port in [8082, 8081] {
            wait_for("the node reaches its port", || answers_at(lab, entry, "127.0.0.1", port));
            assert!(!answers_at(lab, "client", entry, port), "port {port} is open on {entry}");
        }
        wait_for("the port answers by IPv6", || answers_at(lab, entry, "[::1]", 8081));
        wait_for("the other port stays public", || answers(lab, "client", entry));
    }
}
