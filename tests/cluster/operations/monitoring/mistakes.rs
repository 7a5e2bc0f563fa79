//! Everyday mistakes: `swarmnet status` reports the service, the evidence and a command that helps.

use std::time::{Duration, Instant};

use swarmnet_model::Health;

use super::{health, run};
use crate::lab::{Lab, wait_for, within};

const REPORTED_WITHIN: Duration = Duration::from_secs(15);
const MISTAKES_AT_ONCE: usize = 4;
const CREATE: &str =
    "docker service create --detach --no-resolve-image --stop-signal KILL --restart-delay 2s";
const ACKNOWLEDGE: &str = "docker service update --detach --label-add swarmnet.status.ignore=";

struct Mistake {
    service: &'static str,
    options: &'static str,
    evidence: &'static str,
    /// Beginning of a command of the remedy.
    command: &'static str,
}

const fn mistake(
    service: &'static str,
    options: &'static str,
    evidence: &'static str,
    command: &'static str,
) -> Mistake {
    Mistake { service, options, evidence, command }
}

#[rustfmt::skip]
const MISTAKES: &[Mistake] = &[
    mistake("wrong-target", "-p 8101:80 busybox httpd -f -p 3000", "port 80, but listens on 0.0.0.0:3000", "docker service update --publish-rm"),
    mistake("loopback", "-p 8102:80 busybox httpd -f -p 127.0.0.1:80", "listens on 127.0.0.1:80", "docker service inspect"),
    mistake("wrong-host-target", "-p mode=host,published=8103,target=80 busybox httpd -f -p 3000", "listens on 0.0.0.0:3000", "docker service update --publish-rm"),
    mistake("wrong-inner-port", "--network back busybox httpd -f -p 3000", "calls port 80", "swarmnet flows"),
    mistake("other-network", "--network front busybox sh -c 'while sleep 1; do nc cache 80; done'", "shares no network with service cache", "docker service update --network-add NETWORK cache"),
    mistake("unrouted", "--network back --label traefik.http.services.a.loadbalancer.server.port=80 whoami", "shares no network with service traefik", "docker service update --network-add NETWORK unrouted"),
    mistake("misspelt", "--network back busybox sh -c 'while sleep 1; do wget -q http://databse/; done'", "databse, which does not exist; did you mean database?", "docker service inspect"),
    mistake("denied", "--network back busybox sh -c 'while sleep 1; do nc database 80; done'", "to database:80/tcp", ACKNOWLEDGE),
    mistake("no-egress", "--network back --label swarmnet.policy.egress=none busybox sh -c 'while sleep 1; do nc -w 1 10.20.20.100 8999; done'", "to 10.20.20.100:8999/tcp", ACKNOWLEDGE),
    mistake("crash-loop", "busybox sh -c 'sleep 2; echo no config; exit 3'", "times recently; last log line: no config", "docker service ps"),
    mistake("background", "busybox httpd", "exits immediately with code 0", "docker service update --restart-condition"),
    mistake("oom", "--limit-memory 8M busybox dd if=/dev/zero of=/dev/null bs=64M", "out of memory at its limit of 8 MiB", "docker service update --limit-memory 16M"),
    mistake("unhealthy", "--health-cmd 'echo no database; false' --health-interval 1s --health-retries 1 busybox sleep 999", "health check: no database", "docker service ps"),
    mistake("no-curl", "--health-cmd 'curl localhost' --health-interval 1s --health-retries 1 busybox sleep 999", "curl: not found", "docker service ps"),
    mistake("constraint", "--constraint node.role==worker --constraint node.labels.disk==ssd whoami", "no node meets node.labels.disk==ssd", "docker service update --constraint-rm"),
    mistake("memory", "--reserve-memory 900G whoami", "it reserves 921600 MiB", "docker service update --reserve-memory"),
    mistake("cpus", "--reserve-cpu 500 whoami", "it reserves 500 CPUs", "docker service update --reserve-cpu"),
    mistake("host-port", "--replicas 4 -p mode=host,published=8104,target=80 whoami", "the host-mode port 8104 allows 3 tasks", "docker service scale"),
    mistake("no-image", "registry:5000/no-such", "no-such", "docker service update --with-registry-auth"),
    mistake("no-bind", "--constraint node.role==manager --mount type=bind,source=/run/uploads,target=/data whoami", "does not exist: /run/uploads", "mkdir -p"),
    mistake("no-program", "busybox no-such-program", "no-such-program", "docker service ps"),
    mistake("no-dependency", "--label swarmnet.after=postgres whoami", "postgres, which does not exist", "docker service update --label-rm"),
    mistake("cron", "--mode replicated-job --restart-condition none --label 'swarmnet.schedule=@every 4s' busybox sh -c 'echo disk full; false'", "last log line: disk full", "docker service update --force"),
    mistake("migration", "--mode replicated-job --restart-condition none busybox sh -c 'echo no table; false'", "last log line: no table", "docker service update --force"),
];

/// Mistakes that the printed command corrects or acknowledges, once its placeholders are filled in.
const CORRECTED: [&str; 13] = [
    "wrong-target",
    "wrong-host-target",
    "other-network",
    "unrouted",
    "denied",
    "no-egress",
    "background",
    "constraint",
    "memory",
    "cpus",
    "host-port",
    "no-bind",
    "no-dependency",
];

pub(crate) fn are_named(lab: &Lab) {
    lab.form();
    run(lab, "for name in front back; do docker network create --driver overlay $name; done");
    run(lab, &format!("{CREATE} --name traefik --replicas 0 --network front traefik:3"));
    lab.create("--name cache --network back whoami");
    lab.create("--name database --network back --label swarmnet.policy.allow=cache whoami");
    run(
        lab,
        &format!(
            "{CREATE} --name visitor --network back busybox sh -c 'while sleep 1; do timeout 1 nc wrong-inner-port 80; done'"
        ),
    );
    for batch in MISTAKES.chunks(MISTAKES_AT_ONCE) {
        std::thread::scope(|scope| {
            for mistake in batch {
                scope.spawn(|| make_and_correct(lab, mistake));
            }
        });
    }
}

fn make_and_correct(lab: &Lab, mistake: &Mistake) {
    let Mistake { service, options, evidence, command } = *mistake;
    let findings = || {
        health(lab, "master")
            .findings
            .into_iter()
            .filter(|finding| finding.service.as_deref() == Some(service))
    };
    run(lab, &format!("{CREATE} --name {service} {options}"));
    wait_for("the symptom", || {
        lab.tasks(service).iter().any(|task| {
            let has_error = task.status.err.as_ref().is_some_and(|error| !error.is_empty());
            has_error
                || ["running", "failed", "rejected", "complete"]
                    .contains(&task.status.state.as_str())
        })
    });
    let began = Instant::now();
    let mut found = None;
    within(REPORTED_WITHIN, || {
        found = findings().find(|finding| {
            format!("{}; {}", finding.what, finding.output.as_deref().unwrap_or_default())
                .contains(evidence)
        });
        found.is_some()
    });
    let finding = found.unwrap_or_else(|| panic!("{service}: {:?}", health(lab, "master")));
    println!("{:.1?}: {}\n    {}", began.elapsed(), finding.what, finding.remedy);
    let on_worker = format!("{:?}", health(lab, "node02"));
    assert!(!on_worker.contains(service) && !on_worker.contains("log line"), "{on_worker}");

    let command = &finding.remedy[finding.remedy.find(command).expect(command)..];
    let command = command.split(". If ").next().unwrap();
    let command = command.replace("=PORT", "=3000").replace("NETWORK", "front");
    run(lab, &command.replace("service update", "service update --detach"));
    if CORRECTED.contains(&service) {
        wait_for(&format!("the correction of {service}"), || {
            let Health { findings, in_progress, .. } = health(lab, "master");
            !format!("{findings:?} {in_progress:?}").contains(&format!("{service:?}"))
        });
    }
    lab.docker(&format!("service rm {service}"));
}
