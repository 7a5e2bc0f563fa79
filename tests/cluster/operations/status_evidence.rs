//! `swarmnet status SERVICE` and the trace show what each replica really does.

use serde_json::Value;

use crate::lab::{Lab, assert_contains, wait_for};

/// Prints its secret in colour, and keeps calling a closed port and an unknown name.
const APPLICATION: &str = r#"
httpd -p 8000
while :; do
    printf '%s \033[31mcannot log in with %s\033[0m\n' $(date +%T) $(cat /run/secrets/password)
    nc -w 1 db 5432 2>/dev/null
    nc -w 1 cahce 6379 2>/dev/null
    sleep 1
done"#;

pub(crate) fn shows_logs_sockets_and_failures(lab: &Lab) {
    lab.form();
    lab.docker("network create --driver overlay back");
    lab.ok("master", &["sh", "-c", "echo correct-horse | docker secret create password -"]);
    lab.create("--name db --network back --constraint node.hostname==node02 whoami");
    let create = "docker service create --quiet --name app --network back --secret password \
        --constraint node.hostname==node01 --stop-signal KILL busybox sh -c \"$0\"";
    lab.ok("master", &["sh", "-c", create, APPLICATION]);

    let mut task = Value::Null;
    wait_for("a repeated line, a refusal and a failed lookup", || {
        let output = lab.sh("master", "swarmnet status app -o json").stdout;
        task = serde_json::from_str::<Value>(&output).unwrap()["tasks"][0].clone();
        task["log"][0]["count"].as_u64() > Some(1)
            && task["refused_connections"][0]["text"].to_string().contains("to db, port 5432/tcp")
            && task["failed_lookups"][0]["text"] == "cahce"
    });
    assert_eq!(task["log"].as_array().unwrap().len(), 1, "{task}");
    let text = lab.sh("master", "swarmnet status app").text();
    for part in
        ["app.1 on node01: running", "listens on 0.0.0.0:8000/tcp", "cannot log in with ***\n"]
    {
        assert_contains(&text, part);
    }
    assert!(!text.contains("correct-horse") && !text.contains("[31m"), "{text}");
    assert!(!lab.sh("node01", "swarmnet status app").ok(), "a worker may read no logs");
}

pub(crate) fn a_trace_checks_every_listener(lab: &Lab) {
    lab.form();
    lab.docker("network create --driver overlay back");
    let create = |options: &str, script: &str| {
        let line = format!(
            "docker service create --quiet --network back --stop-signal KILL {options} busybox sh -c \"$0\""
        );
        lab.ok("master", &["sh", "-c", &line, script]);
    };
    create("--name client", "sleep 1000");
    create("--name own --publish 8091:80", "httpd -f -p $(hostname -i):80");
    create(
        "--name half --replicas 3 --publish 8092:80 --env SLOT={{.Task.Slot}}",
        "test $SLOT = 2 || httpd; sleep 1000",
    );
    let trace = |ends: &str| lab.sh("master", &format!("swarmnet debug trace {ends}")).text();

    assert_contains(&trace("client own:80"), "✓ the connection would succeed");
    assert_contains(&trace("outside node01:8091"), "this connection arrives at");
    wait_for("the finding about the address", || {
        lab.sh("master", "swarmnet status own")
            .text()
            .contains("publishes its port 80, but listens on 10.")
    });
    for ends in
        ["client half:80", "client tasks.half:80", "outside node01:8092", "client half:80 --live"]
    {
        assert_contains(&trace(ends), "no process in half.2 listens on port 80");
    }
    lab.docker("exec --detach half.2 httpd -f");
    wait_for("the listener", || trace("client half:80").contains("✓ the connection would succeed"));
}
