//! Clients that only wait get a reset when their task or their permission is gone, and not before.

use std::io::ErrorKind;
use std::time::{Duration, Instant};

use swarmnet_tests::harness::clients::{Client, Connection};

use crate::firewall::start_whoami;
use crate::lab::{Lab, SLEEPER, assert_contains, wait_for};
use crate::mesh::ipv6::change_addresses;

const RESET_WITHIN: Duration = Duration::from_secs(2);
/// Duration of a request that is not answered before the end of a case.
const LONG_REQUEST: Duration = Duration::from_secs(600);
/// Firewall that drops segments outside the window, as the routers of clients do.
const STRICT: &str = "add table inet strict; add chain inet strict in { type filter hook prerouting priority 0; }; \
                      add rule inet strict in ct state invalid drop";

/// Makes a dual-stack network with the service `caller` on every node.
fn create_callers(lab: &Lab) {
    lab.docker("network create -d overlay --ipv6 --subnet 10.68.0.0/24 --subnet fd68::/64 waits");
    lab.create(&format!("--name caller --mode global --network waits {SLEEPER}"));
}

/// Returns the addresses of the task of `db` on node01, with its VIP.
fn addresses_of_db(lab: &Lab) -> [String; 3] {
    let task = lab.address_in("node01", "db", "eth0");
    let vip = lab
        .ok("master", &["sh", "-c", "docker service inspect db | grep -o '10\\.68\\.0\\.[0-9]*'"]);
    [
        format!("{}:80", vip.trim()),
        format!("{task}:80"),
        format!("[fd68::{:x}]:80", task.octets()[3]),
    ]
}

fn from_task(lab: &Lab, host: &str, to: &str) -> (String, Vec<Connection>) {
    wait_for(to, || lab.beside(host, "caller", &["curl", "-gsfm2", to]).ok());
    (format!("task on {host} to {to}"), Client::in_task(lab, host, "caller", to).connect(3))
}

fn assert_resets(ways: Vec<(String, Vec<Connection>)>) {
    for (way, connections) in ways {
        for mut connection in connections {
            assert_eq!(
                connection.receive().map_err(|it| it.kind()),
                Err(ErrorKind::ConnectionReset),
                "{way}"
            );
        }
    }
}

pub(crate) fn follow_a_power_cut(lab: &Lab) {
    create_callers(lab);
    change_addresses(lab, "add");
    // With this rule, the clients of node02 pass its netfilter.
    for host in ["client", "node02"] {
        lab.ok(host, &["nft", STRICT]);
    }
    lab.docker("node update --availability pause node02");
    lab.create("--name db --network waits -p 8080:80 --constraint node.hostname!=master --label swarmnet.failover.after=2s whoami --ipv6");
    lab.docker("node update --availability active node02");
    let mut ways = Vec::from(addresses_of_db(lab).map(|to| from_task(lab, "master", &to)));
    ways.push(from_task(lab, "master", "10.20.20.100:8080"));
    for to in ["10.20.20.100:8080", "10.20.20.120:8080", "[fd20::100]:8080", "[fd20::120]:8080"] {
        wait_for(to, || lab.on("client", &["curl", "-gsfm2", to]).ok());
        ways.push((to.to_owned(), Client::outside(lab, to).connect(3)));
    }
    lab.lab_ok(&["pause", "node01", "host"]);
    lab.lab_ok(&["kill", "node01", "host"]);
    let tasks =
        || lab.docker("service ps --no-trunc --format {{.Node}}:{{.CurrentState}}:{{.Error}} db");
    wait_for("a successor", || tasks().contains("node02:Running"));
    let runs = Instant::now();
    assert_resets(ways);
    println!("  resets after {:?}", runs.elapsed());
    assert!(runs.elapsed() < RESET_WITHIN);
    lab.lab_ok(&["start", "node01", "host"]);
    wait_for("the end of the old task", || !tasks().contains("node01:Running"));
    assert_contains(&tasks(), "its node did not answer");
}

pub(crate) fn follow_a_removed_permission(lab: &Lab) {
    create_callers(lab);
    start_whoami(lab, "client", "", 8068);
    lab.create("--name db --network waits --constraint node.hostname==node01 whoami --ipv6");
    lab.create(&format!(
        "--name friend --network waits --constraint node.hostname==master {SLEEPER}"
    ));
    let addresses = addresses_of_db(lab);
    let mut ways: Vec<_> = addresses
        .iter()
        .flat_map(|to| ["master", "node01"].map(|host| from_task(lab, host, to)))
        .collect();
    for (_, connections) in &mut ways {
        connections[0].send(LONG_REQUEST).unwrap();
        connections[0].finish_sending().unwrap();
    }
    let egress = from_task(lab, "master", "10.20.20.50:8068");
    let mut allowed = Client::in_task(lab, "master", "friend", &addresses[0]).connect(1);
    lab.docker("service update -d --label-add swarmnet.policy.allow=friend db");
    assert_resets(ways);
    lab.docker("service update -d --label-add swarmnet.policy.egress=none caller");
    assert_resets(vec![egress]);
    allowed[0].request().unwrap();
}

pub(crate) fn spare_a_sole_writer_that_is_cut_off(lab: &Lab) {
    create_callers(lab);
    let availability = |to: &str| lab.docker(&format!("node update --availability {to} node02"));
    availability("pause");
    lab.create("--name db --network waits -p 8080:80 --constraint node.hostname!=master --mount source=data,target=/data --label swarmnet.failover.after=2s whoami --ipv6");
    availability("active");
    let [vip, ..] = addresses_of_db(lab);
    let (_, mut connections) = from_task(lab, "node02", &vip);
    let outside = Client::outside(lab, "10.20.20.120:8080");
    connections.extend(outside.connect(1));
    let load = outside.load();
    lab.lab_ok(&["cut", "master", "node01"]);
    wait_for("a node that is down", || lab.nodes_in_state("down") > 0);
    assert_contains(&lab.docker("service ps db"), "Pending");
    connections.extend(from_task(lab, "node02", &vip).1);
    connections.iter_mut().for_each(|it| drop(it.request().unwrap()));
    load.assert_no_failure("a cut from the manager");
}

pub(crate) fn spare_a_stopping_task_with_a_host_port(lab: &Lab) {
    lab.create("--name slow --constraint node.hostname==node01 -p mode=host,published=8081,target=80 --stop-grace-period 30s whoami");
    lab.await_page("client", "http://node01:8081/");
    let mut waiting = Client::outside(lab, "10.20.20.110:8081").connect(1);
    waiting[0].send(Duration::from_secs(5)).unwrap();
    lab.docker("service scale -d slow=0");
    waiting[0].receive().unwrap();
}
