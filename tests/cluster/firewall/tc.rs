//! tc filters, tcx programs and qdiscs of other tools on a node's uplink, in both attach modes.

use swarmnet_ebpf::program::Hook;
use swarmnet_tests::harness::clients::Client;
use swarmnet_tests::harness::engine::Engine;

use super::{BANNED, WHO, await_filtered, await_status, reaches, run, start_whoami};
use crate::lab::{CLIENT, Lab, assert_contains, wait_for};
use crate::mesh::ipv6::{CLIENT6, change_addresses};
use crate::platforms::products::swarmnet;

/// Port on node01, whose task runs on node02.
const PORT: &str = "10.20.20.110:8080";
const PORT6: &str = "[fd20::110]:8080";
/// Port on node01 whose task runs there too, so that its clients do not depend on the tunnel.
const LOCAL_PORT: &str = "10.20.20.110:8082";
/// Requests that must all fail, because a single one could fail for another reason.
const BLOCKED_REQUESTS: usize = 3;
const BANNED6: &str = "fd20::51";
/// Filters in classic BPF that drop the packets from `BANNED` and from `BANNED6`.
const DROP_BANNED: &str =
    "protocol ip bpf da bytecode '4,32 0 0 26,21 0 1 169088051,6 0 0 2,6 0 0 4294967295'";
const DROP_BANNED6: &str =
    "protocol ipv6 bpf da bytecode '4,32 0 0 34,21 0 1 81,6 0 0 2,6 0 0 4294967295'";

/// Attaches a tcx program to eth0 that drops the packets from `BANNED`, and pins its link.
const TCX_PROGRAM: &str = r#"
import ctypes, platform, socket, struct
libc = ctypes.CDLL(None, use_errno=True)
def bpf(command, attribute):
    number = 321 if platform.machine() == "x86_64" else 280
    result = libc.syscall(number, command, attribute, len(attribute))
    assert result >= 0, ctypes.get_errno()
    return result
steps = [(0xbf, 0x16, 0, 0), (0x20, 0, 0, 26), (0x55, 0, 2, 169088051),
         (0xb7, 0, 0, 2), (0x95, 0, 0, 0), (0xb7, 0, 0, -1), (0x95, 0, 0, 0)]
texts = [b"".join(struct.pack("BBhi", *step) for step in steps), b"GPL", b"/sys/fs/bpf/other"]
buffers = [ctypes.create_string_buffer(text) for text in texts]
code, licence, pin = map(ctypes.addressof, buffers)
program = bpf(5, struct.pack("IIQQ24x16s", 3, len(steps), code, licence, b"other_tool"))
link = bpf(28, struct.pack("IIII", program, socket.if_nametoindex("eth0"), 46, 0))
bpf(6, struct.pack("QII", pin, link, 0))
"#;

/// Container behind the engine's NAT.
const GUEST: &str = "ip netns add guest
    ip link add guest up master docker0 type veth peer eth0 netns guest
    ip -n guest link set eth0 up
    ip -n guest address add 172.17.0.99/16 dev eth0
    ip -n guest route add default via 172.17.0.1";
/// Sends a datagram from the published port to a server on the host `client`, and awaits the answer.
const ASK_FROM_PUBLISHED_PORT: &str = r#"
import socket
own = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
own.bind(("", 8080))
own.settimeout(5)
own.sendto(b"hello", ("10.20.20.50", 7001))
own.recv(2000)
"#;

pub(crate) fn filters_apply(lab: &Lab) {
    prepare(lab);
    filters_see_clients(lab);
    a_shaper_sees_clients(lab);
    let has_tcx = !ingress_filters(lab).contains(Hook::Uplink.program());
    if has_tcx {
        lab.ok("node01", &["/usr/bin/python3", "-c", TCX_PROGRAM]);
        await_ban(lab);
        assert_contains(&trace(lab), "tcx program other_tool on eth0");
        run(lab, "node01", "rm /sys/fs/bpf/other");
        await_filtered(lab, "node01", false);
    }
    add_filter(lab, "node01", DROP_BANNED);
    await_ban(lab);
    lab.set_options("node01", "firewall = \"bypass\"");
    await_status(lab, "no effect on published ports: tc filter bpf with pref 100 on eth0");
    wait_for("the client that the filter would drop", || reaches(lab, BANNED, PORT));
}

pub(crate) fn filters_and_qdiscs_apply_with_clsact(engine: Engine) {
    let lab = Lab::on_engine(engine, "tc", &["--attach-mode", "clsact"]);
    lab.form();
    prepare(&lab);
    filters_see_clients(&lab);
    a_shaper_sees_clients(&lab);
    a_shared_block_applies(&lab);
    an_ingress_qdisc_gets_no_egress_program(&lab);
    lab.stop();
}

fn prepare(lab: &Lab) {
    lab.create(WHO);
    lab.create("--name local --constraint node.hostname==node01 -p 8082:80 whoami");
    change_addresses(lab, "add");
    run(lab, "client", &format!("ip addr add {BANNED}/24 dev eth0"));
    run(lab, "client", &format!("ip addr add {BANNED6}/64 dev eth0 nodad preferred_lft 0"));
    wait_for("the client before its ban", || reaches(lab, BANNED, PORT));
    await_filtered(lab, "node01", false);
}

fn filters_see_clients(lab: &Lab) {
    let mut open = Client::outside(lab, PORT).connect(1);
    add_filter(lab, "node01", DROP_BANNED);
    await_ban(lab);
    assert_contains(&trace(lab), "whether it passes tc filter bpf with pref 100 on eth0");
    open[0].request().unwrap();
    remove_filter(lab, "node01");

    add_filter(lab, "node01", DROP_BANNED6);
    wait_for("the IPv6 ban", || !reaches(lab, BANNED6, PORT6) && reaches(lab, CLIENT6, PORT6));
    assert_blocked(lab, BANNED6, PORT6);
    await_filtered(lab, "node01", false);
    remove_filter(lab, "node01");
}

/// A shaper's packets return from ifb behind all ingress programs.
fn a_shaper_sees_clients(lab: &Lab) {
    wait_for("the local task", || reaches(lab, CLIENT, LOCAL_PORT));
    let mut open = Client::outside(lab, PORT).connect(1);
    run(lab, "node01", "ip link add shaper up type ifb");
    let redirect = "action mirred egress redirect dev shaper";
    add_filter(lab, "node01", &format!("protocol ip u32 match ip src {CLIENT} {redirect}"));
    await_filtered(lab, "node01", true);
    open[0].request().unwrap();
    assert!(reaches(lab, CLIENT, LOCAL_PORT));
    run(lab, "node01", "tc qdisc replace dev shaper root pfifo limit 0");
    assert_blocked(lab, CLIENT, LOCAL_PORT);
    assert!(reaches(lab, BANNED, LOCAL_PORT), "the shaper takes only the other address");
    remove_filter(lab, "node01");
    open[0].request().unwrap();
}

fn a_shared_block_applies(lab: &Lab) {
    replace_clsact(lab, "ingress_block 7 clsact");
    run(lab, "node01", &format!("tc filter add block 7 pref 100 {DROP_BANNED}"));
    await_ban(lab);
    await_status(lab, "eth0 has a shared block of ingress filters");
    assert_contains(&trace(lab), "tc filter bpf with pref 100 on eth0");

    // Without a program on eth0, netfilter is the only path.
    lab.set_options("node01", "firewall = \"bypass\"");
    await_status(lab, "eth0 has a shared block of ingress filters");
    await_ban(lab);
    wait_for("the IPv6 client", || reaches(lab, CLIENT6, PORT6));
    assert!(!swarmnet(lab, "master", "status").contains("firewall-bypassed"));
    lab.set_options("node01", "firewall = \"auto\"");
}

fn an_ingress_qdisc_gets_no_egress_program(lab: &Lab) {
    start_whoami(lab, "client", "", 7001);
    run(lab, "node01", GUEST);
    replace_clsact(lab, "ingress");
    wait_for("the ingress program", || ingress_filters(lab).contains(Hook::Uplink.program()));
    let in_guest = ["ip", "netns", "exec", "guest", "/usr/bin/python3", "-c"];
    lab.ok("node01", &[in_guest.as_slice(), &[ASK_FROM_PUBLISHED_PORT]].concat());
    assert!(!ingress_filters(lab).contains(Hook::UplinkEgress.program()));
    assert!(reaches(lab, CLIENT, PORT));
    assert!(!swarmnet(lab, "master", "status").contains("qdisc-unsuitable"));

    lab.set_options("node01", "firewall = \"bypass\"");
    await_status(lab, "eth0 has the qdisc ingress instead of clsact");
    assert_contains(&run(lab, "node01", "tc qdisc show dev eth0"), "qdisc ingress");

    lab.set_options("node01", "firewall = \"auto\"");
    await_filtered(lab, "node01", true);
    // TCP ports need no egress program.
    lab.docker("service rm who");
    await_filtered(lab, "node01", false);
    wait_for("the fast path", || reaches(lab, CLIENT, LOCAL_PORT));
}

/// Gives the uplink of node01 another qdisc. A running daemon could restore `clsact` between the two commands.
fn replace_clsact(lab: &Lab, qdisc: &str) {
    lab.lab_ok(&["pause", "node01", "daemon"]);
    run(lab, "node01", &format!("tc qdisc del dev eth0 clsact; tc qdisc add dev eth0 {qdisc}"));
    lab.lab_ok(&["resume", "node01", "daemon"]);
}

fn add_filter(lab: &Lab, host: &str, filter: &str) {
    run(lab, host, "tc qdisc replace dev eth0 clsact");
    run(lab, host, &format!("tc filter add dev eth0 ingress pref 100 {filter}"));
}

/// Removes the filter, and waits for the fast path.
fn remove_filter(lab: &Lab, host: &str) {
    run(lab, host, "tc filter del dev eth0 ingress pref 100");
    await_filtered(lab, host, false);
}

fn ingress_filters(lab: &Lab) -> String {
    run(lab, "node01", "tc filter show dev eth0 ingress")
}

fn await_ban(lab: &Lab) {
    await_filtered(lab, "node01", true);
    assert_blocked(lab, BANNED, PORT);
    wait_for("the client that is not banned", || reaches(lab, CLIENT, PORT));
}

fn assert_blocked(lab: &Lab, from: &str, to: &str) {
    for _ in 0..BLOCKED_REQUESTS {
        assert!(!reaches(lab, from, to), "{from} has reached {to}");
    }
}

fn trace(lab: &Lab) -> String {
    swarmnet(lab, "master", &format!("debug trace {CLIENT} node01:8080"))
}
