//! `docker exec web.1 sh` and its like, through any manager, wherever the container runs.

use std::time::{Duration, Instant};

use crate::lab::{Lab, assert_contains, wait_for};

pub(crate) fn containers_are_at_hand(lab: &Lab) {
    lab.form();
    for (service, host) in [("far", "node02"), ("near", "master")] {
        let place = format!("--constraint node.hostname=={host} --hostname {service}-host");
        let create = format!("docker service create --name {service} {place} --stop-signal KILL");
        let mut words: Vec<&str> = create.split(' ').collect();
        words.extend(["busybox", "sh", "-c", "echo hello; sleep 10000"]);
        lab.converge_command(&words);
    }
    for service in ["far", "near"] {
        let (task, host) = (format!("{service}.1"), format!("{service}-host\n"));
        let prints = |line: &str| lab.sh("master", &format!("timeout 20 {line}")).stdout;
        assert_eq!(prints(&format!("docker exec {task} hostname")), host);
        let sum = prints("seq 1 100000 | md5sum");
        assert_eq!(prints(&format!("seq 1 100000 | docker exec -i {task} md5sum")), sum);
        let failed = lab.sh("master", &format!("docker exec {task} sh -c 'exit 7'"));
        assert_eq!(failed.code, Some(7));
        assert_eq!(
            prints(&format!("docker inspect --format '{{{{.Config.Hostname}}}}' {task}")),
            host
        );
        assert_eq!(prints(&format!("docker logs {task}")), "hello\n");
        assert_contains(&prints(&format!("docker top {task}")), "sleep 10000");
        let copied =
            format!("docker cp /etc/hostname {task}:/copied; docker exec {task} cat /copied");
        assert_eq!(prints(&copied), prints("cat /etc/hostname"));
        let name =
            format!("docker service ps --no-trunc --format '{{{{.Name}}}}.{{{{.ID}}}}' {service}");
        assert_eq!(prints(&format!("docker exec {} hostname", prints(&name).trim())), host);
    }
    let slow = "echo | docker exec -i far.1 head -c 9000000 /dev/zero | (sleep 2; wc -c)";
    assert_eq!(lab.sh("master", slow).stdout.trim(), "9000000", "a slow reader loses nothing");
    let connections = || lab.sh("node02", "ss -xn | grep -c swarmnet/docker.sock").stdout;
    let before = connections();
    lab.sh("master", "docker exec far.1 sleep 1000 & sleep 1; kill -9 $!");
    wait_for("the connection of a client that was killed ends", || connections() == before);
    let worker = lab.sh("node01", "docker exec far.1 hostname");
    assert_contains(&worker.stderr, "No such container: far.1");
    let missing = lab.sh("master", "docker exec far.9 hostname");
    assert_contains(&missing.stderr, "No such container: far.9");
    lab.lab_ok(&["pause", "node02", "daemon"]);
    let away = lab.sh("master", "timeout 20 docker exec far.1 hostname");
    lab.lab_ok(&["resume", "node02", "daemon"]);
    assert_contains(&away.stderr, "the container is on node node02, which does not respond");
    wait_for("the container again", || lab.sh("master", "docker exec far.1 hostname").ok());
}

pub(crate) fn a_manager_stops_one_replica(lab: &Lab) {
    lab.form();
    let create = "docker service create --name far --constraint node.hostname==node02 \
        --label swarmnet.stop.delay=4s --restart-delay 0s --stop-signal KILL busybox sleep 10000";
    lab.converge_command(&Vec::from_iter(create.split_whitespace()));
    let running = || {
        let inspect = "docker inspect --format '{{if .State.Running}}{{.Name}}{{end}}' far.1";
        lab.sh("master", inspect).stdout.trim().trim_start_matches('/').to_owned()
    };
    let first = running();
    let began = Instant::now();
    lab.docker("restart far.1");
    assert!(began.elapsed() >= Duration::from_secs(4), "the stop signal waits for the delay");
    let second = running();
    assert!(!second.is_empty() && second != first, "{first} is followed by {second:?}");
    lab.docker("service update --detach --label-rm swarmnet.stop.delay far");
    for verb in ["stop", "kill", "rm --force"] {
        let old = running();
        lab.docker(&format!("{verb} {old}"));
        wait_for("a new task", || ![old.as_str(), ""].contains(&running().as_str()));
    }
}
