//! `/var/run/docker.sock` is swarmnet: for commands without `DOCKER_HOST`, and for containers that mount it.

use crate::lab::{Lab, assert_contains, binaries, wait_for};

const SOCKET: &str = "/var/run/docker.sock";

/// What a docker command without `DOCKER_HOST` says on a host.
fn plain(lab: &Lab, host: &str, line: &str) -> String {
    let ran = lab.sh(host, &format!("unset DOCKER_HOST; docker {line}"));
    assert!(ran.ok(), "docker {line} on {host}: {}", ran.text());
    ran.stdout.trim().to_owned()
}

/// The options of a container that has the socket and the docker CLI with its libraries, in the order in which
/// `docker service update` writes them.
fn mounts(lab: &Lab) -> String {
    let docker = lab.sh("master", "readlink -f $(command -v docker)").stdout;
    let listing = lab.on("master", &["ldd", docker.trim()]).stdout;
    let libraries = listing.split_whitespace().filter(|word| word.starts_with('/'));
    let mut binds = vec![(docker.trim(), "/usr/bin/docker"), (SOCKET, SOCKET)];
    binds.extend(libraries.map(|library| (library, library)));
    binds.sort_unstable();
    let options: Vec<String> = binds
        .iter()
        .map(|(source, target)| format!("--mount type=bind,source={source},target={target}"))
        .collect();
    options.join(" ")
}

fn swarmnet(lab: &Lab, host: &str, verb: &str) -> String {
    let swarmnet = binaries().join("swarmnet");
    lab.ok(host, &[swarmnet.to_str().unwrap(), "docker-socket", verb])
}

fn swarm_state(lab: &Lab, host: &str) -> String {
    plain(lab, host, "info --format {{.Swarm.LocalNodeState}}")
}

/// What Traefik, Swarmpit, update watchers and the like do.
pub(crate) fn is_the_swarms_in_containers(lab: &Lab) {
    lab.form();
    let create = format!("--name asker --constraint node.role==manager {} nginx", mounts(lab));
    lab.create(&create);
    assert_contains(&plain(lab, "master", "service ls"), "asker");
    let filter = "label=com.docker.swarm.service.name=asker";
    let id = lab.lab_ok(&["engine", "master", "--", "ps", "-q", "--filter", filter]);
    let ask =
        |line: &str| lab.lab(&["engine", "master", "--", "exec", id.trim(), "sh", "-c", line]);
    let answers = |when: &str| {
        lab.docker(&format!("service update --quiet --detach --label-add when={when} asker"));
        let services = ask("docker service ls && docker service ps asker");
        assert!(services.ok(), "{}", services.text());
        assert_contains(&services.stdout, "1/1");
        assert_contains(&services.stdout, "Running");
        let events = "docker events --since 1m --until 0s --filter type=service";
        wait_for("the update is told", || ask(events).stdout.contains("service update"));
    };
    answers("before");
    for how in ["stop", "kill", "upgrade"] {
        lab.lab_ok(&[if how == "stop" { how } else { "kill" }, "master", "daemon"]);
        if how == "upgrade" {
            let old = "cd /sys/fs/bpf/swarmnet && mv * 0123456789abcdef";
            assert!(lab.sh("master", old).ok());
        }
        // Asked while no daemon runs: the container waits for the next one.
        let ask = format!(
            "docker -H unix:///run/docker-engine.sock exec {} timeout 60 docker node ls -q",
            id.trim()
        );
        let waiting = lab.spawn("master", &["sh", "-c", &ask]);
        lab.lab_ok(&["start", "master", "daemon"]);
        let output = waiting.wait_with_output().unwrap();
        assert_eq!(String::from_utf8_lossy(&output.stdout).lines().count(), 3, "after {how}");
        wait_for("three ready nodes", || lab.ready_nodes() == 3);
        answers(how);
    }
    let after = lab.lab_ok(&["engine", "master", "--", "ps", "-q", "--filter", filter]);
    assert_eq!(after, id, "the container has not been replaced");
}

pub(crate) fn is_given_back_and_taken_again(lab: &Lab) {
    lab.form();
    let run = format!("docker run --detach --name holder {} nginx", mounts(lab));
    assert!(lab.sh("node01", &run).ok());
    let started = "inspect --format {{.State.StartedAt}} holder";
    let since = plain(lab, "node01", started);
    let inside = || plain(lab, "node01", "exec holder docker info -f {{.Swarm.LocalNodeState}}");
    assert_eq!((swarm_state(lab, "node01"), inside()), ("active".to_owned(), "active".to_owned()));
    // While the daemon runs, and when it was killed.
    for is_killed in [false, true] {
        if is_killed {
            lab.lab_ok(&["kill", "node01", "daemon"]);
        }
        assert_contains(&swarmnet(lab, "node01", "release"), "The Docker Engine listens");
        assert_eq!(swarm_state(lab, "node01"), "inactive", "the engine itself");
        if is_killed {
            lab.lab_ok(&["start", "node01", "daemon"]);
            assert_eq!(swarm_state(lab, "node01"), "inactive", "it stays as it was chosen");
        }
        assert_eq!(inside(), "active", "a container keeps the socket that it has mounted");
        assert_contains(&swarmnet(lab, "node01", "take"), "swarmnet listens");
        assert_eq!(swarm_state(lab, "node01"), "active");
    }
    assert_eq!(plain(lab, "node01", started), since, "the container runs on");
    plain(lab, "node01", "rm --force holder");
}

/// The lab's engines bind the socket anew at each start, and remove it when they stop.
pub(crate) fn outlives_the_engine(lab: &Lab) {
    lab.form();
    let run = format!("docker run --detach --restart always --name again {} nginx", mounts(lab));
    assert!(lab.sh("node02", &run).ok());
    for how in ["stop", "kill"] {
        lab.lab_ok(&[how, "node02", "engine"]);
        wait_for("swarmnet answers without the engine", || {
            lab.sh("node02", "DOCKER_HOST= docker info -f {{.Swarm.LocalNodeState}}").stdout.trim()
                == "active"
        });
        lab.lab_ok(&["start", "node02", "engine"]);
        wait_for("docker ps works again", || lab.sh("node02", "DOCKER_HOST= docker ps").ok());
        assert_eq!(swarm_state(lab, "node02"), "active");
        let exec = "DOCKER_HOST= docker exec again docker info -f {{.Swarm.LocalNodeState}}";
        wait_for("a container that the engine started has the swarm's socket", || {
            lab.sh("node02", exec).stdout.trim() == "active"
        });
    }
    plain(lab, "node02", "rm --force again");
}
