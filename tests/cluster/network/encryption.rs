//! Encrypted networks, and nodes with public addresses, as users meet them. The lab's hosts share this machine's
//! kernel: without WireGuard, tasks wait, joins are refused, and every command says why; with it, they work.

use swarmnet_agent::netlink::wireguard::Wireguard;
use swarmnet_tests::harness::clients::Client;
use swarmnet_tests::harness::engine::Engine;

use crate::lab::{HOSTS, Lab, SLEEPER, assert_contains, binaries, wait_for};
use crate::operations::setup::block;
use crate::support::echo_client::{ECHO_SERVER, Echo, Transfer};
use crate::support::releases::{Installation, await_takeover, current_program};

const STACK: &str = r#"
version: "3.8"
services:
  web:
    image: whoami
    networks: [private]
    ports: ["8094:80"]
networks:
  private:
    attachable: true
    driver_opts:
      encrypted: ""
"#;
const REASON: &str = "its kernel has no WireGuard";
/// Public address of master in the lab's cloud.
const PUBLIC_MASTER: &str = "203.0.113.100";
const PUBLIC_NODE01: &str = "203.0.113.110";
const ENCRYPTION_PORT: &str = "udp dport 7946";
const NEVER: &str = "swarmnet settings set network.encryption never";

pub(crate) fn a_stack_runs_encrypted_or_says_why_not(lab: &Lab) {
    lab.form();
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("stack.yml");
    std::fs::write(&file, STACK).unwrap();
    lab.docker(&format!("stack deploy -c {} safe", file.display()));
    assert_contains(&lab.docker("network inspect safe_private"), r#""encrypted": """#);
    if Wireguard::open().is_ok() {
        for host in HOSTS {
            wait_for(host, || lab.sh("client", &format!("curl -sm 2 http://{host}:8094")).ok());
        }
    } else {
        every_command_names_the_reason(lab);
    }
    lab.create("--name clear --publish 8095:80 whoami");
    wait_for("a clear service answers", || lab.sh("client", "curl -sm 2 http://node01:8095").ok());
    lab.docker("stack rm safe");
    wait_for("no finding", || !swarmnet(lab, "status").contains("encrypt"));
    for host in HOSTS {
        wait_for("no tunnel", || !lab.ok(host, &["ip", "netns"]).contains("swarmnet\n"));
    }
}

fn swarmnet(lab: &Lab, command: &str) -> String {
    lab.on("node01", &[binaries().join("swarmnet").to_str().unwrap(), command]).text()
}

fn every_command_names_the_reason(lab: &Lab) {
    let error = || lab.task_errors("safe_web");
    let text = format!(
        "no suitable node (no WireGuard on 3 nodes): no encryption ({REASON}) on master, node01, node02"
    );
    wait_for("the task's reason", || error().contains(&text));
    let cannot = format!("this node cannot encrypt: {REASON}");
    assert_contains(&swarmnet(lab, "status"), &cannot);
    assert_contains(&swarmnet(lab, "check-config"), "! the kernel has no WireGuard");
    assert_contains(&lab.refused("node01", "run --network safe_private busybox true"), &cannot);
    let body = r#"{"Name": "second", "Driver": "overlay", "Options": {"encrypted": "false"}}"#;
    let (status, answer) = lab.post("/networks/create", body);
    assert_eq!(status, 201);
    assert_contains(&answer, &format!("node02 ({REASON}) cannot encrypt and will not run"));
    lab.docker("network rm second");
    let bridge = lab.refused("master", "network create -d bridge --scope swarm -o encrypted x");
    assert_contains(&bridge, "encrypted networks of drivers other than overlay are not supported");
}

/// Starts a swarm at the public address of master; returns the docker command that joins it.
fn init_in_public(lab: &Lab) -> String {
    lab.docker(&format!("swarm init --advertise-addr {PUBLIC_MASTER}"));
    let token = lab.docker("swarm join-token --quiet worker");
    format!("swarm join --token {} {PUBLIC_MASTER}:2377", token.trim())
}

fn run(lab: &Lab, host: &str, line: &str) {
    lab.ok(host, &["sh", "-ec", line]);
}

/// Waits until `swarmnet status` ends with exit code 0, and prints an expected text.
fn await_status(lab: &Lab, what: &str, is_expected: impl Fn(&str) -> bool) {
    wait_for(what, || {
        let status = lab.on("master", &[current_program().to_str().unwrap(), "status"]);
        status.ok() && is_expected(&status.text())
    });
}

fn await_clean_status(lab: &Lab) {
    await_status(lab, "a status without encryption findings", |text| !text.contains("encrypt"));
}

pub(crate) fn a_public_node_joins_only_if_it_can_encrypt(engine: Engine) {
    let lab = &Lab::on_engine(engine, "public", &["--cloud"]);
    let has_wireguard = Wireguard::open().is_ok();
    let join = init_in_public(lab);
    lab.apply_variant_to_swarm();
    block(lab, ENCRYPTION_PORT);
    let missing = match has_wireguard {
        true => ["`ufw allow 7946/udp`", "security groups"],
        false => ["`modprobe wireguard`", "master (its kernel has no WireGuard) cannot encrypt"],
    };
    // The manager reports its own lack shortly after `init`.
    wait_for("a refusal that names what is missing", || {
        let refusal = lab.refused("node01", &join);
        assert_contains(&refusal, "its address 203.0.113.110 is public");
        assert_contains(&refusal, NEVER);
        missing.iter().all(|words| refusal.contains(words))
    });
    assert_eq!(lab.nodes_at("master").len(), 1);
    let state = lab.ok("node01", &["docker", "info", "--format", "{{.Swarm.LocalNodeState}}"]);
    assert_eq!(state.trim(), "inactive");
    await_clean_status(lab);
    a_published_port_stays_open_and_is_named(lab, &join);

    if has_wireguard {
        joins_without_clear_text(lab, &join);
        block(lab, ENCRYPTION_PORT);
        block(lab, ENCRYPTION_PORT);
    }

    run(lab, "master", NEVER);
    run(lab, "node01", &format!("docker {join}"));
    lab.create("--name web --constraint node.hostname==node01 --publish 8080:80 whoami");
    lab.await_page("client", &format!("http://{PUBLIC_MASTER}:8080/"));
    lab.stop();
}

fn joins_without_clear_text(lab: &Lab, join: &str) {
    lab.switch_nft("delete table ip fault");
    // Network 3 has the calls of a manager to lost nodes, which carry no data.
    block(lab, "udp dport 4789 @th,96,24 != 3 counter");
    // The service is waiting, so that its client meets the first moments after the join.
    lab.docker(
        "service create -d --name early --constraint node.hostname==node01 -p 8081:80 whoami",
    );
    run(lab, "node01", &format!("docker {join}"));
    for entry in [PUBLIC_MASTER, PUBLIC_NODE01] {
        lab.await_page("client", &format!("http://{entry}:8081/"));
    }
    await_clean_status(lab);
    assert_contains(&lab.switch_nft("list table ip fault"), "counter packets 0 ");
    lab.switch_nft("delete table ip fault");
    lab.docker("service rm early");
    run(lab, "node01", "docker swarm leave");
    // The second join finds the port free again.
    run(lab, "node01", &format!("docker {join}"));
    wait_for("the tunnel", || lab.sh("node01", "ip link show swn-wx").ok());
    run(lab, "node01", "docker swarm leave");
}

/// On a single node, a service may have the port of the tunnel.
fn a_published_port_stays_open_and_is_named(lab: &Lab, join: &str) {
    lab.switch_nft("delete table ip fault");
    lab.create("--name gossip --publish 7946:80/udp whoami");
    let echo = format!("echo hello | socat -t 1 - UDP:{PUBLIC_MASTER}:7946 | grep -q .");
    wait_for("an answer at the port", || lab.sh("client", &echo).ok());
    block(lab, ENCRYPTION_PORT);
    let refusal = || lab.refused("node01", join);
    wait_for("the service's name", || refusal().contains("service gossip publishes port 7946/udp"));
    lab.docker("service rm gossip");
    wait_for("a refusal without the service", || !refusal().contains("gossip"));
}

/// Creates an echo server on node01; returns its clients on the overlay and through the mesh of master.
fn create_echo_clients(lab: &Lab) -> [Client; 2] {
    lab.docker("network create --driver overlay flat");
    let on_node = "--network flat --constraint node.hostname==";
    lab.create(&format!("--name server {on_node}node01 --publish 8080:80 {ECHO_SERVER}"));
    lab.create(&format!("--name caller {on_node}master {SLEEPER}"));
    let server = lab.address_in("node01", "server", "eth0");
    let echoes = |target: &str| format!("echo hello | nc -w 1 {target} | grep -q hello");
    wait_for("the echo server", || {
        lab.beside("master", "caller", &["sh", "-c", &echoes(&format!("{server} 80"))]).ok()
            && lab.sh("client", &echoes(&format!("{PUBLIC_MASTER} 8080"))).ok()
    });
    [
        Client::in_task(lab, "master", "caller", &format!("{server}:80")),
        Client::outside(lab, &format!("{PUBLIC_MASTER}:8080")),
    ]
}

pub(crate) fn an_upgrade_at_public_addresses_loses_no_connection(engine: Engine) {
    let installation = Installation::of_last_release();
    let lab = &installation.start_swarm(engine, "switch", &["--cloud"]);
    // The lab has formed its swarm at the private addresses.
    for host in HOSTS.iter().rev() {
        run(lab, host, "docker swarm leave --force");
    }
    let join = init_in_public(lab);
    for host in &HOSTS[1..] {
        run(lab, host, &format!("docker {join}"));
    }
    wait_for("all nodes", || lab.ready_nodes() == HOSTS.len());
    let clients = create_echo_clients(lab);
    let transfers = clients.each_ref().map(Transfer::start);
    let mut idle = clients.each_ref().map(Echo::connect);

    // The closed port keeps the pairs in clear text on a kernel with WireGuard, too.
    block(lab, ENCRYPTION_PORT);
    installation.replace(&current_program());
    for host in HOSTS {
        lab.restart_daemon(host);
        await_takeover(lab, host);
        wait_for("all nodes", || lab.ready_nodes() == HOSTS.len());
        transfers.iter().for_each(Transfer::await_block);
    }
    let has_wireguard = Wireguard::open().is_ok();
    let cause = if has_wireguard { "let 7946/udp pass" } else { REASON };
    await_status(lab, "the warning", |text| {
        ["is not encrypted yet", cause, NEVER].iter().all(|words| text.contains(words))
    });
    transfers.iter().for_each(Transfer::await_block);

    if has_wireguard {
        lab.switch_nft("delete table ip fault");
        await_clean_status(lab);
        // From here on, only the encrypted tunnel can carry the connections.
        block(lab, "udp dport 4789");
    } else {
        run(
            lab,
            "master",
            &format!("{} settings set network.encryption never", current_program().display()),
        );
        await_clean_status(lab);
    }
    for transfer in transfers {
        transfer.await_block();
        transfer.finish();
    }
    for connection in &mut idle {
        connection.exchange();
    }
    lab.stop();
}
