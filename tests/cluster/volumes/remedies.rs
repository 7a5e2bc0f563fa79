//! Remedies of `swarmnet status`, typed as they are printed: the finding goes, and the data stays.

use serde_json::Value;

use super::tasks::{await_on, await_row, create_writer, sh};
use crate::lab::{HOSTS, Lab, SLEEPER, assert_contains, until, wait_for};

/// Returns the remedy of the finding with these words.
fn remedy(lab: &Lab, words: &str) -> Option<String> {
    let health: Value =
        serde_json::from_str(&lab.sh("master", "swarmnet status -o json").stdout).unwrap();
    let finding = health["alerts"]
        .as_array()?
        .iter()
        .find(|it| it["what"].as_str().unwrap().contains(words))?;
    Some(finding["remedy"].as_str()?.to_owned())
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
    let command = [". ", "; ", ", ", ")", " on a remaining"]
        .iter()
        .fold(command, |command, end| command.split(end).next().unwrap());
    let command = command.replace("NODE", node).replace("NAME", node);
    println!("  {finding}: {command}");
    type_command(lab, host, &command);
    assert!(
        until(|| remedy(lab, finding).is_none()),
        "{}",
        lab.sh("master", "swarmnet status").text()
    );
    await_row(lab, "db");
}

/// Runs a command on a host. The lab does the work of systemd, which its hosts lack.
fn type_command(lab: &Lab, host: &str, command: &str) {
    let Some(order) = command.strip_prefix("systemctl ") else {
        sh(lab, host, &format!("yes | {{ {command}; }}"));
        return;
    };
    let (verb, part) = match order.split_once(' ') {
        Some((verb @ ("start" | "restart"), "swarmnet")) => (verb, "daemon"),
        Some((verb @ ("start" | "restart"), "docker")) => (verb, "engine"),
        _ => panic!("the lab cannot do this: {command}"),
    };
    if verb == "restart" {
        lab.lab(&["stop", host, part]);
    }
    lab.lab_ok(&["start", host, part]);
}

pub(crate) fn end_their_findings(lab: &Lab) {
    create_writer(lab, "db", "");
    about_services(lab);
    about_nodes(lab);
    about_volumes(lab);
    about_a_lost_node(lab);
}

/// All remedies about a host run on the node of the database.
pub(crate) fn about_hosts_end_their_findings(lab: &Lab) {
    create_writer(lab, "db", "");
    about_daemons(lab);
    about_the_firewall(lab);
    about_containers(lab);
    about_managers(lab);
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
    follow(lab, "the update of service db is stalled", ("master", "docker service rollback"), "");

    lab.docker("service create --detach --name absent --constraint node.labels.no==node nginx");
    lab.docker("service create --detach --name web --label swarmnet.after=absent nginx");
    // While the dependency exists, the fault is its own, and the wait counts as progress.
    await_remedy(lab, "service absent");
    lab.docker("service rm absent");
    follow(lab, "service web", ("master", "docker service update --label-rm"), "");
    lab.docker("service rm web");

    lab.create(&format!("--name cache --replicas 3 --mount source=cache,target=/data {SLEEPER}"));
    follow(
        lab,
        "has a separate copy on each of",
        ("master", "docker service update --label-add"),
        "",
    );
    lab.docker("service rm cache");
    // Any of the nodes may be recorded as its last writer, and later remedies would name it there.
    for host in HOSTS {
        wait_for("the end of the cache", || lab.sh(host, "docker volume rm --force cache").ok());
    }

    let job = "--mode replicated-job --restart-condition none --constraint node.hostname==master";
    let mount = "--mount type=bind,source=/run/reports,target=/reports";
    lab.docker(&format!("service create --detach --name report --label swarmnet.schedule=@yearly {job} {mount} busybox true"));
    lab.docker("service update --detach --force report");
    await_remedy(lab, "the last run of job report");
    sh(lab, "master", "mkdir /run/reports");
    follow(lab, "the last run of job report", ("master", "docker service update --force"), "");
    lab.docker("service rm report");
}

fn about_nodes(lab: &Lab) {
    lab.docker("node promote node01");
    follow(lab, "2 managers are no safer", ("master", "docker node promote"), "node02");
    wait_for("three managers", || lab.followers_at("master") == 2);
    wait_for("one manager", || lab.sh("master", "docker node demote node01 node02").ok());

    sh(
        lab,
        "node01",
        "(timeout 100 nc -l -p 8099 </dev/null >/dev/null 2>&1 & echo $! >/run/nc.pid)",
    );
    lab.docker("service create --detach --name web --publish 8099:80 whoami");
    await_remedy(lab, "has 8099/tcp");
    sh(lab, "node01", "kill $(cat /run/nc.pid)");
    await_remedy(lab, "is reserved for");
    follow(lab, "8099/tcp", ("node01", "swarmnet port take"), "");
    lab.await_page("client", "http://node01:8099/");
    lab.docker("service rm web");
}

fn about_volumes(lab: &Lab) {
    sh(lab, "node02", "docker run --network none -v db:/data busybox touch /data/old");
    follow(lab, "another copy is on node02", ("master", "swarmnet volume accept"), "");

    lab.docker("node update --availability drain node01");
    follow(lab, "task db.1 waits for its data", ("master", "swarmnet volume move"), "node02");
    lab.docker("node update --availability active node01");

    lab.docker("service update --detach --update-order start-first db");
    await_remedy(lab, "two tasks write to volume db concurrently");
    lab.docker("node update --availability drain node02");
    follow(lab, "task db.1 keeps serving on node02", ("master", "swarmnet volume move"), "master");
    lab.docker("node update --availability active node02");
    await_on(lab, "db", "master");
}

/// The removal of a node gives up no data.
fn about_a_lost_node(lab: &Lab) {
    create_writer(lab, "files", "");
    lab.lab_ok(&["kill", "node01", "host"]);
    follow(lab, "have lost contact with this node", ("master", "docker node rm"), "");
    await_remedy(lab, "node01, which has been removed");
    follow(lab, "task files.1 waits for its data", ("master", "swarmnet volume accept"), "");
}

fn about_daemons(lab: &Lab) {
    lab.lab_ok(&["stop", "node01", "engine"]);
    follow(lab, "the Docker Engine does not answer", ("node01", "systemctl restart"), "");
    for (host, finding) in [
        ("node01", "have lost contact with this node"),
        ("master", "the swarmnet daemon does not respond"),
    ] {
        lab.lab_ok(&["stop", host, "daemon"]);
        follow(lab, finding, (host, "systemctl start"), "");
    }

    lab.create(
        "--name web --publish 8080:80 --label swarmnet.publish.floating=10.20.20.200 whoami",
    );
    lab.await_page("client", "http://10.20.20.200:8080/");
    sh(lab, "node01", "swarmnet port hand-over");
    follow(lab, "has handed over for a shutdown", ("node01", "systemctl restart"), "");
}

fn about_the_firewall(lab: &Lab) {
    lab.set_options("node01", "firewall = \"bypass\"");
    sh(lab, "node01", "iptables -I DOCKER-USER -s 192.0.2.1 -j DROP");
    assert_contains(&await_remedy(lab, "have no effect on published ports"), "firewall = \"auto\"");
    sh(lab, "node01", "sed -i s/bypass/auto/ /etc/swarmnet/swarmnet.toml");
    follow(lab, "have no effect on published ports", ("node01", "systemctl restart"), "");

    sh(lab, "node01", "sysctl net.ipv4.ip_forward=0");
    follow(
        lab,
        "the node does not forward IPv4 packets",
        ("node01", "swarmnet enable-forwarding"),
        "",
    );
    lab.await_page("client", "http://node01:8080/");
    lab.docker("service rm web");
}

fn about_containers(lab: &Lab) {
    lab.docker("network create -d overlay --attachable net");
    sh(lab, "node01", &format!("docker run -d --name closed --network net -p 8081:80 {SLEEPER}"));
    lab.lab_ok(&["engine", "node01", "--", "network", "disconnect", "swarmnet_ports", "closed"]);
    follow(lab, "container closed has no network", ("node01", "docker network create"), "");

    let socket = "-v /var/run/docker.sock:/var/run/docker.sock";
    sh(lab, "node01", "swarmnet docker-socket release");
    sh(lab, "node01", &format!("docker run -d --name proxy {socket} {SLEEPER}"));
    sh(lab, "node01", "swarmnet docker-socket take");
    follow(lab, "container proxy has mounted", ("node01", "docker restart"), "");
}

fn about_managers(lab: &Lab) {
    lab.docker("node promote node02");
    wait_for("two managers", || lab.followers_at("master") > 0);
    lab.lab_ok(&["kill", "node02", "host"]);
    follow(lab, "no response from these managers", ("master", "docker swarm init"), "");

    lab.docker("swarm update --autolock");
    let key = lab.docker("swarm unlock-key -q");
    wait_for("a locked manager", || {
        lab.restart_daemon("master");
        lab.sh("master", "docker info").stdout.contains("Swarm: locked")
    });
    let unlock = await_remedy(lab, "its manager is locked");
    sh(lab, "master", &format!("echo {} | {unlock}", key.trim()));
    wait_for("an open manager", || remedy(lab, "its manager is locked").is_none());
    await_row(lab, "db");
}
