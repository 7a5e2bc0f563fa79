//! Secrets in environment variables.

use swarmnet_model::defaults::TASK_FILES;

use crate::lab::{HOSTS, Lab, SLEEPER, assert_contains, wait_for};

const MARKER: &str = "hunter2-marker";

pub(crate) fn secrets_are_filled_in(lab: &Lab) {
    lab.form();
    let run = |line: &str| lab.ok("master", &["sh", "-ec", line]);
    let create = |options: &str| {
        format!(
            r#"docker service create --quiet --env 'URL=app:{{{{secret "db"}}}}@db' {options} whoami"#
        )
    };
    run(&format!(
        r"echo {MARKER} | docker secret create db -; printf '{MARKER}\0' | docker secret create binary -"
    ));
    assert_contains(
        &lab.sh("master", &create("--name without")).text(),
        "expanding env failed: URL",
    );
    run(&create("--name app --secret db --constraint node.role==worker"));
    assert_contains(&run("docker exec app.1 env"), &format!("URL=app:{MARKER}@db\n"));
    run(&create("--name binary --secret source=binary,target=db --detach"));
    wait_for("the refusal", || {
        run("docker service ps --no-trunc binary").contains("expanding env failed")
    });
    let visible = run("docker service inspect app; docker inspect $(docker service ps -q app binary); swarmnet status --since 1h
        curl -fs -X POST --unix-socket /run/swarmnet/docker.sock http://d/swarm/bundle");
    assert!(!visible.contains(MARKER));
    for host in HOSTS {
        assert_eq!(lab.sh(host, &format!("grep -rl {MARKER} /var/lib/swarmnet")).stdout, "");
    }
    run("docker service rm app binary; docker secret rm db binary");
}

pub(crate) fn secrets_are_masked_in_reports(lab: &Lab) {
    lab.form();
    let create = format!(
        r#"echo {MARKER} | docker secret create db -
           create() {{ docker service create --detach --secret db --constraint node.hostname==node01 "$@"; }}
           create --name sick --env 'URL=app:{{{{secret "db"}}}}@db' --health-interval 1s --health-retries 1 \
               --health-cmd 'echo no answer from $URL; false' --restart-condition none {SLEEPER}
           create --name crashing --restart-condition none busybox sh -c 'echo bad login $(cat /run/secrets/db); false'
           create --name unstarted --restart-condition none busybox /{MARKER}"#
    );
    lab.ok("master", &["sh", "-ec", &create]);
    let status = || {
        let text = lab.sh("master", "swarmnet status; swarmnet status --since 1h").text();
        assert!(!text.contains(MARKER), "{text}");
        text
    };
    for masked in ["no answer from app:***@db", "bad login ***"] {
        wait_for(masked, || status().contains(masked));
    }
    wait_for("the engine's error", || {
        lab.docker("service ps --no-trunc unstarted").contains("stat /***")
    });
    assert!(!lab.lab(&["logs", "node01", "daemon"]).text().contains(MARKER));

    let files = format!("find {TASK_FILES} -type f");
    wait_for("the removal of the secrets", || lab.sh("node01", &files).stdout.is_empty());
    assert_contains(&status(), "bad login ***");

    // The next daemon has never seen the secrets of the ended tasks.
    lab.restart_daemon("node01");
    wait_for("three ready nodes", || lab.ready_nodes() == HOSTS.len());
    wait_for("a status without their output", || !status().contains("bad login"));
    lab.docker("service rm sick crashing unstarted");
    lab.docker("secret rm db");
}
