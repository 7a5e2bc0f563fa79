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

pub(crate) fn run_to_their_end(lab: &Lab) {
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
    let global = "service create --name every --mode global-job --entrypoint /bin/true whoami";
    assert_contains(&lab.docker(global), "job complete");
    assert_eq!(listed(lab), "every|global job|0/0 (3/3 completed)");

    lab.docker("service rm every");
    wait_for("no container on any node", || {
        HOSTS.iter().all(|host| lab.task_containers(host).is_empty())
    });
}

/// The lab's engine restarts containerd, too, so only the kernel may know the exit code.
pub(crate) fn keep_their_exit_code_while_the_engine_restarts(lab: &Lab) {
    lab.lab_ok(&["stop", "node01", "engine"]);
    lab.ok("node01", &["sh", "-c", r#"echo '{"live-restore": true}' >/etc/docker/lab.json"#]);
    lab.lab_ok(&["start", "node01", "engine"]);
    let create = "docker service create --detach --name job --mode replicated-job --restart-condition none \
        --constraint node.hostname==node01 busybox sh -c 'until [ -e /done ]; do sleep 0.2; done'";
    lab.ok("master", &["sh", "-c", create]);
    let is_running = || lab.tasks_in_state("job", "running") == 1;
    wait_for("the job runs", is_running);
    let pid = lab.pid_of("node01", "job");
    let process = Process::open(pid.cast_signed()).unwrap();

    lab.lab_ok(&["stop", "node01", "engine"]);
    std::fs::write(format!("/proc/{pid}/root/done"), "").unwrap();
    let inspect =
        "docker inspect --format {{.Status.ContainerStatus.PID}} $(docker service ps -q job)";
    wait_for("the task waits without a process", || lab.sh("master", inspect).stdout.trim() == "0");
    lab.lab_ok(&["start", "node01", "engine"]);
    wait_for("the end of the task", || !is_running());

    let kernel_knows = process.exit_code().is_some();
    if !kernel_knows {
        println!("left out: exit code of a job without its engine: this kernel does not keep it");
    }
    let task = lab.docker("service ps --no-trunc --format {{.CurrentState}}|{{.Error}} job");
    assert!(
        task.starts_with("Complete") || !kernel_knows && task.contains("was stopped"),
        "{task}"
    );
}
