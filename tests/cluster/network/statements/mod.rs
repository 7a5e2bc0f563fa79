//! Statements of Moby's specification that no other case shows: `tests/tidy/docker_statements.txt` has them all.
//! Each case makes one state and looks at it in many ways.

pub(crate) mod containers;
pub(crate) mod engines;
pub(crate) mod listener;
pub(crate) mod names;
pub(crate) mod networks;
pub(crate) mod new_swarm;
pub(crate) mod ports;
pub(crate) mod recovery;
pub(crate) mod wire;

use std::collections::BTreeSet;

use crate::lab::{HOSTS, Lab, Ran, wait_for};
use crate::network::overlay::inside;
use crate::services::service::answering;
use crate::support::vip_client::WHOAMI;

/// Service with a task on each server, on the network `all`, at port 8110.
const EVERY: &str = "--name every --mode global --network all --publish 8110:80 whoami";

/// Runs a docker command on a host that must succeed, its words split at spaces.
fn docker(lab: &Lab, host: &str, line: &str) -> String {
    let words: Vec<&str> = std::iter::once("docker").chain(line.split(' ')).collect();
    lab.ok(host, &words).trim().to_owned()
}

/// Creates services at the same time; returns when all run.
fn create_all(lab: &Lab, services: &[&str]) {
    for service in services {
        lab.docker(&format!("service create --detach --quiet {service}"));
    }
    wait_for_all(lab);
}

/// Waits until every service has all its replicas.
fn wait_for_all(lab: &Lab) {
    wait_for("all replicas", || {
        let mut counts = lab.services().into_iter().map(|service| service.service_status);
        counts.all(|tasks| tasks.running_tasks == tasks.desired_tasks && tasks.desired_tasks != 0)
    });
}

/// Creates the service [`EVERY`] with its network; returns when all paths work.
fn create_on_every_server(lab: &Lab) {
    lab.form();
    lab.docker("network create -d overlay --attachable all");
    create_all(lab, &[EVERY]);
    all_paths_work(lab);
}

/// Waits until all tasks of [`EVERY`] answer on each server: at the port, and by name and VIP.
fn all_paths_work(lab: &Lab) {
    for host in HOSTS {
        wait_for(&format!("all tasks at the port of {host}"), || {
            answering(lab, "client", &format!("http://{host}:8110/")).len() == HOSTS.len()
        });
        let vip = lab.vip("every");
        wait_for("the name", || {
            inside(lab, host, "every", "nslookup -type=a every.").contains(&vip)
        });
        let call = format!("{WHOAMI} call --each --every 0 --count 40 {vip} 80");
        wait_for(&format!("all tasks by the VIP on {host}"), || {
            let lines = inside(lab, host, "every", &call);
            let names: BTreeSet<_> =
                lines.lines().filter_map(|line| line.split(' ').nth(1)).collect();
            !lines.contains("error") && names.len() == HOSTS.len()
        });
    }
}

/// Updates a service; returns when the update has completed.
fn update(lab: &Lab, line: &str) {
    lab.docker(&format!("service update --detach --quiet {line}"));
    let service = line.rsplit(' ').next().unwrap();
    wait_for("the end of an update", || lab.update_state(service) == "completed");
}

/// Runs a command of the host in the network of a container.
fn beside(lab: &Lab, host: &str, container: &str, words: &[&str]) -> Ran {
    let pid = lab.container_pid(host, container).to_string();
    lab.on(host, &[&["nsenter", "-t", &pid, "-n"], words].concat())
}

/// Tells whether a container of a host reaches a name or address.
fn pings(lab: &Lab, host: &str, container: &str, to: &str) -> bool {
    lab.on(host, &["docker", "exec", container, "ping", "-c", "1", "-W", "2", to]).ok()
}

/// Waits until a container reaches a name or address.
#[track_caller]
fn reaches(lab: &Lab, host: &str, container: &str, to: &str) {
    wait_for(&format!("{container} reaches {to}"), || pings(lab, host, container, to));
}

/// Lets all hosts leave their swarm, the manager last.
fn leave_all(lab: &Lab) {
    for host in HOSTS.into_iter().rev() {
        lab.on(host, &["docker", "swarm", "leave", "--force"]);
    }
}

/// Removes networks that containers have used a moment ago.
fn remove_networks(lab: &Lab, names: &str) {
    for name in names.split(' ') {
        wait_for("the network can be removed", || {
            lab.on("master", &["docker", "network", "rm", name]).ok()
        });
    }
}
