//! The database ports of a stack file admit only private clients.

use swarmnet_tests::harness::lab::binaries;

use super::ipv6::{CLIENT6, change_addresses, debug};
use crate::lab::{CLIENT, Lab, assert_contains, wait_for};

const STRANGER: &str = "203.0.113.7";
const STRANGER6: &str = "2001:db8::7";
/// The CLI drops the address. Port 15433 is in host mode, and 8080 leads to no database.
const STACK: &str = r#"version: "3.8"
services:
  db:
    image: busybox
    command: sh -c "httpd -p 80 -h /etc; exec httpd -f -p 5432 -h /etc"
    stop_signal: SIGKILL
    ports: ["127.0.0.1:15432:5432", {mode: host, published: 15433, target: 5432}, "8080:80"]
    deploy: {placement: {constraints: [node.hostname == node01]}}
"#;

pub(crate) fn keep_a_database_from_the_internet(lab: &Lab) {
    lab.form();
    change_addresses(lab, "add");
    lab.ok("client", &["ip", "addr", "add", STRANGER, "dev", "eth0"]);
    lab.ok("client", &["ip", "addr", "add", STRANGER6, "dev", "eth0", "nodad"]);
    // Awkward hosts look up their replies in table 100.
    for table in ["main", "100"] {
        lab.ok("node01", &["ip", "route", "add", STRANGER, "via", CLIENT, "table", table]);
    }
    lab.ok("node01", &["ip", "route", "add", STRANGER6, "via", CLIENT6]);
    let deploy = format!("docker stack deploy --resolve-image never -c - shop <<'END'\n{STACK}END");
    lab.ok("master", &["sh", "-c", &deploy]);
    let reaches = |from: &str, port: u16| {
        let entry = if from.contains(':') { "[fd20::110]" } else { "node01" };
        lab.sh(
            "client",
            &format!("curl -gsfm 1 --interface {from} 'http://{entry}:{port}/hostname'"),
        )
        .ok()
    };
    for (neighbour, stranger) in [(CLIENT, STRANGER), (CLIENT6, STRANGER6)] {
        wait_for("the other port is public", || reaches(stranger, 8080));
        for port in [15432, 15433] {
            wait_for("a private client is served", || reaches(neighbour, port));
            assert!(!reaches(stranger, port), "{stranger} reaches port {port}");
        }
    }
    let status = lab.sh("master", &format!("{} status", binaries().join("swarmnet").display()));
    assert_contains(
        &status.text(),
        "port 15432/tcp, 15433/tcp of service shop_db has refused clients",
    );
    assert_contains(
        &debug(lab, "master", "trace outside node01:15432"),
        "admits only private clients",
    );
    assert_contains(&lab.sh("master", &deploy).text(), "the database port 5432 of service shop_db");

    lab.docker(&format!(
        "service update --detach --label-add swarmnet.publish.allow={STRANGER} shop_db"
    ));
    wait_for("the label decides", || reaches(STRANGER, 15432) && !reaches(CLIENT, 15432));
}
