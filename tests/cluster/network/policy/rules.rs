//! Each kind of rule with real containers, also without daemons and managers.

use std::time::{SystemTime, UNIX_EPOCH};

use super::{flows, label, swarmnet};
use crate::lab::{HOSTS, Lab, SLEEPER, assert_contains, wait_for};
use crate::support::vip_client::{Client, WHOAMI, call};

/// Callers with their nodes: `api` is in the stack of `db`, which runs on node02.
const API: (&str, &str) = ("node01", "api");
const FAR: (&str, &str) = ("node01", "far");
const NEAR: (&str, &str) = ("node02", "near");

fn create(lab: &Lab) {
    lab.docker("network create --driver overlay --attachable --ipv6 apps");
    let options = |(node, name), stack| {
        format!(
            "--name {name} --network apps --constraint node.hostname=={node} --label com.docker.stack.namespace={stack}"
        )
    };
    lab.create(&format!(
        "{} --hostname db --publish 8120:80 whoami --ipv6",
        options(("node02", "db"), "one")
    ));
    for (caller, stack) in [(API, "one"), (FAR, "two"), (NEAR, "two")] {
        lab.create(&format!("{} {SLEEPER}", options(caller, stack)));
    }
}

/// Waits until exactly these of the three callers reach `db`, and tries all other protocols.
#[track_caller]
fn reach(lab: &Lab, allowed: &[(&str, &str)]) {
    let vip = lab.vip("db");
    let ipv6 = lab
        .beside("node02", "db", &["ip", "-6", "-o", "address", "show", "eth0", "scope", "global"])
        .stdout;
    let ipv6 = ipv6.split_whitespace().nth(3).and_then(|it| it.split('/').next()).expect(&ipv6);
    for caller @ (node, name) in [API, FAR, NEAR] {
        let may = allowed.contains(&caller);
        wait_for(name, || {
            call(lab, node, name, &format!("{vip} 80")).contains(if may { "db" } else { "refused" })
        });
        wait_for("UDP", || (call(lab, node, name, &format!("--udp {vip} 80")) == "db") == may);
        let fragments = lab.beside(
            node,
            name,
            &["busybox", "ping", "-c1", if may { "-W9" } else { "-W1" }, "-s4000", &vip],
        );
        assert_eq!(fragments.ok(), may, "{name}: {}", fragments.text());
        let by_ipv6 =
            lab.beside(node, name, &["curl", "-sv", "-m9", &format!("http://[{ipv6}]/")]).text();
        assert_contains(&by_ipv6, if may { "Hostname" } else { "refused" });
    }
}

pub(crate) fn hold_for_every_kind_of_caller(lab: &Lab) {
    create(lab);
    assert_eq!(swarmnet(lab, "policy set apps isolate=stacks trusted=proxy"), "");
    reach(lab, &[API]);
    let vip = lab.vip("db");
    let run = |options: &str| {
        lab.sh(
            "master",
            &format!("docker run --rm --network apps {options} busybox {WHOAMI} call {vip} 80"),
        )
        .text()
    };
    assert_contains(&run("--name proxy"), " db\n");
    assert_contains(&run("--name stranger"), "refused");
    assert_contains(
        &run("--label swarmnet.policy.allow=api"),
        "no effect on a standalone container",
    );
    assert_eq!(flows(lab, "--from stranger"), ["container/stranger db 80/tcp denied"]);
    label(lab, "db", "allow=stack/two,apl");
    reach(lab, &[FAR, NEAR]);
    let status = swarmnet(lab, "status");
    assert_contains(
        &status,
        "service db allows callers that do not exist, or are on other networks: apl",
    );
    assert_contains(&status, "port 8120/tcp opens the protected service db to everybody");
    egress(lab);
    without_daemons(lab);
}

fn egress(lab: &Lab) {
    let answer = |target: &str| call(lab, "node02", "db", target);
    label(lab, "db", "egress=internet,10.20.20.110:8120");
    wait_for("no egress", || answer("10.20.20.100 8120").contains("refused"));
    assert_contains(&answer("10.20.20.120 8120"), "refused");
    assert_eq!(answer("10.20.20.110 8120"), "db");
    assert_contains(&lab.docker("exec db.1 nslookup -type=a api"), &lab.vip("api"));
    assert_contains(&lab.curl("client", "http://master:8120/"), "Hostname");
    assert_eq!(flows(lab, "--denied --to 10.20.20.100"), ["db 10.20.20.100 8120/tcp denied"]);
    wait_for("the rule in a trace", || {
        swarmnet(lab, "debug trace db 10.20.20.100:8120")
            .contains("denied by swarmnet.policy.egress of db")
    });
}

/// The daemon dies right after a change, and starts again without managers from an older view.
fn without_daemons(lab: &Lab) {
    let (target, file) = (format!("{} 80", lab.vip("db")), "/var/lib/swarmnet/agent/view.json");
    let verdicts =
        || [API, NEAR].map(|(node, name)| call(lab, node, name, &target).contains("refused"));
    lab.ok("node02", &["cp", file, &format!("{file}.old")]);
    label(lab, "db", "allow=api");
    wait_for("the change", || verdicts() == [false, true]);
    for host in HOSTS {
        lab.lab_ok(&["kill", host, "daemon"]);
    }
    assert_eq!(verdicts(), [false, true]);
    lab.ok("node02", &["mv", &format!("{file}.old"), file]);
    lab.ok("node02", &["ip", "link", "set", "swn-vx", "down"]);
    lab.lab_ok(&["start", "node02", "daemon"]);
    wait_for("a pass of the new daemon", || {
        lab.sh("node02", "ip link show swn-vx up").stdout.contains("UP")
    });
    assert_eq!(verdicts(), [false, true]);
}

pub(crate) fn end_open_connections_within_a_second(lab: &Lab) {
    create(lab);
    let open =
        |caller| Client::in_task(lab, caller, "open", &format!("--every 20 {} 80", lab.vip("db")));
    let [kept, far, near] = [API, FAR, NEAR].map(open);
    for (client, rest) in [(far, "allow=api,near"), (near, "allow=api")] {
        wait_for("answers", || client.last(lab) == "db");
        let began = SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_millis();
        label(lab, "db", rest);
        wait_for("a refusal", || client.last(lab).contains("refused"));
        let first = client.lines(lab).into_iter().find(|line| !line.is_answer()).unwrap();
        let millis = u128::from(first.at) - began;
        println!("{millis} ms after the start of the command: {}", first.said);
        assert!(first.said.contains("reset") && millis < 1000);
    }
    assert!(kept.lines(lab).iter().all(|line| line.said == "db"));
}
