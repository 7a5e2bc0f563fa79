//! `swarmnet status` names broken traffic while all tasks run and single test frames pass.

use crate::lab::{Lab, SLEEPER, assert_contains, wait_for};
use crate::platforms::products::swarmnet;

pub(crate) fn is_named(lab: &Lab) {
    let run = |host: &str, line: &str| lab.ok(host, &["sh", "-ec", line]);
    let names = |words: &str| wait_for(words, || swarmnet(lab, "master", "status").contains(words));
    lab.create("--name web -p 8080:80 --constraint node.hostname==node01 whoami");
    assert_contains(&swarmnet(lab, "master", "status --wait 30"), "✓ no faults");

    let rule = |hook: &str, rule: &str| {
        format!(
            "table inet fault {{ chain c {{ type filter hook {hook} priority 0; {rule} drop; }}; }}"
        )
    };
    lab.ok("node02", &["nft", &rule("output", "oifname lo tcp dport 8080")]);
    names("✗ node02: the published port 8080/tcp is unreachable from this node itself");
    run("node02", "nft delete table inet fault");

    lab.ok(
        "node02",
        &["nft", &rule("input", "udp dport 4789 meta length > 1000 numgen inc mod 3 0")],
    );
    names("a bulk transfer loses");
    run("node02", "nft delete table inet fault");

    // Single segments arrive and GSO packets do not, as with a card that refuses their metadata.
    lab.ok("client", &["nft", &rule("input", "tcp sport 8080 meta length > 1500")]);
    let mut download = lab.spawn(
        "client",
        &["curl", "-so", "/dev/null", "http://node02:8080/?size=50000000&n=[1-999]"],
    );
    names("of the TCP segments of task web.1 are retransmissions");
    download.kill().unwrap();
    download.wait().unwrap();

    lab.docker("network create -d overlay --attachable net");
    lab.docker(&format!("run -d --name closed --network net -p 8081:80 {SLEEPER}"));
    lab.lab_ok(&["engine", "master", "--", "network", "disconnect", "swarmnet_ports", "closed"]);
    names("container closed has no network that carries its published ports");

    swarmnet(lab, "node01", "docker-socket release");
    run(
        "node01",
        &format!(
            "docker run -d --name proxy -v /var/run/docker.sock:/var/run/docker.sock {SLEEPER}"
        ),
    );
    swarmnet(lab, "node01", "docker-socket take");
    names("docker restart proxy");
    run("node01", "docker restart proxy");
    assert!(!swarmnet(lab, "master", "status").contains("docker restart proxy"));
}
