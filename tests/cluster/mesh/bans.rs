//! `swarmnet ban`, the label `swarmnet.publish.deny`, and the action for fail2ban.

use std::io::ErrorKind;
use std::net::TcpStream;
use std::time::{Duration, Instant};

use swarmnet_tests::harness::clients::Client;

use crate::lab::{CLIENT, HOSTS, Lab, Ran, address, assert_contains, binaries, wait_for};
use crate::mesh::ipv6::{ADDRESSES, CLIENT6, change_addresses};

/// Runs `swarmnet ban` on the worker that has the task.
fn ban(lab: &Lab, line: &str) -> Ran {
    lab.sh("node02", &format!("{}/swarmnet ban {line}", binaries().display()))
}

/// Returns a client of port 8080 for each node, by IPv4 and then by IPv6.
fn clients(lab: &Lab) -> Vec<Client> {
    let ipv4 = HOSTS.iter().map(|host| format!("{}:8080", address(host)));
    let ipv6 = ADDRESSES[1..].iter().map(|(_, address)| format!("[{address}]:8080"));
    ipv4.chain(ipv6).map(|to| Client::outside(lab, &to)).collect()
}

/// Returns the number of clients that can connect now.
fn served(clients: &[Client]) -> usize {
    let connects = |to| TcpStream::connect_timeout(&to, Duration::from_millis(500)).is_ok();
    let all = Vec::from_iter(clients.iter().map(|it| it.spawn(connects)));
    all.into_iter().map(|it| usize::from(it.join().unwrap())).sum()
}

pub(crate) fn hold_at_every_entry_node(lab: &Lab) {
    change_addresses(lab, "add");
    lab.create("--name who --constraint node.hostname==node02 -p 8080:80 whoami --ipv6");
    let clients = clients(lab);
    let serves = |count| wait_for(&format!("{count} served clients"), || served(&clients) == count);
    serves(6);
    assert_contains(&ban(lab, "add 10.20.20.104/29").text(), "10.20.20.110 of node node01");
    wait_for("the refusal of a further address", || {
        ban(lab, "add fd20::110 --for 1s").text().contains("of node node01")
    });
    assert_contains(&ban(lab, "add 10.20.20.500").text(), "is not an address");
    assert_contains(&ban(lab, "replace < /dev/null").text(), "the list is empty");

    let open = Vec::from_iter(clients.iter().flat_map(|it| it.connect(1)));
    assert_contains(
        &ban(lab, &format!("add {CLIENT} {CLIENT6} --for 1h")).stdout,
        "on node02 only",
    );
    assert_eq!(served(&clients), 0);
    for mut connection in open {
        assert_eq!(connection.receive().unwrap_err().kind(), ErrorKind::ConnectionReset);
    }
    wait_for("no socket in the task", || {
        lab.beside("node02", "who", &["ss", "-Ht", "state", "established"]).stdout.is_empty()
    });
    outlive_daemon_and_boot(lab, &clients);

    assert!(ban(lab, &format!("rm {CLIENT6}")).ok());
    serves(3);
    assert!(ban(lab, &format!("replace --for 5s <<END\n{CLIENT6} # a comment\nEND")).ok());
    assert_eq!(served(&clients[3..]), 0);
    serves(6);
    for (list, left) in [("10.20.20.48/29", 3), ("10.20.20.50,fd20::50", 0), ("192.0.2.0/24", 6)] {
        lab.docker(&format!(
            "service update --detach --label-add swarmnet.publish.deny={list} who"
        ));
        serves(left);
    }
}

pub(crate) fn have_lists_aliases_and_a_setting(lab: &Lab) {
    change_addresses(lab, "add");
    lab.create("--name who --constraint node.hostname==node02 -p 8080:80 -p mode=host,published=8081,target=80 whoami");
    let mut clients = clients(lab);
    clients.push(Client::outside(lab, "10.20.20.120:8081"));
    let serves = |count| wait_for(&format!("{count} served clients"), || served(&clients) == count);
    let change = |line: &str| assert_eq!(ban(lab, line).stderr, "", "{line}");
    let swarmnet = |line: &str| {
        lab.ok("master", &["sh", "-c", &format!("{}/swarmnet {line}", binaries().display())])
    };
    serves(7);
    change("replace --list public --skip-private <<END\n10.0.0.0/8\n224.0.0.0/3\nEND");
    serves(7);

    let known = swarmnet(&format!("debug client {CLIENT6}"));
    let alias = known.lines().nth(1).unwrap().split(' ').next().unwrap();
    let open: Vec<_> = clients[3..6].iter().flat_map(|client| client.connect(1)).collect();
    change(&format!("add --list long {alias}"));
    for mut connection in open {
        assert_eq!(connection.receive().unwrap_err().kind(), ErrorKind::ConnectionReset);
    }
    change(&format!("add --list short {alias} {CLIENT}"));
    assert_eq!(served(&clients), 0);
    change("replace --list short /dev/null");
    lab.lab_ok(&["kill", "node02", "host"]);
    lab.lab_ok(&["start", "node02", "host"]);
    change_addresses(lab, "replace");
    serves(4);
    assert_eq!(served(&clients[3..6]), 0);
    change(&format!("rm --list long {alias}"));
    serves(7);

    swarmnet(&format!("settings set publish.deny {CLIENT},{CLIENT6}"));
    serves(0);
    swarmnet("settings unset publish.deny");
    serves(7);
}

pub(crate) fn hold_with_a_failing_disk(lab: &Lab) {
    const FILE: &str = "/var/lib/swarmnet/bans.json";
    lab.create("--name who --constraint node.hostname==node02 -p 8080:80 whoami");
    let clients = &clients(lab)[..3];
    wait_for("the service", || served(clients) == 3);
    let status = || lab.sh("master", &format!("{}/swarmnet status", binaries().display())).text();
    lab.sh("node02", &format!("echo damaged > {FILE}"));
    wait_for("the finding about the file", || status().contains("bans.json cannot be read"));
    assert!(ban(lab, "replace /dev/null").ok());

    // A mount point cannot be replaced.
    lab.ok("node02", &["mount", "--bind", FILE, FILE]);
    for (verb, left) in [("add", 0), ("rm", 3), ("add", 0)] {
        assert_contains(&ban(lab, &format!("{verb} {CLIENT}")).text(), "the change is active");
        wait_for("the change", || served(clients) == left);
    }
    wait_for("the finding about the disk", || status().contains("bans cannot be written"));
    lab.ok("node02", &["umount", FILE]);
    wait_for("the stored ban", || lab.ok("node02", &["cat", FILE]).contains(CLIENT));
    wait_for("no finding", || !status().contains("bans.json"));
}

fn outlive_daemon_and_boot(lab: &Lab, clients: &[Client]) {
    let is_only_client_out = || {
        lab.await_page("master", "http://node01:8080/");
        served(clients) == 0
    };
    lab.lab_ok(&["kill", "node02", "daemon"]);
    assert!(is_only_client_out());
    lab.lab_ok(&["kill", "node02", "host"]);
    lab.lab_ok(&["start", "node02", "host"]);
    change_addresses(lab, "replace");
    assert!(is_only_client_out());
    let listed = Vec::from_iter(ban(lab, "ls").stdout.split_whitespace()).join(" ");
    let ends_in = |minutes| listed.contains(&format!("10.20.20.50/32 in {minutes} min "));
    assert!((50..=60).any(ends_in), "most of the hour is left: {listed}");
}

/// Debian's configuration with two jails on one log. The short one must not end the ban of the other.
const JAILS: &str = "
[DEFAULT]
banaction = swarmnet
maxretry = 2
[sshd]
enabled = false
[nginx-botsearch]
enabled = true
logpath = /run/bans/access.log
[short]
enabled = true
filter = nginx-botsearch
logpath = /run/bans/access.log
bantime = 3
";

pub(crate) fn come_from_fail2ban(lab: &Lab) {
    let setup = "mkdir /run/bans; cd /run/bans; cp -r /etc/fail2ban/. .
        echo \"$0\" > jail.d/test.local; echo \"$1\" > action.d/swarmnet.conf
        printf '[Definition]\ndbfile = None\nlogtarget = /run/bans/log\n' > fail2ban.local
        echo 'daemon off; events {} http { server { access_log /run/bans/access.log; return 404 none; } }' > nginx.conf";
    lab.ok(
        "node02",
        &["sh", "-ec", setup, JAILS, include_str!("../../../examples/fail2ban-action.conf")],
    );
    let mount = "--mount type=bind,src=/run/bans,dst=/run/bans";
    lab.create(&format!("--name web --constraint node.hostname==node02 -p 8080:80 {mount} nginx nginx -c /run/bans/nginx.conf"));
    let clients = &clients(lab)[..3];
    wait_for("nginx", || served(clients) == 3);
    let fail2ban = |line: &str| {
        let client = "fail2ban-client -c /run/bans -s /run/bans/socket -p /run/bans/pid";
        lab.ok(
            "node02",
            &["sh", "-c", &format!("PATH={}:$PATH {client} {line}", binaries().display())],
        )
    };
    fail2ban("start");
    let log = || lab.ok("node02", &["cat", "/run/bans/log"]);
    let mut before_ban = Instant::now();
    lab.ok(
        "client",
        &["curl", "-s", "http://master:8080/wp-login.php", "http://node01:8080/wp-login.php"],
    );
    wait_for("the ban in the log", || {
        let asked = Instant::now();
        let is_banned = log().contains("Ban 10.20.20.50");
        before_ban = if is_banned { before_ban } else { asked };
        is_banned
    });
    let mut took = Duration::ZERO;
    wait_for("the ban at all nodes", || {
        took = before_ban.elapsed();
        served(clients) == 0
    });
    println!("the client is out at most {took:?} after the ban");
    assert!(took < Duration::from_secs(1));
    wait_for("the end of the short ban", || log().contains("[short] Unban"));
    fail2ban("stop short");
    assert_eq!(served(clients), 0);
    fail2ban("unban 10.20.20.50");
    wait_for("the end of the ban", || served(clients) == 3);
    fail2ban("stop");
    assert!(!log().contains("ERROR"), "{}", log());
}
