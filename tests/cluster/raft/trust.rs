//! Whom nodes trust: another certificate authority, managers whose keys are locked.

use crate::lab::{HOSTS, Lab, SLEEPER, assert_contains, binaries, wait_for};

pub(crate) fn in_a_new_authority(lab: &Lab) {
    lab.form();
    lab.create("--name kept --replicas 3 whoami");
    let tasks = lab.task_ids("kept");
    let before = lab.docker("swarm ca");
    let old_token = lab.docker("swarm join-token -q worker");
    let printed = lab.docker("swarm ca --rotate");
    let after = lab.docker("swarm ca");
    let waited = printed.contains(after.trim());
    assert!(waited, "it waits for the new authority, and prints it: {printed}");
    assert_ne!(before, after);
    assert_eq!(lab.ready_nodes(), HOSTS.len());
    for host in HOSTS {
        let roots =
            lab.docker(&format!("node inspect {host} -f {{{{.Description.TLSInfo.TrustRoot}}}}"));
        assert_eq!(roots.trim(), after.trim());
    }
    assert_eq!(lab.task_ids("kept"), tasks, "no task was touched");

    lab.ok("node02", &["docker", "swarm", "leave"]);
    let old = format!("swarm join --token {} 10.20.20.100", old_token.trim());
    assert_contains(&lab.refused("node02", &old), "remote CA does not match fingerprint");
    lab.join("node02");
    for host in HOSTS {
        lab.lab_ok(&["stop", host, "daemon"]);
    }
    for host in HOSTS {
        lab.lab_ok(&["start", host, "daemon"]);
    }
    wait_for("all know each other after a restart", || lab.ready_nodes() == HOSTS.len());

    let refused = lab.refused("master", "swarm update --external-ca protocol=cfssl,url=https://ca");
    assert_contains(&refused, "not supported by this version of swarmnet");
}

pub(crate) fn in_a_manager_that_is_unlocked(lab: &Lab) {
    lab.form();
    lab.docker("network create --driver overlay inner");
    lab.create(&format!("--name served --mode global --network inner {SLEEPER}"));
    let told = lab.docker("swarm update --autolock=true");
    assert_contains(&told, "docker swarm unlock");
    let old = lab.docker("swarm unlock-key -q");
    assert_contains(
        &lab.docker("swarm unlock-key --rotate"),
        "Successfully rotated manager unlock key.",
    );
    let key = lab.docker("swarm unlock-key -q");
    assert_ne!(old, key);
    let sealed = || lab.on("master", &["grep", "-q", "sealed", "/var/lib/swarmnet/raft/dek"]).ok();
    wait_for("sealed keys", sealed);

    lab.restart_daemon("master");
    let state = || lab.on("master", &["docker", "info", "-f", "{{.Swarm.LocalNodeState}}"]).stdout;
    wait_for("a locked manager", || state().trim() == "locked");
    let needs = "Swarm is encrypted and needs to be unlocked before it can be used.";
    assert_contains(&lab.refused("master", "service ls"), needs);
    assert_contains(&lab.refused("master", "swarm leave"), "Swarm is encrypted and locked.");
    let status = binaries().join("swarmnet").display().to_string();
    let status = lab.on("master", &[&status, "status"]).stdout;
    assert_contains(&status, "its manager is locked");
    assert_contains(&status, "to do: docker swarm unlock");
    let inside =
        "docker exec $(docker ps -q --filter name=served | head -1) nslookup -type=a served";
    wait_for("names, though nobody has unlocked the manager", || lab.sh("master", inside).ok());

    let unlock =
        |key: &str| lab.sh("master", &format!("echo {} | docker swarm unlock", key.trim()));
    assert_contains(&unlock(&old).stderr, "invalid key provided");
    assert!(unlock(&key).ok());
    wait_for("three ready nodes", || lab.ready_nodes() == HOSTS.len());
    lab.docker("swarm update --autolock=false");
    wait_for("open keys", || !sealed());
    lab.restart_daemon("master");
    wait_for("a manager that needs no key", || lab.on("master", &["docker", "service", "ls"]).ok());
}
