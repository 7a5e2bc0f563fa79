//! Plain containers on an attachable network: where they may go, what they have there, and who finds them.

use std::collections::BTreeSet;

use super::{beside, create_all, docker, pings, reaches, remove_networks};
use crate::lab::{HOSTS, Lab, SLEEPER, assert_contains, wait_for};
use crate::network::overlay::inside;
use crate::support::frames::mac_of;
use crate::support::names_client::ask;
use crate::support::vip_client::WHOAMI;

/// On two servers; node01 has plain containers only.
const SERVER: &str = "--name server --mode global --network common \
                      --constraint node.hostname!=node01 whoami";

pub(crate) fn plain_containers(lab: &Lab) {
    lab.form();
    let range = "--subnet 10.85.0.0/24 --ip-range 10.85.0.128/25";
    lab.docker(&format!("network create -d overlay --attachable -o dsr {range} common"));
    lab.docker("network create -d overlay closed");
    create_all(lab, &[SERVER]);
    a_drained_node_takes_them(lab);
    they_have_the_shown_addresses(lab);
    their_resolv_conf_is_their_own(lab);
    services_see_their_clients(lab);
    wrong_wishes_are_refused(lab);
    they_are_found_by_their_present_name(lab);
    an_address_may_move(lab);
    lab.docker("service rm server");
    a_network_in_use_stays(lab);
    a_removal_and_a_start_exclude_each_other(lab);
    docker(lab, "node01", "rm -f c1 c2");
    remove_networks(lab, "common closed");
}

fn a_drained_node_takes_them(lab: &Lab) {
    lab.docker("node update --availability drain node01");
    docker(lab, "node01", &format!("run -d --name c1 --network common {SLEEPER}"));
    docker(lab, "node01", &format!("run -d --name c2 {SLEEPER}"));
    docker(lab, "node01", "network connect common c2");
    lab.docker("node update --availability active node01");
    ["c1", "c2"].iter().for_each(|name| reaches(lab, "node01", name, "server"));
}

/// Address and MAC address of a container on the network, as `docker inspect` shows them.
fn shown(lab: &Lab, host: &str, container: &str) -> (std::net::Ipv4Addr, String) {
    let format = "{{with .NetworkSettings.Networks.common}}{{.IPAddress}}|{{.MacAddress}}{{end}}";
    let text = lab.ok(host, &["docker", "inspect", "-f", format, container]);
    let (address, mac) = text.trim().split_once('|').unwrap();
    (address.parse().unwrap(), mac.to_owned())
}

fn they_have_the_shown_addresses(lab: &Lab) {
    let task = docker(lab, "node02", "ps -q --filter label=com.docker.swarm.service.name=server");
    for (host, name) in [("node01", "c1"), ("node01", "c2"), ("node02", task.as_str())] {
        let (address, mac) = shown(lab, host, name);
        assert!(address.octets()[3] >= 128, "{address} is not in the range");
        let wanted = mac_of(address).map(|byte| format!("{byte:02x}")).join(":");
        assert_eq!(mac, wanted);
        let inside = beside(lab, host, name, &["ip", "address"]).stdout;
        assert_contains(&inside, &format!("inet {address}/24"));
        assert_contains(&inside, &format!("link/ether {mac}"));
        let is_global = |line: &str| line.contains("inet6") && line.contains("global");
        assert!(!inside.lines().any(is_global), "{inside}");
    }
    let containers = docker(lab, "node01", "network inspect common --format {{.Containers}}");
    let (address, mac) = shown(lab, "node01", "c1");
    assert_contains(&containers, &format!("{mac} {address}/24"));
}

/// As VPN clients write it.
fn their_resolv_conf_is_their_own(lab: &Lab) {
    let write = "echo '# own' >>/etc/resolv.conf";
    lab.ok("node01", &["docker", "exec", "c1", "sh", "-c", write]);
    docker(lab, "node01", "network create local");
    docker(lab, "node01", "network connect local c1");
    assert_contains(&docker(lab, "node01", "exec c1 cat /etc/resolv.conf"), "# own");
    assert!(!docker(lab, "node01", "exec c2 cat /etc/resolv.conf").contains("# own"));
    docker(lab, "node01", "network disconnect local c1");
    docker(lab, "node01", "network rm local");
}

/// The option `dsr` changes nothing: tasks always see the client, and their own VIP leads to all of them.
fn services_see_their_clients(lab: &Lab) {
    let verbose = lab.docker("network inspect -v common --format {{.Services.server.VIP}}");
    let url = format!("http://{}/", verbose.trim());
    let page = beside(lab, "node01", "c1", &["curl", "-s", "-m", "5", &url]).stdout;
    assert_contains(&page, &format!("Remote: {}:", shown(lab, "node01", "c1").0));
    let call = format!("{WHOAMI} call --each --every 1 --count 40 {} 80", verbose.trim());
    let lines = inside(lab, "node02", "server", &call);
    let names: BTreeSet<_> = lines.lines().filter_map(|line| line.split(' ').nth(1)).collect();
    assert_eq!(names.len(), 2, "both tasks answer one of them: {lines}");
}

fn wrong_wishes_are_refused(lab: &Lab) {
    for network in ["closed", "ingress"] {
        let run =
            ["docker", "run", "--rm", "--name", "no", "--network", network, "busybox", "true"];
        let ran = lab.on("node01", &run);
        assert_eq!(ran.code, Some(125), "{}", ran.text());
        assert_contains(&ran.stderr, "not manually attachable");
    }
    assert_contains(&lab.refused("node01", "network connect closed c1"), "not manually attachable");
    assert!(!docker(lab, "node01", "inspect c1").contains("\"closed\""));
    let taken = shown(lab, "node01", "c1").0.to_string();
    for address in [taken.as_str(), "10.86.0.9"] {
        let wish = format!(r#"{{"common": {{"IPAMConfig": {{"IPv4Address": "{address}"}}}}}}"#);
        let body = format!(
            r#"{{"Image": "busybox", "HostConfig": {{"NetworkMode": "common"}},
                "NetworkingConfig": {{"EndpointsConfig": {wish}}}}}"#
        );
        let (status, text) = lab.api("node01", "POST /containers/create?name=no", &body);
        assert_eq!(status, 400, "{address}: {text}");
    }
    assert!(!docker(lab, "node01", "ps -a --format {{.Names}}").lines().any(|name| name == "no"));
}

fn they_are_found_by_their_present_name(lab: &Lab) {
    let known = |name: &str| ask(lab, "node02", "server", name);
    let address = |name: &str| format!("ok {}", shown(lab, "node01", name).0);
    docker(lab, "node01", "rename c1 renamed");
    wait_for("the new name", || known("renamed") == address("renamed"));
    wait_for("nobody under the old name", || !known("c1").starts_with("ok"));
    docker(lab, "node01", "rename renamed c1");
    // A name that looks like that of a service on a network.
    docker(lab, "node01", &format!("run -d --name server.common --network common {SLEEPER}"));
    wait_for("the whole name", || known("server.common") == address("server.common"));
    docker(lab, "node01", "rm -f server.common");

    let before = shown(lab, "node01", "c2").0.to_string();
    docker(lab, "node01", "network disconnect common c2");
    let links = beside(lab, "node01", "c2", &["ip", "address"]).stdout;
    assert!(!links.contains(&before), "{links}");
    wait_for("no name without the network", || !known("c2").starts_with("ok"));

    docker(lab, "node01", "network create near");
    docker(lab, "node01", &format!("run -d --name n1 --network near {SLEEPER}"));
    docker(lab, "node01", "network connect near c2");
    docker(lab, "node01", "rename n1 n2");
    assert!(pings(lab, "node01", "c2", "n2"), "a new name on a local network");
    docker(lab, "node01", "network disconnect near c2");
    docker(lab, "node01", "rm -f n2");
    docker(lab, "node01", "network rm near");
}

fn an_address_may_move(lab: &Lab) {
    let run = format!("run -d --name moved --network common --ip 10.85.0.9 {SLEEPER}");
    for host in ["node01", "node02", "node01"] {
        docker(lab, host, &run);
        if host == "node02" {
            docker(lab, host, "restart -t 0 moved");
            assert_eq!(shown(lab, host, "moved").0.to_string(), "10.85.0.9");
        }
        reaches(lab, "node01", "c1", "10.85.0.9");
        wait_for("the service reaches the address", || {
            lab.beside("node02", "server", &["ping", "-c", "1", "-W", "2", "10.85.0.9"]).ok()
        });
        docker(lab, host, "rm -f moved");
    }
}

fn a_network_in_use_stays(lab: &Lab) {
    wait_for("no task of the service", || {
        HOSTS.iter().all(|host| lab.task_containers(host).is_empty())
    });
    let text = "is in use by task";
    assert_contains(&lab.refused("master", "network rm common"), text);
    let (status, answer) = lab.api("master", "DELETE /networks/common", "");
    assert_eq!(status, 400, "{answer}");
    assert_contains(&answer, text);
}

fn a_removal_and_a_start_exclude_each_other(lab: &Lab) {
    let race = format!(
        "docker network create -d overlay --attachable raced >/dev/null
         docker network rm raced >/dev/null 2>&1 & removal=$!
         docker run -d --name r1 --network raced {SLEEPER} >/dev/null 2>&1 & start=$!
         wait $removal; echo $?; wait $start; echo $?
         docker rm -f r1 >/dev/null 2>&1; docker network rm raced >/dev/null 2>&1; true"
    );
    for _ in 0..2 {
        let codes = lab.sh("master", &race).stdout;
        let succeeded = codes.lines().filter(|code| *code == "0").count();
        assert_eq!(succeeded, 1, "removal and start: {codes}");
    }
    docker(lab, "master", &format!("create --name r2 --network raced {SLEEPER}"));
    let (status, text) = lab.api("master", "POST /containers/r2/start", "");
    docker(lab, "master", "rm r2");
    assert_eq!(status, 404, "{text}");
}
