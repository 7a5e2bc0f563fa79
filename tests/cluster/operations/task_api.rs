//! The label `swarmnet.api=read`.

use std::io::Write as _;
use std::os::unix::net::UnixStream;
use std::time::Duration;

use serde_json::{Value, json};
use swarmnet_model::defaults::TASK_FILES;
use swarmnet_tests::harness::clients::Client;
use swarmnet_tests::harness::engine::Engine;

use crate::lab::{Lab, SLEEPER, assert_contains, wait_for, within};

const READER: &str = "--label swarmnet.api=read --constraint node.hostname==node02";

/// Returns the socket as the container of a service has it.
fn socket(lab: &Lab, service: &str) -> String {
    format!("/proc/{}/root/var/run/docker.sock", lab.pid_of("node02", service))
}

/// Returns the body and, in the last line, the status.
fn ask(lab: &Lab, socket: &str, request: &str) -> String {
    let (method, path) = request.split_once(' ').unwrap();
    let options = "-sg -m 30 --path-as-is -w '\\n%{http_code}'";
    lab.sh(
        "node02",
        &format!("curl {options} --unix-socket {socket} -X {method} 'http://docker{path}'"),
    )
    .stdout
}

/// Returns a spec with a marker in each text that tasks must not read, and in unknown fields at each depth.
fn marked_spec(secret: &str, config: &str) -> Value {
    let (list, map) = (json!(["marker"]), json!({"marker": "marker"}));
    let file = json!({"Name": "marker", "UID": "0", "GID": "0", "Mode": 292});
    let container = json!({
        "Image": "busybox", "Labels": {"shown": "yes"}, "Command": list, "Args": list, "Env": ["A=marker"],
        "Hostname": "marker", "Dir": "/marker", "User": "marker", "Groups": list, "Hosts": ["10.0.0.1 marker"],
        "Healthcheck": {"Test": ["CMD", "marker"]}, "DNSConfig": {"Search": list, "Options": list},
        "Sysctls": map, "CapabilityAdd": list, "StopSignal": "marker", "Ulimits": [{"Name": "marker"}],
        "Privileges": {"SELinuxContext": {"User": "marker"}},
        "Mounts": [{"Type": "bind", "Source": "/marker", "Target": "/mnt/marker"}],
        "Secrets": [{"SecretID": secret, "SecretName": "marker", "File": file}],
        "Configs": [{"ConfigID": config, "ConfigName": "marker", "File": file}], "New": map,
    });
    let template = json!({
        "ContainerSpec": container, "LogDriver": {"Name": "json-file", "Options": map},
        "Placement": {"Constraints": ["node.labels.a!=marker"]}, "RestartPolicy": {"Condition": "none", "New": map},
        "Networks": [{"Target": "inner", "Aliases": list, "DriverOpts": map, "New": map}], "New": map,
    });
    json!({
        "Name": "app", "TaskTemplate": template, "Mode": {"Replicated": {"Replicas": 1, "New": map}},
        "EndpointSpec": {"Ports": [{"TargetPort": 80, "New": map}], "New": map}, "UpdateConfig": {"New": map}, "New": map,
    })
}

pub(crate) fn shows_only_allowed_fields(lab: &Lab) {
    lab.docker(
        "network create --driver overlay --opt marker=marker --ipam-opt marker=marker inner",
    );
    let secret = lab.sh("master", "echo marker-data | docker secret create marker -").stdout;
    let config = lab.sh("master", "echo marker-data | docker config create marker -").stdout;
    let (status, text) =
        lab.post("/services/create", &marked_spec(secret.trim(), config.trim()).to_string());
    assert_eq!(status, 201, "{text}");
    wait_for("the marker in the task's error", || lab.task_errors("app").contains("marker"));
    lab.create(&format!("--name reader {READER} --secret marker {SLEEPER}"));
    lab.docker("service update --detach --label-add previous=spec reader");
    let (socket, task) = (socket(lab, "reader"), lab.docker("service ps --quiet app"));
    let events = format!("events?since=1&until={}", lab.sh("master", "date +%s").stdout.trim());
    let task = format!("tasks/{}", task.lines().next().unwrap());
    #[rustfmt::skip]
    let allowed = [
        ("_ping", "OK"), ("version", "ApiVersion"), ("info", "node02"), (&events, "reader"),
        ("services?status=1", "shown"), ("v1.24/services/app?insertDefaults=1", "VirtualIPs"),
        ("tasks", "Addresses"), (&task, "shown"), ("nodes", "Leader"), ("nodes/node01", "10.20.20.110"),
        ("networks", "ingress"), ("networks/inner?verbose=1", "Subnet"),
    ];
    for (path, part) in allowed {
        let answer = ask(lab, &socket, &format!("GET /{path}"));
        assert!(
            answer.ends_with("200")
                && answer.contains(part)
                && !answer.to_lowercase().contains("marker"),
            "{path}: {answer}"
        );
    }
    let others = "swarm swarm/unlockkey swarm/flows secrets configs containers/json containers/reader.1/json images/json \
        volumes metrics ui/ services/app/logs services/../swarm services/%2e%2e/swarm";
    let writes = [
        "POST /services/create",
        "DELETE /services/app",
        "POST /swarm/capture",
        "OPTIONS /services",
    ];
    for request in others.split(' ').map(|it| format!("GET /{it}")).chain(writes.map(str::to_owned))
    {
        assert!(ask(lab, &socket, &request).ends_with("403"), "{request}");
    }
    for (command, part) in
        [("service ls", "1/1"), ("service ps reader", "node02"), ("node ls", "Leader")]
    {
        assert_contains(
            &lab.sh("node02", &format!("docker -H unix://{socket} {command}")).text(),
            part,
        );
    }
    let real = "--mount-add type=bind,src=/var/run/docker.sock,dst=/sock";
    assert_contains(
        &lab.refused("master", &format!("service update {real} reader")),
        "remove the mount at /sock",
    );
    assert_contains(
        &lab.refused("master", "service update --label-add swarmnet.api=write reader"),
        "label swarmnet.api",
    );
    lab.converge("service update --label-rm swarmnet.api reader");
    lab.docker("exec reader.1 test ! -e /var/run/docker.sock");
    lab.remove_all_services();
    lab.docker("secret rm marker");
    lab.docker("config rm marker");
}

pub(crate) fn limits_each_reader(lab: &Lab) {
    let large_label = "x".repeat(60_000);
    lab.create(&format!("--name reader {READER} --label large={large_label} {SLEEPER}"));
    let socket = socket(lab, "reader");
    let names: Vec<String> = (0..=1_000).map(|number| format!("%22n{number}%22")).collect();
    let request = format!("GET /networks?filters=%7B%22name%22:[{}]%7D", names.join(","));
    assert_contains(&ask(lab, &socket, &request), "filters: at most 1000 values");

    // The answers are larger than the socket's buffer, and the client reads none of them.
    let mut stalled = UnixStream::connect(&socket).unwrap();
    let requests = "GET /services HTTP/1.1\r\nHost: docker\r\n\r\n".repeat(30);
    stalled.write_all(requests.as_bytes()).unwrap();
    stalled.set_nonblocking(true).unwrap();
    assert_contains(&ask(lab, &socket, "GET /nodes"), "node01");
    wait_for("the end of the stalled connection", || {
        stalled.write(b"\r\n").is_err_and(|error| error.kind() == std::io::ErrorKind::BrokenPipe)
    });
}

pub(crate) fn outlives_its_listener(lab: &Lab) {
    lab.create(&format!("--name reader {READER} --read-only {SLEEPER}"));
    let answers = |socket: &str| {
        wait_for("an answer", || ask(lab, socket, "GET /services").contains("reader"))
    };
    let (first, task) = (socket(lab, "reader"), lab.docker("service ps --quiet --no-trunc reader"));
    let environment =
        std::fs::read_to_string(format!("/proc/{}/environ", lab.daemon_pid("node02"))).unwrap();
    let supervisor =
        environment.split('\0').find_map(|it| it.strip_prefix("NOTIFY_SOCKET=")).unwrap();
    for _ in 0..2 {
        lab.lab_ok(&["stop", "node02", "daemon"]);
        // systemd empties its store when a unit stays stopped.
        lab.sh("node02", &format!("printf 'FDSTOREREMOVE=1\nFDNAME=task-api-{task}' | socat -u - UNIX-SENDTO:{supervisor}"));
        wait_for("no listener", || !lab.sh("node02", "ss -lx").stdout.contains(TASK_FILES));
        lab.lab_ok(&["start", "node02", "daemon"]);
        answers(&first);
    }
    lab.docker("node update --availability drain node02");
    let left = format!("ls {TASK_FILES}; ss -lx | grep {TASK_FILES}");
    wait_for("no socket", || lab.sh("node02", &left).text().is_empty());
    lab.docker("node update --availability active node02");
    let runs = || wait_for("the task", || lab.sh("node02", "docker ps").stdout.contains("reader"));
    runs();
    lab.lab_ok(&["kill", "node02", "host"]);
    lab.lab_ok(&["start", "node02", "host"]);
    runs();
    answers(&socket(lab, "reader"));
}

const PROMETHEUS: &str = "
scrape_configs:
- job_name: tasks
  dockerswarm_sd_configs:
  - {host: 'unix:///var/run/docker.sock', role: tasks, refresh_interval: 2s, filters: [{name: service, values: [web]}]}
- {job_name: nodes, dockerswarm_sd_configs: [{host: 'unix:///var/run/docker.sock', role: nodes, refresh_interval: 2s}]}
- {job_name: services, dockerswarm_sd_configs: [{host: 'unix:///var/run/docker.sock', role: services, refresh_interval: 2s}]}
";

fn deploy_readers(lab: &Lab) {
    lab.docker("network create --driver overlay inner");
    let route = "--label traefik.enable=true --label traefik.http.routers.web.rule=PathPrefix(`/`) \
        --label traefik.http.services.web.loadbalancer.server.port=80";
    lab.create(&format!(
        "--name web --network inner --replicas 2 --constraint node.hostname==node02 {route} whoami"
    ));
    // Traefik asks all the time, so each fault meets a refresh half way.
    let options = "--api.insecure --entryPoints.web.address=:80 --providers.providersThrottleDuration=1ms \
        --providers.swarm.exposedByDefault=false --providers.swarm.refreshSeconds=10ms";
    lab.create(&format!(
        "--name proxy --network inner {READER} -p 80:80 -p 8080:8080 traefik:v3 {options}"
    ));
    lab.ok("master", &["sh", "-c", r#"echo "$0" | docker config create jobs -"#, PROMETHEUS]);
    let options = "--config.file=/jobs --storage.tsdb.path=/tmp/data";
    lab.create(&format!(
        "--name monitor --network inner {READER} --config jobs -p 9090:9090 prometheus:2 {options}"
    ));
}

/// Returns the number of Traefik's backends, and of Prometheus' targets for tasks, nodes and services.
fn discovered(lab: &Lab) -> (usize, [usize; 3]) {
    let get = |url: &str| lab.on("client", &["curl", "-sm", "20", url]).stdout;
    let targets = get("http://node02:9090/api/v1/targets");
    let backends =
        get("http://node02:8080/api/http/services/web@swarm").matches(r#""url""#).count();
    (
        backends,
        ["tasks", "nodes", "services"]
            .map(|job| targets.matches(&format!(r#""scrapePool":"{job}""#)).count()),
    )
}

pub(crate) fn serves_traefik_and_prometheus(engine: Engine) {
    let lab = &Lab::on_engine(
        engine,
        "readers",
        &["--swarm", "--hosts", "master,node01,node03,node02", "--managers", "3"],
    );
    ["traefik", "prometheus"].iter().for_each(|it| drop(lab.lab_ok(&["image", it])));
    deploy_readers(lab);
    let all = |tasks| (tasks, [tasks, 4, 4]);
    wait_for("all routes and targets", || discovered(lab) == all(2));
    let containers = || ["proxy", "monitor"].map(|it| lab.pid_of("node02", it));
    let (before, load) = (containers(), Client::outside(lab, "10.20.20.120:80").load());
    assert_contains(&lab.docker("node inspect master --format {{.ManagerStatus.Leader}}"), "true");
    let faults = [
        "stop node02 daemon, start node02 daemon",
        "kill node02 daemon, start node02 daemon",
        "kill master host",
        "kill node03 daemon",
    ];
    for (fault, tasks) in faults.into_iter().zip(2..) {
        fault.split(", ").for_each(|it| drop(lab.lab_ok(&Vec::from_iter(it.split(' ')))));
        assert!(
            !within(Duration::from_secs(12), || discovered(lab) != all(tasks)),
            "after {fault}: {:?}",
            discovered(lab)
        );
        lab.lab(&["start", "node03", "daemon"]);
        wait_for("a leader", || {
            lab.sh("node01", &format!("docker service scale --detach web={}", tasks + 1)).ok()
        });
        wait_for("the new task", || discovered(lab) == all(tasks + 1));
    }
    load.assert_no_failure("faults of daemons and managers");
    assert_eq!(containers(), before);
    lab.stop();
}
