//! A docker CLI that is newer than the engine gets what its version promises, or is told that it cannot.

use swarmnet_tests::harness::engine::Engine;
use swarmnet_tests::harness::packages;

use crate::lab::{Lab, SLEEPER, assert_contains};

pub(crate) fn a_prune_spares_named_volumes(lab: &Lab) {
    let on = |line: &str| lab.ok("node02", &line.split(' ').collect::<Vec<_>>());
    let anonymous = || {
        let made = on("docker volume create");
        on("docker run --rm --network none --volume precious:/p busybox touch /p/data");
        made.trim().to_owned()
    };
    for prune in ["docker volume prune --force", "docker system prune --volumes --force"] {
        let volume = anonymous();
        let pruned = on(prune);
        assert_contains(&pruned, &volume);
        assert!(!pruned.contains("precious"), "{prune}: {pruned}");
        let data = on("docker run --rm --network none --volume precious:/p busybox ls /p");
        assert_eq!(data, "data\n", "{prune}");
    }
    let (spared, volume) = (anonymous(), "kept=yes");
    let kept = on(&format!("docker volume create --label {volume} labelled"));
    assert_contains(&on(&format!("docker volume prune --force --filter label={volume}")), " 0B");
    let pruned = on("docker volume prune --all --force --filter label!=kept");
    assert!(pruned.contains(&spared) && pruned.contains("precious"), "{pruned}");
    assert!(!pruned.contains(kept.trim()), "{pruned}");
    // For CLI 20.10, a prune removes every unused volume.
    let old_cli = packages::unpacked("bookworm", "docker.io").join("usr/bin/docker");
    assert_contains(&on(&format!("{} volume prune --force", old_cli.display())), "labelled");
}

pub(crate) fn newer_wishes_reach_the_engine(lab: &Lab) {
    let on = |line: &str| lab.ok("node02", &line.split(' ').collect::<Vec<_>>());
    on("docker network create one");
    on("docker network create two");
    assert_contains(&lab.refused("node02", "network create one"), "already exists");

    let mac = "02:11:22:33:44:55";
    on(&format!(
        "docker run -d --name c1 --network one --network two --mac-address {mac} {SLEEPER}"
    ));
    let format = "{{range $n, $of := .NetworkSettings.Networks}}{{$n}} {{$of.MacAddress}} {{end}}";
    let networks = lab.ok("node02", &["docker", "inspect", "--format", format, "c1"]);
    let words: Vec<&str> = networks.split_whitespace().collect();
    let ["one", first, "two", second] = words[..] else { panic!("{networks}") };
    assert!(first == mac && second != mac, "{networks}");
    // Engine 28 chooses random MAC addresses.
    assert!(second.starts_with("02:42") || lab.engine() >= Engine::V28, "{networks}");

    // The default signal of this container ends it with 137, this one with 129.
    let script = "trap exit\\ 7 USR1; while :; do sleep 0.1; done";
    let run = ["docker", "run", "-d", "--name", "c2", "--restart", "always", "busybox", "sh", "-c"];
    lab.ok("node02", &[&run[..], &[script]].concat());
    on("docker stop --signal USR1 -t 30 c2");
    let ended = "docker inspect --format {{.State.Status}}{{.State.ExitCode}} c2";
    assert_eq!(on(ended), "exited7\n");

    let engine = on("docker version --format {{.Server.Version}}");
    for (wish, field) in [
        ("--annotation a=b", "HostConfig.Annotations"),
        ("--health-cmd true --health-start-interval 1s", "Healthcheck.StartInterval"),
    ] {
        let run = format!("run --rm --network none {wish} busybox true");
        // Engines 20.10 to 24 do not know them.
        if engine.as_str() < "25" {
            let refused = lab.refused("node02", &run);
            assert_contains(&refused, field);
            assert_contains(&refused, "requires API version");
        } else {
            on(&format!("docker {run}"));
        }
    }
    on("docker rm --force c1 c2");
    on("docker network rm one two");
}
