//! Networks with IPv4 and IPv6.

use std::net::Ipv4Addr;

use crate::lab::{HOSTS, Lab, assert_contains, wait_for};
use crate::support::names_client::ask_for;

const LARGE: u64 = 100_000_000;
/// Sends requests to the address `$0` for twelve seconds; prints the number of failures.
const REQUESTS: &str = r#"end=$(($(date +%s) + 12)); failed=0
while [ "$(date +%s)" -lt "$end" ]; do
    curl -gsfm 5 -o /dev/null "http://[$0]/" || failed=$((failed + 1))
    sleep 0.02
done
echo "$failed""#;

fn twin(address: Ipv4Addr) -> String {
    format!("fd06::{:x}", address.octets()[3])
}

/// Returns the IPv6 addresses that the service `caller` gets for a name.
fn resolved(lab: &Lab, name: &str) -> Vec<String> {
    let answer = ask_for(lab, "master", "caller", name, "AAAA", "udp");
    answer.split(' ').skip(1).map(str::to_owned).collect()
}

fn page(lab: &Lab, address: &str) -> String {
    lab.beside("master", "caller", &["curl", "-gsm", "5", &format!("http://[{address}]/")]).stdout
}

pub(crate) fn carry_both_versions(lab: &Lab) {
    lab.form();
    let subnets = "--subnet 10.66.0.0/24 --subnet fd06::/64";
    lab.docker(&format!("network create -d overlay --attachable --ipv6 {subnets} both"));
    let elsewhere = "--constraint node.hostname!=master --replicas 2 --update-monitor 1s";
    lab.create(&format!("--name web --network both {elsewhere} whoami --ipv6"));
    lab.create("--name caller --network both --constraint node.hostname==master whoami");
    let vip = twin(lab.vip("web").parse().unwrap());
    names_lead_to_vips_and_tasks(lab, &vip);
    plain_containers_get_twins(lab);
    inspections_show_both(lab);
    a_large_transfer_outlives_the_daemon(lab, &vip);

    let pid = lab.pid_of("master", "caller").to_string();
    let client = lab.spawn("master", &["nsenter", "-t", &pid, "-n", "sh", "-c", REQUESTS, &vip]);
    lab.docker("service update --quiet --force --update-order start-first web");
    let failed = client.wait_with_output().unwrap().stdout;
    assert_eq!(String::from_utf8_lossy(&failed).trim(), "0", "failed requests");
}

fn names_lead_to_vips_and_tasks(lab: &Lab, vip: &str) {
    wait_for("two tasks by name", || resolved(lab, "tasks.web").len() == 2);
    assert_eq!(resolved(lab, "web"), [vip]);
    let caller = twin(lab.address_in("master", "caller", "eth0"));
    for address in resolved(lab, "tasks.web").iter().map(String::as_str).chain([vip]) {
        assert_contains(&page(lab, address), &format!("Remote: [{caller}]:"));
    }
}

fn plain_containers_get_twins(lab: &Lab) {
    let run = |options: &str| format!("run -d --network both {options} whoami --ipv6");
    for (host, name, options) in [("node01", "any", ""), ("node02", "own", "--ip6 fd06::4d")] {
        let line = format!("docker {}", run(&format!("--name {name} -h {name} {options}")));
        let ran = lab.sh(host, &line);
        assert!(ran.ok(), "{}", ran.text());
        wait_for(name, || {
            resolved(lab, name)
                .iter()
                .any(|it| page(lab, it).contains(&format!("Hostname: {name}")))
        });
    }
    let shown = "{{range .NetworkSettings.Networks}}{{.IPAddress}} {{.GlobalIPv6Address}}{{end}}";
    assert_eq!(
        lab.ok("node02", &["docker", "inspect", "-f", shown, "own"]).trim(),
        "10.66.0.77 fd06::4d"
    );
    assert_contains(&lab.ok("node02", &["docker", "network", "inspect", "both"]), "fd06::4d/64");
    assert_contains(&lab.refused("master", &run("--ip6 fd06::1:5")), "between fd06:: and fd06::ff");
    lab.ok("node01", &["docker", "rm", "-f", "any"]);
    lab.ok("node02", &["docker", "rm", "-f", "own"]);
}

fn inspections_show_both(lab: &Lab) {
    let shown = "{{.EnableIPv6}}{{range .IPAM.Config}} {{.Subnet}} {{.Gateway}}{{end}}";
    let inspect = |host, name| lab.ok(host, &["docker", "network", "inspect", "-f", shown, name]);
    for host in HOSTS {
        assert_eq!(inspect(host, "both").trim(), "true 10.66.0.0/24 10.66.0.1 fd06::/64 fd06::1");
    }
    let task = lab.docker("service ps -q caller");
    assert_contains(&lab.docker(&format!("inspect {}", task.trim())), "\"IPv6Enabled\": true");
    lab.docker("network create -d overlay --ipv6 chosen");
    assert_contains(&inspect("master", "chosen"), "::/64 fd");
    lab.docker("network rm chosen");
}

fn a_large_transfer_outlives_the_daemon(lab: &Lab, vip: &str) {
    let pid = lab.pid_of("master", "caller").to_string();
    let curl = format!("curl -gsf --max-time 80 --limit-rate 40M 'http://[{vip}]/");
    let line = format!(
        "head -c {LARGE} /dev/zero | {curl}' --data-binary @- >/dev/null && {curl}?size={LARGE}' | wc -c"
    );
    let client = lab.spawn("master", &["nsenter", "-t", &pid, "-n", "sh", "-c", &line]);
    for host in ["node01", "node02"] {
        lab.lab_ok(&["kill", host, "daemon"]);
        lab.lab_ok(&["start", host, "daemon"]);
    }
    let received = String::from_utf8(client.wait_with_output().unwrap().stdout).unwrap();
    assert!(received.trim().parse::<u64>().is_ok_and(|bytes| bytes >= LARGE), "{received:?}");
    wait_for("three ready nodes", || lab.ready_nodes() == HOSTS.len());
}
