//! Tasks on the engine's own networks: `host` and `bridge`, as services of Docker use them.

use crate::lab::{CLIENT, HOSTS, Lab, address, assert_contains, wait_for};

const PORT: &str = "8095";
const STACK: &str = "
version: \"3.8\"
services:
  probe:
    image: whoami
    command: [\"--port\", \"8096\"]
    networks: [own]
    ports: [{mode: host, published: 8096, target: 8096}]
    deploy: {mode: global}
networks:
  own: {external: true, name: host}
";

/// The engine's network mode of a service's container on a host.
fn mode(lab: &Lab, host: &str, service: &str) -> String {
    let filter = format!("label=com.docker.swarm.service.name={service}");
    let id = lab.lab_ok(&["engine", host, "--", "ps", "-q", "--filter", &filter]);
    let format = "{{.HostConfig.NetworkMode}}";
    lab.lab_ok(&["engine", host, "--", "inspect", "-f", format, id.trim()]).trim().to_owned()
}

fn answers(lab: &Lab, host: &str, port: &str) -> bool {
    lab.curl("client", &format!("http://{}:{port}/", address(host))).contains("Hostname")
}

pub(crate) fn a_service_on_the_host_network_listens_on_its_nodes(lab: &Lab) {
    lab.form();
    let service = format!("--name own-host --mode global --network host whoami --port {PORT}");
    lab.create(&service);
    for host in HOSTS {
        assert_eq!(mode(lab, host, "own-host"), "host");
        wait_for("an answer on the node's own address", || answers(lab, host, PORT));
    }
    assert_contains(&lab.docker("service inspect --pretty own-host"), "Networks: host");
    let task = lab.docker("service ps -q own-host");
    let format = "{{(index .NetworksAttachments 0).Network.Spec.Name}}";
    let first = task.lines().next().unwrap();
    let shown = lab.ok("master", &["docker", "inspect", "--type", "task", "-f", format, first]);
    assert_eq!(shown.trim(), "host");
    let listed = lab.docker("network ls --format {{.Name}}:{{.Scope}}");
    assert_eq!(listed.lines().filter(|line| line.starts_with("host:")).count(), 1, "{listed}");
    lab.docker("service update --quiet --network-rm host own-host");
    for host in HOSTS {
        assert_eq!(mode(lab, host, "own-host"), "bridge");
        assert!(!answers(lab, host, PORT), "the task has left the node's network");
    }
}

/// The stack publishes the port on which its tasks listen, which must not keep them from it.
pub(crate) fn a_stack_uses_the_host_network(lab: &Lab) {
    lab.form();
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("own.yml");
    std::fs::write(&file, STACK).unwrap();
    lab.docker(&format!("stack deploy --detach=false --compose-file {} own", file.display()));
    for host in HOSTS {
        wait_for("an answer on the node's own address", || answers(lab, host, "8096"));
    }
    lab.docker("stack rm own");
}

pub(crate) fn a_task_that_asks_for_no_network_is_on_the_bridge(lab: &Lab) {
    lab.form();
    lab.create("--name own-plain --mode global --dns 10.20.20.50 whoami");
    for host in HOSTS {
        assert_eq!(mode(lab, host, "own-plain"), "bridge");
        let pid = lab.pid_of(host, "own-plain").to_string();
        let names = lab.ok(host, &["cat", &format!("/proc/{pid}/root/etc/resolv.conf")]);
        assert_contains(&names, "nameserver 10.20.20.50");
        let out = lab.beside(host, "own-plain", &["ping", "-c", "1", "-W", "3", CLIENT]);
        assert!(out.ok(), "no way out: {}", out.text());
    }
    // What is published is served by the mesh, whose answers leave by the gateway.
    lab.docker("service update --quiet --publish-add 8098:80 own-plain");
    for host in HOSTS {
        assert_eq!(mode(lab, host, "own-plain"), "swarmnet_gateway");
        wait_for("an answer of the mesh", || answers(lab, host, "8098"));
    }
}

/// Each node has a part of the addresses, and makes the network by its own configuration.
pub(crate) fn a_service_has_addresses_of_the_local_network(lab: &Lab) {
    lab.form();
    let ranges = ["10.20.20.128/28", "10.20.20.144/28", "10.20.20.160/28"];
    for (host, range) in HOSTS.iter().zip(ranges) {
        let subnet = format!("--subnet 10.20.20.0/24 --ip-range {range} -o parent=eth0");
        lab.sh(host, &format!("docker network create --config-only {subnet} lan-config"));
    }
    lab.docker("network create -d macvlan --scope swarm --config-from lan-config lan");
    let shown = lab.docker("network ls --filter name=lan$ --format {{.Driver}}:{{.Scope}}");
    assert_eq!(shown.trim(), "macvlan:swarm");
    lab.create("--name on-lan --mode global --network lan whoami");
    for host in HOSTS {
        let filter = "label=com.docker.swarm.service.name=on-lan";
        let id = lab.lab_ok(&["engine", host, "--", "ps", "-q", "--filter", filter]);
        let format = "{{.NetworkSettings.Networks.lan.IPAddress}}";
        let address = lab.lab_ok(&["engine", host, "--", "inspect", "-f", format, id.trim()]);
        assert!(address.starts_with("10.20.20.1"), "{address}");
        let url = format!("http://{}/", address.trim());
        wait_for("an answer of the task itself", || lab.curl("client", &url).contains("Hostname"));
    }
    assert_contains(&lab.refused("master", "network rm lan"), "is in use by service ");
    let both = "service create --network lan --publish 8096:80 whoami";
    assert_contains(&lab.refused("master", both), "cannot be combined with");
    lab.docker("service rm on-lan");
    is_on_an_overlay_too(lab);
    assert_contains(&lab.docker("network prune --force"), "lan\n");
    for host in HOSTS {
        lab.sh(host, "docker network rm lan-config");
        wait_for("no network of the engine's", || {
            lab.lab_ok(&["engine", host, "--", "network", "ls", "-q", "--filter", "name=lan"])
                .is_empty()
        });
    }
}

/// A service has a fixed address in the local network, and is a backend on an overlay.
fn is_on_an_overlay_too(lab: &Lab) {
    lab.docker("network create -d overlay proxied");
    let networks = "--network lan --network proxied --label swarmnet.address.lan=10.20.20.201";
    lab.create(&format!("--name pihole --constraint node.hostname==node01 {networks} whoami"));
    lab.create("--name proxy --constraint node.hostname==node02 --network proxied whoami");
    wait_for("an answer in the local network", || {
        lab.curl("client", "http://10.20.20.201/").contains("Hostname")
    });
    for (host, from, to) in [("node02", "proxy", "pihole"), ("node01", "pihole", "proxy")] {
        let name =
            lab.beside(host, from, &["busybox", "nslookup", "-type=a", to, "169.254.77.53"]).text();
        let vip = lab.vip(to);
        assert_contains(&name, &vip);
        wait_for("an answer over the overlay", || {
            lab.beside(host, from, &["curl", "-sm", "2", &format!("http://{vip}/")])
                .stdout
                .contains("Hostname")
        });
    }
    assert_contains(
        &lab.beside("node01", "pihole", &["ip", "route"]).stdout,
        "default via 10.20.20.",
    );
    lab.docker("service rm pihole proxy");
}
