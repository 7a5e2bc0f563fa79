//! What `status`, `check-config` and `debug trace` say about the firewall and an authorization plugin.

use super::{MANUAL, WHO, await_filtered, await_status, run};
use crate::lab::{Lab, assert_contains};
use crate::platforms::products::swarmnet;
use crate::support::console;

/// Script of an authorization plugin that allows every request.
const PLUGIN: &str = r#"mkdir -p /run/docker/plugins; cat >/run/plugin.conf <<'END'
pid /run/plugin.pid; events {}
http { access_log off; server { listen unix:/run/docker/plugins/gate.sock;
    return 200 '{"Implements": ["authz"], "Allow": true}'; } }
END
nginx -e /dev/null -c /run/plugin.conf
echo '{"authorization-plugins": ["gate"]}' >/etc/docker/lab.json"#;

pub(crate) fn names_the_chain_that_drops(lab: &Lab) {
    lab.create(WHO);
    let nft = |line: &str| lab.ok("node02", &["nft", line]);
    let trace = |ends: &str| swarmnet(lab, "master", &format!("debug trace {ends}"));
    let (chain, port, egress) =
        ("chain f of nft table inet own", "10.20.20.50 node02:8080", "who 10.20.20.50:443");
    nft("table inet own { chain f { type filter hook forward priority 0; policy drop; }; }");
    await_filtered(lab, "node02", true);
    await_status(lab, &format!("✗ node02: {chain} drops the egress of tasks"));
    await_status(lab, &format!("✗ node02: {chain} drops all IPv4 clients of 8080/tcp"));
    for ends in [port, egress] {
        assert_contains(&trace(ends), &format!("✗ node02: {chain} drops it"));
    }

    let manual = console::read(MANUAL);
    let rules = manual.split_once("```nft\n").unwrap().1.split_once("```").unwrap().0;
    nft(&format!("table inet own {{ chain f {{\n{rules}}}; }}"));
    super::await_no_faults(lab);
    lab.await_page("client", "http://node02:8080/");
    assert_contains(&trace(port), "✓ the connection would succeed");
    nft("insert rule inet own f limit rate over 100/second drop");
    assert_contains(&trace(port), "? swarmnet passes it, but the firewall's verdict is unknown");

    nft(
        "table inet own { chain i { type filter hook input priority 0; tcp dport 2377 drop; tcp dport 2377 accept; }; }",
    );
    assert_contains(
        &swarmnet(lab, "node02", "check-config"),
        "! the firewall drops 2377/tcp from node",
    );
    nft("delete table inet own");
    await_filtered(lab, "node02", false);
}

pub(crate) fn names_an_authorization_plugin(lab: &Lab) {
    run(lab, "node01", "swarmnet docker-socket release");
    run(lab, "node01", PLUGIN);
    lab.lab_ok(&["stop", "node01", "engine"]);
    lab.lab_ok(&["start", "node01", "engine"]);
    let fault = "the Docker Engine has the authorization plugin gate";
    await_status(lab, &format!("✗ node01: {fault}"));
    for command in ["swarmnet docker-socket take", "swarmnet check-config"] {
        let ran = lab.sh("node01", command);
        assert!(!ran.ok() && ran.text().contains(fault), "{command}: {}", ran.text());
    }
}
