//! A deploy finds what must fail before it changes anything, and reports success only for its own plan.

use std::thread;

use super::{DEPLOY, Project};
use crate::lab::{Lab, assert_contains, wait_for};

const SERVER: &str = r#"
services:
  web:
    image: busybox
    command: sleep 1000
    stop_signal: KILL
    environment: {RELEASE: "${RELEASE:-1}"}
    volumes: ["data:/data"]
volumes: {data: {}}
"#;
const TOOL: &str = r#"
services:
  web: {ports: ["8080:80"]}
  tool:
    build: .
    profiles: [tools]
    ports: ["8080:80"]
    command: touch /data/reset
    networks: [default, own]
    secrets: [token]
    volumes: ["data:/data"]
networks: {own: {}}
secrets: {token: {environment: TOKEN}}
"#;

pub(crate) fn managers_check_the_plan(lab: &Lab) {
    let project = Project::new(lab);
    project.write("compose.yaml", SERVER);
    for (addition, reason) in [
        ("services: {web: {mem_limit: 1m}}", "services.web: "),
        ("services: {web: {deploy: {labels: {swarmnet.schedule: '@daily'}}}}", "services.web: "),
        (
            "services: {web: {networks: [meet.jitsi]}}\nnetworks: {meet.jitsi: {}}",
            "networks.meet.jitsi: ",
        ),
    ] {
        project.write("compose.override.yaml", addition);
        assert_contains(&project.refusal(&format!("{DEPLOY} --dry-run")), reason);
        project.assert_deploy_is_refused(reason);
    }

    println!("a new service crashes after some seconds");
    project.write("compose.override.yaml", "services: {web: {command: sh -c 'sleep 5; false'}}");
    assert_contains(&project.refusal(DEPLOY), "non-zero exit");

    println!("a port moves to another service");
    project.remove_stack();
    let server = "image: whoami, ports: ['8080:80']";
    project.write("compose.override.yaml", &format!("services: {{old: {{{server}}}}}"));
    project.run(DEPLOY);
    project.write(
        "compose.override.yaml",
        &format!("services: {{old: {{image: whoami}}, new: {{{server}}}}}"),
    );
    project.run(DEPLOY);
}

pub(crate) fn only_the_own_plan_succeeds(lab: &Lab) {
    let project = Project::new(lab);
    project.deploy(SERVER);
    let await_release = |release: &str| {
        wait_for("the new spec", || lab.docker("service inspect shop_web").contains(release));
    };

    println!("a killed deploy leaves its lock");
    project.run(&format!(
        "RELEASE=2 {DEPLOY} >/dev/null 2>&1 & until docker config inspect compose.shop.lock; do sleep 0.1; done; kill -KILL $!"
    ));
    assert_contains(&project.run(DEPLOY), "waiting for another deploy of shop");
    assert_eq!(lab.docker("config ls --quiet --filter name=compose.shop.lock"), "");

    println!("somebody changes the service during a deploy");
    thread::scope(|scope| {
        let deploy = scope.spawn(|| project.refusal(&format!("RELEASE=3 {DEPLOY}")));
        await_release("RELEASE=3");
        wait_for("the new container", || {
            lab.sh("master", "docker exec shop_web.1 env").stdout.contains("RELEASE=3")
        });
        lab.docker("service update --detach --env-add RELEASE=4 shop_web");
        assert_contains(&deploy.join().unwrap(), "shop_web has other settings");
    });
}

pub(crate) fn a_tool_runs_without_being_deployed(lab: &Lab) {
    let project = Project::new(lab);
    project.write("Dockerfile", "FROM busybox\n");
    project.write(".env", "TOKEN=sesame\nCOMPOSE_COMPATIBILITY=true\n");
    project.write("compose.override.yaml", TOOL);
    project.deploy(SERVER);
    project.run("docker exec shop_web.1 sh -c 'echo kept >/data/file'");
    let script = "ls /data; cat /run/secrets/token; ping -c 1 shop-web-1 >/dev/null; exit 3";
    for token in ["sesame", "changed"] {
        let ran = project.try_run(&format!(
            "TOKEN={token} swarmnet compose run tool sh -ec '{script}' </dev/null"
        ));
        assert_eq!(
            (ran.code, ran.stdout.as_str()),
            (Some(3), format!("file\n{token}").as_str()),
            "{}",
            ran.text()
        );
    }
    assert_eq!(lab.docker("service ls --format {{.Name}}"), "shop_web\n");
}

pub(crate) fn a_second_writer_is_reported(lab: &Lab) {
    lab.docker("network create --driver overlay --attachable proxy");
    let project = Project::new(lab);
    project.write("compose.yaml", SERVER);
    project.write("compose.override.yaml", "networks: {default: {name: proxy, external: true}}");
    project
        .run(&format!("docker compose up -d; docker compose stop; {DEPLOY}; docker compose up -d"));
    let status = project.refusal("swarmnet status shop_web");
    assert_contains(
        &status,
        "shop-web-1 of Docker Compose and service shop_web both write shop_data",
    );
    project.run("docker stop shop-web-1; swarmnet status shop_web");
}

pub(crate) fn a_rehearsal_needs_a_choice(lab: &Lab) {
    let start =
        "docker compose up -d; docker exec shop-web-1 sh -c \"echo $(hostname) >/data/file\"";
    let worker = Project::at(lab, "node01", "/run/shop");
    worker.write("compose.yaml", SERVER);
    worker.run(&format!("{start}; docker compose down"));
    let project = Project::new(lab);
    project.write("compose.yaml", SERVER);
    project.run(start);
    let remedy = "swarmnet volume accept shop_data master";
    wait_for("the refusal", || {
        project.try_run(&format!("{DEPLOY} --dry-run")).stderr.contains(remedy)
    });
    project.run(&format!("{remedy}; {DEPLOY} --dry-run; docker compose stop; {DEPLOY}"));
    assert_eq!(lab.docker("exec shop_web.1 cat /data/file"), "master\n");
}
