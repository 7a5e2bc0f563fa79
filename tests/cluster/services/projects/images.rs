//! `swarmnet image push`.

use serde_json::json;

use crate::lab::{HOSTS, Lab, assert_contains, until, wait_for};
use crate::volumes::maintenance::peak_memory_kib;
use swarmnet_tests::harness::packages;

const GROWTH_KIB_MAX: u64 = 48 << 10;
/// A tag that is both pushed and in the registry.
const SHARED_TAG: &str = "registry:5000/app:live";
/// Length of `swarmnet image push NAME`.
const REMEDY_WORDS: usize = 4;
const PRUNE: &str = "docker system prune --all --force";

pub(crate) fn cross_image_stores(lab: &Lab) {
    let run = |host: &str, line: &str| shell(lab, host, line);
    let build = |host: &str, version: u32, mebibytes: u32| {
        let script = format!(
            "echo {version} >/version; dd if=/dev/urandom of=/data bs=1M count={mebibytes}"
        );
        run(
            host,
            &format!(
                "docker run --name draft busybox sh -c '{script}'; docker commit draft own; docker rm draft"
            ),
        );
    };
    let version = |host: &str| run(host, "docker run --rm own cat /version").trim().to_owned();
    use_other_store(lab, "node02");
    lab.form();

    build("master", 1, 1);
    lab.docker("service create --detach --no-resolve-image --name app --constraint node.role==worker own sleep 1000");
    wait_for("the remedy", || {
        lab.sh("master", "swarmnet status").stdout.contains("swarmnet image push own")
    });
    assert_eq!(run("master", "swarmnet image push own").matches("loaded").count(), 2);
    run("master", "swarmnet status --wait 60; docker service rm app");
    assert_eq!(run("master", "swarmnet image push own").matches("already has").count(), 3);
    assert_contains(&run("node01", "cat /var/lib/swarmnet/agent/pulled-images.json"), "own");

    build("master", 2, 150);
    let memory = || ["master", "node01"].map(|host| peak_memory_kib(lab.daemon_pid(host)));
    let before = memory();
    run(
        "master",
        "tc qdisc replace dev eth0 root tbf rate 50mbit burst 128k latency 50ms
        swarmnet image push own | grep -m 1 'MB sent'; tc qdisc del dev eth0 root",
    );
    assert_eq!(["node01", "node02"].map(version), ["1", "1"]);
    run("master", "swarmnet image push own --node node01");
    assert_eq!(["node01", "node02"].map(version), ["2", "1"]);
    assert!(before.iter().zip(memory()).all(|(before, after)| after < before + GROWTH_KIB_MAX));

    lab.docker("node promote node02");
    wait_for("the new manager", || lab.manages("node02"));
    build("node02", 3, 1);
    run("node02", "swarmnet image push own");
    assert_eq!(version("node01"), "3");
    let foreign = run(
        "master",
        "tar -c /etc/hostname | docker import --platform linux/s390x - foreign; swarmnet image push foreign",
    );
    assert_contains(&foreign, "the image is for s390x");
}

pub(crate) fn report_their_copies(lab: &Lab) {
    lab.form();
    let push = |version: &str, options: &str| {
        build_version(lab, SHARED_TAG, version);
        shell(lab, "master", &format!("swarmnet image push {SHARED_TAG} {options}"))
    };
    build_version(lab, SHARED_TAG, "registry");
    lab.docker(&format!("push {SHARED_TAG}"));
    push("1", "--node master");
    lab.create(&format!(
        "--name app --constraint node.role==manager --restart-delay 1s --update-monitor 1s \
         --rollback-monitor 1s --stop-signal KILL {SHARED_TAG} sleep 100000"
    ));
    let image =
        lab.docker("service inspect app --format {{.Spec.TaskTemplate.ContainerSpec.Image}}");
    assert_eq!(image.trim(), SHARED_TAG, "a pushed tag gets no digest from the registry");
    await_version(lab, "1");

    println!("one copy");
    let status = await_warning(lab, "only master has the pushed image");
    let start = status.find("swarmnet image push").expect(&status);
    let remedy: Vec<&str> = status[start..].split_whitespace().take(REMEDY_WORDS).collect();
    assert_eq!(shell(lab, "master", &remedy.join(" ")).matches("loaded").count(), 2);
    await_state(lab, "a status without the warning", || {
        let ran = lab.sh("master", "swarmnet status");
        ran.ok() && !ran.stdout.contains("pushed image")
    });

    println!("a push is undone");
    let output = push("mistake", "");
    assert_contains(&output, "Service app still has an earlier image");
    let undo = output.lines().find_map(|line| line.split_once("To undo it: ")).expect(&output).1;
    assert!(!shell(lab, "master", undo).contains("Service app"));

    println!("no copy of the previous version");
    push("2", "");
    lab.docker("service update --quiet --force app");
    await_version(lab, "2");
    for host in HOSTS {
        shell(lab, host, PRUNE);
    }
    await_warning(lab, "no node has the previous image of service app");
    let container = engine(lab, "master", "ps --quiet");
    lab.docker("service rollback --detach app");
    await_state(lab, "a rejected task that gives the reason", || {
        let is_explained = |line: &str| {
            line.contains("Rejected") && line.contains("no node that is up has this image")
        };
        all_tasks(lab).lines().any(is_explained)
    });
    await_state(lab, "a paused rollback", || lab.update_state("app") == "rollback_paused");
    assert_eq!(engine(lab, "master", "ps --quiet"), container, "the present task keeps running");
    await_warning(lab, "no node has the pushed image");
    push("3", "");
    lab.docker("service update --detach --force app");
    await_version(lab, "3");

    println!("release");
    shell(lab, "master", &format!("swarmnet image release {SHARED_TAG}"));
    lab.docker("service update --detach --force app");
    await_version(lab, "registry");
}

fn await_version(lab: &Lab, version: &str) {
    await_state(lab, &format!("a container of version {version}"), || {
        lab.sh("master", "docker exec app.1 cat /version").stdout.trim() == version
    });
}

/// Returns the output of `swarmnet status` once it has this text.
fn await_warning(lab: &Lab, warning: &str) -> String {
    let mut status = String::new();
    let has_warned = until(|| {
        status = lab.sh("master", "swarmnet status").stdout;
        status.contains(warning)
    });
    assert!(has_warned, "expected {warning:?} in:\n{status}\n{}", all_tasks(lab));
    status
}

/// Like `wait_for`, and shows the tasks after a failure.
#[track_caller]
pub(super) fn await_state(lab: &Lab, what: &str, reached: impl FnMut() -> bool) {
    assert!(until(reached), "not reached: {what}\n{}", all_tasks(lab));
}

pub(super) fn all_tasks(lab: &Lab) -> String {
    lab.sh("master", "docker service ps --no-trunc $(docker service ls --quiet)").text()
}

#[track_caller]
pub(super) fn shell(lab: &Lab, host: &str, line: &str) -> String {
    lab.ok(host, &["sh", "-ec", line])
}

/// Runs a docker command directly on a host's engine, its words split at spaces.
#[track_caller]
pub(super) fn engine(lab: &Lab, host: &str, line: &str) -> String {
    let words: Vec<&str> = ["engine", host, "--"].into_iter().chain(line.split(' ')).collect();
    lab.lab_ok(&words)
}

/// Builds an image on the manager with BuildKit, with this text in `/version`.
pub(super) fn build_version(lab: &Lab, tag: &str, version: &str) {
    let plugins =
        packages::unpacked("trixie", "docker-buildx").join("usr/libexec/docker/cli-plugins");
    let script = format!(
        "mkdir -p /run/draft/context; cd /run/draft; ln -sf {} .; echo {version} >context/version
        printf 'FROM busybox\\nCOPY version /\\n' >context/Dockerfile
        DOCKER_CONFIG=/run/draft docker buildx build --quiet --tag {tag} context",
        plugins.display()
    );
    shell(lab, "master", &script);
}

/// Removes all images of a host, whose tasks may still be stopping.
pub(super) fn prune(lab: &Lab, host: &str) {
    await_state(lab, &format!("no images on {host}"), || {
        lab.sh(host, PRUNE).ok() && engine(lab, host, "images --quiet").is_empty()
    });
}

/// Gives a host the image store that the lab's other hosts do not have.
pub(super) fn use_other_store(lab: &Lab, host: &str) {
    let has_containerd = || engine(lab, host, "info").contains("io.containerd.snapshotter");
    let is_wanted = !has_containerd();
    let settings = json!({"features": {"containerd-snapshotter": is_wanted}});
    shell(lab, host, &format!("echo '{settings}' >/etc/docker/lab.json"));
    for verb in ["stop", "start"] {
        lab.lab_ok(&[verb, host, "engine"]);
    }
    assert_eq!(has_containerd(), is_wanted);
}
