//! Refusals as the docker CLI shows them, and a daemon that cannot start.

use std::process::Command;

use crate::lab::{Lab, assert_contains, binaries};

pub(crate) fn service_requests(lab: &Lab) {
    lab.form();
    lab.create("--name web --publish 8080:80 whoami");
    let id = lab.docker("service inspect web --format {{.ID}}");
    let name = lab.refused("master", "service create --name web whoami");
    assert_contains(&name, "name conflicts with an existing object: service web already exists");
    let port = lab.refused("master", "service create --publish 8080:80 whoami");
    let text = format!(
        "rpc error: code = InvalidArgument desc = port '8080' is already in use by service 'web' \
         ({}) as an ingress port",
        id.trim()
    );
    assert_contains(&port, &text);
    lab.refused("master", "service create --publish 80000:80 whoami");
    let twice = "service create --publish 9:80 --publish 9:81 whoami";
    assert_contains(&lab.refused("master", twice), "duplicate published ports provided");
    let network = lab.refused("master", "service create --network nosuch whoami");
    assert_contains(&network, "network nosuch not found");
    assert_contains(&lab.refused("master", "service inspect nosuch"), "nosuch");
    assert_eq!(lab.docker("service ls --quiet").lines().count(), 1, "nothing else was made");
    assert_eq!(lab.post("/v1.41/nosuch/thing/create", "{}").0, 404);
}

pub(crate) fn a_daemon_that_cannot_work(_lab: &Lab) {
    let swarmnet = binaries().join("swarmnet");
    let nobody = Command::new("setpriv")
        .args(["--reuid", "65534", "--regid", "65534", "--clear-groups", "--"])
        .arg(&swarmnet)
        .args(["daemon", "--state-dir", "/tmp/swarmnet-nobody"])
        .output()
        .unwrap();
    assert!(!nobody.status.success());
    assert_contains(&String::from_utf8_lossy(&nobody.stderr), "root");
    let state = tempfile::tempdir().unwrap();
    let no_bpf = Command::new(&swarmnet)
        .args(["daemon", "--bpffs", "/proc", "--state-dir"])
        .arg(state.path())
        .args(["--socket", "/tmp/swarmnet-nobpf.sock", "--plugin-socket", "/tmp/swarmnet-p.sock"])
        .output()
        .unwrap();
    assert!(!no_bpf.status.success());
    assert_contains(&String::from_utf8_lossy(&no_bpf.stderr), "mount -t bpf");
}
