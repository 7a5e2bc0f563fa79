//! What tasks may send in one piece: to other tasks, to the outside, and through the routing mesh.

use std::io::{BufRead as _, BufReader};

use crate::lab::{Lab, Ran, address, binaries, wait_for};
use crate::platforms::awkward::source_table;

const CLIENT: &str = "10.20.20.50";
const PYTHON: &str = "/usr/bin/python3";
/// Answers one datagram on port 81 with a packet of 1,500 bytes, which has DF by default.
const ANSWER: &str = "import socket
s = socket.socket(type=socket.SOCK_DGRAM); s.settimeout(20); s.bind(('', 81)); print(flush=True)
s.sendto(bytes(1472), s.recvfrom(9)[1])";
/// Sends one datagram that may not be fragmented, and prints the length of the answer: `HOST PORT BYTES`.
const ASK: &str = "import socket, sys
IP_MTU_DISCOVER, IP_PMTUDISC_DO = 10, 2
s = socket.socket(type=socket.SOCK_DGRAM); s.setsockopt(0, IP_MTU_DISCOVER, IP_PMTUDISC_DO)
s.settimeout(5); s.sendto(bytes(int(sys.argv[3])), (sys.argv[1], int(sys.argv[2])))
print(len(s.recv(2000)))";
/// Prints the size of the segments that a client sends to port 8097 of a host.
const SEGMENT: &str = "import socket, sys
print(socket.create_connection((sys.argv[1], 8097), 5).getsockopt(6, socket.TCP_MAXSEG))";

/// MTU of attachments that a node makes now, as the connectivity test tells it.
fn offered(lab: &Lab, host: &str) -> u64 {
    let swarmnet = binaries().join("swarmnet");
    let test = [swarmnet.to_str().unwrap(), "connectivity", "test", "-o", "json"];
    let result: serde_json::Value = serde_json::from_str(&lab.on("master", &test).stdout).unwrap();
    let mut paths = result["paths"].as_array().unwrap().iter();
    let path = paths.find(|path| path["from"] == host);
    path.map_or(0, |path| path["mtu"].as_u64().unwrap())
}

fn of_device(lab: &Lab, service: &str, device: &str) -> String {
    let link = lab.beside("node01", service, &["ip", "-o", "link", "show", device]).stdout;
    let mut words = link.split_whitespace().skip_while(|word| *word != "mtu").skip(1);
    words.next().unwrap_or_default().to_owned()
}

pub(crate) fn new_tasks_fit_the_narrowest_route(lab: &Lab) {
    lab.form();
    lab.docker("network create --driver overlay wide");
    lab.docker("network create --driver overlay -o com.docker.network.driver.mtu=1200 narrow");
    let create = |name: &str, network: &str| {
        let place = "--constraint node.hostname==node01";
        lab.create(&format!("--name {name} --network {network} {place} whoami"));
    };
    let route = ["10.20.20.120/32", "dev", "eth0", "mtu", "1400", "table", source_table()];
    lab.ok("node01", &[&["ip", "route", "add"], &route[..]].concat());
    wait_for("the MTU of the route", || offered(lab, "node01") == 1_350);
    create("slim", "wide");
    create("own", "narrow");
    lab.ok("node01", &[&["ip", "route", "del"], &route[..]].concat());
    wait_for("the MTU of the device", || offered(lab, "node01") == 1_450);
    create("full", "wide");
    let all = ["slim", "own", "full"].map(|service| of_device(lab, service, "eth0"));
    assert_eq!(all, ["1350", "1150", "1450"], "a task keeps the MTU it began with");
    let gateways = ["slim", "own", "full"].map(|service| of_device(lab, service, "gw0"));
    assert_eq!(gateways, ["1500", "1350", "1500"], "only the option limits egress");
}

pub(crate) fn tasks_exchange_full_size_packets_with_the_outside(lab: &Lab) {
    lab.form();
    let place = "--constraint node.hostname==node01";
    lab.create(&format!("--name web --publish 8097:80 {place} whoami"));
    lab.create(&format!("--name datagrams --publish 8098:81/udp --publish 8099:80 {place} whoami"));
    for (service, bytes) in [("datagrams", "1422"), ("web", "1472")] {
        let ask = || lab.beside("node01", service, &[PYTHON, "-c", ASK, CLIENT, "81", bytes]);
        assert_first_answer_arrives(lab, "client", &[], ask);
    }

    for service in ["web", "datagrams"] {
        let rule = ["iptables", "-I", "INPUT", "-p", "icmp", "-j", "DROP"];
        assert!(lab.beside("node01", service, &rule).ok());
    }
    for entry in ["node01", "node02"].map(address) {
        let url = format!("http://{entry}:8097/?size=300000");
        lab.await_page("client", &format!("http://{entry}:8097/"));
        assert!(lab.ok("client", &["curl", "-sm", "10", &url]).len() >= 300_000);
        let segment: u32 =
            lab.ok("client", &[PYTHON, "-c", SEGMENT, entry]).trim().parse().unwrap();
        assert!(segment <= 1_410, "segments of {segment} bytes through {entry}");
    }

    let entry = address("node02");
    lab.await_page("client", &format!("http://{entry}:8099/"));
    let pid = lab.pid_of("node01", "datagrams").to_string();
    let ask = || lab.on("client", &[PYTHON, "-c", ASK, entry, "8098", "1"]);
    assert_first_answer_arrives(lab, "node01", &["nsenter", "-t", &pid, "-n"], ask);
}

/// Starts [`ANSWER`] on a host, where the words `place` choose the namespace, and calls it with `ask`.
fn assert_first_answer_arrives(lab: &Lab, host: &str, place: &[&str], ask: impl Fn() -> Ran) {
    let mut server = lab.spawn(host, &[place, &[PYTHON, "-c", ANSWER]].concat());
    BufReader::new(server.stdout.take().unwrap()).read_line(&mut String::new()).unwrap();
    let answer = ask();
    server.wait().unwrap();
    assert_eq!(answer.stdout.trim(), "1472", "from {host}: {}", answer.text());
}
