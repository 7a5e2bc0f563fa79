//! Secrets and configs: they reach exactly the tasks that use them, and other data roll out like an update.

use std::os::unix::fs::FileExt as _;
use std::path::Path;
use std::time::Instant;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use swarmnet_model::defaults::TASK_FILES;

use crate::lab::{HOSTS, Lab, SLEEPER, assert_contains, wait_for};
use crate::network::overlay::inside;
use crate::services::updates::assert_lost_nothing;
use crate::support::vip_client::{Client, containers};

/// What no state, log, answer or event may show.
const CANARY: &str = "kanarienvogel-7f3a";

/// Makes a secret or config of a text.
fn create(lab: &Lab, kind: &str, name: &str, text: &str) {
    let ran = lab.sh("master", &format!("printf %s '{text}' | docker {kind} create {name} -"));
    assert_eq!(ran.stdout.trim().len(), 25, "{}", ran.text());
}

/// Returns what every running task of a service reads in a file.
fn read_everywhere(lab: &Lab, service: &str, path: &str) -> Vec<String> {
    let read = |host: &'static str| {
        let tasks = containers(lab, host, service).into_iter();
        tasks.map(move |task| lab.exec(host, &task, &["cat", path]).stdout.trim().to_owned())
    };
    HOSTS.into_iter().flat_map(read).collect()
}

fn files_on(lab: &Lab, host: &str) -> usize {
    lab.sh(host, &format!("find {TASK_FILES} -type f 2>/dev/null | wc -l"))
        .stdout
        .trim()
        .parse()
        .unwrap()
}

pub(crate) fn are_made_and_shown_in_dockers_words(lab: &Lab) {
    lab.form();
    for kind in ["secret", "config"] {
        create(lab, kind, "db", "x");
        let lists = lab.docker(&format!("{kind} ls"));
        assert_contains(&lists, "CREATED");
        let shown = lab.docker(&format!("{kind} inspect --pretty db"));
        for line in ["ID:", "Name:", "Created at:", "Updated at:"] {
            assert_contains(&shown, line);
        }
        assert_eq!(shown.contains("Data:"), kind == "config", "{shown}");
        let again = lab.sh("master", &format!("echo y | docker {kind} create db -"));
        let known = format!("rpc error: code = AlreadyExists desc = {kind} db already exists");
        assert_contains(&again.stderr, &known);
        let large = format!("head -c 1100000 /dev/zero | docker {kind} create large -");
        assert_contains(
            &lab.sh("master", &large).stderr,
            &format!("{kind} data must be larger than 0 and less than"),
        );
        lab.create(&format!("--name user --{kind} db {SLEEPER}"));
        assert_contains(
            &lab.refused("master", &format!("{kind} rm db")),
            &format!("{kind} 'db' is in use by the following service: user"),
        );
        let twice = format!(
            "service create --{kind} source=db,target=a --{kind} source=db2,target=a whoami"
        );
        create(lab, kind, "db2", "x");
        assert_contains(&lab.refused("master", &twice), "target for db2 not allowed");
        lab.docker("service rm user");
        lab.docker(&format!("{kind} rm db db2"));
    }
}

pub(crate) fn reach_only_the_tasks_that_use_them(lab: &Lab) {
    lab.form();
    create(lab, "secret", "canary", CANARY);
    // Of a long one, traces stay in many places if anything stays.
    let long = format!("yes {CANARY} | head -c 200000 | docker secret create long -");
    assert!(lab.sh("master", &long).ok());
    let template = "{{.Service.Name}} {{.Node.Hostname}} {{env \"COLOR\"}} {{secret \"key\"}}";
    let make =
        format!("printf %s '{template}' | docker config create --template-driver golang site -");
    assert!(lab.sh("master", &make).ok());
    let files = "--secret source=canary,target=key,uid=7,gid=8,mode=0400 \
                 --secret source=long,target=../long --config source=site,target=/srv/site.conf";
    lab.create(&format!(
        "--name user {files} --env COLOR=blue --constraint node.hostname==node01 {SLEEPER}"
    ));
    let read = "cat /run/secrets/key; stat -c ' %u %g %a' /run/secrets/key; cat /srv/site.conf";
    let wanted = format!("{CANARY} 7 8 400\nuser node01 blue {CANARY}");
    assert_eq!(inside(lab, "node01", "user", read), wanted);
    assert_eq!(inside(lab, "node01", "user", "head -n 1 /run/long").trim(), CANARY);
    let mounted = inside(lab, "node01", "user", "grep /run/secrets/key /proc/mounts");
    assert!(mounted.contains("tmpfs ro,") || mounted.contains("ramfs ro,"), "{mounted}");
    assert_eq!(HOSTS.map(|host| files_on(lab, host)), [0, 3, 0], "only where a task uses them");

    // The files are there again after the container and the daemon have begun anew.
    let task = containers(lab, "node01", "user").pop().unwrap();
    lab.restart_daemon("node01");
    lab.lab_ok(&["engine", "node01", "--", "restart", "-t", "0", &task]);
    wait_for("the secret after a restart", || inside(lab, "node01", "user", read) == wanted);
    shows_nowhere(lab);

    lab.docker("service rm user");
    wait_for("no file on the node", || files_on(lab, "node01") == 0);
    let worker = lab.daemon_pid("node01");
    assert!(
        !remembers(worker, CANARY),
        "the worker's memory has the secret of a task that is gone"
    );
    assert!(remembers(worker, "swarmnet"), "the search finds what there is");
    lab.docker("secret rm canary long");
    lab.docker("config rm site");
}

/// The most detailed level, also for the libraries that see requests.
const LOG_EVERYTHING: &str = r#"log = "trace,bollard=trace,h2=trace,openraft=trace""#;

pub(crate) fn stay_out_of_the_most_detailed_log(lab: &Lab) {
    lab.form();
    for host in HOSTS {
        lab.set_options(host, LOG_EVERYTHING);
    }
    wait_for("three ready nodes", || lab.ready_nodes() == HOSTS.len());
    reach_only_the_tasks_that_use_them(lab);
    let mut secrets = vec![CANARY.to_owned()];
    secrets.extend(use_tokens_and_unlock_key(lab));
    create(lab, "secret", "canary", CANARY);
    // A pull sends the login to the engine, whether or not the registry needs it.
    let with_login = format!(
        r#"export DOCKER_CONFIG=$(mktemp -d)
           printf '{{"auths": {{"https://index.docker.io/v1/": {{"auth": "%s"}}}}}}' \
               "$(printf user:{CANARY} | base64)" >$DOCKER_CONFIG/config.json
           docker service create --quiet --name user --mode global --with-registry-auth \
               --secret canary --env 'PASSWORD={{{{secret "canary"}}}}' {SLEEPER}"#
    );
    lab.ok("master", &["sh", "-ec", &with_login]);
    assert_contains(&inside(lab, "node01", "user", "env"), CANARY);

    for host in HOSTS {
        let log = lab.lab(&["logs", host, "daemon"]).text();
        assert_contains(&log, "DEBUG");
        for form in secrets.iter().flat_map(|secret| encodings(secret)) {
            let line = log.lines().find(|line| line.contains(&form));
            assert_eq!(line, None, "{host}: the log has {form}");
        }
    }
}

/// Joins a node and unlocks the manager. Returns the secret parts of the tokens and of the key.
fn use_tokens_and_unlock_key(lab: &Lab) -> [String; 3] {
    let worker = lab.docker("swarm join-token --rotate --quiet worker");
    let manager = lab.docker("swarm join-token --rotate --quiet manager");
    lab.ok("node02", &["docker", "swarm", "leave"]);
    lab.docker("node rm --force node02");
    lab.ok("node02", &["docker", "swarm", "join", "--token", worker.trim(), "10.20.20.100:2377"]);
    lab.docker("swarm update --autolock=true");
    let key = lab.docker("swarm unlock-key --quiet");
    lab.restart_daemon("master");
    lab.ok("master", &["sh", "-c", r#"echo "$0" | docker swarm unlock"#, key.trim()]);
    wait_for("three ready nodes", || lab.ready_nodes() == HOSTS.len());
    [worker, manager, key].map(|text| text.trim().rsplit('-').next().unwrap().to_owned())
}

/// Returns a secret as text, as a list of bytes, and in Base64 for each position in a longer text.
fn encodings(secret: &str) -> Vec<String> {
    let bytes = secret.as_bytes();
    let list = format!("{bytes:?}").replace(['[', ']'], "");
    let base64 =
        (0..3).map(|start| STANDARD.encode(bytes[start..].as_chunks::<3>().0.as_flattened()));
    base64.chain([secret.to_owned(), list]).collect()
}

/// Searches what the node writes and what it says.
fn shows_nowhere(lab: &Lab) {
    for host in HOSTS {
        let folders = "/var/lib/swarmnet /run/swarmnet /var/lib/docker/containers /var/log";
        let search = format!("grep -rls --exclude-dir=files {CANARY} {folders}");
        assert_eq!(lab.sh(host, &search).stdout, "", "{host}: files with the secret");
        assert!(!lab.lab(&["logs", host, "daemon"]).text().contains(CANARY), "{host}: the log");
    }
    let answers = [
        "secret inspect canary",
        "service inspect user",
        "service ps --no-trunc user",
        "events --since 10m --until 0s",
        "system info",
    ];
    for answer in answers {
        assert!(!lab.docker(answer).contains(CANARY), "{answer}");
    }
}

/// Searches all memory that a process can write.
fn remembers(pid: u32, text: &str) -> bool {
    const EMPTY_PAGE: [u8; 4096] = [0; _];
    let pattern = regex::bytes::Regex::new(&regex::escape(text)).unwrap();
    let maps = std::fs::read_to_string(format!("/proc/{pid}/maps")).unwrap();
    let memory = std::fs::File::open(format!("/proc/{pid}/mem")).unwrap();
    maps.lines().filter(|line| line.contains(" rw")).any(|line| {
        let (start, end) = line.split(' ').next().unwrap().split_once('-').unwrap();
        let [start, end] = [start, end].map(|text| u64::from_str_radix(text, 16).unwrap());
        let mut bytes = vec![0; usize::try_from(end - start).unwrap()];
        // A mapping may have gone since, or be one that nobody can read.
        let read = memory.read_at(&mut bytes, start).unwrap_or(0);
        // The allocator reserves gigabytes that it never uses, and a search without optimization is slow.
        let pages = bytes[..read].chunks(EMPTY_PAGE.len()).enumerate();
        pages.filter(|(_, page)| *page != EMPTY_PAGE).any(|(number, page)| {
            // The text may end in the next page.
            let first = number * EMPTY_PAGE.len();
            pattern.is_match(&bytes[first..read.min(first + page.len() + text.len())])
        })
    })
}

/// A stack whose config and secret are files beside it.
fn deploy(lab: &Lab, folder: &Path, text: &str) -> String {
    std::fs::write(folder.join("site.conf"), text).unwrap();
    std::fs::write(folder.join("token"), "t").unwrap();
    let stack = "
version: '3.8'
services:
  web:
    image: whoami
    ports: ['8140:80']
    configs: [{source: site, target: /srv/site.conf}]
    secrets: [token]
    deploy:
      replicas: 6
      update_config: {parallelism: 2, order: start-first, monitor: 1s}
      rollback_config: {parallelism: 3, order: start-first, monitor: 1s}
configs: {site: {file: ./site.conf}}
secrets: {token: {file: ./token}}
";
    let path = folder.join("stack.yml");
    std::fs::write(&path, stack).unwrap();
    let path = path.to_str().unwrap();
    lab.ok("master", &["docker", "stack", "deploy", "--detach=true", "-c", path, "files"])
}

pub(crate) fn that_change_roll_out_without_a_lost_request(lab: &Lab) {
    lab.form();
    let folder = tempfile::tempdir().unwrap();
    deploy(lab, folder.path(), "one");
    let read = || read_everywhere(lab, "files_web", "/srv/site.conf");
    let all = |text: &str| read() == vec![text; 6];
    wait_for("six tasks with the first text", || all("one"));
    wait_for("six ready tasks", || {
        lab.docker("stack services files --format {{.Replicas}}").trim() == "6/6"
    });
    let tasks = || lab.docker("service ps -q files_web");
    let before = tasks();
    deploy(lab, folder.path(), "one");
    // More than 500 requests a second, if the machine can.
    let clients: Vec<Client> = (0..10)
        .map(|n| {
            let node = HOSTS[n % 3];
            let options = format!("--each --every 10 {} 8140", crate::lab::address(node));
            Client::on_host(lab, "client", &format!("client{n}"), &options)
        })
        .collect();
    wait_for("answers", || clients.iter().all(|client| !client.lines(lab).is_empty()));
    assert_eq!(tasks(), before, "the same files restart nothing");

    let answers = || clients.iter().map(|client| client.lines(lab).len()).sum::<usize>();
    let (before, started) = (answers(), Instant::now());
    deploy(lab, folder.path(), "two");
    wait_for("six tasks with the second text", || all("two"));
    let took = started.elapsed();
    let rate = (answers() - before) as f32 / took.as_secs_f32();
    println!("  6 new texts after {:.1} s, at {rate:.0} requests/s", took.as_secs_f32());
    wait_for("the update's end", || lab.update_state("files_web") == "completed");
    let revision = "{{json .Spec.TaskTemplate.ContainerSpec.Labels}}";
    let inspect = ["docker", "service", "inspect", "files_web", "--format", revision];
    assert_contains(&lab.ok("master", &inspect), "\"swarmnet.config.files_site\":\"2\"");

    lab.docker("service rollback --detach files_web");
    wait_for("six tasks with the first text again", || all("one"));
    wait_for("the rollback's end", || lab.update_state("files_web") == "rollback_completed");
    for client in clients {
        assert_lost_nothing(lab, client);
    }
    lab.docker("stack rm files");
    wait_for("no config", || lab.docker("config ls -q").is_empty());
}

pub(crate) fn are_rotated_by_one_update(lab: &Lab) {
    lab.form();
    create(lab, "secret", "key1", "old");
    create(lab, "secret", "key2", "new");
    lab.create(&format!(
        "--name rotated --replicas 2 --secret source=key1,target=key --update-monitor 1s {SLEEPER}"
    ));
    let read = || read_everywhere(lab, "rotated", "/run/secrets/key");
    assert_eq!(read(), ["old"; 2]);
    lab.docker(
        "service update --quiet --secret-rm key1 --secret-add source=key2,target=key rotated",
    );
    assert_eq!(read(), ["new"; 2]);
    assert_eq!(lab.tasks("rotated").len(), 4, "each task replaced once");
    lab.docker("secret rm key1");

    // What a label makes immutable is refused in Docker's words.
    let make = "echo a | docker config create --label swarmnet.immutable=true fixed -";
    let id = lab.sh("master", make).stdout.trim().to_owned();
    let index = lab.docker("config inspect fixed --format {{.Version.Index}}");
    let body = r#"{"Name": "fixed", "Labels": {"swarmnet.immutable": "true"}, "Data": "Yg=="}"#;
    let (status, text) = lab.post(&format!("/configs/{id}/update?version={}", index.trim()), body);
    assert_eq!(status, 400, "{text}");
    assert_contains(&text, "only updates to Labels are allowed");
    lab.docker("config rm fixed");
    lab.docker("service rm rotated");
    lab.docker("secret rm key2");
}

/// A start script comes as a config or secret.
pub(crate) fn can_be_executed(lab: &Lab) {
    let run_script = |kind: &str, name: &str| {
        create(lab, kind, name, "#!/bin/sh\necho the script runs\nexec sleep 100000\n");
        let options = "--constraint node.hostname==node01 --stop-signal KILL";
        let script = format!("--{kind} source={name},target=/start,mode=0555 busybox /start");
        lab.docker(&format!("service create --detach --name {name} {options} {script}"));
        wait_for("the script's line", || {
            assert_eq!(lab.task_errors(name), "", "{name}");
            lab.docker(&format!("service logs {name}")).contains("the script runs")
        });
    };
    run_script("config", "as-config");
    run_script("secret", "as-secret");

    let before = containers(lab, "node01", "as-secret");
    lab.restart_daemon("node01");
    run_script("config", "after-restart");
    assert_eq!(containers(lab, "node01", "as-secret"), before);
    assert_eq!(files_on(lab, "node01"), 3, "running tasks keep their files");
    let options = lab.ok("node01", &["findmnt", "--noheadings", "-o", "OPTIONS", TASK_FILES]);
    assert_contains(&options, "nosuid,nodev");

    lab.ok("node01", &["docker", "swarm", "leave"]);
    wait_for("no mount is left", || !lab.on("node01", &["test", "-e", TASK_FILES]).ok());
}
