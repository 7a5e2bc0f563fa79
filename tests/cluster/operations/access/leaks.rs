//! Specs and errors of a manager's tasks reach neither a worker nor a support bundle.

use crate::lab::{Lab, binaries, wait_for};

const MARKER: &str = "topsecret";
/// Options of every service, with the marker in each free text.
const FIELDS: &str = "--env A=topsecret --container-label a=topsecret --workdir /topsecret --dns-search topsecret \
    --dns-option topsecret --host topsecret:192.0.2.1 --health-cmd topsecret --log-driver json-file \
    --log-opt tag=topsecret --mount type=tmpfs,dst=/mnt/topsecret --constraint node.labels.a!=topsecret";
/// Services whose tasks are rejected or cannot start, with the marker in their errors.
const FAILURES: [&str; 5] = [
    "busybox 'dump --password=topsecret'",
    r#"--mount 'src=share,dst=/d,volume-opt=type=absent,volume-opt=device=x,"volume-opt=o=user=a,pass=topsecret"' busybox"#,
    "--mount type=bind,src=/topsecret,dst=/d busybox",
    "--log-opt max-size=topsecret busybox",
    "--sysctl net.topsecret=1 busybox",
];

pub(crate) fn stay_with_the_managers(lab: &Lab) {
    for (number, failure) in FAILURES.iter().enumerate() {
        let create = format!(
            "docker service create --detach --name app{number} --publish 80 --constraint node.role==manager \
             --restart-condition none {FIELDS} {failure}"
        );
        lab.ok("master", &["sh", "-c", &create]);
    }
    let swarmnet =
        |host, line: &str| lab.sh(host, &format!("{}/swarmnet {line}", binaries().display()));
    wait_for("the manager shows each error", || {
        swarmnet("master", "status").stdout.lines().filter(|line| line.contains(MARKER)).count()
            >= FAILURES.len()
    });

    let status = swarmnet("node01", "status");
    assert!(!status.ok() && !status.text().contains(MARKER), "{}", status.text());
    assert_eq!(lab.on("node01", &["grep", "-rl", MARKER, "/var/lib/swarmnet"]).stdout, "");

    lab.ok("master", &["install", "-m", "644", "/dev/null", "/run/bundle"]);
    assert!(swarmnet("master", "debug bundle /run/bundle").ok());
    assert_eq!(lab.on("master", &["grep", MARKER, "/run/bundle"]).stdout, "");
    assert_eq!(lab.ok("master", &["stat", "-c", "%a", "/run/bundle"]).trim(), "600");

    lab.remove_all_services();
    wait_for("the removal of the volume", || lab.sh("master", "docker volume rm share").ok());
}
