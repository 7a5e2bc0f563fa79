//! Published ports around a server that leaves and comes back, and around other owners of a port.

use std::collections::BTreeMap;
use std::process::Child;

use super::{create_all, docker, remove_networks, update, wait_for_all};
use crate::lab::{CLIENT, HOSTS, Lab, address, assert_contains, binaries, wait_for};
use crate::network::overlay::inside;
use crate::services::service::answering;
use crate::support::vip_client::{WHOAMI, call, containers};

/// Calls of one client, and how many of them each of three tasks must answer at least.
const CALLS: usize = 600;
const SHARE_MIN: usize = CALLS / 3 * 3 / 4;

pub(crate) fn published_ports(lab: &Lab) {
    lab.form();
    lab.docker("network create -d overlay mesh");
    create_all(lab, &["--name every --mode global --network mesh --publish 8101:80 whoami"]);
    a_node_leaves_and_comes_back(lab);
    tasks_have_equal_shares(lab);
    a_prune_disturbs_nothing(lab);
    wrong_requests_are_refused(lab);
    numbers_change_hands(lab);
    a_taken_port_is_the_only_one_that_does_not_answer(lab);
    host_ports_lead_to_their_task(lab);
    lab.docker("service rm every");
    remove_networks(lab, "mesh");
}

fn url(host: &str, port: u16) -> String {
    format!("http://{}:{port}/", address(host))
}

fn is_served(lab: &Lab, host: &str, port: u16) -> bool {
    lab.curl("client", &url(host, port)).contains("Hostname")
}

/// Containers that answer at each server's port, by number.
fn answered_by(lab: &Lab, port: u16) -> [usize; HOSTS.len()] {
    HOSTS.map(|host| answering(lab, "client", &url(host, port)).len())
}

fn a_node_leaves_and_comes_back(lab: &Lab) {
    let left = format!(" {} ", lab.address_in("node02", "every", "eth0"));
    let is_forwarded = || {
        let swarmnet = binaries().join("swarmnet");
        let entries = lab.ok("node01", &[swarmnet.to_str().unwrap(), "debug", "overlay"]);
        entries.lines().any(|line| line.contains(&left) && line.contains("remote"))
    };
    wait_for("an entry for the task", is_forwarded);
    let id = docker(lab, "node02", "info -f {{.Swarm.NodeID}}");
    docker(lab, "node02", "swarm leave");
    wait_for("a node less", || lab.ready_nodes() == 2);
    for host in ["master", "node01"] {
        let lines = lab
            .sh("client", &format!("for i in $(seq 20); do curl -sm 5 {}; done", url(host, 8101)));
        assert_eq!(lines.stdout.matches("Hostname").count(), 20, "{}", lines.text());
    }
    lab.docker(&format!("node rm {id}"));
    wait_for("no entry for the task", || !is_forwarded());
    lab.join("node02");
    wait_for("three tasks at all ports", || answered_by(lab, 8101) == [3; 3]);
    for host in HOSTS {
        let found = inside(lab, host, "every", "timeout 5 wget -qO- http://every/");
        assert_contains(&found, "Hostname");
    }
    let tasks = inside(lab, "master", "every", "nslookup -type=a tasks.every");
    assert_eq!(tasks.matches("10.0.").count(), 3, "{tasks}");
}

/// Calls by port and by VIP, each on a new connection.
fn tasks_have_equal_shares(lab: &Lab) {
    let call = |to: &str| format!("call --each --every 0 --count {CALLS} {to}");
    let by_port = format!("{} {}", binaries().join("whoami").display(), call("10.20.20.110 8101"));
    let by_vip = format!("{WHOAMI} {}", call(&format!("{} 80", lab.vip("every"))));
    for lines in [lab.sh("client", &by_port).stdout, inside(lab, "node01", "every", &by_vip)] {
        let mut shares = BTreeMap::<&str, usize>::new();
        for name in lines.lines().filter_map(|line| line.split(' ').nth(1)) {
            *shares.entry(name).or_default() += 1;
        }
        assert!(shares.len() == 3 && shares.values().all(|share| *share > SHARE_MIN), "{shares:?}");
    }
}

fn a_prune_disturbs_nothing(lab: &Lab) {
    for host in HOSTS {
        docker(lab, host, "network prune -f");
    }
    for host in HOSTS {
        assert!(is_served(lab, host, 8101), "{host}");
        assert!(lab.beside(host, "every", &["ping", "-c", "1", "-W", "3", CLIENT]).ok(), "{host}");
    }
    lab.ok("master", &["curl", "-gsfm", "5", "http://[::1]:8101/"]);
}

fn wrong_requests_are_refused(lab: &Lab) {
    let network =
        |more: &str| format!(r#"{{"Name": "x", "Driver": "overlay", "Ingress": true{more}}}"#);
    let service = |port: &str| {
        let port = format!(r#"{{"TargetPort": 80, {port}}}"#);
        let task = r#"{"ContainerSpec": {"Image": "whoami"}}"#;
        format!(r#"{{"Name": "x", "TaskTemplate": {task}, "EndpointSpec": {{"Ports": [{port}]}}}}"#)
    };
    for (path, body, status) in [
        ("/networks/create", network(""), 409),
        ("/networks/create", network(r#", "Attachable": true"#), 400),
        ("/services/create", service(r#""PublishedPort": 8101"#), 400),
        ("/services/create", service(r#""PublishedPort": 8101, "PublishMode": "host""#), 400),
    ] {
        let (answered, text) = lab.post(path, &body);
        assert_eq!(answered, status, "{body}: {text}");
    }
    for line in [
        "network create --ingress x",
        "network create --ingress -d weave x",
        "service create --network ingress whoami",
        "service create --endpoint-mode dnsrr --publish 80 whoami",
        "service create --publish mode=host,published=8101,target=80 whoami",
    ] {
        lab.refused("master", line);
    }
    let declined = lab.sh("master", "echo n | docker network rm ingress");
    assert_eq!(declined.code, Some(0), "{}", declined.text());
    assert_contains(&lab.docker("network ls"), "ingress");
}

/// Inner and outer ports of a service, such as `80=8103`, in order.
fn ports(lab: &Lab, service: &str) -> Vec<String> {
    let format = "{{range .Endpoint.Ports}}{{.TargetPort}}={{.PublishedPort}} {{end}}";
    let shown = lab.ok("master", &["docker", "service", "inspect", service, "--format", format]);
    let mut ports: Vec<String> = shown.split_whitespace().map(str::to_owned).collect();
    ports.sort();
    ports
}

fn numbers_change_hands(lab: &Lab) {
    create_all(
        lab,
        &[
            "--name web --publish 8103:80 --publish 80 --update-monitor 1ms whoami",
            "--name datagrams --publish 8103:80/udp whoami",
        ],
    );
    let before = ports(lab, "web");
    lab.docker("service update --detach --quiet --publish-add 8103:80 web");
    assert_eq!(ports(lab, "web"), before);
    // The number that the swarm has chosen becomes that of another port.
    let chosen = before[0].trim_start_matches("80=");
    // The update must have ended, because it stops the only task for a moment.
    update(lab, &format!("--publish-add {chosen}:82 web"));
    wait_for("a number that was asked for", || {
        let now = ports(lab, "web");
        now.contains(&format!("82={chosen}")) && !now.contains(&format!("80={chosen}"))
    });
    let by_udp = || lab.sh("client", "echo hi | timeout 3 nc -u -w1 node01 8103").stdout;
    wait_for("an answer by UDP", || by_udp().contains("Hostname"));
    wait_for("an answer by TCP", || is_served(lab, "node01", 8103));
    lab.docker("service rm datagrams");
    assert!(is_served(lab, "node01", 8103), "the other protocol goes on");

    update(lab, "--publish-rm 80 --publish-rm 82 --publish-add 8104:80 web");
    wait_for("the new port", || HOSTS.iter().all(|host| is_served(lab, host, 8104)));
    wait_for("nobody at the old port", || !HOSTS.iter().any(|host| is_served(lab, host, 8103)));
    for replicas in [5, 1, 4, 2, 5, 1, 3, 1, 5, 3] {
        lab.docker(&format!("service scale --detach web={replicas}"));
    }
    wait_for_all(lab);
    wait_for("three tasks at all ports", || answered_by(lab, 8104) == [3; 3]);
}

/// A server of the host at a port; it ends with the value.
struct Program(Child);

impl Program {
    /// Returns when it answers: the port of a removed service is free a moment later.
    fn start(lab: &Lab, host: &str, port: u16) -> Self {
        let whoami = binaries().join("whoami");
        let words = [whoami.to_str().unwrap(), "--port", &port.to_string()];
        let mut program = Self(lab.spawn(host, &words));
        let name = format!("Hostname: {host}");
        wait_for("the program answers", || {
            if program.0.try_wait().unwrap().is_some() {
                program = Self(lab.spawn(host, &words));
            }
            lab.curl("client", &url(host, port)).contains(&name)
        });
        program
    }
}

impl Drop for Program {
    fn drop(&mut self) {
        self.0.kill().unwrap();
        self.0.wait().unwrap();
    }
}

fn a_taken_port_is_the_only_one_that_does_not_answer(lab: &Lab) {
    let program = Program::start(lab, "node01", 8105);
    update(lab, "--publish-add 8105:80 web");
    wait_for("the port on the other servers", || is_served(lab, "node02", 8105));
    assert_contains(&lab.curl("client", &url("node01", 8105)), "Hostname: node01");
    assert!(is_served(lab, "node01", 8104), "the other port of the service");
    // A container has no port of a service, with or without tasks.
    lab.docker("service scale --detach web=0");
    let warned =
        lab.sh("node02", "docker create --name late -p 8104:80 -p 8105:80/udp whoami").stderr;
    assert_contains(&warned, "port 8104/tcp is published by service web");
    assert!(!warned.contains("8105"), "{warned}");
    let (status, text) = lab.api("node02", "POST /containers/late/start", "");
    assert_eq!(status, 500, "{text}");
    // Another container: Docker Engine 29 takes a container off its network after a failed start.
    lab.refused("node02", "run -d --rm -p 8104:80 whoami");
    docker(lab, "node02", "rm late");
    lab.docker("service rm web");
    drop(program);
    drop(Program::start(lab, "node01", 8104));
}

fn host_ports_lead_to_their_task(lab: &Lab) {
    let port = "--publish mode=host,published=8106,target=80 --endpoint-mode dnsrr";
    let place = "--mode global --constraint node.hostname!=master";
    create_all(lab, &[&format!("--name held {place} {port} whoami")]);
    for host in ["node01", "node02"] {
        let page = lab.curl("client", &url(host, 8106));
        let task = containers(lab, host, "held").pop().unwrap();
        assert_contains(&page, &format!("Hostname: {task}"));
        assert_contains(&page, &format!("Remote: {CLIENT}:"));
        assert_eq!(call(lab, host, "held", &format!("{} 8106", address(host))), task);
        let listed = docker(lab, host, "ps --format {{.Ports}}");
        assert_eq!(listed.matches("8106->80/tcp").count(), 1, "{listed}");
    }
    assert!(!is_served(lab, "master", 8106), "no task, no port");
    // Addresses on ingress are shown, and lead nowhere.
    create_all(lab, &["--name shown --publish 8107:80 whoami"]);
    for addr in [lab.vip("shown"), crate::network::overlay::address_of(lab, "shown")] {
        let asked =
            lab.beside("node01", "every", &["curl", "-sm", "2", &format!("http://{addr}/")]);
        assert!(!asked.ok(), "{addr}: {}", asked.text());
    }
    lab.docker("service rm held shown");
}
