//! Floating addresses in the lab's cloud, which a hook moves.

use std::time::Duration;

use swarmnet_tests::harness::clients::Client;
use swarmnet_tests::harness::engine::Engine;
use swarmnet_tests::harness::floating::{holder, holders};

use super::{
    LABEL, answer, await_answer, await_status, create, half_failures, move_to, others, ports,
    wait_until_healthy,
};
use crate::lab::{HOSTS, Lab, address, assert_contains, wait_for, within};
use crate::mesh::ipv6::seen;
use crate::platforms::products::swarmnet;

const ADDRESS: &str = "203.0.113.241";
const PORT: &str = "203.0.113.241:8080";
const API: &str = "http://198.51.100.1";
const HOOK: &str = "/etc/swarmnet/hook";
/// Time after which a hook gives up. On a busy machine, a working one can need more than a second.
const HOOK_SECONDS: u32 = 5;
const EXAMPLES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../examples");

fn sh(lab: &Lab, host: &str, line: &str) -> String {
    lab.ok(host, &["sh", "-ec", line])
}

/// Starts a swarm whose hooks assign an address as `routed` or `translated`. They fail without a home.
fn start(engine: Engine, name: &str, delivery: &str) -> Lab {
    let lab = Lab::on_engine(engine, name, &["--swarm", "--cloud"]);
    let assign = format!("curl -sSf -m {HOOK_SECONDS} -X PUT {API}/{delivery}/$1");
    let script = format!("#!/bin/sh\n[ -d \"$HOME\" ] && exec {assign}\n");
    for host in HOSTS {
        lab.ok(host, &["sh", "-ec", "printf %s \"$0\" >$1; chmod +x $1", &script, HOOK]);
        lab.set_options(host, &format!("floating-hook = \"{HOOK}\""));
    }
    lab
}

/// Returns the hosts that have assigned an address to themselves, in their order.
fn calls(lab: &Lab) -> Vec<String> {
    let calls = lab.curl("client", &format!("{API}/calls"));
    calls.lines().map(|line| line.split_once(' ').unwrap().1.to_owned()).collect()
}

/// Checks that `work` is followed by a call of this host, and by none of another.
#[track_caller]
fn assert_repeats(lab: &Lab, host: &str, work: impl FnOnce()) {
    wait_for("the end of earlier calls", || {
        let before = calls(lab);
        !within(Duration::from_secs(3), || calls(lab) != before)
    });
    let before = calls(lab).len();
    work();
    wait_for("a repeated call", || calls(lab).len() > before);
    assert!(calls(lab)[before..].iter().all(|it| it == host), "{:?}", calls(lab));
}

pub(crate) fn stays_with_a_node_that_can_serve(engine: Engine) {
    let lab = &start(engine, "cloud", "routed");
    create(lab, ADDRESS, "--mode global");
    move_to(lab, "master", &[ADDRESS]);
    assert_eq!(seen(lab, "client", PORT).as_deref(), Ok("203.0.113.50"));
    await_status(lab, "node01, node02");
    assert!(!swarmnet(lab, "master", "status").contains("floating address"));

    let load = Client::outside(lab, PORT).load();
    assert_repeats(lab, "master", || lab.restart_daemon("master"));
    load.assert_no_failure("a restart of the holder's daemon");
    assert_repeats(lab, "master", || {
        others("node02").iter().for_each(|it| _ = lab.lab_ok(&["cut", "node02", it]))
    });
    assert_eq!(holders(lab, &HOSTS, ADDRESS), ["master"]);
    assert_repeats(lab, "master", || _ = lab.lab_ok(&["heal"]));
    // The route is taken behind the swarm's back.
    sh(lab, "client", &format!("curl -sSf -X PUT {API}/routed/{ADDRESS}"));
    wait_for("the route is back", || answer(lab, "client", PORT).is_some());

    half_failures::one_broken_path(lab, ADDRESS);
    lab.stop();
}

pub(crate) fn passes_a_failing_hook_and_outlives_its_nodes(engine: Engine) {
    let lab = &start(engine, "hooks", "routed");
    sh(lab, "node02", &format!("chmod -x {HOOK}"));
    await_status(lab, &format!("✗ node02: the floating-hook {HOOK} cannot run"));
    assert_contains(&lab.sh("node02", "swarmnet check-config").stdout, "✗ the floating-hook");
    create(lab, ADDRESS, "--mode global");
    let first = holder(lab, &others("node02"), ADDRESS);
    sh(lab, "node02", &format!("chmod +x {HOOK}"));
    wait_until_healthy(lab);

    // The public network passes nothing, and the carrier stays.
    lab.switch_nft(&format!("add table bridge fault {{ chain c {{ type filter hook input priority 0; iifname \"{first}+\" drop; }}; }}"));
    let second = holder(lab, &others(first), ADDRESS);
    wait_for("an answer", || answer(lab, "client", PORT).is_some());
    await_status(
        lab,
        &format!("! {first}: the floating-hook fails for {ADDRESS}: {HOOK}: exit status: 28"),
    );
    lab.switch_nft("delete table bridge fault");

    let load = Client::outside(lab, PORT).load();
    lab.lab_ok(&["stop", second, "host"]);
    load.assert_no_failure("shutdown with a hook");
    let mut left = others(second);
    let third = holder(lab, &left, ADDRESS);
    left.retain(|host| *host != third);
    let mut open = Client::outside(lab, PORT).connect(20);
    open.retain(|it| it.task == left[0]);
    // The task answers after the takeover, to a client that sends nothing more.
    open.iter_mut().for_each(|it| it.send(Duration::from_secs(5)).unwrap());
    assert!(!within(Duration::from_secs(2), || holders(lab, &left, ADDRESS) == left));
    lab.lab_ok(&["kill", third, "host"]);
    await_answer(lab, PORT, left[0]);
    open.iter_mut().for_each(|it| assert_eq!(it.receive().unwrap(), left[0]));
    lab.stop();
}

pub(crate) fn may_be_on_an_interface_and_share_a_port(engine: Engine) {
    let lab = &start(engine, "image", "routed");
    create(lab, ADDRESS, &format!("--mode global --label swarmnet.publish.address={ADDRESS}"));
    move_to(lab, "node01", &[ADDRESS]);
    let (load, before) = (Client::outside(lab, PORT).load(), calls(lab).len());
    sh(lab, "node01", &format!("ip address add {ADDRESS}/32 dev eth0"));
    assert!(!within(Duration::from_secs(6), || calls(lab)[before..]
        .iter()
        .any(|it| it != "node01")));
    load.assert_no_failure("the address on the holder's interface");
    others("node01")
        .iter()
        .for_each(|host| _ = sh(lab, host, &format!("ip address add {ADDRESS}/32 dev eth0")));
    await_status(lab, &format!("! node01: the floating address {ADDRESS} cannot be checked"));
    move_to(lab, "node02", &[ADDRESS]);
    assert!(answer(lab, "client", PORT).is_some());

    lab.docker("service rm web");
    leaves_a_program_its_port_at_a_public_address(lab);
    ports::share_a_number(lab, [ADDRESS, "203.0.113.242"]);
    ports::in_host_mode(lab, "203.0.113.243");
    lab.stop();
}

/// The managers cannot tell a node's public address from a floating one on its interface.
fn leaves_a_program_its_port_at_a_public_address(lab: &Lab) {
    let public = "203.0.113.110";
    let mut program = lab.spawn("node01", &["busybox", "httpd", "-f", "-p", "2222", "-h", "/etc"]);
    lab.create(&format!(
        "--name git --hostname git -p 2222:80 -p 2223:80 --label {LABEL}={public} \
         --label {LABEL}.constraints=node.hostname==node01 whoami"
    ));
    await_answer(lab, &format!("{public}:2223"), "git");
    assert_contains(&lab.curl("client", &format!("http://{public}:2222/passwd")), "root:");
    program.kill().and_then(|()| program.wait()).unwrap();
    lab.docker("service rm git");
}

pub(crate) fn may_be_translated(engine: Engine) {
    let lab = &start(engine, "anchor", "translated");
    create(lab, ADDRESS, "--mode global");
    wait_until_healthy(lab);
    assert_eq!(seen(lab, "client", PORT).as_deref(), Ok("203.0.113.50"));
    assert!(!swarmnet(lab, "master", "status").contains("floating address"));
    let anchor = |host| address(host).replace("10.20.20", "10.19.0");
    lab.docker(&format!(
        "service update --detach --label-add swarmnet.publish.address={ADDRESS} web"
    ));
    await_status(
        lab,
        &format!("set floating-anchor = \"{}\"", anchor(holder(lab, &HOSTS, ADDRESS))),
    );

    let mut programs =
        HOSTS.map(|host| lab.spawn(host, &["busybox", "httpd", "-f", "-p", "2222", "-h", "/etc"]));
    for host in HOSTS {
        lab.set_options(
            host,
            &format!("floating-hook = \"{HOOK}\"\nfloating-anchor = \"{}\"", anchor(host)),
        );
    }
    lab.create(&format!("--name git --hostname git -p 2222:80 --label {LABEL}={ADDRESS} whoami"));
    await_answer(lab, &format!("{ADDRESS}:2222"), "git");
    assert_contains(&lab.curl("client", "http://203.0.113.110:2222/passwd"), "root:");
    assert_eq!(answer(lab, "client", "203.0.113.110:8080"), None);
    programs.iter_mut().for_each(|it| _ = it.kill().and_then(|()| it.wait()).unwrap());

    lab.docker("service rm git");
    move_to(lab, "node01", &[ADDRESS]);
    let mut open = Client::outside(lab, PORT).connect(30);
    open.retain(|it| it.task != "node01");
    lab.lab_ok(&["kill", "node01", "host"]);
    open.iter_mut().for_each(|it| assert_eq!(it.request().unwrap(), it.task));
    lab.stop();
}

pub(crate) fn is_moved_by_the_example_hooks(engine: Engine) {
    let lab = &start(engine, "examples-hooks", "routed");
    lab.create("--name web -p 8080:80 whoami");
    for (provider, octet) in [("hetzner", 241), ("digitalocean", 242), ("aws", 243)] {
        let (floating, hook) =
            (format!("203.0.113.{octet}"), format!("{EXAMPLES}/floating-hook-{provider}.sh"));
        for host in HOSTS {
            sh(
                lab,
                host,
                &format!(
                    "install {hook} {HOOK}; echo TOKEN=lab API={API} METADATA={API} >/etc/swarmnet/cloud.env"
                ),
            );
        }
        wait_for("an accepted address", || {
            lab.sh(
                "master",
                &format!("docker service update -d --label-add {LABEL}={floating} web"),
            )
            .ok()
        });
        // The lab's router has one translation for each anchor address.
        for host in if provider == "aws" { ["node01", "master"] } else { ["node01", "node02"] } {
            move_to(lab, host, &[&floating]);
            wait_for("the call", || calls(lab).last().is_some_and(|it| it == host));
            assert!(
                answer(lab, "client", &format!("{floating}:8080")).is_some(),
                "{provider} at {host}"
            );
            let before = calls(lab);
            sh(lab, host, &format!("{HOOK} {floating}"));
            assert_eq!(calls(lab), before, "{provider} assigns an address to the host that has it");
        }
        check_example_errors(lab, provider, &floating);
    }
    lab.stop();
}

/// The hook repeats a request that has failed temporarily, and prints the reason for a refusal.
fn check_example_errors(lab: &Lab, provider: &str, floating: &str) {
    const FAILS_ONCE: &str =
        r#"if mkdir "$0.failed"; then printf 503; else exec /usr/bin/curl "$@"; fi"#;
    let holder = if provider == "aws" { "master" } else { "node02" };
    sh(
        lab,
        holder,
        &format!(
            "cd $(mktemp -d -p /etc/swarmnet) && printf '#!/bin/sh\n%s' '{FAILS_ONCE}' >curl && chmod +x curl && PATH=$PWD:$PATH {HOOK} {floating} && test -e curl.failed"
        ),
    );
    let ran = lab
        .sh("master", &format!("echo TOKEN=wrong >>/etc/swarmnet/cloud.env; {HOOK} 203.0.113.244"));
    let reason = if provider == "aws" { "already has the Elastic IP" } else { "unauthorized" };
    assert!(!ran.ok() && ran.text().contains(reason), "{}", ran.text());
}
