//! `swarmnet debug trace`, `dns` and `flows`: where a connection ends, in words, on a real swarm.

use crate::lab::{HOSTS, Lab, assert_contains, binaries, wait_for};

/// Caller, target, and what the trace must say; ✓ if the connection would be made.
const TRACES: &[(&str, &str)] = &[
    ("web db:80", "✓"),
    ("web db:80 --live", "connected in"),
    ("db web", "✓"),
    ("outside node02:8091", "✓"),
    ("node01 web", "✓"),
    ("web db:81", "no process in db.1 listens on port 81"),
    ("web lone:80", "shares no network with it: docker service update --network-add"),
    ("lone db:80", "the name db does not exist on the networks of lone.1: no swarm network"),
    ("web no-such:80", "the name no-such does not exist"),
    ("outside node02:8092", "no service publishes port 8092"),
    ("outside held", "✓"),
    ("outside node01:8093", "✓"),
    ("outside node02:8093", "held publishes port 8093 only where its containers run: node01"),
    ("bare node01:8091", "bare.1 uses the network of node02"),
    ("bare node01:8091", "✓"),
    ("bare web", "call a port that web publishes, at any node: node02:PORT"),
    ("bare 192.0.2.1:80", "✓ it leaves the swarm"),
    ("outside node02:8091 --live", "omit --live"),
    ("web bare:80", "bare uses the network of its nodes"),
    ("shy web", "✓"),
    ("web shy:8000", "listens on port 8000 of 127.0.0.1 only"),
    ("inner 192.0.2.1:80", "inner.1 has no route to 192.0.2.1"),
    ("web 192.0.2.1:80", "✓ it leaves the swarm"),
    ("nobody db:80", "nobody is not a running task"),
    ("web db", "specify a port"),
];

pub(crate) fn tells_where_a_connection_ends(lab: &Lab) {
    lab.form();
    let swarmnet = binaries().join("swarmnet").display().to_string();
    lab.docker("network create --driver overlay front");
    lab.docker("network create --driver overlay --internal back");
    let create = |words: &str| lab.converge(&format!("service create --name {words}"));
    create("db --network front --constraint node.hostname==node02 whoami");
    create("web --network front --publish 8091:80 --constraint node.hostname==node01 whoami");
    create("inner --network back whoami");
    create("lone whoami");
    create(
        "held --publish mode=host,published=8093,target=80 --constraint node.hostname==node01 whoami",
    );
    create("bare --network host --constraint node.hostname==node02 alpine sleep 1000");
    create("shy --network front alpine httpd -f -p 127.0.0.1:8000");
    let trace = |words: &str| lab.sh("master", &format!("{swarmnet} debug trace {words}")).text();
    for (words, says) in TRACES {
        wait_for(&format!("trace {words}: {says}"), || trace(words).contains(says));
    }
    // What is lost between the servers was dropped by nobody.
    lab.lab_ok(&["cut", "node01", "node02"]);
    let lost = trace("web db:80 --live");
    lab.lab_ok(&["heal"]);
    assert_contains(&lost, "no node dropped it");

    let dns = |words: &str| lab.sh("master", &format!("{swarmnet} debug dns {words}")).text();
    assert_contains(&dns("db --from web.1"), "virtual address of service db on front");
    assert_contains(
        &dns("no-such --from web"),
        "the name no-such does not exist on these networks",
    );
    lab.sh("master", "docker exec web.1 wget -q -O /dev/null http://db/");
    let flows = lab.sh("node01", &format!("{swarmnet} debug flows")).text();
    let ends = |line: &str| line.split_whitespace().take(2).map(str::to_owned).collect::<Vec<_>>();
    assert!(flows.lines().any(|line| ends(line) == ["web.1", "db.1"]), "{flows}");
    helps_with_one_file(lab, &swarmnet);
    lab.docker("service rm db web inner lone held bare shy");
    wait_for("the networks are free", || lab.sh("master", "docker network rm front back").ok());
}

/// What an administrator gives to somebody who helps tells of tasks and servers, and no secret.
fn helps_with_one_file(lab: &Lab, swarmnet: &str) {
    let debug = |words: &str| lab.sh("master", &format!("{swarmnet} debug {words}")).text();
    let canary = "canary-7d1f";
    lab.sh("master", &format!("printf {canary} | docker secret create canary -"));
    let service = format!(
        "service create --detach --name caged --secret canary --env WORD={canary} --reserve-memory 900G \
         alpine echo {canary}"
    );
    lab.docker(&service);
    wait_for("each node says what it lacks", || {
        let told = debug("task caged.1");
        told.matches("insufficient resources").count() == 1 + HOSTS.len()
    });
    assert_contains(&debug("raft"), "leader: master");
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("bundle.json").display().to_string();
    assert_contains(&debug(&format!("bundle {file}")), "3 nodes");
    let bundle = std::fs::read_to_string(&file).unwrap();
    assert_contains(&bundle, "caged.1");
    assert!(!bundle.contains(canary), "a secret is in the bundle");
    assert!(!bundle.contains("\"error\": \"no answer\""), "a server is missing");
    lab.docker("service rm caged");
    wait_for("the secret is free", || lab.sh("master", "docker secret rm canary").ok());
}
