//! Remedies of `swarmnet status`, typed as they are printed: the finding goes, and the data stays.

use serde_json::Value;

use super::tasks::{await_on, await_row, create_writer, sh};
use crate::lab::{Lab, SLEEPER, assert_contains, until, wait_for};

/// Returns the remedy of the finding with these words.
fn remedy(lab: &Lab, finding: &str) -> Option<String> {
    let health: Value =
        serde_json::from_str(&lab.sh("master", "swarmnet status -o json").stdout).ok()?;
    let alert = health["alerts"]
        .as_array()?
        .iter()
        .find(|it| it["what"].as_str().unwrap().contains(finding))?;
    Some(alert["remedy"].as_str()?.to_owned())
}

/// Waits for a finding, and returns its remedy.
#[track_caller]
fn await_remedy(lab: &Lab, finding: &str) -> String {
    let mut found = None;
    let is_named = until(|| {
        found = remedy(lab, finding);
        found.is_some()
    });
    assert!(is_named, "no finding {finding:?}:\n{}", lab.sh("master", "swarmnet status").text());
    found.unwrap()
}

/// Types the command of a remedy that begins with `begins`, with `node` for a placeholder, and waits for the finding's end.
#[track_caller]
fn follow(lab: &Lab, finding: &str, (host, begins): (&str, &str), node: &str) {
    let told = await_remedy(lab, finding);
    let command = &told[told.find(begins).unwrap_or_else(|| panic!("no {begins:?} in {told:?}"))..];
    let command =
        [". ", "; ", ", "].iter().fold(command, |command, end| command.split(end).next().unwrap());
    let command = command.replace("NODE", node).replace("NAME", node);
    println!("  {finding}: {command}");
    sh(lab, host, &format!("yes | {{ {command}; }}"));
    assert!(
        until(|| remedy(lab, finding).is_none()),
        "{}",
        lab.sh("master", "swarmnet status").text()
    );
    await_row(lab, "db");
}

pub(crate) fn end_their_findings(lab: &Lab) {
    create_writer(lab, "db", "");
    about_services(lab);
    about_nodes(lab);
    about_volumes(lab);
    about_a_lost_node(lab);
}

/// The only manager has its state on a small disk. Its remedy must not need the leader that the full disk has cost.
pub(crate) fn work_on_a_full_disk(lab: &Lab) {
    create_writer(lab, "db", "");
    lab.lab_ok(&["stop", "master", "daemon"]);
    sh(
        lab,
        "master",
        "cd /var/lib && cp -a swarmnet /run/state && mount -t tmpfs -o size=100m,mode=700 tmpfs swarmnet && cp -a /run/state/. swarmnet",
    );
    lab.lab_ok(&["start", "master", "daemon"]);
    let write =
        || lab.sh("master", "head -c 400000 /dev/urandom | docker config create $(date +%N) -");
    wait_for("a write", || write().ok());
    assert!(!lab.sh("master", "cat /dev/zero >/var/lib/swarmnet/filler").ok());
    wait_for("an error that names the disk", || {
        write().stderr.contains("the disk of /var/lib/swarmnet is full")
    });
    assert_contains(&await_remedy(lab, "the disk of /var/lib/swarmnet"), "docker system prune");
    sh(
        lab,
        "master",
        "docker create --name litter busybox && docker system prune --force && ! docker container inspect litter",
    );
    sh(lab, "master", "rm /var/lib/swarmnet/filler");
    wait_for("a write", || write().ok());
    assert_eq!(remedy(lab, "the disk of /var/lib/swarmnet"), None);
    await_row(lab, "db");
}

fn about_services(lab: &Lab) {
    lab.docker("service update --detach --entrypoint false db");
    follow(lab, "the update of service db stands still", ("master", "docker service rollback"), "");

    lab.docker("service create --detach --name absent --constraint node.labels.no==node nginx");
    lab.docker("service create --detach --name web --label swarmnet.after=absent nginx");
    follow(lab, "service web", ("master", "docker service update --label-rm"), "");
    lab.docker("service rm absent web");

    lab.create(&format!("--name cache --replicas 3 --mount source=cache,target=/data {SLEEPER}"));
    follow(
        lab,
        "has a separate copy on each of",
        ("master", "docker service update --label-add"),
        "",
    );
    lab.docker("service rm cache");
}

fn about_nodes(lab: &Lab) {
    lab.docker("node promote node01");
    follow(lab, "2 managers are not safer", ("master", "docker node promote"), "node02");
    wait_for("three managers", || lab.docker("node ls").matches("Reachable").count() == 2);
    wait_for("one manager", || lab.sh("master", "docker node demote node01 node02").ok());

    sh(
        lab,
        "node01",
        "(timeout 100 nc -l -p 8099 </dev/null >/dev/null 2>&1 & echo $! >/run/nc.pid)",
    );
    lab.docker("service create --detach --name web --publish 8099:80 whoami");
    await_remedy(lab, "has 8099/tcp");
    sh(lab, "node01", "kill $(cat /run/nc.pid)");
    await_remedy(lab, "is kept for");
    follow(lab, "8099/tcp", ("node01", "swarmnet port take"), "");
    lab.await_page("client", "http://node01:8099/");
    lab.docker("service rm web");
}

fn about_volumes(lab: &Lab) {
    sh(lab, "node02", "docker run --network none -v db:/data busybox touch /data/old");
    follow(lab, "another copy is on node02", ("node02", "docker ps -aq"), "");

    lab.docker("node update --availability drain node01");
    follow(lab, "task db.1 waits for its data", ("master", "swarmnet volume move"), "node02");
    lab.docker("node update --availability active node01");

    lab.docker("service update --detach --update-order start-first db");
    await_remedy(lab, "two tasks write volume db at once");
    lab.docker("node update --availability drain node02");
    follow(lab, "task db.1 keeps serving on node02", ("master", "swarmnet volume move"), "master");
    lab.docker("node update --availability active node02");
    await_on(lab, "db", "master");
}

/// The advice to remove a node names what goes with it, and the loss is a fault until it is accepted.
fn about_a_lost_node(lab: &Lab) {
    create_writer(lab, "files", "");
    lab.lab_ok(&["kill", "node01", "host"]);
    assert_contains(
        &await_remedy(lab, "task files.1 waits for its data"),
        "you give up the data of volume cache, files",
    );
    follow(lab, "task files.1 waits for its data", ("master", "docker node rm"), "");
    await_remedy(lab, "without the data of volume files");
    assert!(!lab.sh("master", "swarmnet status").ok());
    follow(lab, "without the data of volume files", ("master", "swarmnet volume accept"), "");
}
