//! Plain containers on the servers of a swarm: their connections to the outside, and what they cannot
//! send into the swarm's networks.

use crate::lab::{CLIENT, Lab, address, assert_contains, binaries, wait_for};
use crate::network::guard::{counts, dropped, vxlan};
use crate::support::frames::{IPV4, ethernet, mac_of, udp};
use crate::support::vip_client::WHOAMI;

const PUBLISHED: u16 = 50_000;
const OUTSIDE: u16 = 8092;

/// Runs an engine's command on node01.
fn engine(lab: &Lab, words: &str) -> String {
    let words: Vec<&str> = ["engine", "node01", "--"].into_iter().chain(words.split(' ')).collect();
    lab.lab_ok(&words)
}

/// Docker's masquerading keeps a source port that is free. The answers are not for the service.
pub(crate) fn may_call_from_a_published_port(lab: &Lab) {
    lab.form();
    let publish = format!("--publish {PUBLISHED}:80/tcp --publish {PUBLISHED}:80/udp");
    lab.create(&format!("--name who --mode global {publish} whoami"));
    let (whoami, port) = (binaries().join("whoami"), OUTSIDE.to_string());
    let mut outside = lab.spawn("client", &[whoami.to_str().unwrap(), "--port", &port]);
    let is_there = || lab.curl("client", &format!("http://{CLIENT}:{port}/")).contains("Remote");
    wait_for("a server outside", is_there);
    let service = format!("http://{}:{PUBLISHED}/", address("node01"));
    wait_for("the service", || lab.curl("client", &service).contains("Hostname"));
    engine(lab, "run -d --name plain whoami");
    let masqueraded = format!("Remote: {}:", address("node01"));
    let is_answered = || seen_by_tcp(lab, "plain").contains(&masqueraded);
    wait_for("an answer for a container by TCP", is_answered);
    let ask = format!("{WHOAMI} call --udp --from {PUBLISHED} --count 5 {CLIENT} {OUTSIDE}");
    let all_are_answered = || {
        let said = engine(lab, &format!("exec plain {ask}"));
        said.lines().filter(|line| line.ends_with(" client")).count() == 5
    };
    wait_for("answers for a container by UDP", all_are_answered);
    assert_contains(&lab.curl("client", &service), "Hostname");
    keeps_the_addresses_of_a_routed_network(lab);
    engine(lab, "rm -f plain");
    outside.kill().unwrap();
    outside.wait().unwrap();
}

/// What the server outside says to a container that calls from the published port.
fn seen_by_tcp(lab: &Lab, container: &str) -> String {
    let pid = engine(lab, &format!("inspect -f {{{{.State.Pid}}}} {container}"));
    let url = format!("http://{CLIENT}:{OUTSIDE}/");
    let call = format!("curl --silent --max-time 3 --local-port {PUBLISHED} {url}");
    lab.sh("node01", &format!("nsenter -t {} -n {call}", pid.trim())).stdout
}

fn keeps_the_addresses_of_a_routed_network(lab: &Lab) {
    // Without the gateway mode, engine 28 itself drops packets from outside to a container's address.
    let option = "--opt com.docker.network.bridge.enable_ip_masquerade=false \
                  --opt com.docker.network.bridge.gateway_mode_ipv4=routed";
    engine(lab, &format!("network create --subnet 10.99.0.0/24 {option} routed"));
    let way = ["10.99.0.0/24", "via", address("node01")];
    lab.ok("client", &[&["ip", "route", "add"], &way[..]].concat());
    engine(lab, "run -d --name routed --network routed whoami");
    let seen = seen_by_tcp(lab, "routed");
    engine(lab, "rm -f routed");
    engine(lab, "network rm routed");
    lab.ok("client", &[&["ip", "route", "del"], &way[..]].concat());
    assert_contains(&seen, &format!("Remote: 10.99.0.2:{PUBLISHED}"));
}

/// A frame between nodes is known by its outer address, which a container can make up.
pub(crate) fn cannot_speak_as_a_node(lab: &Lab) {
    const UNUSED: u32 = 9_999;
    lab.form();
    engine(lab, "run -d --name stranger whoami");
    let pid = engine(lab, "inspect -f {{.State.Pid}} stranger");
    let inside = |line: &str| {
        let ran = lab.on("node01", &["nsenter", "-t", pid.trim(), "-n", "bash", "-c", line]);
        assert!(ran.ok(), "{line}: {}", ran.text());
        ran.stdout
    };
    let route = inside("ip route show default");
    let gateway = route.split_whitespace().nth(2).expect("a default gateway");
    let node = address("node02");
    let [src, dst] = ["10.77.0.3", "10.77.0.4"].map(|addr| addr.parse().unwrap());
    let frame = ethernet(mac_of(dst), mac_of(src), IPV4, &udp(src, dst, (1, 81)));
    let datagram = vxlan(UNUSED, &frame);
    let size = datagram.len() / "\\x00".len();
    let join = format!("dd bs={size} count=1 iflag=fullblock status=none");
    let send_to = |host| format!("printf '{datagram}' | {join} > /dev/udp/{}/4789", address(host));
    // Masquerading must not give the frame the address of its node.
    counts(lab, "node02", "VTEP_PEER", || _ = inside(&send_to("node02")));
    inside(&format!("ip address add {node}/32 dev lo"));
    inside(&format!("ip route replace default via {gateway} src {node}"));
    let send = send_to("node01");
    let arrived = dropped(lab, "node01", "VTEP_VNI");
    counts(lab, "node01", "VTEP_PEER", || _ = inside(&send));
    // A frame to all is not the program's to judge: the firewall drops it.
    inside(&format!("ip neigh replace {gateway} lladdr ff:ff:ff:ff:ff:ff dev eth0 nud permanent"));
    for _ in 0..5 {
        inside(&send);
    }
    // One that is counted ends the wait for those before it.
    // With strict reverse path filtering, the node answers no ARP request from the forged address.
    let gateway_mac = lab.ok("node01", &["cat", "/sys/class/net/docker0/address"]);
    inside(&format!("ip neigh replace {gateway} dev eth0 nud permanent lladdr {gateway_mac}"));
    counts(lab, "node01", "VTEP_PEER", || _ = inside(&send));
    assert_eq!(dropped(lab, "node01", "VTEP_VNI"), arrived, "a frame came to the VXLAN device");
    engine(lab, "rm -f stranger");
}
