//! `swarmnet status` reports work that does not happen, although no task is failing.

use swarmnet_model::FindingCode;
use swarmnet_model::diagnostics::health::Severity;

use super::{CREATE, finding, run};
use crate::lab::{Lab, assert_contains};

pub(crate) fn is_named(lab: &Lab) {
    lab.form();
    let create = |options: &str| run(lab, &format!("{CREATE} {options}"));
    create(
        "--name backup --mode replicated-job --label 'swarmnet.schedule=@every 20s' busybox sleep 9999",
    );
    create("--name agent --mode global --constraint node.labels.disk==ssd whoami");
    create("--name server --restart-condition on-failure -p 8080:80 busybox sleep 6");
    create("--name crash --restart-max-attempts 1 --restart-delay 1s busybox false");
    finding(
        lab,
        FindingCode::NoEligibleNode,
        "agent fits no node: no node meets node.labels.disk==ssd",
    );
    let exited = finding(lab, FindingCode::ServiceExited, "server.1 has exited with code 0");
    assert_eq!(exited.severity, Severity::Fault);
    finding(lab, FindingCode::RestartsEnded, "its limit of restart attempts (1) is reached");

    removed_vip(lab);
    hidden_route(lab);
    traefik_on_a_worker(lab);
    finding(lab, FindingCode::JobOverdue, "job backup has been running for");
}

fn removed_vip(lab: &Lab) {
    lab.docker("network create --driver overlay net");
    lab.create("--name api --network net whoami");
    let vip =
        lab.docker("service inspect --format {{range.Endpoint.VirtualIPs}}{{.Addr}}{{end}} api");
    let (vip, _) = vip.split_once('/').unwrap();
    lab.create(&format!(
        "--name proxy --network net --stop-signal KILL busybox watch -n 3 nc -w 1 {vip} 80"
    ));
    lab.docker("service rm api");
    finding(lab, FindingCode::StaleAddress, &format!("service proxy keeps calling {vip}"));
}

/// The route appears after the network has got its subnet.
fn hidden_route(lab: &Lab) {
    let subnet = lab.docker("network inspect --format {{range.IPAM.Config}}{{.Subnet}}{{end}} net");
    let subnet = subnet.trim();
    lab.ok("node01", &["ip", "route", "add", subnet, "via", "10.20.20.50"]);
    let hidden = finding(lab, FindingCode::RouteHidden, &format!("hides {subnet}"));
    assert_contains(&hidden.effect, "the calls of service proxy");
}

fn traefik_on_a_worker(lab: &Lab) {
    lab.lab_ok(&["engine", "node01", "--", "tag", "busybox", "traefik:imitation"]);
    run(
        lab,
        &format!(
            "{CREATE} --name edge --constraint node.hostname==node01 --env TRAEFIK_PROVIDERS_SWARM=true \
             --mount type=bind,source=/var/run/docker.sock,target=/var/run/docker.sock traefik:imitation sleep 9999"
        ),
    );
    finding(lab, FindingCode::TraefikOnWorker, "service edge");
}
