//! Names of services that change: their network, their kind of address, their server.

use super::{create_all, docker, remove_networks, update};
use crate::lab::{CLIENT, Lab, SLEEPER, wait_for};
use crate::network::overlay::inside;
use crate::support::names_client::{DOCKERS, OUTSIDE, OUTSIDE_ADDR, Upstream, ask, ask_at};
use crate::support::vip_client::{call, containers};

pub(crate) fn names_of_services(lab: &Lab) {
    lab.form();
    for name in ["left", "right"] {
        lab.docker(&format!("network create -d overlay --attachable {name}"));
    }
    let resolv_conf = lab.ok("node02", &["cat", "/etc/resolv.conf"]);
    lab.sh("node02", "echo options ndots:2 >> /etc/resolv.conf");
    let on = |host: &str| format!("--constraint node.hostname=={host}");
    create_all(
        lab,
        &[
            &format!("--name server --network name=left,alias=friend {} whoami", on("node01")),
            &format!("--name caller --network left --network right {} {SLEEPER}", on("node02")),
            &format!("--name dns --network left {} whoami --port 53", on("node02")),
        ],
    );
    let options = inside(lab, "node02", "caller", "cat /etc/resolv.conf");
    lab.sh("node02", &format!("printf '{}' > /etc/resolv.conf", resolv_conf.replace('\n', "\\n")));
    assert!(options.contains("ndots:2"), "{options}");

    let known = |name: &str| ask(lab, "node02", "caller", name);
    let virtual_address = || format!("ok {}", lab.vip("server"));
    wait_for("the service", || known("server") == virtual_address());
    let beside = ask_at(lab, ("node02", "dns"), ("server", "A"), ("udp", DOCKERS));
    assert_eq!(beside, virtual_address(), "beside a server on port 53 of the same container");
    let short_id = containers(lab, "node01", "server").pop().unwrap();
    wait_for("the task by its host name", || {
        known(&short_id) == format!("ok {}", task_address(lab))
    });
    the_engines_name_server_is_asked(lab, &known);
    inside(lab, "node02", "caller", "echo '# written here' >> /etc/resolv.conf");
    a_service_moves(lab, &known);
    a_local_network_does_not_hide_a_service(lab);
    let own = inside(lab, "node02", "caller", "cat /etc/resolv.conf");
    assert!(own.contains("ndots:2") && own.contains("# written here"), "{own}");
    lab.docker("service rm server");
    wait_for("no name of a removed service", || !known("server").starts_with("ok"));
    lab.docker("service rm caller dns");
    remove_networks(lab, "left right");
}

/// Address of the service's task; empty until there is one.
fn task_address(lab: &Lab) -> String {
    let format = "{{(index (index .NetworksAttachments 0).Addresses 0)}}";
    let tasks = "docker service ps -q --filter desired-state=running server";
    let shown = lab.sh("master", &format!("docker inspect --type task -f '{format}' $({tasks})"));
    shown.stdout.trim().split('/').next().unwrap().to_owned()
}

fn the_engines_name_server_is_asked(lab: &Lab, known: &dyn Fn(&str) -> String) {
    let _upstream = Upstream::start(lab);
    let setting = format!("\"dns\": [\"{CLIENT}\"],");
    lab.ok("node02", &["sed", "-i", &format!("1s/{{/{{{setting}/"), "/etc/docker/daemon.json"]);
    wait_for("the name server in daemon.json", || known(OUTSIDE) == format!("ok {OUTSIDE_ADDR}"));
    lab.ok("node02", &["sed", "-i", "1s/{.*/{/", "/etc/docker/daemon.json"]);
}

/// To another server and another network, and from one address for all tasks to one for each.
fn a_service_moves(lab: &Lab, known: &dyn Fn(&str) -> String) {
    let old = lab.vip("server");
    let network = "--network-rm left --network-add right";
    let place = "--constraint-rm node.hostname==node01 --constraint-add node.hostname==master";
    assert_eq!(known("friend"), format!("ok {old}"));
    update(lab, &format!("{network} {place} server"));
    wait_for("no alias that the update has dropped", || !known("friend").starts_with("ok"));
    wait_for("a name on the new network", || {
        known("server.right") == format!("ok {}", lab.vip("server"))
    });
    wait_for("no name on the old one", || !known("server.left").starts_with("ok"));
    let reached =
        |addr: &str| !call(lab, "node02", "caller", &format!("{addr} 80")).contains("error");
    wait_for("the service by its new address", || reached(&lab.vip("server")));
    assert!(!reached(&old), "the old address still leads to it");
    wait_for("the task by name", || known("tasks.server") == format!("ok {}", task_address(lab)));
    assert!(reached(&task_address(lab)), "the task itself");

    lab.docker("service update --detach --quiet --endpoint-mode dnsrr server");
    let task = || format!("ok {}", task_address(lab));
    wait_for("the address of the task", || known("server") == task());
    lab.docker("service update --detach --quiet --endpoint-mode vip server");
    wait_for("one address for all again", || {
        known("server") == format!("ok {}", lab.vip("server"))
    });
}

/// A name that a container on a local network has, too.
fn a_local_network_does_not_hide_a_service(lab: &Lab) {
    docker(lab, "node02", "network create near");
    docker(lab, "node02", &format!("run -d --name server --network near {SLEEPER}"));
    docker(lab, "node02", &format!("run -d --name both --network near {SLEEPER}"));
    docker(lab, "node02", "network connect right both");
    let service = format!("({})", lab.vip("server"));
    wait_for("the service", || {
        docker(lab, "node02", "exec both ping -c 1 -W 2 server").contains(&service)
    });
    docker(lab, "node02", "rm -f both server");
    docker(lab, "node02", "network rm near");
}
