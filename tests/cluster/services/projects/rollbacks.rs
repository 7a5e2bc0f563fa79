//! Rollbacks after failed deploys, unchanged deploys and rebuilds.

use swarmnet_tests::harness::engine::Engine;
use swarmnet_tests::harness::variant::last_release;

use super::images::{await_state, build_version, engine};
use super::{DEPLOY, Project};
use crate::lab::{Lab, Ran};
use crate::support::releases::{Installation, current_program};

/// The migration succeeds only for releases below 3.
const PROJECT: &str = r#"
services:
  migrate: {image: busybox, command: "test ${RELEASE} -lt 3"}
  web:
    image: busybox
    command: sleep 100000
    environment: {RELEASE: "${RELEASE}"}
    stop_signal: KILL
    depends_on: {migrate: {condition: service_completed_successfully}}
    deploy:
      placement: {constraints: [node.hostname==master]}
      restart_policy: {condition: any, delay: 100ms}
      update_config: {monitor: 1s}
      rollback_config: {monitor: 1s}
"#;

pub(crate) fn return_to_what_served(lab: &Lab) {
    lab.form();
    let project = Project::new(lab);
    project.write("compose.yaml", PROJECT);
    let deploy = |release: u32| project.try_run(&format!("RELEASE={release} {DEPLOY}"));
    let await_release = |release: &str| {
        await_state(lab, &format!("a container of release {release}"), || {
            lab.sh("master", "docker exec shop_web.1 sh -c 'echo $RELEASE'").stdout.trim()
                == release
        });
    };
    let crash = || {
        let container = engine(lab, "master", "ps --quiet --filter name=shop_web");
        engine(lab, "master", &format!("rm --force {}", container.trim()));
    };

    println!("an unchanged deploy is no version");
    for release in [1, 2, 2] {
        let ran = deploy(release);
        assert!(ran.ok(), "{}", ran.text());
    }
    lab.docker("service rollback --quiet shop_web");
    await_release("1");

    println!("two migrations fail");
    for release in [3, 4] {
        let ran = deploy(release);
        assert!(!ran.ok(), "{}", ran.text());
    }
    crash();
    await_release("1");
    lab.docker("service rollback --detach shop_web");
    let variables =
        lab.docker("service inspect shop_web --format {{.Spec.TaskTemplate.ContainerSpec.Env}}");
    assert_eq!(variables.trim(), "[RELEASE=1]");
    await_update(lab, "shop_web", "rollback_completed");
    crash();
    await_release("1");
}

pub(crate) fn find_the_image_after_a_rebuild(lab: &Lab) {
    lab.set_options("master", "image-max-age = \"4s\"\nimage-cleanup = false");
    lab.form();
    lab.docker("swarm update --task-history-limit 1");
    // With containerd's store, the engine fails to list its images while it deletes one.
    let held = || {
        let list =
            ["engine", "master", "--", "images", "*swarmnet.invalid/held/own", "--format={{.Tag}}"];
        Some(lab.lab(&list)).filter(Ran::ok).map(|ran| ran.stdout)
    };
    let await_version = |version: &str| {
        await_state(lab, &format!("a container of version {version}"), || {
            lab.sh("master", "docker exec app.1 cat /version").stdout.trim() == version
        });
    };
    build_version(lab, "own", "1");
    lab.create(
        "--name app --no-resolve-image --constraint node.hostname==master --stop-signal KILL \
         --update-monitor 1s --rollback-monitor 1s own sleep 100000",
    );
    let first = held().unwrap();
    assert_eq!(first.lines().count(), 1, "{first}");
    for version in ["2", "3"] {
        build_version(lab, "own", version);
        lab.docker("service update --detach --force app");
        await_version(version);
        await_update(lab, "app", "completed");
    }
    await_state(lab, "the release of the first image", || {
        held().is_some_and(|tags| !tags.contains(first.trim()))
    });
    build_version(lab, "own", "4");
    engine(lab, "master", "image prune --force");
    for version in ["2", "3"] {
        lab.docker("service rollback --detach app");
        await_version(version);
        await_update(lab, "app", "rollback_completed");
    }
    lab.docker("service rm app");
    await_state(lab, "the release of all images", || held().is_some_and(|tags| tags.is_empty()));

    println!("a prune leaves the tag, and a restart does not need it");
    lab.create(
        "--name app --no-resolve-image --constraint node.hostname==master --stop-signal KILL \
         --restart-delay 1s own sleep 100000",
    );
    let held_before = held().unwrap();
    engine(lab, "master", "image prune --all --force");
    let digests = engine(lab, "master", "image inspect --format={{.RepoDigests}} own");
    // Only containerd's store has a digest for a built image.
    if digests.contains("own@") {
        await_state(lab, "the restored name", || held().is_some_and(|tags| tags == held_before));
    } else {
        engine(lab, "master", "tag own spare");
    }
    engine(lab, "master", "rmi own");
    let killed = engine(lab, "master", "ps --quiet --filter name=app.1");
    engine(lab, "master", &format!("kill {}", killed.trim()));
    await_version("4");
}

/// The last release begins three updates. Their first new tasks crash under this version, or keep running.
pub(crate) fn end_the_updates_of_an_earlier_release(engine_version: Engine) {
    const SERVICES: [(&str, &str); 3] = [
        ("good", "--update-monitor 1s --update-delay 20s"),
        ("early", "--update-monitor 10m --update-delay 10m"),
        ("late", "--update-monitor 1s --update-delay 10m"),
    ];
    let installation = Installation::of_last_release();
    let lab = &installation.start_swarm(engine_version, "updates", &[]);
    let containers = |service: &str, version: u32| {
        let filters = format!("--filter name={service} --filter label=version={version}");
        engine(lab, "node01", &format!("ps --quiet {filters}"))
    };
    for (service, _) in SERVICES {
        lab.create(&format!(
            "--name {service} --replicas 2 --constraint node.hostname==node01 --container-label version=1 \
             --restart-delay 100ms --stop-signal KILL --update-failure-action rollback busybox sleep 100000"
        ));
    }
    lab.docker("swarm update --task-history-limit 0");
    for (service, options) in SERVICES {
        lab.docker(&format!(
            "service update --detach {options} --container-label-add version=2 {service}"
        ));
    }
    await_state(lab, "the first new tasks", || {
        SERVICES.iter().all(|(service, _)| !containers(service, 2).is_empty())
    });

    installation.replace(&current_program());
    lab.restart_daemon("master");
    await_update(lab, "good", "completed");
    assert_eq!(containers("good", 2).lines().count(), 2);
    let crashed = ["early", "late"].map(|service| containers(service, 2));
    for container in &crashed {
        engine(lab, "node01", &format!("kill {}", container.trim()));
    }
    await_update(lab, "early", "rollback_completed");
    assert_eq!(containers("early", 1).lines().count(), 2);
    await_state(lab, "a restart of the new version", || {
        let running = containers("late", 2);
        !running.is_empty() && running != crashed[1]
    });
    await_update(lab, "late", "updating");

    println!("the last release reads the records");
    installation.replace(&last_release());
    lab.restart_daemon("master");
    await_update(lab, "early", "rollback_completed");
    lab.docker("service rollback --detach good");
    await_update(lab, "good", "rollback_completed");
    assert_eq!(containers("good", 1).lines().count(), 2);
    lab.stop();
}

fn await_update(lab: &Lab, service: &str, state: &str) {
    await_state(lab, state, || lab.update_state(service) == state);
}
