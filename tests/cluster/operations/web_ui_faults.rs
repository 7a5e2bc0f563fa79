//! The web UI in a real browser while things fail. `tests/browser/faults.rs` has what it must show, and asks for
//! each change of the lab.

use std::io::{BufRead as _, BufReader, Write as _};

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

use crate::lab::{Lab, binaries, wait_for};

const FAILING_SERVICES: &str = r#"
    set -e
    echo sesame | docker secret create word -
    docker service create --detach --name leaky --secret word -e DB_PASSWORD=hunter2 -e DB_HOST=plain \
        busybox sh -c 'echo secret $(cat /run/secrets/word) password $DB_PASSWORD host $DB_HOST; exit 1'
    docker service create --detach --name rejected --mount type=bind,source=/absent,target=/data whoami
"#;
const FAILING_UPDATE: &str =
    "service update --detach --update-failure-action rollback --entrypoint /absent everywhere";

pub(crate) fn are_shown(lab: &Lab) {
    lab.form();
    // The lab has no name server.
    lab.ok("master", &["sh", "-c", "swarmnet settings set status.ignore name-servers-down"]);
    lab.create("--name everywhere --mode global whoami");
    let program = binaries().join("swarmnet-browser");
    let mut browser = lab.spawn("master", &[program.to_str().unwrap(), "faults"]);
    let mut answers = browser.stdin.take().unwrap();
    for line in BufReader::new(browser.stdout.take().unwrap()).lines() {
        let line = line.unwrap();
        println!("{line}");
        if let Some(change) = line.strip_prefix("cause: ") {
            cause(lab, change);
            writeln!(answers, "done").unwrap();
        }
    }
    assert!(browser.wait().unwrap().success(), "the page does not show what it should");
}

fn cause(lab: &Lab, change: &str) {
    match change {
        "failing services" => {
            lab.ok("master", &["sh", "-c", FAILING_SERVICES]);
        }
        "their removal" => {
            lab.docker("service rm leaky rejected");
        }
        "a hanging manager" => signal_manager(lab, Signal::SIGSTOP),
        "its return" => signal_manager(lab, Signal::SIGCONT),
        "a failed update" => {
            lab.docker(FAILING_UPDATE);
        }
        "three managers" => {
            lab.docker("node promote node01 node02");
            wait_for("three managers", || lab.followers_at("master") == 2);
        }
        "a dead node" => {
            lab.lab_ok(&["kill", "node02", "host"]);
        }
        "the loss of the majority" => {
            lab.lab_ok(&["kill", "node01", "daemon"]);
        }
        _ => panic!("unknown change: {change}"),
    }
}

fn signal_manager(lab: &Lab, signal: Signal) {
    let daemon = Pid::from_raw(lab.daemon_pid("master").try_into().unwrap());
    kill(daemon, signal).unwrap();
}
