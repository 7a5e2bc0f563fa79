//! The runner's own promise, as a cluster case.

use swarmnet_tests::harness::engine::Engine;
use swarmnet_tests::harness::report;

use super::case::Body;
use super::worker::Worker;
use crate::lab::{Lab, SLEEPER, assert_contains};

pub(crate) fn left_state_fails_its_own_case(engine: Engine) {
    let mut worker = Worker::new("untidy".to_owned());
    println!("  the next panic of this case is expected");
    let reason = worker.run(Body::Shared(leave_state), engine).expect_err("the case fails");
    for part in [
        "+ master: secret left",
        r#""Availability":"pause""#,
        "+ node01: container left",
        "+ node01: volume left",
        "+ node02: /etc/swarmnet/swarmnet.toml:# left",
        "+ client: address eth0 192.0.2.1/32",
        "+ fault: client -> node02",
        "- node02: docker.sock of swarmnet",
    ] {
        assert_contains(&reason, part);
    }
    let logs = report::folder().join(report::logs_of_this_thread());
    let log = std::fs::read_to_string(logs.join("node01-daemon.log")).unwrap();
    assert_contains(&log, "session began");
    std::fs::remove_dir_all(logs).unwrap();

    let successor = Body::Shared(|lab| assert_eq!(lab.docker("secret ls --quiet"), ""));
    assert_eq!(worker.run(successor, engine), Ok(()));
    worker.stop();
}

fn leave_state(lab: &Lab) {
    let release = format!("{}/swarmnet docker-socket release", crate::lab::binaries().display());
    for (host, line) in [
        ("master", "echo x | docker secret create left -"),
        ("master", "docker node update --availability pause node01"),
        ("node01", &format!("docker create --name left --volume left:/data {SLEEPER}")),
        ("node02", "echo '# left' >/etc/swarmnet/swarmnet.toml"),
        ("node02", &release),
        ("client", "ip address add 192.0.2.1/32 dev eth0"),
    ] {
        lab.ok(host, &["sh", "-c", line]);
    }
    lab.lab_ok(&["cut", "client", "node02"]);
}
