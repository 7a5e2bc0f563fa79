//! Updates: health checks gate them, failures end them, no request is lost.

use std::collections::BTreeSet;

use crate::lab::{HOSTS, Lab, SLEEPER, assert_contains, wait_for};
use crate::support::names_client::ask;
use crate::support::vip_client::{Client, Line, containers};

/// Creates a service of whoami tasks with a health check.
fn create_checked(lab: &Lab, name: &str, check: &str, options: &str) {
    let health = ["--health-cmd", check, "--health-interval", "1s", "--health-retries", "1"];
    let words: Vec<&str> = options.split(' ').collect();
    let args = [&["docker", "service", "create", "--name", name], &health[..], &words].concat();
    lab.converge_command(&args);
}

fn state(lab: &Lab, name: &str) -> String {
    let format = "{{.UpdateStatus.State}}: {{.UpdateStatus.Message}}";
    lab.ok("master", &["docker", "service", "inspect", name, "--format", format]).trim().to_owned()
}

/// Asserts that a client at work lost nothing.
pub(crate) fn assert_lost_nothing(lab: &Lab, client: Client) {
    let lines = client.finish(lab);
    let failed: Vec<&Line> = lines.iter().filter(|line| !line.is_answer()).collect();
    println!("  {} requests, {} failed", lines.len(), failed.len());
    assert!(!lines.is_empty() && failed.is_empty(), "failed requests: {failed:?}");
}

pub(crate) fn with_health_checks_lose_no_request(lab: &Lab) {
    lab.form();
    for order in ["stop-first", "start-first"] {
        let options = format!(
            "--replicas 2 --update-order {order} --update-monitor 1s --publish 8094:80 --detach \
             whoami"
        );
        create_checked(lab, "checked", "/usr/local/lib/swarmnet/whoami healthcheck", &options);
        lab.await_replicas("checked", 2);
        // The manager counts a task before the nodes have it as a backend.
        let mut answers = BTreeSet::new();
        wait_for("answers of both tasks", || {
            let page = lab.curl("client", "http://node01:8094/");
            answers.extend(page.lines().next().map(str::to_owned));
            answers.len() == 2
        });
        let client = Client::on_host(lab, "client", order, "--each 10.20.20.110 8094");
        wait_for("an answer", || !client.lines(lab).is_empty());
        lab.docker("service update --quiet --force checked");
        assert_eq!(state(lab, "checked"), "completed: update completed");
        assert_lost_nothing(lab, client);
        lab.docker("service rm checked");
        wait_for("no task", || HOSTS.iter().all(|host| lab.task_containers(host).is_empty()));
    }
}

/// A task that is not healthy yet is not RUNNING, has no traffic and no name.
pub(crate) fn wait_until_a_task_is_healthy(lab: &Lab) {
    lab.form();
    lab.docker("network create -d overlay gates");
    let place = "--network gates --constraint node.hostname==node01";
    lab.create(&format!("--name looker {place} {SLEEPER}"));
    let options = format!("{place} --health-start-period 10m --publish 8095:80 --detach whoami");
    create_checked(lab, "gated", "test -e /healthy", &options);
    let container = || containers(lab, "node01", "gated").pop();
    wait_for("a started container", || container().is_some());
    wait_for("a task that starts", || lab.tasks_in_state("gated", "starting") == 1);
    assert_eq!(lab.curl("client", "http://node02:8095/"), "", "no traffic goes there");
    let name = || ask(lab, "node01", "looker", "tasks.gated");
    assert!(!name().contains("10."), "it has a name: {}", name());
    let healthy = ["engine", "node01", "--", "exec", &container().unwrap(), "touch", "/healthy"];
    assert!(lab.lab(&healthy).ok());
    lab.await_replicas("gated", 1);
    wait_for("an answer", || lab.curl("client", "http://node02:8095/").contains("Hostname"));
    wait_for("a name", || name().starts_with("ok 10."));
    lab.docker("service rm gated looker");
    wait_for("no task", || lab.task_containers("node01").is_empty());
    lab.docker("network rm gates");
}

pub(crate) fn pause_or_roll_back_on_failure(lab: &Lab) {
    lab.form();
    create_checked(lab, "judged", "true", "--update-monitor 2s --restart-delay 1s whoami");
    let bad = ["docker", "service", "update", "--health-cmd", "false", "judged"];
    let paused = lab.on("master", &bad);
    assert_eq!(paused.code, Some(1), "{}", paused.text());
    let reason = "due to failure or early termination of task ";
    assert_contains(&paused.text(), &format!("service update paused: update paused {reason}"));
    assert_contains(&state(lab, "judged"), &format!("paused: update paused {reason}"));
    lab.docker("service update --quiet --health-cmd true judged");
    assert_eq!(state(lab, "judged"), "completed: update completed");
    let rolled = ["docker", "service", "update", "--update-failure-action", "rollback"];
    let ran = lab.on("master", &[&rolled[..], &["--health-cmd", "false", "judged"]].concat());
    assert_contains(&ran.text(), &format!("update rolled back {reason}"));
    wait_for("the rollback's end", || lab.update_state("judged") == "rollback_completed");
    assert_eq!(state(lab, "judged"), "rollback_completed: rollback completed");
    let check = "{{.Spec.TaskTemplate.ContainerSpec.Healthcheck.Test}} {{.PreviousSpec}}";
    let left = lab.ok("master", &["docker", "service", "inspect", "judged", "--format", check]);
    assert_eq!(left.trim(), "[CMD-SHELL true] <nil>");
}
