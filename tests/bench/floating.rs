//! The holder of a floating address fails: swarmnet beside keepalived in front of the same routing mesh.
//!
//! All addresses are on the same node, so each round is one failure for all of them. The node is
//! frozen with its link down, which the others cannot tell from a power cut, and needs no boot.

use std::process::Child;
use std::thread::{scope, sleep};
use std::time::Duration;

use swarmnet_tests::harness::clients::{Client, Connection};
use swarmnet_tests::harness::floating::choose_holder;
use swarmnet_tests::harness::lab::{HOSTS, Lab, wait_for};

use crate::figures::Samples;
use crate::report::{Row, Unit};

const ROUNDS: usize = 20;
const CONNECTIONS: usize = 60;
const OURS: &str = "10.20.20.200";
/// Name, address and options of each VRRP instance.
const PEERS: [(&str, &str, &str); 2] = [
    ("keepalived, defaults", "10.20.20.201", ""),
    ("keepalived, 100 ms", "10.20.20.202", "version 3\nadvert_int 0.1"),
];
const VICTIM: &str = "node01";
/// Time after the failure until the open connections are used.
const WINDOW: Duration = Duration::from_secs(5);

pub(crate) fn measure(lab: &Lab) -> Vec<Row> {
    // Each address has its own tasks, so that the clients' ports do not collide there.
    let web = format!("web --label swarmnet.publish.floating={OURS}");
    let services = [(&*web, OURS, 8080), ("slow", PEERS[0].1, 8081), ("fast", PEERS[1].1, 8082)];
    let clients = services.map(|(name, address, port)| {
        lab.create(&format!(
            "--name {name} --mode global -p {port}:80 --hostname {{{{.Node.Hostname}}}} whoami"
        ));
        Client::outside(lab, &format!("{address}:{port}"))
    });
    let daemons = HOSTS.map(|host| keepalived(lab, host));
    let (mut gaps, mut kept) = <([Samples; 3], [Samples; 3])>::default();
    for _ in 0..ROUNDS {
        bring_addresses_to_victim(lab);
        let open = clients.each_ref().map(|client| client.connect(CONNECTIONS));
        let loads = clients.each_ref().map(Client::load);
        sleep(Duration::from_millis(rand::random_range(500..1500)));
        lab.lab_ok(&["pause", VICTIM, "host"]);
        sleep(WINDOW);
        // A gap must end with an answer, not with the window.
        clients.iter().for_each(|client| _ = client.connect(1));
        let outcomes = scope(|threads| {
            let finishing = loads.map(|load| threads.spawn(|| load.finish()));
            let asking = open.map(|open| threads.spawn(|| surviving_percent(open)));
            kept.iter_mut().zip(asking).for_each(|(kept, it)| kept.push(it.join().unwrap()));
            lab.lab_ok(&["resume", VICTIM, "host"]);
            finishing.map(|thread| thread.join().unwrap())
        });
        gaps.iter_mut().zip(outcomes).for_each(|(gaps, it)| gaps.push(it.gap.as_secs_f64() * 1e3));
    }
    daemons.into_iter().for_each(|mut daemon| _ = daemon.wait());
    let worst = gaps.each_ref().map(|gaps| {
        let mut worst = Samples::new();
        worst.push(gaps.spread().1);
        worst
    });
    let figures = [
        ("median gap", Unit::Milliseconds, gaps),
        ("worst gap", Unit::Milliseconds, worst),
        ("open connections that survive", Unit::Share, kept),
    ];
    let rows = |(name, unit, [ours, peers @ ..]): (&'static str, Unit, [Samples; 3])| {
        PEERS.iter().zip(peers).map(move |((peer_name, ..), peer)| Row {
            name: format!("{name} / {peer_name}"),
            unit,
            ours: ours.clone(),
            peer,
            conditions: Vec::new(),
        })
    };
    figures.into_iter().flat_map(rows).collect()
}

/// Starts keepalived, which runs until its input is closed.
fn keepalived(lab: &Lab, host: &str) -> Child {
    // Backups of equal priority take over together, and the one that yields may keep the clients.
    let priority = match host {
        VICTIM => 250,
        "node02" => 200,
        _ => 100,
    };
    let instance = |(id, (_, address, options)): (u8, (&str, &str, &str))| {
        format!(
            "vrrp_instance i{id} {{\ninterface eth0\nvirtual_router_id {id}\npriority {priority}\n{options}\nvirtual_ipaddress {{\n{address}/24\n}}\n}}\n"
        )
    };
    let script = "printf %s \"$0\" >/run/keepalived.conf; keepalived --dont-fork --vrrp -f /run/keepalived.conf & cat; kill $!; wait";
    lab.spawn(host, &["sh", "-c", script, &(1..).zip(PEERS).map(instance).collect::<String>()])
}

fn bring_addresses_to_victim(lab: &Lab) {
    choose_holder(lab, VICTIM, &[OURS]);
    wait_for("keepalived's addresses on the victim", || {
        HOSTS.iter().all(|host| {
            let addresses = lab.ok(host, &["ip", "address"]);
            PEERS.iter().all(|(_, it, _)| addresses.contains(it) == (*host == VICTIM))
        })
    });
    wait_for("all tasks", || lab.docker("service ls").matches("3/3").count() == 3);
    lab.ok("master", &["swarmnet", "status", "--wait", "60"]);
}

/// Returns the share of the connections to tasks on the other nodes that still get an answer.
fn surviving_percent(mut open: Vec<Connection>) -> f64 {
    open.retain(|connection| connection.task != VICTIM);
    // A broken connection may stay silent, so all of them wait for their timeout together.
    let answered = scope(|threads| {
        let requests: Vec<_> = open.iter_mut().map(|it| threads.spawn(|| it.request())).collect();
        requests.into_iter().flat_map(|request| request.join().unwrap()).count()
    });
    100.0 * answered as f64 / open.len() as f64
}
