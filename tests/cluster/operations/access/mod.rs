//! The trust model as a test: tries each cell of the table in `docs/concepts/security.md`.

mod actors;
pub(crate) mod leaks;

use std::process::Child;

use crate::lab::{Lab, SLEEPER, address, wait_for};
use crate::support::console;
use actors::{Actor, PROBE, REMOVED, WORKER};

/// Ports of the manager's optional listeners.
const OPTIONS: [(&str, u16); 3] = [("ui-addr", 8443), ("tls-addr", 2376), ("metrics-addr", 9323)];
/// Published ports, whose sockets only hold the numbers.
const PLACEHOLDERS: [&str; 2] = ["8080/tcp", "8081/udp"];

pub(crate) fn is_as_the_manual_says(lab: &Lab) {
    let manual = console::read("docs/concepts/security.md");
    let lines = manual.lines().skip_while(|line| !line.starts_with("| action |"));
    let table: Vec<&str> = lines.take_while(|line| line.starts_with('|')).collect();
    let mut server = set_up(lab);
    for listener in ["master", WORKER].into_iter().flat_map(|host| listeners(lab, host)) {
        let has_row = table.iter().any(|row| row.contains(&format!("`{listener}`")));
        assert!(
            has_row || PLACEHOLDERS.contains(&listener.as_str()),
            "the listener {listener} has no row"
        );
    }

    let names = &cells(table[0])[1..];
    let actors: Vec<Actor<'_>> = names.iter().map(|name| Actor::named(lab, name)).collect();
    let mut wrong = Vec::new();
    // The row with `Dispatcher/Leave` must be the last, because it ends the worker's tasks.
    for row in table[2..].iter().map(|row| cells(row)) {
        let (action, expectations) = row.split_first().unwrap();
        assert_eq!(expectations.len(), actors.len(), "{action}");
        for ((name, actor), expected) in names.iter().zip(&actors).zip(expectations) {
            let results = attempts(lab, actor, action);
            assert!(!results.is_empty(), "nothing tries the action: {action}");
            if results.iter().any(|succeeds| *succeeds != (*expected == "yes")) {
                wrong.push(format!("{name}, {action}: expected {expected}, got {results:?}"));
            }
        }
    }
    server.kill().unwrap();
    server.wait().unwrap();
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

fn cells(row: &str) -> Vec<&str> {
    row.trim_matches('|').split('|').map(str::trim).collect()
}

/// Returns the process that answers at the published UDP port.
fn set_up(lab: &Lab) -> Child {
    // Without its daemon, the removed node keeps its certificate.
    lab.lab_ok(&["stop", REMOVED, "daemon"]);
    lab.docker(&format!("node rm --force {REMOVED}"));
    let mut options = OPTIONS.map(|(name, port)| format!("{name} = \"0.0.0.0:{port}\"\n")).concat();
    for key in ["tlscacert", "tlscert", "tlskey"] {
        options += &format!("{key} = \"/var/lib/swarmnet/page.pem\"\n");
    }
    lab.set_options("master", &options);
    wait_for("the worker", || lab.ready_nodes() == 2);
    lab.docker("network create --driver overlay front");
    lab.docker("network create --driver overlay back");
    for service in [
        "--name web --publish 8080:80 whoami".to_owned(),
        "--name hidden --label swarmnet.api=read --network back whoami".to_owned(),
        format!("--name plain --network front {SLEEPER}"),
        format!("--name router --network front --cap-add NET_ADMIN {SLEEPER}"),
        format!("--name exporter --network host {SLEEPER}"),
    ] {
        lab.create(&format!("--constraint node.hostname=={WORKER} {service}"));
    }
    lab.create(&format!(
        "--name echo --constraint node.role==manager --publish 8081:8081/udp --health-cmd true --health-interval 1s {SLEEPER}"
    ));
    for (service, host) in [("own", WORKER), ("foreign", "master")] {
        let push = "docker create --name draft busybox $0; docker commit draft $0; docker rm draft; swarmnet image push $0 --node master";
        lab.ok("master", &["sh", "-ec", push, &format!("{service}:1")]);
        lab.create(&format!(
            "--name {service} --constraint node.hostname=={host} --stop-signal KILL {service}:1 sleep 100000"
        ));
    }
    let gateway = lab.address_in(WORKER, "hidden", "gw0").to_string();
    for host in ["client", REMOVED] {
        lab.ok(host, &["ip", "route", "replace", &gateway, "via", address(WORKER)]);
    }
    let pid = lab.pid_of("master", "echo").to_string();
    lab.spawn("master", &["nsenter", "-t", &pid, "-n", "perl", "-e", PROBE, "answer", "8081"])
}

/// Returns the listeners of a daemon: the name of an option, a port such as `2377/tcp`, or the name of a socket file.
fn listeners(lab: &Lab, host: &str) -> Vec<String> {
    let process = format!("pid={},", lab.daemon_pid(host));
    let sockets = lab.ok(host, &["ss", "--no-header", "-lnptux"]);
    let mut names = Vec::new();
    for line in sockets.lines().filter(|line| line.contains(&process)) {
        let words: Vec<&str> = line.split_whitespace().collect();
        let name = words[4].rsplit(['/', ':']).next().unwrap();
        let option = OPTIONS.iter().find(|(_, port)| port.to_string() == name);
        names.push(match (option, words[0]) {
            (Some((option, _)), _) => (*option).to_owned(),
            (None, protocol @ ("tcp" | "udp")) => format!("{name}/{protocol}"),
            (None, _) => name.to_owned(),
        });
    }
    for (option, _) in OPTIONS.iter().filter(|_| host == "master") {
        assert!(names.iter().any(|name| name == option), "{option} does not listen: {sockets}");
    }
    names
}

/// Tries an action in each of its ways; true for a success.
fn attempts(lab: &Lab, actor: &Actor<'_>, action: &str) -> Vec<bool> {
    let manager = address("master");
    let worker = address(WORKER);
    let beginning: Vec<&str> = action.split(' ').take(3).collect();
    match beginning.join(" ").as_str() {
        "reach a published" => vec![actor.fetches(&format!("http://{manager}:8080/"))],
        "reach an unpublished" => {
            vec![actor.fetches(&format!("http://{}/", lab.address_in(WORKER, "hidden", "gw0")))]
        }
        "take the clients" => vec![actor.probe(&format!("bind {worker} 8080"))],
        "send as the" => vec![actor.deceives("master", &format!("send 0 {manager} 4789"))],
        "make a task's" => vec![actor.deceives(WORKER, &format!("send 4789 {manager} 8081"))],
        "forge the worker's" => {
            vec![actor.deceives("master", &format!("forge {worker} {manager} 4789"))]
        }
        "look up service" => {
            let by_udp = actor.run("timeout 2 busybox nslookup -type=a plain. 169.254.77.53");
            let by_tcp = actor.run("timeout 2 bash -c ': </dev/tcp/169.254.77.53/53'");
            vec![by_udp.ok(), by_tcp.ok()]
        }
        "open the worker's" => {
            vec![
                actor.opens("/run/swarmnet/docker.sock"),
                actor.opens("/run/docker/plugins/swarmnet.sock"),
            ]
        }
        "open the `api`" => {
            let task = lab.docker("service ps --quiet --no-trunc hidden");
            vec![actor.opens(&format!("/run/swarmnet/files/{}/api", task.trim()))]
        }
        "read the web" => vec![actor.fetches(&format!("https://{manager}:8443/ui/"))],
        "use the API" => vec![actor.fetches(&format!("https://{manager}:2376/_ping"))],
        "read the metrics" => vec![actor.fetches(&format!("http://{manager}:9323/metrics"))],
        "fetch its own" => vec![actor.may_fetch_image("own")],
        "fetch the pushed" => vec![actor.may_fetch_image("foreign")],
        _ => {
            let quoted = action.split('`').skip(1).step_by(2);
            let methods = quoted.filter(|name| name.starts_with(char::is_uppercase));
            methods.map(|method| actor.may_call(method)).collect()
        }
    }
}
