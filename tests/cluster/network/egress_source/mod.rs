//! The label `swarmnet.egress.source` and the network options for the same purpose, as a server outside sees them.

pub(crate) mod outages;
mod outside;
pub(crate) mod routing;

use self::outside::{Caller, Outside, PORT, caller_in, url};
use crate::lab::{CLIENT, HOSTS, Lab, address, assert_contains, wait_for};
use crate::platforms::products::swarmnet;
use crate::services::projects::Project;

const LABEL: &str = "swarmnet.egress.source";
const OPTION: &str = "com.docker.network.host_ipv4";
/// Further addresses for nodes, which are all in [`PREFIX`].
const FIRST: &str = "10.20.20.209";
const SECOND: &str = "10.20.20.210";
const THIRD: &str = "10.20.20.211";
const PREFIX: &str = "10.20.20.208/29";
const ON_NODE01: &str = "node.hostname==node01";
const MISSING: &str = "[egress-source-missing]";

/// Further address of a node; it is removed with the value.
struct Address<'l> {
    lab: &'l Lab,
    host: &'static str,
    words: String,
}

impl<'l> Address<'l> {
    fn add(lab: &'l Lab, host: &'static str, address: &str, device: &str) -> Self {
        let words = format!("{address}/32 dev {device}");
        run(lab, host, &format!("ip address add {words}"));
        // An earlier case may have had the address on another node.
        run(lab, "client", &format!("ip neighbour flush to {address}"));
        Self { lab, host, words }
    }
}

impl Drop for Address<'_> {
    fn drop(&mut self) {
        self.lab.sh(self.host, &format!("ip address del {}", self.words));
    }
}

#[track_caller]
fn run(lab: &Lab, host: &str, script: &str) -> String {
    lab.ok(host, &["sh", "-ec", script])
}

/// Returns the image and the command of a container that calls the outside as its first action.
fn calls_at_once() -> String {
    format!("busybox sh -c 'timeout 3 wget -qO- {}; exec httpd -f'", url(CLIENT))
}

/// Creates a service with such containers.
fn create_caller(lab: &Lab, options: &str) {
    let line = format!("docker service create --stop-signal KILL {options} {}", calls_at_once());
    lab.converge_command(&["sh", "-c", &line]);
}

fn set_label(lab: &Lab, service: &str, source: &str) {
    lab.docker(&format!("service update --label-add {LABEL}={source} {service}"));
}

fn has_task(lab: &Lab, host: &str, service: &str) -> bool {
    !lab.containers_of(host, service).is_empty()
}

fn trace(lab: &Lab, service: &str, server: &str) -> String {
    swarmnet(lab, "master", &format!("debug trace {service} {server}:{PORT}"))
}

#[track_caller]
fn await_status(lab: &Lab, text: &str) {
    wait_for(text, || swarmnet(lab, "master", "status").contains(text));
}

pub(crate) fn is_the_address_of_the_label(lab: &Lab) {
    lab.form();
    let outside = Outside::start(lab);
    let _address = Address::add(lab, "node02", FIRST, "eth0");
    create_caller(lab, &format!("--name mail --label {LABEL}={FIRST}"));
    let mail = Caller { lab, host: "node02", service: "mail" };
    assert_eq!(mail.seen().as_deref(), Some(FIRST));
    outside.assert_sources(&[FIRST]);
    let refusal = lab.refused("master", &format!("service create --label {LABEL}=eth0 whoami"));
    assert_contains(&refusal, &format!("label {LABEL}: \"eth0\" is not a unicast address"));
}

pub(crate) fn follows_changes(lab: &Lab) {
    lab.form();
    let outside = Outside::start(lab);
    let first = Address::add(lab, "node01", FIRST, "eth0");
    let _second = Address::add(lab, "node01", SECOND, "lo");
    let _third = Address::add(lab, "node02", THIRD, "eth0");
    lab.docker("network create --driver overlay out");
    lab.create(&format!(
        "--name mail --network out --publish 8080:80 --label {LABEL}={FIRST} whoami"
    ));
    lab.create("--name plain --network out --constraint node.hostname==node01 whoami");
    let mail = Caller { lab, host: "node01", service: "mail" };
    let process = lab.pid_of("node01", "mail");
    let flow = mail.open_flow();
    assert_eq!(flow.seen().as_deref(), Some(FIRST));
    other_traffic_is_unchanged(mail);
    outside.assert_sources(&[FIRST]);

    drop(first);
    await_status(lab, &format!("this node has no address {FIRST} {MISSING}"));
    outside.take_sources();
    assert_eq!((mail.seen(), flow.seen()), (None, None));
    outside.assert_sources(&[]);
    assert_contains(&trace(lab, "mail", CLIENT), &format!("this node has no address {FIRST}"));
    other_traffic_is_unchanged(mail);
    let plain = Caller { service: "plain", ..mail };
    assert_eq!(plain.seen().as_deref(), Some(address("node01")));

    let first = Address::add(lab, "node01", FIRST, "eth0");
    flow.await_source(FIRST);
    wait_for("the end of the finding", || !swarmnet(lab, "master", "status").contains(MISSING));
    assert_eq!(lab.pid_of("node01", "mail"), process, "the task has outlasted its address");
    set_label(lab, "mail", SECOND);
    mail.await_source(CLIENT, SECOND);
    a_policy_and_a_trace_apply(mail);
    lab.docker(&format!("service update --label-rm {LABEL} --constraint-add {ON_NODE01} mail"));
    mail.await_source(CLIENT, address("node01"));

    // An open flow follows the node's choice in a prefix.
    set_label(lab, "mail", PREFIX);
    let flow = mail.open_flow();
    flow.await_source(FIRST);
    drop(first);
    flow.await_source(SECOND);

    lab.docker(&format!("service update --constraint-rm {ON_NODE01} mail"));
    set_label(lab, "mail", THIRD);
    wait_for("a task on the node with the address", || has_task(lab, "node02", "mail"));
    Caller { host: "node02", ..mail }.await_source(CLIENT, THIRD);
}

fn other_traffic_is_unchanged(mail: Caller<'_>) {
    let lab = mail.lab;
    for entry in ["node01", "node02"] {
        let page = lab.curl("client", &format!("http://{entry}:8080/"));
        assert_eq!(caller_in(&page).as_deref(), Some(CLIENT), "a client at {entry}");
    }
    let on_overlay = lab.address_in(mail.host, mail.service, "eth0").to_string();
    assert_eq!(mail.seen_at(&format!("http://{}/", lab.vip("plain"))), Some(on_overlay));
    let own_port = format!("http://{}:8080/", address(mail.host));
    assert_eq!(mail.seen_at(&own_port).as_deref(), Some(address(mail.host)));
    let gateway = lab.address_in(mail.host, mail.service, "gw0");
    lab.await_page(mail.host, &format!("http://{gateway}/"));
}

fn a_policy_and_a_trace_apply(mail: Caller<'_>) {
    let lab = mail.lab;
    let policy = format!("swarmnet.policy.egress={CLIENT}:{PORT}");
    lab.docker(&format!("service update --detach --label-add {policy} mail"));
    wait_for("the policy", || {
        trace(lab, "mail", CLIENT).contains("allowed by swarmnet.policy.egress")
    });
    let step = format!("gets the source address {SECOND} ({LABEL}), and is routed through eth0");
    assert_contains(&trace(lab, "mail", CLIENT), &step);
    assert_contains(&trace(lab, "mail", "10.20.20.51"), "denied by swarmnet.policy.egress");
    assert_eq!(mail.seen().as_deref(), Some(SECOND));
    lab.docker("service update --detach --label-add swarmnet.policy.egress=* mail");
    lab.docker("service update --detach --label-rm swarmnet.policy.egress mail");
}

pub(crate) fn comes_from_stacks_and_networks(lab: &Lab) {
    lab.form();
    let outside = Outside::start(lab);
    let _first = Address::add(lab, "node01", FIRST, "eth0");
    let _second = Address::add(lab, "node02", SECOND, "lo");
    let project = Project::new(lab);
    a_stack_has_a_prefix_and_a_network_option(lab, &project);
    outside.assert_sources(&[FIRST, SECOND]);

    let standalone =
        format!("docker run --rm --network post_out busybox timeout 3 wget -qO- {}", url(CLIENT));
    assert_eq!(caller_in(&run(lab, "node02", &standalone)).as_deref(), Some(SECOND));
    assert!(!lab.sh("master", &standalone).ok(), "the manager lacks the address");
    outside.assert_sources(&[SECOND]);
    the_engine_would_ignore_the_option(lab);

    project.deploy(&format!(
        "
services:
  labelled: {{image: whoami, labels: {{{LABEL}: {FIRST}}}}}
  plain: {{image: whoami}}
networks:
  default: {{driver: bridge, driver_opts: {{{OPTION}: {SECOND}}}}}
"
    ));
    Caller { lab, host: "node01", service: "shop_labelled" }.await_source(CLIENT, FIRST);
    Caller { lab, host: "node02", service: "shop_plain" }.await_source(CLIENT, SECOND);
    outside.assert_sources(&[FIRST, SECOND]);

    lab.docker(&format!("service create --detach --name waiting --label {LABEL}={THIRD} whoami"));
    await_status(lab, &format!("no eligible node has its source address {THIRD}"));
    let floating =
        format!("service create --publish 80:80 --label swarmnet.publish.floating={THIRD} whoami");
    assert_contains(&lab.refused("master", &floating), "is the source address of service waiting");
    let invalid = format!("network create --driver overlay --opt {OPTION}={PREFIX} invalid");
    assert_contains(&lab.refused("master", &invalid), &format!("invalid value for {OPTION}"));
    let _third = Address::add(lab, "master", THIRD, "eth0");
    wait_for("a task on the node with the address", || has_task(lab, "master", "waiting"));
}

fn the_engine_would_ignore_the_option(lab: &Lab) {
    run(lab, "node02", "docker run -d --name on_bridge whoami");
    run(lab, "node02", "docker run -d --name on_overlay --network post_out whoami");
    for command in [
        "run -d --publish 8025:80 --network post_out whoami",
        "network connect post_out on_bridge",
        "network connect bridge on_overlay",
    ] {
        assert_contains(&lab.refused("node02", command), &format!("has the option {OPTION}"));
    }
    let labelled = format!("run -d --label {LABEL}={SECOND} --network post_out whoami");
    assert_contains(&lab.refused("node02", &labelled), "no effect on a standalone container");
    run(lab, "node02", "docker rm --force on_bridge on_overlay");
}

fn a_stack_has_a_prefix_and_a_network_option(lab: &Lab, project: &Project<'_>) {
    let stack = format!(
        "
version: '3.9'
services:
  everywhere:
    image: whoami
    networks: [out]
    deploy: {{mode: global, labels: {{{LABEL}: {PREFIX}}}}}
  single:
    image: whoami
    networks: [out]
networks:
  out: {{attachable: true, driver_opts: {{{OPTION}: {SECOND}}}}}
"
    );
    project.write("stack.yml", &stack);
    project.run("docker stack deploy --detach=false --compose-file stack.yml post");
    for (host, service, source) in [
        ("node01", "post_everywhere", FIRST),
        ("node02", "post_everywhere", SECOND),
        ("node02", "post_single", SECOND),
    ] {
        wait_for(&format!("{service} on {host}"), || has_task(lab, host, service));
        assert_eq!(Caller { lab, host, service }.seen().as_deref(), Some(source));
    }
    let hosts =
        Vec::from_iter(HOSTS.into_iter().filter(|host| has_task(lab, host, "post_everywhere")));
    assert_eq!(hosts, ["node01", "node02"]);
}
