//! A project that the last release has deployed keeps all its data.

use swarmnet_tests::harness::engine::Engine;
use swarmnet_tests::harness::variant::last_release;

use super::{DEPLOY, Project, store};
use crate::lab::{HOSTS, Lab, assert_contains, wait_for};
use crate::support::releases::{Installation, current_program};

/// This service has only the image's volume, and runs on another node than the command.
const CACHE: &str = r#"
services:
  cache:
    image: registry:5000/store:live
    command: sleep 1000
    stop_signal: KILL
    environment: {RELEASE: "${RELEASE:-1}"}
    deploy: {placement: {constraints: [node.role==worker]}}
"#;

pub(crate) fn keeps_data(engine: Engine) {
    let installation = Installation::of_last_release();
    let lab = &installation.start_swarm(engine, "project", &[]);
    let project = Project::new(lab);
    store::publish_image(lab, "master", "1");
    project.write("compose.yaml", store::FILE);
    project.write("compose.override.yaml", CACHE);
    deploy_with_last_release(&project);
    store::write_data(&project, store::TASK);
    project.run("docker exec shop_cache.1 sh -c 'echo cached >/declared/data'");

    upgrade_nodes(lab, &installation);
    project.write(".env", "RELEASE=2\n");
    let deploy_and_read = || {
        project.run(DEPLOY);
        for task in [store::TASK, "shop_cache.1"] {
            assert_contains(&lab.docker(&format!("exec {task} env")), "RELEASE=2");
        }
        store::assert_data(&project, store::TASK);
        assert_eq!(lab.docker("exec shop_cache.1 cat /declared/data"), "cached\n");
    };
    deploy_and_read();
    project.remove_stack();
    deploy_and_read();
    lab.stop();
}

/// Has a job, a built image under two names, aliases, a health check, labels and options.
const VARIED: &str = r#"
services:
  seed: {image: busybox, command: "true"}
  web:
    build: .
    image: app
    command: httpd -f -h /etc
    container_name: front
    ports: ["8080:80"]
    healthcheck: {test: "wget -qO /dev/null web/hostname", interval: 1s}
    depends_on: {seed: {condition: service_completed_successfully}}
  worker: {image: app, command: sleep 1000, tmpfs: ["/run:size=1m"], volumes: ["data:/data"], mem_limit: 64m}
networks: {default: {attachable: true, labels: {team: red}, driver_opts: {com.docker.network.driver.mtu: 1400}}}
volumes: {data: {labels: {team: red}}}
"#;

pub(crate) fn restarts_nothing(engine: Engine) {
    let installation = Installation::of_last_release();
    let lab = &installation.start_swarm(engine, "unchanged", &[]);
    let project = Project::new(lab);
    project.write("Dockerfile", "FROM busybox\nVOLUME /declared\n");
    project.write("compose.yaml", VARIED);
    deploy_with_last_release(&project);
    upgrade_nodes(lab, &installation);
    let tasks = || project.run("docker stack ps --quiet shop | sort");
    let before = tasks();
    let output = project.run(DEPLOY);
    assert!(!output.contains("note: networks") && !output.contains("note: volumes"), "{output}");
    assert_eq!(tasks(), before, "{output}");
    lab.stop();
}

pub(super) fn deploy_with_last_release(project: &Project<'_>) {
    project.run(&format!("{} compose deploy", last_release().display()));
}

pub(super) fn upgrade_nodes(lab: &Lab, installation: &Installation) {
    installation.replace(&current_program());
    for host in HOSTS {
        lab.restart_daemon(host);
        wait_for("all nodes", || lab.ready_nodes() == HOSTS.len());
    }
    lab.ok("master", &["swarmnet", "status", "--wait", "90"]);
}
