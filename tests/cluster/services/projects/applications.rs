//! What real applications expect from Compose: health checks, addresses, ports, proxies and one-off commands.

use super::{DEPLOY, Project, has_note};
use crate::lab::{HOSTS, Lab, address, assert_contains, wait_for};

const HEALTH_CHECKS: &str = r#"
services:
  own-name:
    image: busybox
    command: httpd -f -h /etc
    stop_signal: KILL
    healthcheck: {test: "wget -qO- http://own-name/hostname", interval: 1s}
  slow:
    image: busybox
    command: sh -c 'sleep 12; touch /ready; exec sleep 1000'
    stop_signal: KILL
    healthcheck: {test: "test -e /ready", interval: 1s, retries: 1}
"#;

pub(crate) fn health_checks_pass(lab: &Lab) {
    Project::new(lab).deploy(HEALTH_CHECKS);
    for service in ["shop_own-name", "shop_slow"] {
        let states = lab.docker(&format!("service ps --format {{{{.CurrentState}}}} {service}"));
        assert!(states.starts_with("Running"), "{service}: {states}");
        assert_eq!(states.lines().count(), 1, "{service}: {states}");
    }
}

const ADDRESSES: &str = r#"
x-server: &server {image: whoami, stop_signal: KILL}
services:
  automatic: {<<: *server, networks: [fixed, private]}
  filter: {<<: *server, networks: {fixed: {ipv4_address: 172.28.0.2}}}
  resolver: {<<: *server, networks: {fixed: {ipv4_address: 172.28.0.3}}}
  mixed: {<<: *server, ports: ["8080:80", "127.0.0.1:8081:80"]}
  closed: {<<: *server, networks: [private], ports: ["8082:80"]}
networks:
  fixed: {ipam: {config: [{subnet: 172.28.0.0/24}]}}
  private: {internal: true}
"#;
/// The lab's registry stands for a server outside the swarm.
const OUTSIDE: &str = "10.20.20.5:5000/v2/";

pub(crate) fn addresses_and_ports_are_kept(lab: &Lab) {
    let project = Project::new(lab);
    let output = project.deploy(ADDRESSES);
    let request = |service: &str, url: &str| {
        project.try_run(&format!("docker exec shop_{service}.1 timeout 3 wget -qO- http://{url}"))
    };
    wait_for("a call from .2 to .3", || {
        request("filter", "172.28.0.3").stdout.contains("Remote: 172.28.0.2:")
    });
    wait_for("a call from .3 by name", || {
        request("resolver", "filter").stdout.contains("Remote: 172.28.0.3:")
    });

    lab.await_page("master", "127.0.0.1:8081");
    for node in HOSTS.map(address) {
        lab.await_page("client", &format!("{node}:8080"));
        assert_eq!(lab.curl("client", &format!("{node}:8081")), "", "the loopback port is open");
        assert_eq!(lab.curl("client", &format!("{node}:8082")), "", "the internal port is open");
    }

    assert!(has_note(&output, "closed", "internal"), "{output}");
    wait_for("the internal network", || request("closed", "automatic").ok());
    wait_for("egress from an ordinary network", || request("automatic", OUTSIDE).ok());
    assert!(!request("closed", OUTSIDE).ok(), "the internal network has egress");
}

/// The scheduler reports over the network, because a writable mount alone would prevent an overlap.
const SCHEDULER: &str = r#"
services:
  recorder: {image: nginx, stop_signal: KILL}
  scheduler:
    image: busybox
    command: sh -c 'while sleep 0.2; do timeout 2 wget -qO /dev/null http://recorder/?release=${RELEASE:-1}; done'
    stop_signal: KILL
    restart: always
    healthcheck: {test: "true", interval: 2s}
"#;

pub(crate) fn schedulers_never_overlap(lab: &Lab) {
    let project = Project::new(lab);
    let requests = || lab.docker("service logs --raw shop_recorder");
    project.deploy(SCHEDULER);
    wait_for("the first scheduler", || requests().contains("release=1"));
    project.run(&format!("RELEASE=2 {DEPLOY}"));
    wait_for("the second scheduler", || requests().contains("release=2"));

    let log = requests();
    let last_of_first = log.rfind("release=1").expect(&log);
    let first_of_second = log.find("release=2").expect(&log);
    assert!(last_of_first < first_of_second, "both have run at the same time:\n{log}");
}

/// The proxy runs on a worker, so a service that is pinned to the manager stays invisible.
const PROXY: &str = r#"
services:
  proxy:
    image: traefik:v3
    command: ["--providers.docker.exposedByDefault=false", "--providers.docker.network=edge", "--entryPoints.web.address=:80"]
    stop_signal: KILL
    ports: ["80:80"]
    volumes: ["/var/run/docker.sock:/var/run/docker.sock:ro"]
    deploy: {placement: {constraints: [node.hostname==node01]}}
  web:
    image: nginx
    stop_signal: KILL
    labels: {traefik.enable: "true", traefik.http.routers.shop.rule: "Host(`shop.test`)"}
networks: {default: {name: edge, external: true}}
"#;
const BLOG: &str = r#"
services:
  pages:
    image: busybox
    command: sh -c 'echo articles >/tmp/index.html; exec httpd -f -p 3000 -h /tmp'
    stop_signal: KILL
    expose: [3000]
    networks: [default, edge]
    labels: {traefik.enable: "true", traefik.http.routers.blog.rule: "Host(`blog.test`)"}
networks: {edge: {external: true}}
"#;

pub(crate) fn proxy_finds_another_project(lab: &Lab) {
    lab.lab_ok(&["image", "traefik"]);
    lab.docker("network create --driver overlay --attachable edge");
    Project::new(lab).deploy(PROXY);
    let output = Project::at(lab, "master", "/run/blog").deploy(BLOG);
    assert!(has_note(&output, "pages", "node01"), "{output}");
    for (domain, text) in [("shop.test", "nginx"), ("blog.test", "articles")] {
        let request = format!("curl -sS -m 5 -H 'Host: {domain}' http://node02");
        wait_for(domain, || lab.sh("client", &request).stdout.contains(text));
    }

    println!("a new project prefers a proxy on its own manager");
    lab.docker("run --detach --network edge traefik:v3");
    let wiki = Project::at(lab, "master", "/run/wiki");
    wiki.write("compose.yaml", BLOG);
    let plan = wiki.run("swarmnet compose deploy --dry-run");
    assert!(has_note(&plan, "pages", "node.hostname==master"), "{plan}");
}

const JOB_WITH_SECRET: &str = r#"
services:
  migrate:
    image: busybox
    command: sh -c 'cat /run/secrets/step >>/data/runs'
    secrets: [step]
    volumes: ["data:/data"]
  app:
    image: busybox
    command: sleep 1000
    stop_signal: KILL
    volumes: ["data:/data:ro"]
    depends_on: {migrate: {condition: service_completed_successfully}}
secrets: {step: {file: step}}
volumes: {data: {}}
"#;

pub(crate) fn job_runs_with_new_data(lab: &Lab) {
    let project = Project::new(lab);
    for (step, runs) in [("1", "1"), ("1", "1"), ("2", "12"), ("2", "12")] {
        project.write("step", step);
        project.deploy(JOB_WITH_SECRET);
        assert_eq!(project.run("docker exec shop_app.1 cat /data/runs").trim(), runs);
    }
}

const ONE_OFF: &str = r#"
services:
  app:
    image: busybox
    command: httpd -f -h /data
    stop_signal: KILL
    environment: {GREETING: hello}
    ports: ["8080:80"]
    volumes: ["data:/data"]
    deploy: {placement: {constraints: [node.role==worker]}}
  db: {image: whoami, stop_signal: KILL}
volumes: {data: {}}
"#;

pub(crate) fn run_acts_as_the_service(lab: &Lab) {
    let project = Project::new(lab);
    project.deploy(ONE_OFF);
    project.run("docker exec shop_app.1 sh -c 'echo stored >/data/old'");
    let objects = "docker service ls --quiet | sort; docker stack ps --quiet shop | sort";
    let before = project.run(objects);

    let script = "echo $GREETING; cat /data/old; wget -qO- db; echo written >/data/new";
    let success = project.try_run(&format!("swarmnet compose run app sh -ec '{script}'"));
    assert!(success.ok(), "{}", success.text());
    assert_contains(&success.stdout, "hello\nstored\nHostname");
    assert_eq!(lab.curl("client", "master:8080/new"), "written\n");

    let failure = project
        .try_run("swarmnet compose run app sh -c 'echo once | tee -a /data/runs >&2; exit 7'");
    assert_eq!(failure.code, Some(7), "{}", failure.text());
    assert_contains(&failure.stderr, "once");
    wait_for("the same services and tasks as before", || project.run(objects) == before);
    assert_eq!(lab.curl("client", "master:8080/runs"), "once\n");
}
