//! A project that has run with `docker compose up` keeps its data and its private ports as a stack.

use super::{DEPLOY, Project, store};
use crate::lab::{HOSTS, Lab, address, assert_contains, wait_for};

const FILE: &str = r#"
services:
  store:
    image: busybox
    container_name: old-name
    command: httpd -f -h /data
    stop_signal: KILL
    ports: ["127.0.0.1:8090:80"]
    volumes: ["data:/data", "/data/anonymous"]
  reader:
    image: busybox
    command: sleep 1000
    stop_signal: KILL
    environment: {GREETING: "{{name}} pays $$5"}
    security_opt: ["no-new-privileges:true"]
    volumes: ["data:/data:ro", "./uploads:/uploads"]
  named: {image: nginx, volumes: ["own:/data"]}
  anonymous: {image: nginx, volumes: ["/data"]}
volumes: {data: {}, own: {}}
"#;
const BACKUP: &str = r#"
services:
  backup: {image: busybox, command: sleep 1000, stop_signal: KILL, volumes: ["./bound:/bound:ro"]}
"#;
const EXTERNAL_NETWORK: &str = "
services: {store: {networks: [default, outside]}}
networks: {outside: {external: true}}
";

pub(crate) fn keeps_data_and_access(lab: &Lab) {
    lab.form();
    let project = Project::new(lab);
    project.write("compose.yaml", FILE);
    project.run("docker compose up -d; docker exec old-name sh -c 'echo named >/data/a; echo anonymous >/data/anonymous/b'");
    assert_contains(&project.refusal("swarmnet compose deploy"), "docker compose stop");
    assert_contains(
        &project.run("docker compose stop; swarmnet compose deploy"),
        "pinned with node.hostname==master",
    );
    assert_eq!(project.run("docker stack ps --format {{.Node}} shop | sort -u").trim(), "master");
    let read = "curl -fs 127.0.0.1:8090/a 127.0.0.1:8090/anonymous/b";
    assert_contains(&project.run(read), "named\nanonymous");
    for host in HOSTS {
        assert!(!lab.sh("client", &format!("curl -m 1 {}:8090/a", address(host))).ok());
    }
    let inside = project.run("docker exec shop_reader.1 sh -c 'echo $GREETING; grep NoNewPrivs /proc/1/status; wget -qO- old-name/a'");
    assert_contains(&inside, "{{name}} pays $5\nNoNewPrivs:\t1\nnamed");

    project.run("docker rm old-name; swarmnet compose deploy; swarmnet compose convert | docker stack config -c -");
    assert_contains(&project.run(read), "named\nanonymous");
    project
        .write("compose.yaml", &FILE.replace("sleep 1000", "sh -c 'echo wrong password; false'"));
    assert_contains(&project.refusal("swarmnet compose deploy"), "wrong password");
    project.deploy(FILE);
    project.write("compose.yaml", &FILE.replace("sleep 1000", "sh -c 'sleep 7; false'"));
    assert_contains(&project.refusal(DEPLOY), "non-zero exit");
    project.write(
        "compose.yaml",
        &FILE.replace("sleep 1000", "sleep 1000\n    healthcheck: {test: 'false'}"),
    );
    assert_contains(
        &project.refusal("swarmnet compose deploy --timeout 40s"),
        "a health check has not passed",
    );
}

/// Runs the store with Compose, and fills its mounts.
fn start_with_compose<'l>(lab: &'l Lab, host: &'static str) -> Project<'l> {
    let project = Project::at(lab, host, "/run/shop");
    store::publish_image(lab, host, "1");
    project.write("compose.yaml", store::FILE);
    project.run("docker compose up -d");
    store::write_data(&project, store::CONTAINER);
    project
}

fn restart_policy(project: &Project<'_>) -> String {
    let inspect = "docker inspect --format {{.HostConfig.RestartPolicy.Name}}";
    project.run(&format!("{inspect} {}", store::CONTAINER)).trim().to_owned()
}

pub(crate) fn can_fail_and_be_repeated(lab: &Lab) {
    let project = start_with_compose(lab, "master");

    println!("a dry run");
    let plan = project.try_run("swarmnet compose deploy --dry-run");
    assert!(plan.ok(), "{}", plan.text());
    for part in ["store: create", " image ", " data ", "shop_named", "8090", "stops with master"] {
        assert_contains(&plan.stdout, part);
    }
    assert_eq!(project.run("docker service ls --quiet; docker config ls --quiet"), "");
    store::assert_data(&project, store::CONTAINER);

    println!("all refusals at once");
    project.run("docker network create outside");
    project.write("compose.override.yaml", EXTERNAL_NETWORK);
    project.assert_deploy_is_refused("docker compose stop");
    project.assert_deploy_is_refused("outside");

    println!("the service fails to start");
    project.run("rm compose.override.yaml; docker compose stop; touch bound/broken");
    project.refusal("swarmnet compose deploy --timeout 20s");
    assert!(project.try_run("test -s bound/broken").ok(), "no task has tried to start");
    assert_eq!(lab.docker("service ls --quiet"), "");
    project.run("rm bound/broken; docker compose up -d");
    store::assert_data(&project, store::CONTAINER);
    assert_eq!(restart_policy(&project), "always");
    wait_for("the port of Compose", || lab.curl("client", "master:8090/data") == "named\n");

    println!("the tag has moved");
    store::publish_image(lab, "master", "2");
    project.run("docker compose stop");
    assert_contains(&project.run(DEPLOY), "✓ stack shop is running");
    assert_eq!(lab.docker(&format!("exec {} cat /version", store::TASK)), "1\n");
    store::assert_data(&project, store::TASK);
    assert_eq!(restart_policy(&project), "no");
}

pub(crate) fn reaches_a_worker(lab: &Lab) {
    let worker = start_with_compose(lab, "node01");
    let manager = Project::new(lab);
    manager.write("compose.yaml", store::FILE);
    manager.assert_deploy_is_refused("node01");

    worker.run("docker compose stop");
    manager.run(DEPLOY);
    store::assert_data(&manager, store::TASK);
    assert_eq!(restart_policy(&worker), "no");
}

pub(crate) fn is_found_from_another_manager(lab: &Lab) {
    store::publish_image(lab, "node01", "outdated");
    let first = start_with_compose(lab, "master");
    first.run(&format!("docker compose stop; {DEPLOY}; docker rm {}", store::CONTAINER));
    lab.docker("node promote node01");
    wait_for("the new manager", || lab.manages("node01"));

    let second = Project::at(lab, "node01", "/run/checkout");
    second.write("compose.override.yaml", BACKUP);
    let deploy_and_read = || {
        second.deploy(store::FILE);
        store::assert_data(&second, store::TASK);
        assert_eq!(second.run("docker exec shop_backup.1 cat /bound/data"), "bound\n");
    };
    deploy_and_read();
    assert_eq!(lab.docker(&format!("exec {} cat /version", store::TASK)), "1\n");
    second.remove_stack();
    assert_contains(&second.refusal(DEPLOY), "may be older than the image that has last run");
    second.run("docker compose pull store");
    deploy_and_read();
    assert_eq!(lab.docker(&format!("exec {} cat /version", store::TASK)), "1\n");
}

pub(crate) fn refuses_another_engine(lab: &Lab) {
    let node = address("node02");
    let endpoint = format!("tcp://{node}:2375");
    // The listener ends with the lab.
    let listen = format!(
        "socat TCP-LISTEN:2375,bind={node},fork UNIX-CONNECT:/run/swarmnet/docker.sock >/dev/null 2>&1 &"
    );
    lab.ok("node02", &["sh", "-c", &listen]);
    let project = Project::new(lab);
    wait_for("the API of node02", || project.try_run(&format!("docker -H {endpoint} info")).ok());
    project.write("compose.yaml", BACKUP);
    project.run(&format!("docker context create other --docker host={endpoint}"));

    let variable = format!("export DOCKER_HOST={endpoint}");
    for selection in
        [variable.as_str(), "unset DOCKER_HOST; docker context use other >/dev/null 2>&1"]
    {
        assert_contains(&project.refusal(&format!("{selection}; {DEPLOY}")), "DOCKER_HOST");
        assert_eq!(lab.docker("service ls --quiet"), "");
    }
}
