//! Names: what a task finds, what it does not see, and who answers when parts of the cluster do not.

use std::time::Instant;

use swarmnet_tests::harness::place::Place;

use crate::lab::{HOSTS, Lab, SLEEPER, assert_contains, wait_for};
use crate::support::names_client::{
    DOCKERS, Flood, OUTSIDE, OUTSIDE_ADDR, TRY, Upstream, ask, ask_at, ask_for,
};

fn on(host: &str) -> String {
    format!("--constraint node.hostname=={host}")
}

/// Addresses of a service's running tasks, in order, behind an `ok`.
fn tasks_of(lab: &Lab, service: &str) -> String {
    let mut found: Vec<std::net::Ipv4Addr> =
        lab.task_addresses(service).iter().map(|address| address.parse().unwrap()).collect();
    found.sort_unstable();
    found.iter().fold("ok".to_owned(), |text, addr| format!("{text} {addr}"))
}

pub(crate) fn services_and_tasks_are_found_by_name(lab: &Lab) {
    lab.form();
    lab.docker("network create --driver overlay front");
    lab.docker("network create --driver overlay back");
    lab.docker("network create --driver overlay hidden");
    let replicas = "--replicas 2 --hostname peer-{{.Task.Slot}} --network name=front,alias=www";
    lab.create(&format!("--name server {replicas} {} whoami", on("node01")));
    lab.create(&format!(
        "--name robin --replicas 2 --endpoint-mode dnsrr --network back {} whoami",
        on("node01")
    ));
    lab.create(&format!("--name secret --network hidden {} whoami", on("node02")));
    let two = "--network front --network back";
    lab.create(&format!("--name caller {two} {} {SLEEPER}", on("node02")));
    let server = format!("ok {}", lab.vip("server"));
    for name in ["server", "SERVER", "server.front", "www", "www.front"] {
        assert_eq!(ask(lab, "node02", "caller", name), server, "{name}");
    }
    assert_eq!(ask_for(lab, "node02", "caller", "server", "A", "tcp"), server);
    wait_for("both tasks by name", || {
        ask(lab, "node02", "caller", "tasks.server") == tasks_of(lab, "server")
    });
    let by_host_name = ["peer-1", "PEER-2.front"].map(|name| ask(lab, "node02", "caller", name));
    let mut members: Vec<_> = by_host_name.iter().map(|it| it.trim_start_matches("ok ")).collect();
    members.sort_unstable_by_key(|addr| addr.parse::<std::net::Ipv4Addr>().unwrap());
    assert_eq!(format!("ok {}", members.join(" ")), tasks_of(lab, "server"), "by host name");
    wait_for("both tasks of a service without VIP", || {
        ask(lab, "node02", "caller", "robin") == tasks_of(lab, "robin")
    });
    assert_eq!(ask_for(lab, "node02", "caller", "server", "AAAA", "udp"), "ok");
    for name in ["secret", "tasks.secret", "secret.hidden", "server.back", "nobody"] {
        let answer = ask(lab, "node02", "caller", name);
        assert!(!answer.starts_with("ok"), "{name}: {answer}");
    }
    let page = crate::network::overlay::inside(
        lab,
        "node02",
        "caller",
        "timeout 5 wget -q -O - http://server/",
    );
    assert_contains(&page, "Hostname");
    lab.converge("service scale server=1");
    wait_for("a task that is gone is not named", || {
        let answer = ask(lab, "node02", "caller", "tasks.server");
        answer == tasks_of(lab, "server") && answer.split(' ').count() == 2
    });
}

/// Distributed stores become healthy only once their members have found each other.
pub(crate) fn a_member_is_found_before_it_is_healthy(lab: &Lab) {
    lab.form();
    lab.docker("network create --driver overlay front");
    lab.create(&format!("--name caller --network front {} {SLEEPER}", on("node02")));
    lab.docker(&format!(
        "service create --detach --name member --hostname member --network front {} \
         --health-interval 1s --health-retries 1000 --health-cmd ls${{IFS}}/tmp/healthy {SLEEPER}",
        on("node01")
    ));
    let virtual_address = || format!("ok {}", lab.vip("member"));
    wait_for("the task starts", || lab.tasks_in_state("member", "starting") > 0);
    let own = format!("ok {}", crate::network::overlay::address_of(lab, "member"));
    wait_for("the starting task by its name", || ask(lab, "node02", "caller", "member") == own);
    wait_for("the service, once it has a healthy task", || {
        crate::network::overlay::inside(lab, "node01", "member", "touch /tmp/healthy");
        ask(lab, "node02", "caller", "member") == virtual_address()
    });
}

/// All tasks of a node share one resolver.
pub(crate) fn found_beside_a_task_that_floods(lab: &Lab) {
    const QUESTIONS: u32 = 10;
    lab.form();
    lab.docker("network create --driver overlay front");
    for name in ["greedy", "caller"] {
        lab.create(&format!("--name {name} --network front {} {SLEEPER}", on("node02")));
    }
    let greedy = format!("ok {}", lab.vip("greedy"));
    let _flood = Flood::start(lab, "node02", "greedy", "caller");
    // A question that is lost costs a client this time.
    let is_lost = |_: &u32| {
        let began = Instant::now();
        assert_eq!(ask(lab, "node02", "caller", "greedy"), greedy);
        began.elapsed() >= TRY
    };
    let lost = (0..QUESTIONS).filter(is_lost).count();
    assert!(lost <= 1, "{lost} of {QUESTIONS} answers came late");
}

/// Each has a `db`, and both are on the network of the proxy.
pub(crate) fn a_name_of_two_stacks_is_that_of_the_own(lab: &Lab) {
    lab.form();
    lab.docker("network create --driver overlay shared");
    for (stack, node) in [("one", "node01"), ("two", "node02")] {
        let label = format!("--label com.docker.stack.namespace={stack}");
        let db = "--network name=shared,alias=db";
        lab.create(&format!("--name {stack}_db {label} {db} {} whoami", on(node)));
        lab.create(&format!(
            "--name {stack}_api {label} --network shared {} {SLEEPER}",
            on("node01")
        ));
    }
    lab.create(&format!("--name proxy --network shared {} {SLEEPER}", on("node01")));
    let of = |stack: &str| lab.vip(&format!("{stack}_db"));
    for stack in ["one", "two"] {
        let own = format!("ok {}", of(stack));
        assert_eq!(ask(lab, "node01", &format!("{stack}_api"), "db"), own, "{stack}");
    }
    let both = ask(lab, "node01", "proxy", "db");
    assert!(both.contains(&of("one")) && both.contains(&of("two")), "{both}");
}

pub(crate) fn other_names_are_asked_of_the_upstream(lab: &Lab) {
    lab.form();
    let upstream = Upstream::start(lab);
    let before = lab.ok("node02", &["cat", "/etc/resolv.conf"]);
    lab.sh("node02", "echo nameserver 10.20.20.50 > /etc/resolv.conf");
    lab.docker("network create --driver overlay front");
    lab.docker("network create --driver overlay --internal inner");
    lab.create(&format!("--name open --network front {} {SLEEPER}", on("node02")));
    lab.create(&format!("--name shut --network inner {} {SLEEPER}", on("node02")));
    lab.create(&format!("--name own --dns 10.20.20.50 --network front {} {SLEEPER}", on("node01")));
    let known = format!("ok {OUTSIDE_ADDR}");
    wait_for("the new upstream", || ask(lab, "node02", "open", OUTSIDE) == known);
    assert_eq!(ask_for(lab, "node02", "open", OUTSIDE, "A", "tcp"), known);
    assert_eq!(ask(lab, "node02", "open", "no.example"), "nxdomain");
    assert_eq!(ask(lab, "node01", "own", OUTSIDE), known, "the service names its upstream itself");
    for name in [OUTSIDE, "leak.example"] {
        let answer = ask(lab, "node02", "shut", name);
        assert!(!answer.starts_with("ok"), "{name}: {answer}");
    }
    let shut = format!("ok {}", lab.vip("shut"));
    assert_eq!(ask(lab, "node02", "shut", "shut"), shut, "its own names it has all the same");
    let asked = upstream.asked_for();
    assert_contains(&asked, "no.example");
    for kept in ["leak", "shut", "open"] {
        assert!(!asked.contains(kept), "the upstream was asked for {kept}:\n{asked}");
    }
    lab.sh("node02", &format!("printf '{}' > /etc/resolv.conf", before.replace('\n', "\\n")));
}

pub(crate) fn names_are_answered_while_daemons_restart(lab: &Lab) {
    lab.form();
    lab.docker("network create --driver overlay front");
    lab.create(&format!("--name server --network front {} whoami", on("node01")));
    lab.create(&format!("--name caller --network front {} {SLEEPER}", on("node02")));
    let server = format!("ok {}", lab.vip("server"));
    assert_eq!(ask(lab, "node02", "caller", "server"), server);
    lab.lab_ok(&["kill", "node02", "daemon"]);
    std::thread::scope(|scope| {
        // Asked while nobody answers: the socket is there, and the next daemon has it.
        let waiting = scope.spawn(|| ask(lab, "node02", "caller", "server"));
        lab.lab_ok(&["start", "node02", "daemon"]);
        assert_eq!(waiting.join().unwrap(), server);
    });
    lab.lab_ok(&["stop", "master", "daemon"]);
    assert_eq!(ask(lab, "node02", "caller", "server"), server, "no manager");
    lab.lab_ok(&["kill", "node02", "daemon"]);
    lab.lab_ok(&["start", "node02", "daemon"]);
    assert_eq!(ask(lab, "node02", "caller", "server"), server, "started without a manager");
    assert_eq!(ask_for(lab, "node02", "caller", "tasks.server", "A", "tcp").split(' ').count(), 2);
    lab.lab_ok(&["start", "master", "daemon"]);
    wait_for("three ready nodes", || lab.ready_nodes() == 3);
}

/// nginx, HAProxy and others have the address of Docker's resolver in their files.
pub(crate) fn dockers_address_is_the_resolvers(lab: &Lab) {
    lab.form();
    lab.docker("network create --driver overlay front");
    lab.create(&format!("--name server --network front {} whoami", on("node01")));
    let server = lab.vip("server");
    // The first instruction asks; a task without overlays has a resolver, too.
    let first = "busybox sh -c";
    let script = format!("nslookup -type=a server {DOCKERS}; exec sleep 1000");
    let mut create = vec!["docker", "service", "create", "--detach", "--name", "caller"];
    create.extend(["--network", "front", "--constraint", "node.hostname==node02"]);
    create.extend(first.split(' ').chain([script.as_str()]));
    lab.ok("master", &create);
    lab.create(&format!("--name open --publish 80 {} {SLEEPER}", on("node02")));
    wait_for("the first question is answered", || {
        lab.docker("service logs caller").contains(&server)
    });
    let answer = format!("ok {server}");
    let asks = |protocol| ask_at(lab, ("node02", "caller"), ("server", "A"), (protocol, DOCKERS));
    assert_eq!([asks("udp"), asks("tcp")], [answer.as_str(), answer.as_str()]);
    let upstream = Upstream::start(lab);
    let before = lab.ok("node02", &["cat", "/etc/resolv.conf"]);
    lab.sh("node02", "echo nameserver 10.20.20.50 > /etc/resolv.conf");
    wait_for("a task without overlays finds names of the outside", || {
        ask_at(lab, ("node02", "open"), (OUTSIDE, "A"), ("tcp", DOCKERS))
            == format!("ok {OUTSIDE_ADDR}")
    });
    for service in ["caller", "open"] {
        let place = Place::container(lab, "node02", service);
        wait_for("the engine's rules are gone", || !place.sh("nft list ruleset").contains("dnat"));
        // Some of the time before is still in the list.
        let tracked = || {
            let list = crate::network::overlay::inside(
                lab,
                "node02",
                service,
                "cat /proc/net/nf_conntrack",
            );
            list.lines().count()
        };
        let earlier = tracked();
        let found = ask_at(lab, ("node02", service), (OUTSIDE, "A"), ("udp", DOCKERS));
        assert_eq!(found, format!("ok {OUTSIDE_ADDR}"));
        assert!(tracked() <= earlier, "the question of {service} is tracked");
    }
    lab.sh("node02", &format!("printf '{}' > /etc/resolv.conf", before.replace('\n', "\\n")));
    drop(upstream);
    // The engine writes its rules anew when it comes back.
    lab.lab_ok(&["stop", "node02", "engine"]);
    lab.lab_ok(&["start", "node02", "engine"]);
    wait_for("a new task", || !lab.containers_of("node02", "caller").is_empty());
    assert_eq!([asks("udp"), asks("tcp")], [answer.as_str(), answer.as_str()]);
}

/// As ufw and firewalld have it, and with a DNS server of the user's on the same node.
pub(crate) fn names_need_nothing_of_the_host(lab: &Lab) {
    lab.form();
    lab.docker("network create --driver overlay front");
    lab.create(&format!("--name server --network front {} whoami", on("node01")));
    let accepted = [
        "-i lo",
        "-m conntrack --ctstate ESTABLISHED",
        "-p tcp --dport 2377",
        "-i eth0 -p tcp --dport 53",
    ];
    for rule in accepted {
        lab.sh("node02", &format!("iptables -A INPUT {rule} -j ACCEPT"));
    }
    lab.sh("node02", "iptables -P INPUT DROP");
    let port = "--publish mode=host,target=53,published=53";
    lab.create(&format!(
        "--name dns --network front {port} {port},protocol=udp {} whoami --port 53",
        on("node02")
    ));
    lab.create(&format!("--name caller --network front {} {SLEEPER}", on("node02")));
    let server = format!("ok {}", lab.vip("server"));
    for protocol in ["udp", "tcp"] {
        assert_eq!(ask_for(lab, "node02", "caller", "server", "A", protocol), server);
    }
    assert_contains(&lab.ok("client", &["curl", "-s", "-m", "5", "http://node02:53/"]), "Hostname");
    lab.sh("node02", "iptables -P INPUT ACCEPT; iptables -F INPUT");
}

/// Members of databases tell each other the first address that they find of themselves.
pub(crate) fn a_task_finds_its_own_address_first(lab: &Lab) {
    lab.form();
    // By its name this network comes after the one on the way out.
    lab.docker("network create --driver overlay --subnet 10.88.0.0/24 zz-members");
    lab.create(&format!("--name member --network zz-members --replicas 9 {SLEEPER}"));
    let mut seen = 0;
    for host in HOSTS {
        for container in lab.containers_of(host, "member") {
            let look = "hostname -i; ip -4 -o address | grep -v ' lo '";
            let ran = lab.exec(host, &container.id, &["sh", "-c", look]);
            assert!(ran.ok(), "{}", ran.text());
            let text = ran.stdout;
            let mut lines = text.lines();
            let own = lines.next().unwrap().trim();
            assert!(own.starts_with("10.88.0."), "not its address alone: {text}");
            assert_contains(lines.next().unwrap(), &format!("inet {own}/24"));
            assert!(lines.next().is_some(), "no way out: {text}");
            seen += 1;
        }
    }
    assert_eq!(seen, 9);
}

/// The kill switch of a VPN image allows only loopback, the container's subnet and the tunnel.
pub(crate) fn are_found_behind_a_kill_switch(lab: &Lab) {
    const SUBNET: &str = "10.77.1.0/24";
    lab.docker(&format!("network create --driver overlay --attachable --subnet {SUBNET} front"));
    lab.create(&format!("--name server --network front {} whoami", on("node01")));
    let options = format!("--network front --cap-add NET_ADMIN {SLEEPER}");
    lab.create(&format!("--name tunnel {} {options}", on("master")));
    lab.docker(&format!("run --detach --name standalone {options}"));
    let containers = [lab.task_containers("master").remove(0), "standalone".to_owned()];
    for container in &containers {
        Place::container(lab, "master", container).sh(&format!(
            "iptables -A OUTPUT -o lo -j ACCEPT && iptables -A OUTPUT -d {SUBNET} -j ACCEPT && \
             iptables -A INPUT -i lo -j ACCEPT && iptables -A INPUT -s {SUBNET} -j ACCEPT && \
             iptables -P OUTPUT DROP && iptables -P INPUT DROP"
        ));
    }
    let answer = format!("ok {}", lab.vip("server"));
    let check_names = || {
        for container in &containers {
            assert_contains(&lab.docker(&format!("exec {container} wget -qO- server")), "Hostname");
        }
        for protocol in ["udp", "tcp"] {
            assert_eq!(
                ask_at(lab, ("master", "tunnel"), ("server", "A"), (protocol, DOCKERS)),
                answer
            );
        }
    };
    check_names();
    lab.restart_daemon("master");
    check_names();

    // Other rules allow DNS only to the link-local address. Then the first rules return.
    for change in ["-I", "-D"] {
        for container in &containers {
            Place::container(lab, "master", container).sh(&format!(
                "iptables {change} OUTPUT -p udp --dport 53 -j DROP && \
                 iptables {change} OUTPUT -p tcp --dport 53 -j DROP && \
                 iptables {change} OUTPUT -d 169.254.77.53 -j ACCEPT && \
                 iptables {change} INPUT -s 169.254.77.53 -j ACCEPT"
            ));
            let lookup =
                format!("docker exec {container} timeout 1 nslookup -type=a server. 127.0.0.11");
            wait_for("an answer at Docker's address", || {
                lab.sh("master", &lookup).stdout.contains("Name:")
            });
        }
        check_names();
        lab.restart_daemon("master");
        check_names();
    }
    lab.docker("rm --force standalone");
}
