//! Direct routing as the switch sees it: which packets go without VXLAN, and what their connections notice.
//!
//! The service `caller` runs on master, which is also the entry node, and `server` runs on node01.

use std::net::{Ipv4Addr, UdpSocket};
use std::time::Duration;

use swarmnet_agent::netlink::wireguard::Wireguard;
use swarmnet_tests::harness::clients::Client;
use swarmnet_tests::harness::engine::Engine;
use swarmnet_tests::harness::variant::{OLDER_NODE, last_release};

use crate::lab::{CLIENT, DEADLINE, HOSTS, Lab, SLEEPER, assert_contains, until, wait_for, within};
use crate::mesh::ipv6::{CLIENT6, change_addresses};
use crate::platforms::awkward::source_table;
use crate::platforms::products::swarmnet;
use crate::support::echo_client::{ECHO_SERVER, Echo, Transfer};
use crate::support::frames::{COPIES, IPV4, Mac, ROGUE, ethernet, send_from_host, udp};
use crate::support::port_counters::{PortCounters, Way, rules_for_task_addresses};
use crate::support::vip_client::call;

/// Node and name of a service with one task.
type Task = (&'static str, &'static str);

const CALLER: Task = ("master", "caller");
const SERVER: Task = ("node01", "server");
const WEB_SERVER: &str = "--publish 8080:80 whoami --ipv6";
const ENTRY: &str = "10.20.20.100:8080";
const TRACE: &str = "debug trace caller server:80";
/// Length of a request's body, and of its answer.
const BODY_BYTES: usize = 500_000;
/// Payload of a ping or a datagram that fills the MTU of a task, 1,450 bytes.
const FULL_PAYLOAD: usize = 1_422;
/// Longest pause of a connection whose path stops working.
const PAUSE_MAX: Duration = Duration::from_secs(2);
/// Time in which traffic would start several probes of a path.
const SEVERAL_PROBES: Duration = Duration::from_secs(2);

fn create(lab: &Lab, (node, name): Task, rest: &str) {
    lab.create(&format!("--name {name} --network flat --constraint node.hostname=={node} {rest}"));
}

/// Creates the network `flat` with both services; returns the server's address.
fn create_pair(lab: &Lab, server: &str) -> Ipv4Addr {
    lab.docker("network create -d overlay --ipv6 --subnet 10.77.0.0/24 --subnet fd77::/64 flat");
    create(lab, SERVER, server);
    create(lab, CALLER, SLEEPER);
    address_of(lab, SERVER, "eth0")
}

fn address_of(lab: &Lab, (node, name): Task, device: &str) -> Ipv4Addr {
    lab.address_in(node, name, device)
}

fn twin(address: Ipv4Addr) -> String {
    format!("[fd77::{:x}]", address.octets()[3])
}

/// Returns a shell line that sends a long request to whoami, and prints the length and the start of a long answer.
fn long_request(server: &str) -> String {
    let curl = "curl --globoff --silent --show-error --max-time 20 --data-binary @-";
    let request =
        format!("head -c {BODY_BYTES} /dev/zero | {curl} 'http://{server}/?size={BODY_BYTES}'");
    format!("page=$({request}); echo \"Length: ${{#page}}\"; echo \"$page\" | head -n 4")
}

#[track_caller]
fn assert_answer(printed: &str, client: &str) {
    assert_contains(printed, &format!("Length: {BODY_BYTES}\n"));
    assert_contains(printed, &format!("Remote: {client}:"));
}

/// Returns traffic of a task to an address of whoami, which must see the address `client`.
fn from_task(lab: &Lab, (node, name): Task, server: &str, client: &str) -> impl Fn() {
    let line = long_request(server);
    let url = format!("http://{server}/");
    wait_for(&url, || lab.beside(node, name, &["curl", "-gsfm2", &url]).ok());
    move || assert_answer(&lab.beside(node, name, &["sh", "-c", &line]).text(), client)
}

/// Returns traffic of the client host to a published port of whoami, which must see the address `client`.
fn from_outside(lab: &Lab, entry: &str, client: &str) -> impl Fn() {
    let line = long_request(entry);
    lab.await_page("client", &format!("http://{entry}/"));
    move || assert_answer(&lab.sh("client", &line).text(), client)
}

/// Repeats the traffic until it takes this way.
#[track_caller]
fn await_way(counters: &PortCounters<'_>, way: Way, what: &str, traffic: impl Fn()) {
    let mut counts = counters.take();
    let is_taken = until(|| {
        counts = counters.during(&traffic);
        counts.way() == Some(way)
    });
    assert!(is_taken, "{what} does not take the way {way:?}: {counts:?}");
    assert_eq!(counts.syn, 0, "{what}: a SYN has left the tunnel");
}

/// Repeats the traffic, and checks that not even a probe has a task's address.
#[track_caller]
fn assert_only_tunnel(counters: &PortCounters<'_>, what: &str, traffic: impl Fn()) {
    within(SEVERAL_PROBES, || {
        traffic();
        false
    });
    let counts = counters.take();
    assert!(counts.tunnel > 0 && counts.task_address == 0, "{what}: {counts:?}");
}

fn set(lab: &Lab, value: &str) {
    lab.set_direct_routing(Some(value));
}

/// Waits until a command of swarmnet on the manager prints these words.
#[track_caller]
fn await_words(lab: &Lab, command: &str, words: &str) {
    let mut printed = String::new();
    until(|| {
        printed = swarmnet(lab, "master", command);
        printed.contains(words)
    });
    assert_contains(&printed, words);
}

pub(crate) fn omits_the_vxlan_header(lab: &Lab) {
    let refusal = lab.sh("master", "swarmnet settings set network.direct-routing perhaps");
    assert!(!refusal.ok(), "an invalid value was accepted");
    assert_contains(&refusal.stderr, "network.direct-routing");
    assert_contains(&refusal.stderr, "is not auto or true or false");

    lab.with_direct_routing(true, || {
        let server = create_pair(lab, WEB_SERVER);
        let caller = address_of(lab, CALLER, "eth0");
        let shown = lab.docker("service inspect server --format {{.Endpoint.VirtualIPs}}");
        let vip = shown.split([' ', '/']).find(|word| word.starts_with("10.77.")).unwrap();
        let counters = PortCounters::add(lab, SERVER.0);
        for (what, called, client) in [
            ("the overlay", server.to_string(), caller.to_string()),
            ("the VIP", vip.to_owned(), caller.to_string()),
            ("IPv6", twin(server), twin(caller)),
        ] {
            await_way(&counters, Way::Direct, what, from_task(lab, CALLER, &called, &client));
        }
        await_way(&counters, Way::Direct, "the mesh", from_outside(lab, ENTRY, CLIENT));
        await_words(lab, TRACE, "goes directly to node01");
    });
}

fn set_tunnel_offload(lab: &Lab, state: &str) {
    for host in HOSTS {
        lab.ok(host, &["ethtool", "--features", "eth0", "tx-udp_tnl-segmentation", state]);
    }
}

/// Waits until the traffic has left its direct path, and checks that it starts no further probe.
#[track_caller]
fn await_only_tunnel(counters: &PortCounters<'_>, what: &str, traffic: impl Fn()) {
    wait_for("no frame with a task's address", || counters.during(&traffic).task_address == 0);
    assert_only_tunnel(counters, what, traffic);
}

pub(crate) fn is_the_default_without_tunnel_offload(lab: &Lab) {
    const STRANGER: &str = "203.0.113.7";
    lab.form();
    lab.set_direct_routing(None);
    set_tunnel_offload(lab, "off");
    let server = create_pair(lab, WEB_SERVER).to_string();
    let caller = address_of(lab, CALLER, "eth0").to_string();
    let overlay = from_task(lab, CALLER, &server, &caller);
    let counters = PortCounters::add(lab, SERVER.0);
    await_way(&counters, Way::Direct, "the overlay", &overlay);
    await_way(&counters, Way::Direct, "a private client", from_outside(lab, ENTRY, CLIENT));
    await_words(lab, "connectivity test", "ways of these paths: 6 direct");

    lab.ok("client", &["ip", "address", "add", STRANGER, "dev", "eth0"]);
    lab.ok("client", &["ip", "route", "add", "10.20.20.100", "dev", "eth0", "src", STRANGER]);
    for table in ["main", source_table()] {
        lab.ok(CALLER.0, &["ip", "route", "replace", STRANGER, "via", CLIENT, "table", table]);
    }
    await_only_tunnel(&counters, "a public client", from_outside(lab, ENTRY, STRANGER));
    let trace = format!("debug trace {STRANGER} master:8080");
    await_words(lab, &trace, "the client or the task has a public address");

    set_tunnel_offload(lab, "on");
    await_only_tunnel(&counters, "tunnel offload", &overlay);
    await_words(lab, "connectivity test", "6 VXLAN\n  master has tunnel offload");
}

/// Sends a full datagram from a task to whoami; returns the answer, if there is one.
fn answer_to_datagram(lab: &Lab, (node, name): Task, server: Ipv4Addr) -> String {
    let send = format!("exec 3<>/dev/udp/{server}/80; printf %0{FULL_PAYLOAD}d 0 >&3");
    let receive = "timeout 3 dd bs=2000 count=1 status=none <&3";
    lab.beside(node, name, &["bash", "-c", &format!("{send}; {receive}")]).stdout
}

fn full_datagrams_stay_in_the_tunnel(lab: &Lab, counters: &PortCounters<'_>, server: Ipv4Addr) {
    let link = lab.beside(CALLER.0, CALLER.1, &["ip", "link", "show", "eth0"]);
    assert_contains(&link.stdout, "mtu 1450 ");
    assert_only_tunnel(counters, "a full ping", || {
        let ping = format!("busybox ping -W 9 -c 1 -s {FULL_PAYLOAD} {server}");
        let printed = lab.beside(CALLER.0, CALLER.1, &["sh", "-c", &ping]).text();
        assert_contains(&printed, "1 packets received");
    });
    assert_only_tunnel(counters, "a full datagram", || {
        let answer = answer_to_datagram(lab, CALLER, server);
        assert_contains(&answer, &format!("Datagram: {FULL_PAYLOAD} bytes"));
    });
}

/// All tasks of a node share the path to a port, so its proof must not let another task in.
fn a_policy_holds(lab: &Lab, counters: &PortCounters<'_>, server: Ipv4Addr) {
    const STRANGER: Task = (CALLER.0, "stranger");
    create(lab, STRANGER, SLEEPER);
    let mut open = Client::in_task(lab, STRANGER.0, STRANGER.1, &format!("{server}:80")).connect(1);
    lab.docker("service update --detach --label-add swarmnet.policy.allow=caller server");
    wait_for("a refusal", || {
        call(lab, STRANGER.0, STRANGER.1, &format!("{server} 80")).contains("refused")
    });
    let [called, client] =
        [server, address_of(lab, CALLER, "eth0")].map(|address| address.to_string());
    await_way(counters, Way::Direct, "an allowed call", from_task(lab, CALLER, &called, &client));
    assert!(open[0].request().is_err(), "the stranger's connection is still served");
    assert_contains(&answer_to_datagram(lab, CALLER, server), "Hostname");
    assert_eq!(answer_to_datagram(lab, STRANGER, server), "");
}

pub(crate) fn keeps_the_mtu_clients_and_policies(lab: &Lab) {
    change_addresses(lab, "add");
    lab.with_direct_routing(true, || {
        let server = create_pair(lab, WEB_SERVER);
        let counters = PortCounters::add(lab, SERVER.0);
        let client = format!("[{CLIENT6}]");
        let by_ipv6 = from_outside(lab, "[fd20::100]:8080", &client);
        full_datagrams_stay_in_the_tunnel(lab, &counters, server);
        await_way(&counters, Way::Direct, "an IPv6 client", by_ipv6);
        a_policy_holds(lab, &counters, server);
    });
    change_addresses(lab, "del");
}

pub(crate) fn leaves_an_ambiguous_network_in_the_tunnel(lab: &Lab) {
    lab.with_direct_routing(true, || {
        let server = create_pair(lab, WEB_SERVER).to_string();
        let caller = address_of(lab, CALLER, "eth0").to_string();
        let overlay = from_task(lab, CALLER, &server, &caller);
        let counters = PortCounters::add(lab, SERVER.0);
        // Overlay networks cannot overlap each other, but a node may get a route to the same addresses.
        for (node, _) in [SERVER, CALLER] {
            await_way(&counters, Way::Direct, "the overlay", &overlay);
            lab.ok(node, &["ip", "route", "add", "10.77.0.0/16", "via", "10.20.20.1"]);
            await_only_tunnel(&counters, &format!("a route on {node}"), &overlay);
            await_way(&counters, Way::Direct, "the mesh", from_outside(lab, ENTRY, CLIENT));
            await_words(lab, TRACE, &format!("on {node}, the address also belongs to another"));
            lab.ok(node, &["ip", "route", "del", "10.77.0.0/16"]);
        }
    });
}

pub(crate) fn leaves_an_encrypted_network_in_wireguard(lab: &Lab) {
    const SECRET_CALLER: Task = (CALLER.0, "secret-caller");
    const SECRET_SERVER: Task = (SERVER.0, "secret-server");
    lab.with_direct_routing(true, || {
        let server = create_pair(lab, WEB_SERVER).to_string();
        let caller = address_of(lab, CALLER, "eth0").to_string();
        let counters = PortCounters::add(lab, SERVER.0);
        lab.docker("network create -d overlay --opt encrypted --subnet 10.77.1.0/24 secret");
        for (node, name) in [SECRET_CALLER, SECRET_SERVER] {
            let place = format!("--network secret --constraint node.hostname=={node}");
            lab.docker(&format!("service create --detach --name {name} {place} whoami"));
        }
        let shows = |words: &str| {
            let list = "service ps --no-trunc --format {{.CurrentState}}{{.Error}}";
            let tasks = lab.docker(&format!("{list} secret-caller secret-server"));
            tasks.lines().filter(|task| task.contains(words)).count() == 2
        };
        if Wireguard::open().is_ok() {
            wait_for("both tasks", || shows("Running"));
            let [client, called] = [SECRET_CALLER, SECRET_SERVER]
                .map(|task| address_of(lab, task, "eth0").to_string());
            let encrypted = from_task(lab, SECRET_CALLER, &called, &client);
            within(SEVERAL_PROBES, || {
                encrypted();
                false
            });
        } else {
            wait_for("tasks that wait for encryption", || shows("no WireGuard"));
        }
        let counts = counters.take();
        assert_eq!((counts.task_address, counts.tunnel), (0, 0), "packets without encryption");
        await_way(
            &counters,
            Way::Direct,
            "a plain network",
            from_task(lab, CALLER, &server, &caller),
        );
    });
}

/// Clients of the echo server, on the overlay and through the mesh.
struct EchoClients<'a> {
    clients: [Client; 2],
    counters: PortCounters<'a>,
}

impl<'a> EchoClients<'a> {
    fn create(lab: &'a Lab, options: &str) -> Self {
        let server = create_pair(lab, &format!("--publish 8080:80 {options}{ECHO_SERVER}"));
        let server = format!("{server}:80");
        let echoes = |address: &str| {
            let (host, port) = address.split_once(':').unwrap();
            format!("echo hello | nc -w 1 {host} {port} | grep -q hello")
        };
        let from_caller = || lab.beside(CALLER.0, CALLER.1, &["sh", "-c", &echoes(&server)]).ok();
        wait_for("the echo server", || from_caller() && lab.sh("client", &echoes(ENTRY)).ok());
        let clients =
            [Client::in_task(lab, CALLER.0, CALLER.1, &server), Client::outside(lab, ENTRY)];
        Self { clients, counters: PortCounters::add(lab, SERVER.0) }
    }

    /// Checks that transfers and idle connections take `ways` before and after a change, and hardly pause.
    #[track_caller]
    fn assert_survive(&self, what: &str, ways: [Way; 2], change: impl FnOnce()) {
        let transfers = self.clients.each_ref().map(Transfer::start);
        let blocks = || transfers.iter().for_each(Transfer::await_block);
        await_way(&self.counters, ways[0], &format!("a transfer before {what}"), blocks);
        let mut idle = self.clients.each_ref().map(Echo::connect);
        change();
        await_way(&self.counters, ways[1], &format!("a transfer after {what}"), blocks);
        let pauses = transfers.map(Transfer::finish);
        let idle_pauses = idle.each_mut().map(Echo::exchange);
        println!("  {what}: transfers paused for {pauses:?}, idle connections for {idle_pauses:?}");
        let longest = pauses.into_iter().chain(idle_pauses).max().unwrap();
        assert!(longest < PAUSE_MAX, "{what}: a pause of {longest:?}");
    }
}

pub(crate) fn breaks_no_connection(lab: &Lab) {
    set(lab, "false");
    let clients = EchoClients::create(lab, "");
    clients.assert_survive("switching on", [Way::Tunnel, Way::Direct], || set(lab, "true"));
    clients.assert_survive("switching off", [Way::Direct, Way::Tunnel], || set(lab, "false"));
    set(lab, "true");
    survive_changes_of_the_segment(lab, &clients, "02:00:00:00:77:01");
    clients.assert_survive("killing the daemons", [Way::Direct; 2], || {
        for (node, _) in [CALLER, SERVER] {
            lab.lab_ok(&["kill", node, "daemon"]);
        }
    });
    // Without a daemon, the kernel has to announce the new MAC, as for VXLAN and the host itself.
    lab.ok(SERVER.0, &["sysctl", "net.ipv4.conf.eth0.arp_notify=1"]);
    survive_changes_of_the_segment(lab, &clients, "02:00:00:00:77:02");
}

fn survive_changes_of_the_segment(lab: &Lab, clients: &EchoClients<'_>, new_mac: &str) {
    clients.assert_survive("a filter's start", [Way::Direct, Way::Tunnel], || {
        let rules = rules_for_task_addresses("drop");
        let chain = format!("chain frames {{ type filter hook forward priority 0; {rules} }}");
        lab.switch_nft(&format!("table bridge no_tasks {{ {chain}; }}"));
    });
    clients.assert_survive("the filter's end", [Way::Tunnel, Way::Direct], || {
        lab.switch_nft("delete table bridge no_tasks");
    });
    clients.assert_survive("a new MAC", [Way::Direct; 2], || {
        lab.ok(SERVER.0, &["ip", "link", "set", "eth0", "address", new_mac]);
    });
}

fn mac_of_host(lab: &Lab, host: &str) -> Mac {
    let text = lab.ok(host, &["cat", "/sys/class/net/eth0/address"]);
    let bytes = text.trim().split(':').map(|byte| u8::from_str_radix(byte, 16).unwrap());
    Mac::try_from(bytes.collect::<Vec<_>>()).unwrap()
}

pub(crate) fn takes_no_frames_of_other_hosts(lab: &Lab) {
    const PORT: u16 = 81;
    const HONEST: &str = "honest";
    lab.with_direct_routing(true, || {
        let EchoClients { clients, counters } = EchoClients::create(lab, "--publish 8081:81/udp ");
        let in_server = Client::in_task(lab, SERVER.0, SERVER.1, &format!("0.0.0.0:{PORT}"));
        let listener = in_server.spawn(UdpSocket::bind).join().unwrap().unwrap();
        listener.set_read_timeout(Some(DEADLINE)).unwrap();
        let next_datagram = || {
            let mut buffer = [0; 64];
            let length = listener.recv(&mut buffer).expect("a datagram");
            String::from_utf8_lossy(&buffer[..length]).into_owned()
        };
        // While these transfers run, the server's node expects direct frames for both addresses of the task.
        let transfers = clients.each_ref().map(Transfer::start);
        await_way(&counters, Way::Direct, "a transfer", || {
            transfers.iter().for_each(Transfer::await_block);
        });

        let server = address_of(lab, SERVER, "eth0");
        let overlay = (address_of(lab, CALLER, "eth0"), server);
        let mesh = (CLIENT.parse().unwrap(), address_of(lab, SERVER, "gw0"));
        let [node, client] = [SERVER.0, "client"].map(|host| mac_of_host(lab, host));
        let of_client = PortCounters::add(lab, "client");
        for (source, destination) in [overlay, mesh] {
            let frame = ethernet(node, client, IPV4, &udp(source, destination, (1, PORT)));
            let counts = of_client.during(|| send_from_host(lab, "client", &frame));
            assert!(counts.task_address >= COPIES, "the frames were not sent: {counts:?}");
        }
        // The forged datagrams would be in the socket's queue before these.
        let send = |address: &str| format!("printf {HONEST} >/dev/udp/{address}");
        lab.beside(CALLER.0, CALLER.1, &["bash", "-c", &send(&format!("{server}/{PORT}"))]);
        lab.ok("client", &["bash", "-c", &send("10.20.20.100/8081")]);
        let heard = [next_datagram(), next_datagram()];
        assert_eq!(heard, [HONEST; 2], "{ROGUE:?} is the content of the forged frames");
        for transfer in transfers {
            transfer.finish();
        }
    });
}

pub(crate) fn in_a_cloud_falls_back(engine: Engine) {
    let lab = &Lab::on_engine(engine, "direct-cloud", &["--swarm", "--cloud"]);
    // These count from the start, so that the first probes are included.
    let counters = [CALLER, SERVER].map(|(node, _)| PortCounters::add(lab, node));
    set(lab, "true");
    let server = create_pair(lab, WEB_SERVER).to_string();
    let caller = address_of(lab, CALLER, "eth0").to_string();
    let overlay = from_task(lab, CALLER, &server, &caller);
    await_words(lab, "connectivity test", "ways of these paths: 6 VXLAN");
    await_words(lab, TRACE, "master reaches node01 through a router");
    let mesh = from_outside(lab, "203.0.113.100:8080", "203.0.113.50");
    for counters in &counters {
        assert_only_tunnel(counters, "the overlay", &overlay);
        assert_only_tunnel(counters, "the mesh", &mesh);
    }
    lab.stop();
}

pub(crate) fn works_with_the_last_release(engine: Engine) {
    const OLDER: Task = (OLDER_NODE, "older");
    let program = format!("{OLDER_NODE}={}", last_release().display());
    let options = ["--swarm", "--swarmnet-on", &program];
    let lab = &Lab::on_engine(engine, "direct", &options);
    let of_older_node = PortCounters::add(lab, OLDER_NODE);
    set(lab, "true");
    let server = create_pair(lab, WEB_SERVER).to_string();
    create(lab, OLDER, "--publish 8081:80 whoami");
    let [caller, older] = [CALLER, OLDER].map(|task| address_of(lab, task, "eth0").to_string());

    let counters = PortCounters::add(lab, SERVER.0);
    await_way(&counters, Way::Direct, "the overlay", from_task(lab, CALLER, &server, &caller));
    await_way(&counters, Way::Direct, "the mesh", from_outside(lab, ENTRY, CLIENT));

    await_way(&of_older_node, Way::Direct, "calls to it", from_task(lab, CALLER, &older, &caller));
    await_way(&of_older_node, Way::Direct, "its calls", from_task(lab, OLDER, &server, &older));
    for entry in ["10.20.20.100:8081", "10.20.20.120:8080"] {
        await_way(&of_older_node, Way::Direct, entry, from_outside(lab, entry, CLIENT));
    }
    let view = lab.ok(OLDER_NODE, &["swarmnet", "debug", "drops", "-o", "json"]);
    let view: serde_json::Value = serde_json::from_str(&view).unwrap();
    let drops = view["drops"].as_array().unwrap();
    // Each container sends some multicasts and ARP probes when it starts.
    let is_noise = |drop: &&serde_json::Value| {
        ["MCAST_BCAST", "ARP_UNKNOWN", "IPV6_OFF"].iter().any(|reason| drop["reason"] == *reason)
    };
    let others: Vec<_> = drops.iter().filter(|drop| !is_noise(drop)).collect();
    assert!(others.is_empty(), "the older node has dropped packets: {others:?}");

    // This comes last, because a node counts late answers to a connectivity test as drops.
    await_words(lab, "connectivity test", "ways of these paths: 6 direct");
    lab.stop();
}
