//! Daemons that stop, crash and start: no request and no state is lost.

use crate::lab::{Lab, assert_contains, wait_for};
use crate::mesh::paths::REQUESTS;
use crate::support::vip_client::container;

pub(crate) fn a_killed_daemon_loses_no_request(lab: &Lab) {
    lab.form();
    lab.create("--name who --replicas 3 --publish 8080:80 whoami");
    let containers = lab.task_containers("node01");
    let client = lab.spawn("client", &["sh", "-c", REQUESTS, "node01"]);
    let metrics = "curl -s --unix-socket ${DOCKER_HOST#unix://} http://d/metrics";
    for _ in 0..3 {
        lab.lab_ok(&["kill", "node01", "daemon"]);
        assert_contains(&lab.curl("client", "http://node01:8080/"), "Hostname");
        lab.lab_ok(&["start", "node01", "daemon"]);
        // Otherwise, three slow starts add up to the failure of the node.
        wait_for("a new session", || {
            lab.sh("node01", metrics).stdout.contains("swarmnet_session_up 1")
        });
    }
    let output = client.wait_with_output().unwrap();
    assert_eq!(String::from_utf8_lossy(&output.stdout).trim(), "0", "failed requests");
    assert_eq!(lab.task_containers("node01"), containers, "no container was replaced");
    wait_for("three ready nodes", || lab.ready_nodes() == 3);
}

/// A crash can leave a stored view that is older than the kernel's maps.
pub(crate) fn an_old_view_removes_no_backend(lab: &Lab) {
    const VIEW: &str = "/var/lib/swarmnet/agent/view.json";
    lab.form();
    lab.docker("service create --detach --name who --replicas 0 --publish 8080:80 whoami");
    let id = lab.docker("service inspect --format {{.ID}} who");
    let save = format!("grep -q '{}.*:8080' {VIEW} && cp {VIEW} /run/old-view", id.trim());
    wait_for("the stored view", || lab.sh("node01", &save).ok());
    lab.converge("service update --replicas 3 who");
    lab.await_page("client", "http://node01:8080/");
    for host in ["node01", "master"] {
        lab.lab_ok(&["kill", host, "daemon"]);
    }
    lab.ok("node01", &["cp", "/run/old-view", VIEW]);
    lab.lab_ok(&["start", "node01", "daemon"]);
    assert_eq!(lab.ok("client", &["sh", "-c", REQUESTS, "node01"]).trim(), "0", "failed requests");
}

pub(crate) fn a_restarted_manager_keeps_its_state(lab: &Lab) {
    lab.form();
    lab.create("--name kept --replicas 3 --publish 8080:80 whoami");
    let before = lab.task_ids("kept");
    lab.lab_ok(&["kill", "master", "daemon"]);
    assert_contains(&lab.curl("client", "http://node02:8080/"), "Hostname");
    lab.lab_ok(&["start", "master", "daemon"]);
    wait_for("three ready nodes", || lab.ready_nodes() == 3);
    lab.await_replicas("kept", 3);
    assert_eq!(lab.task_ids("kept"), before, "no task was replaced");
    lab.converge("service scale kept=4");
}

/// Its containers have run all the time, and nothing runs in their place yet.
pub(crate) fn a_server_that_is_back_soon_keeps_its_containers(lab: &Lab) {
    lab.form();
    lab.create("--name who --constraint node.hostname==node01 --publish 8080:80 whoami");
    let containers = lab.task_containers("node01");
    let wanted = || Vec::from_iter(lab.desired_tasks("who").into_iter().map(|task| task.id));
    let before = wanted();
    lab.lab_ok(&["cut", "master", "node01"]);
    wait_for("node01 is down", || lab.ready_nodes() == 2);
    wait_for("a successor", || lab.tasks("who").len() == 2);
    lab.lab_ok(&["heal"]);
    wait_for("three ready nodes", || lab.ready_nodes() == 3);
    wait_for("the successor is given up", || wanted() == before);
    assert_contains(&lab.curl("client", "http://master:8080/"), "Hostname");
    assert_eq!(lab.task_containers("node01"), containers, "the container was replaced");
}

/// The daemon finds what an earlier version has pinned, by another name of its directory: its own maps
/// are new and empty.
pub(crate) fn an_upgrade_with_other_layouts_cuts_nothing(lab: &Lab) {
    lab.form();
    lab.docker("network create --driver overlay up");
    lab.create("--name who --replicas 3 --network up --publish 8080:80 whoami");
    lab.create("--name shell --mode global --network up busybox sleep 86400");
    for host in ["node01", "master"] {
        let containers = lab.task_containers(host);
        lab.lab_ok(&["stop", host, "daemon"]);
        let old = "cd /sys/fs/bpf/swarmnet && mv * 0123456789abcdef && ls";
        assert_eq!(lab.sh(host, old).stdout.trim(), "0123456789abcdef");
        assert_contains(&lab.curl("client", &format!("http://{host}:8080/")), "Hostname");
        let client = lab.spawn("client", &["sh", "-c", REQUESTS, host]);
        // Asked before, answered after: by tasks of this node and of others.
        let late = format!("curl -s --max-time 30 http://{host}:8080/?delay=6000");
        let late: Vec<_> = (0..6).map(|_| lab.spawn("client", &["sh", "-c", &late])).collect();
        lab.lab_ok(&["start", host, "daemon"]);
        let list = || lab.sh(host, "ls /sys/fs/bpf/swarmnet").stdout;
        wait_for("one directory", || list().lines().count() == 1 && !list().contains("0123456"));
        let output = client.wait_with_output().unwrap();
        assert_eq!(String::from_utf8_lossy(&output.stdout).trim(), "0", "failed requests");
        for client in late {
            let output = client.wait_with_output().unwrap();
            assert_contains(&String::from_utf8_lossy(&output.stdout), "Hostname");
        }
        assert_eq!(lab.task_containers(host), containers, "no container was replaced");
        wait_for("three ready nodes", || lab.ready_nodes() == 3);
        // By name, and over the overlay: what the old maps do not tell any more.
        let id = container(lab, host, "shell");
        let exec = |line: &str| lab.exec(host, &id, &["sh", "-c", line]);
        for _ in 0..6 {
            let asked = exec("timeout 10 wget -qO- http://who/");
            assert_contains(&asked.stdout, "Hostname");
        }
        lab.converge("service scale who=5");
        lab.docker("service scale who=3");
        let asked = exec("for i in 1 2 3 4 5 6; do timeout 10 wget -qO- http://who/; done");
        assert_eq!(asked.stdout.matches("Hostname").count(), 6, "{}", asked.text());
    }
}
