//! Jobs: tasks that run to their end, once in every place and execution.

use swarmnet_ebpf::process::Process;

use crate::lab::{HOSTS, Lab, assert_contains, wait_for};

/// `NAME|MODE|REPLICAS` of the only service.
fn listed(lab: &Lab) -> String {
    lab.docker("service ls --format {{.Name}}|{{.Mode}}|{{.Replicas}}").trim().to_owned()
}

/// Nodes and states of a service's tasks that are wished to complete.
fn completing(lab: &Lab, name: &str) -> Vec<String> {
    let format = "--format {{.Node}}|{{.CurrentState}}";
    let tasks = lab.docker(&format!("service ps {name} --filter desired-state=complete {format}"));
    tasks.lines().map(str::to_owned).collect()
}

pub(crate) fn a_replicated_job_ends(lab: &Lab) {
    lab.form();
    let create = "service create --name job --mode replicated-job --replicas 4 --max-concurrent 2";
    let created = lab.docker(&format!("{create} --entrypoint /bin/true whoami"));
    assert_contains(&created, "job complete");
    assert_eq!(listed(lab), "job|replicated job|0/2 (4/4 completed)");
    let tasks = completing(lab, "job");
    assert_eq!(tasks.len(), 4, "one for each slot: {tasks:?}");
    assert!(tasks.iter().all(|task| task.contains("|Complete ")), "{tasks:?}");

    let again = lab.docker("service update --force job");
    assert_contains(&again, "job complete");
    let status = lab.docker("service inspect job --format {{.JobStatus.JobIteration.Index}}");
    assert_eq!(status.trim(), "1");
    assert_eq!(completing(lab, "job").len(), 4, "those of the present execution");
    assert_eq!(listed(lab), "job|replicated job|0/2 (4/4 completed)");

    lab.docker("service rm job");
    wait_for("no container on any node", || {
        HOSTS.iter().all(|host| lab.task_containers(host).is_empty())
    });
}

pub(crate) fn a_global_job_ends_on_every_node(lab: &Lab) {
    lab.form();
    let created =
        lab.docker("service create --name every --mode global-job --entrypoint /bin/true whoami");
    assert_contains(&created, "job complete");
    let mut nodes: Vec<_> = completing(lab, "every")
        .iter()
        .map(|task| task.split('|').next().unwrap_or_default().to_owned())
        .collect();
    nodes.sort();
    let mut hosts: Vec<_> = HOSTS.iter().map(|host| (*host).to_owned()).collect();
    hosts.sort();
    assert_eq!(nodes, hosts);
    assert_eq!(listed(lab), "every|global job|0/0 (3/3 completed)");
}

pub(crate) fn a_failing_job_is_tried_again(lab: &Lab) {
    lab.form();
    let policy = "--restart-delay 1s --restart-max-attempts 1";
    let create = "service create --detach --name broken --mode replicated-job";
    lab.docker(&format!("{create} {policy} --entrypoint /bin/false whoami"));
    let states = "service ps broken --format {{.DesiredState}}|{{.Error}}";
    wait_for("two failed attempts", || {
        lab.docker(states).matches("Shutdown|\"task: non-zero exit (1)\"").count() == 2
    });
    assert_eq!(listed(lab), "broken|replicated job|0/1 (0/1 completed)");
    lab.docker("service rm broken");
    let create = "service create --detach --name broken --mode global-job";
    lab.docker(&format!("{create} {policy} --entrypoint /bin/false whoami"));
    wait_for("two failed attempts on every node", || {
        lab.docker(states).matches("Shutdown|\"task: non-zero exit (1)\"").count() == 6
    });
    assert_eq!(listed(lab), "broken|global job|0/3 (0/3 completed)");
}

pub(crate) fn bad_jobs_are_refused(lab: &Lab) {
    lab.form();
    let body = r#"{"Name":"j","TaskTemplate":{"ContainerSpec":{"Image":"whoami"}},
        "Mode":{"GlobalJob":{}},"UpdateConfig":{"Parallelism":1}}"#;
    let socket = "/run/swarmnet/docker.sock";
    let line = format!(
        "curl -s --unix-socket {socket} -H 'Content-Type: application/json' -d '{body}' \
         http://d/v1.41/services/create"
    );
    assert_contains(&lab.sh("master", &line).text(), "Jobs may not have an update config");
}

/// The lab's engine restarts containerd, too, so only the kernel may know the exit code.
pub(crate) fn keep_their_exit_code_while_the_engine_restarts(lab: &Lab) {
    lab.lab_ok(&["stop", "node01", "engine"]);
    lab.ok("node01", &["sh", "-c", r#"echo '{"live-restore": true}' >/etc/docker/lab.json"#]);
    lab.lab_ok(&["start", "node01", "engine"]);
    let create = "docker service create --detach --name job --mode replicated-job --restart-condition none \
        --constraint node.hostname==node01 busybox sh -c 'until [ -e /done ]; do sleep 0.2; done'";
    lab.ok("master", &["sh", "-c", create]);
    let task = || lab.docker("service ps --no-trunc --format {{.CurrentState}}|{{.Error}} job");
    wait_for("the job runs", || task().starts_with("Running"));
    let pid = lab.pid_of("node01", "job");
    let process = Process::open(pid.cast_signed()).unwrap();

    lab.lab_ok(&["stop", "node01", "engine"]);
    std::fs::write(format!("/proc/{pid}/root/done"), "").unwrap();
    let inspect =
        "docker inspect --format {{.Status.ContainerStatus.PID}} $(docker service ps -q job)";
    wait_for("the task waits without a process", || lab.sh("master", inspect).stdout.trim() == "0");
    lab.lab_ok(&["start", "node01", "engine"]);
    wait_for("the end of the task", || !task().starts_with("Running"));

    let kernel_knows = process.exit_code().is_some();
    if !kernel_knows {
        println!("left out: exit code of a job without its engine: this kernel does not keep it");
    }
    let task = task();
    assert!(
        task.starts_with("Complete") || !kernel_knows && task.contains("was stopped"),
        "{task}"
    );
}
