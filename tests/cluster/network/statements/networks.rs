//! Networks of the servers beside those of the swarm: with the same name, and made by each server itself.

use super::{create_all, docker, pings, reaches, remove_networks};
use crate::lab::{Lab, SLEEPER, assert_contains, wait_for};

const BY_NAME: &str = "network ls --filter name=^twin$ --format";

/// The local ones are made by the engines themselves, as before their server was in a swarm.
pub(crate) fn same_names(lab: &Lab) {
    lab.form();
    let id = lab.docker("network create -d overlay --attachable twin");
    for host in ["master", "node01"] {
        lab.lab_ok(&["engine", host, "--", "network", "create", "twin"]);
    }
    create_all(lab, &[&format!("--name held --mode global --network twin {SLEEPER}")]);
    let listed = |more: &str| lab.docker(&format!("{BY_NAME} {{{{.Scope}}}}{more}"));
    let mut both: Vec<String> = listed("").lines().map(str::to_owned).collect();
    both.sort();
    assert_eq!(both, ["local", "swarm"]);
    for scope in ["local", "swarm"] {
        assert_eq!(listed(&format!(" --filter scope={scope}")).trim(), scope);
        let (status, text) = lab.api("master", &format!("GET /networks/twin?scope={scope}"), "");
        assert_eq!(status, 200, "{text}");
        assert_contains(&text, &format!("\"Scope\":\"{scope}\""));
    }
    for command in ["inspect", "rm"] {
        let text = lab.refused("master", &format!("network {command} twin"));
        assert_contains(&text, "ambiguous");
    }
    for method in ["GET", "DELETE"] {
        assert_eq!(lab.api("master", &format!("{method} /networks/twin"), "").0, 400);
    }
    assert_eq!(listed("").lines().count(), 2, "neither is removed");
    let (status, text) =
        lab.api("master", "POST /networks/create", r#"{"Name": "twin", "Driver": "overlay"}"#);
    assert_eq!(status, 409, "{text}");

    // By name a container is on the local network, by ID on that of the swarm.
    for (name, network, address) in [("t1", "twin", "172."), ("t2", id.trim(), "10.0.")] {
        docker(lab, "node01", &format!("run -d --name {name} --network {network} {SLEEPER}"));
        let format = "{{range .NetworkSettings.Networks}}{{.IPAddress}}{{end}}";
        let shown = lab.ok("node01", &["docker", "inspect", "-f", format, name]);
        assert!(shown.starts_with(address), "{name}: {shown}");
    }
    docker(lab, "node01", "rm -f t1 t2");
    lab.docker("service rm held");
    for host in ["master", "node01"] {
        lab.lab_ok(&["engine", host, "--", "network", "rm", "twin"]);
    }
    remove_networks(lab, "twin");
}

/// Three servers, of which two have the configuration network at first.
pub(crate) fn node_networks(lab: &Lab) {
    lab.form();
    let configure = |host: &str, subnet: &str| {
        docker(lab, host, &format!("network create --config-only --subnet {subnet} own-config"));
    };
    configure("master", "10.91.0.0/24");
    configure("node01", "10.92.0.0/24");
    let create = "network create -d bridge --scope swarm";
    let missing = lab.refused("master", &format!("{create} --config-from nowhere own"));
    assert_contains(&missing, "\"nowhere\" does not exist on this node");
    lab.docker(&format!("{create} --config-from own-config own"));
    assert_eq!(lab.docker("network inspect own --format {{.IPAM.Config}}").trim(), "[]");
    lab.refused("master", "service create --network own-config whoami");

    let service = "service create --detach --quiet --mode global --restart-delay 1s --name";
    lab.docker(&format!("{service} ours --network own {SLEEPER}"));
    let tasks = "service ps ours --no-trunc --format {{.Node}}|{{.CurrentState}}|{{.Error}}";
    wait_for("a refusal that names the network", || {
        let refused =
            |line: &str| line.starts_with("node02|Rejected") && line.contains("own-config");
        lab.docker(tasks).lines().any(refused)
    });
    configure("node02", "10.93.0.0/24");
    for (host, subnet) in [("master", "10.91.0."), ("node01", "10.92.0."), ("node02", "10.93.0.")] {
        wait_for("a task in the subnet of its server", || {
            let found = address_on(lab, host, "ours");
            found.starts_with(subnet)
        });
    }
    neighbours_know_containers_alone(lab);
    a_configuration_can_be_removed_where_it_is_unused(lab);
    a_requested_subnet_is_that_of_the_servers(lab, create);
    lab.docker("service rm ours");
    remove_networks(lab, "own asked");
    for host in ["master", "node01"] {
        wait_for("the configuration is free", || {
            lab.on(host, &["docker", "network", "rm", "own-config"]).ok()
        });
    }
}

/// Container of a service on a host; empty if there is none.
fn container(lab: &Lab, host: &str, service: &str) -> String {
    let containers = lab.containers_of(host, service);
    containers.first().map(|container| container.name().to_owned()).unwrap_or_default()
}

fn address_on(lab: &Lab, host: &str, service: &str) -> String {
    let format = "{{range .NetworkSettings.Networks}}{{.IPAddress}}{{end}}";
    let name = container(lab, host, service);
    lab.lab(&["engine", host, "--", "inspect", "-f", format, &name]).stdout
}

/// On the same server, healthy or not. Aliases are more than Docker gives.
fn neighbours_know_containers_alone(lab: &Lab) {
    let ill = "--health-cmd false --health-start-period 1h";
    let network = "--network name=own,alias=friend --constraint node.hostname==node01";
    lab.docker(&format!("service create --detach --quiet --name ill {ill} {network} {SLEEPER}"));
    wait_for("a container", || !container(lab, "node01", "ill").is_empty());
    let ours = container(lab, "node01", "ours");
    for name in [container(lab, "node01", "ill").as_str(), "friend"] {
        reaches(lab, "node01", &ours, name);
    }
    for name in ["ill", "tasks.ill"] {
        assert!(!pings(lab, "node01", &ours, name), "{name} is known");
    }
    lab.docker("service rm ill");
}

fn a_configuration_can_be_removed_where_it_is_unused(lab: &Lab) {
    lab.docker("service update --detach --quiet --constraint-add node.hostname!=node02 ours");
    wait_for("a server that does not use it removes it", || {
        lab.on("node02", &["docker", "network", "rm", "own-config"]).ok()
    });
}

fn a_requested_subnet_is_that_of_the_servers(lab: &Lab, create: &str) {
    let wishes = "--subnet 10.94.0.0/24 -o com.docker.network.bridge.name=asked0";
    lab.docker(&format!("{create} {wishes} asked"));
    assert_contains(&lab.docker("network inspect asked"), "\"Subnet\": \"10.94.0.0/24\"");
    create_all(
        lab,
        &[&format!("--name wished --network asked --constraint node.hostname==node01 {SLEEPER}")],
    );
    assert!(address_on(lab, "node01", "wished").starts_with("10.94.0."));
    lab.ok("node01", &["ip", "link", "show", "asked0"]);
    lab.docker("service rm wished");
}

/// A hundred overlays, each with a task on two servers. Takes minutes.
pub(crate) fn a_hundred(lab: &Lab) {
    lab.form();
    let mut options = "--name wide --mode global --constraint node.role==worker".to_owned();
    for number in 0..100 {
        lab.docker(&format!("network create -d overlay wide{number}"));
        options += &format!(" --network wide{number}");
    }
    lab.create(&format!("{options} {SLEEPER}"));
    let shown = lab.beside("node02", "wide", &["ip", "-4", "-brief", "address"]).stdout;
    let addresses: Vec<_> =
        shown.split_whitespace().filter_map(|w| w.strip_suffix("/24")).collect();
    assert_eq!(addresses.len(), 100, "{shown}");
    let caller = container(lab, "node01", "wide");
    addresses.iter().for_each(|address| reaches(lab, "node01", &caller, address));
}
