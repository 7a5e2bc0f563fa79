//! Images of tasks: a second registry in the lab, with a password, and the removal of old images.

use std::collections::BTreeSet;
use std::process::Child;

use serde_json::json;
use tempfile::TempDir;

use crate::lab::{HOSTS, Lab, assert_contains, binaries, wait_for};

/// An image that the engines have under other names only.
const IMAGE: &str = "registry:5001/whoami";
const USER: &str = "dca";
const PASSWORD: &str = "harmless-password-of-the-lab";
/// The password as htpasswd keeps it.
const HASH: &str = "$2b$04$e84/W1MRgmfYIVyX7QXK4uoDke/JMawXLaao7d21W7fUWGIXqQSWO";
/// Where the CLI keeps its login on the manager.
const LOGIN: &str = "/run/login-of-a-test";

/// A registry with a password; it ends with the value.
struct Guarded {
    server: Child,
    _files: TempDir,
}

impl Guarded {
    fn start(lab: &Lab) -> Self {
        let files = tempfile::tempdir().unwrap();
        let (users, settings) = (files.path().join("users"), files.path().join("settings.yml"));
        std::fs::write(&users, format!("{USER}:{HASH}\n")).unwrap();
        let storage = format!("/var/lib/swarmnet-lab/{}/hosts/registry/storage", lab.name());
        let config = json!({
            "version": 0.1,
            "log": {"level": "error", "accesslog": {"disabled": true}},
            "storage": {"filesystem": {"rootdirectory": storage}},
            "http": {"addr": "10.20.20.5:5001", "secret": "of the test"},
            "auth": {"htpasswd": {"realm": "lab", "path": users}},
        });
        std::fs::write(&settings, config.to_string()).unwrap();
        // What it writes is nobody's to read, and a full pipe would stop it.
        let serve = format!("exec docker-registry serve {} >/dev/null 2>&1", settings.display());
        let server = lab.spawn("registry", &["sh", "-c", &serve]);
        let status = "curl -s -o /dev/null -w '%{http_code}' http://registry:5001/v2/";
        wait_for("a registry that asks who is there", || {
            lab.sh("master", status).stdout.trim() == "401"
        });
        Self { server, _files: files }
    }
}

impl Drop for Guarded {
    fn drop(&mut self) {
        self.server.kill().unwrap();
        self.server.wait().unwrap();
    }
}

/// A docker command on the manager, by a user who is logged in; its words split at spaces.
fn as_user(lab: &Lab, line: &str) {
    lab.docker(&format!("--config {LOGIN} {line}"));
}

pub(crate) fn with_a_password(lab: &Lab) {
    lab.form();
    let registry = Guarded::start(lab);
    a_pull_without_credentials_says_why(lab);
    let text =
        lab.refused("master", &format!("--config {LOGIN} login -u {USER} -p wrong registry:5001"));
    assert_contains(&text, "401 Unauthorized");
    as_user(lab, &format!("login -u {USER} -p {PASSWORD} registry:5001"));
    credentials_alone_reach_every_node(lab);
    digests_are_resolved_and_pulled(lab);
    the_newest_credentials_serve_all(lab);
    credentials_are_told_to_nobody(lab);
    drop(registry);
    local_images_run_without_a_registry(lab);
    lab.ok("master", &["rm", "-r", LOGIN]);
    lab.docker("service rm open pinned offline");
    wait_for("containers are gone", || {
        HOSTS.iter().all(|host| lab.task_containers(host).is_empty())
    });
    for host in HOSTS {
        lab.sh(host, &format!("docker rmi $(docker images --digests -q {IMAGE})"));
    }
}

fn a_pull_without_credentials_says_why(lab: &Lab) {
    let options = "--detach --name open --mode global --restart-delay 1s";
    let line = format!("docker service create {options} {IMAGE}");
    let created = lab.sh("master", &line);
    assert!(created.ok(), "{}", created.text());
    assert_contains(
        &created.stderr,
        "image registry:5001/whoami:latest could not be accessed on a registry to record\n\
         its digest. Each node will access registry:5001/whoami:latest independently,\n\
         possibly leading to different nodes running different\nversions of the image.",
    );
    let states = || lab.docker("service ps open --no-trunc --format {{.CurrentState}}|{{.Error}}");
    wait_for("refusals that say why", || {
        let refused = |line: &&str| {
            line.starts_with("Rejected") && line.contains("no basic auth credentials")
        };
        states().lines().filter(refused).count() >= HOSTS.len()
    });
}

/// Nothing but the credentials changes: the next tasks can pull, those that run go on.
fn credentials_alone_reach_every_node(lab: &Lab) {
    let update = "service update --detach --quiet --with-registry-auth open";
    as_user(lab, update);
    let running = || {
        let tasks = lab.desired_tasks("open");
        let all = tasks.iter().all(|task| task.status.state == "running");
        (all && tasks.len() == HOSTS.len())
            .then(|| BTreeSet::from_iter(tasks.into_iter().map(|task| task.id)))
    };
    wait_for("a task on every node", || running().is_some());
    let before = running();
    as_user(lab, update);
    lab.create("--name later whoami");
    assert_eq!(running(), before, "credentials replace no task");
    lab.docker("service rm later");
}

fn digests_are_resolved_and_pulled(lab: &Lab) {
    as_user(
        lab,
        &format!(
            "service create --quiet --with-registry-auth --name pinned --replicas 3 \
             --replicas-max-per-node 1 {IMAGE}"
        ),
    );
    let image = |of: &str| {
        lab.docker(&format!(
            "service inspect {of} --format {{{{.Spec.TaskTemplate.ContainerSpec.Image}}}}"
        ))
    };
    let pinned = image("pinned");
    assert_contains(&pinned, "registry:5001/whoami:latest@sha256:");
    for host in HOSTS {
        let digests =
            ["engine", host, "--", "images", "--digests", "--format", "{{.Digest}}", IMAGE];
        let digest = pinned.trim().split_once('@').unwrap().1;
        assert_contains(&lab.lab_ok(&digests), digest);
    }
    assert_eq!(image("open").trim(), "registry:5001/whoami:latest");
}

/// A service whose own password has expired pulls with the password of another service.
fn the_newest_credentials_serve_all(lab: &Lab) {
    let expired = r#"$(printf '{"username":"dca","password":"expired"}' | base64 -w0)"#;
    let spec = json!({"Name": "stale", "Mode": {"Replicated": {"Replicas": 0}},
        "TaskTemplate": {"ContainerSpec": {"Image": "registry:5001/nginx"}}});
    let create = format!(
        "curl -fs --unix-socket ${{DOCKER_HOST#unix://}} -H \"X-Registry-Auth: {expired}\" \
         -H 'Content-Type: application/json' -d '{spec}' http://d/services/create"
    );
    lab.ok("master", &["sh", "-c", &create]);
    as_user(lab, "service update --detach --with-registry-auth open");
    lab.docker("service update --detach --replicas 1 stale");
    wait_for("a pulled image", || lab.tasks_in_state("stale", "running") > 0);
    lab.docker("service rm stale");
}

/// The password is looked for as it is and in base64, wherever a user or a log could find it.
fn credentials_are_told_to_nobody(lab: &Lab) {
    let line =
        format!("for b in '' x xx; do printf ${{b}}{PASSWORD} | base64 -w0 | cut -c5-28; done");
    let mut secrets: Vec<String> = lab.sh("master", &line).stdout.lines().map(Into::into).collect();
    assert_eq!(secrets.len(), 3);
    secrets.push(PASSWORD.to_owned());
    let patterns: Vec<String> = secrets.iter().map(|text| format!("-e {text}")).collect();
    let patterns = patterns.join(" ");
    let there = lab.sh("master", &format!("grep -qF {patterns} {LOGIN}/config.json"));
    assert!(there.ok(), "the search finds what is there");
    let absent = |what: &str, text: &str| {
        let found = secrets.iter().find(|secret| text.contains(&**secret));
        assert!(found.is_none(), "credentials in {what}");
    };
    let get = |path: &str| {
        let socket = "curl -s --unix-socket ${DOCKER_HOST#unix://} http://d";
        let answer = lab.sh("master", &format!("{socket}{path}")).stdout;
        assert_contains(&answer, "registry:5001/whoami");
        answer
    };
    for path in ["/services", "/services/pinned", "/services/pinned?insertDefaults=true", "/tasks"]
    {
        absent(path, &get(path));
    }
    let swarmnet = binaries().join("swarmnet");
    for host in HOSTS {
        absent("a daemon's log", &lab.lab(&["logs", host, "daemon"]).stdout);
        for view in ["lb", "ingress", "overlay", "drops"] {
            let words = [swarmnet.to_str().unwrap(), "debug", view, "-o", "json"];
            absent(view, &lab.ok(host, &words));
        }
        let view = "grep -l registry:5001/whoami /var/lib/swarmnet/agent/view.json";
        wait_for("a stored view with the service", || lab.sh(host, view).ok());
        let search = format!("grep -rlaF -D skip {patterns} /var/lib/swarmnet /run/swarmnet");
        assert_eq!(lab.sh(host, &search).stdout, "", "credentials in files of {host}");
    }
}

fn local_images_run_without_a_registry(lab: &Lab) {
    let create = |name: &str| {
        let line = format!("docker service create --quiet --name {name} {IMAGE}");
        let created = lab.sh("master", &line);
        assert!(created.ok(), "{}", created.text());
        created.stderr
    };
    assert_contains(&create("offline"), "could not be accessed on a registry to record");
    let quiet = format!("service create --quiet --no-resolve-image --name unasked {IMAGE}");
    let created =
        lab.on("master", &[&["docker"], &quiet.split(' ').collect::<Vec<_>>()[..]].concat());
    assert!(created.ok(), "{}", created.text());
    assert!(!created.text().contains("digest"), "{}", created.text());
    lab.docker("service rm unasked");
}

/// Images that swarmnet has pulled go after `image-max-age`, unless a spec names them, a user has pulled
/// them, too, or `image-cleanup` is off.
pub(crate) fn old_images_are_removed(lab: &Lab) {
    lab.form();
    lab.set_options("node02", "image-cleanup = false\nimage-max-age = \"10s\"");
    lab.set_options("node01", "image-max-age = \"10s\"");
    let engine = |line: &str| {
        lab.lab(&[&["engine", "node01", "--"], &line.split(' ').collect::<Vec<_>>()[..]].concat())
    };
    // Each image needs an id of its own.
    for version in ["old", "previous", "own", "pulled", "unswept"] {
        let made = engine(&format!("run --name made busybox touch /{version}")).ok()
            && engine(&format!("commit made registry:5000/shop:{version}")).ok()
            && engine("rm made").ok()
            && engine(&format!("push registry:5000/shop:{version}")).ok()
            && (version == "own" || engine(&format!("rmi registry:5000/shop:{version}")).ok());
        assert!(made, "the image {version}");
    }
    let create = |name: &str, host: &str, version: &str| {
        lab.create(&format!(
            "--name {name} --constraint node.hostname=={host} --stop-signal KILL --no-resolve-image \
             --update-monitor 1s registry:5000/shop:{version} sleep 100000"
        ));
    };
    // First on node02, so that a removal there would come before the removal on node01.
    create("unswept", "node02", "unswept");
    lab.docker("service rm unswept");
    for (name, version) in
        [("kept", "previous"), ("gone", "old"), ("users", "own"), ("both", "pulled")]
    {
        create(name, "node01", version);
    }
    lab.docker("service update --detach --no-resolve-image --replicas 0 --image registry:5000/shop:present kept");
    assert!(engine("pull registry:5000/shop:pulled").ok());
    lab.docker("service rm users both");
    wait_for("one container", || lab.task_containers("node01").len() == 1);
    lab.docker("service rm gone");
    let has = |version: &str| engine(&format!("image inspect registry:5000/shop:{version}")).ok();
    assert!(has("old"), "the image stays for a moment");
    wait_for("the removal", || !has("old"));
    assert!(has("previous") && has("own") && has("pulled"));
    assert!(
        engine("rmi registry:5000/shop:previous registry:5000/shop:own registry:5000/shop:pulled")
            .ok()
    );
    // The command fails if the image is gone.
    lab.lab_ok(&["engine", "node02", "--", "rmi", "registry:5000/shop:unswept"]);
    lab.set_options("node01", "");
    lab.set_options("node02", "");
    wait_for("three ready nodes", || lab.ready_nodes() == HOSTS.len());
}

/// The rollback also takes effect on a node that has never had the earlier image.
pub(crate) fn a_rollback_runs_the_earlier_image(lab: &Lab) {
    const TAG: &str = "registry:5000/moving-tag:latest";
    lab.form();
    let push = |version: &str| {
        let script = format!(
            "docker run --name made busybox sh -c 'echo {version} >/version' && docker commit made {TAG} \
             && docker rm made && docker push {TAG} && docker rmi {TAG}"
        );
        lab.ok("master", &["sh", "-c", &script]);
    };
    let version = || lab.docker("exec tagged.1 cat /version").trim().to_owned();
    push("one");
    lab.docker("node update --availability pause node02");
    lab.create(&format!(
        "--name tagged --constraint node.role==worker --stop-signal KILL --no-resolve-image \
         --update-monitor 1s --rollback-monitor 1s {TAG} sleep 100000"
    ));
    push("two");
    lab.docker("service update --quiet --env-add A=b tagged");
    assert_eq!(version(), "two");
    lab.docker("node update --availability active node02");
    lab.docker("node update --availability pause node01");
    lab.docker("service rollback --quiet tagged");
    lab.docker("node update --availability active node01");
    assert_eq!(version(), "one");
    lab.docker("service update --quiet --force tagged");
    assert_eq!(version(), "two");
}
