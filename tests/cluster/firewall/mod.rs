//! Nodes with firewall rules, NAT rules, routes and VPNs of their operator.

pub(crate) mod bans;
pub(crate) mod diagnosis;
pub(crate) mod hooks;
pub(crate) mod input;
pub(crate) mod nat;
pub(crate) mod ports;
pub(crate) mod tc;
pub(crate) mod upgrade;
pub(crate) mod vpn;

use swarmnet_tests::harness::variant::Variant::Awkward;

use crate::lab::{Lab, assert_contains, binaries, wait_for};
use crate::platforms::products::swarmnet;
use crate::runner::case::Body::{Destructive, OwnLab, Shared};
use crate::runner::case::{Case, full, gate};
use crate::support::console;

#[rustfmt::skip]
pub(crate) const CASES: &[Case] = &[
    gate("firewall_bans_keep_open_connections", Shared(bans::keep_open_connections)).matrix(),
    full("firewall_bans_keep_open_ipv6_connections", Destructive(bans::keep_open_ipv6_connections)),
    full("firewall_bans_hold_within_a_second", Destructive(bans::hold_within_a_second)).timed(),
    full("firewall_bans_are_assumed_for_unreadable_rules", Destructive(bans::are_assumed_only_while_rules_stay_unreadable)),
    full("firewall_ports_serve_as_on_the_fast_path", Destructive(ports::serve_as_on_the_fast_path)).also_with(Awkward),
    full("firewall_ports_obey_labels_and_share_the_node", Destructive(ports::obey_labels_and_share_the_node)),
    full("firewall_ports_follow_a_floating_address", Destructive(ports::follow_a_floating_address)),
    full("firewall_ports_look_as_under_docker", Destructive(ports::look_as_under_docker)),
    full("firewall_ports_outlive_faults_of_the_node", Destructive(ports::outlive_faults_of_the_node)),
    full("firewall_ports_may_be_a_long_range", Destructive(ports::may_be_a_long_range)).alone(),
    full("firewall_input_ufw_decides_on_the_fast_path", Destructive(input::ufw_decides_on_the_fast_path)),
    full("firewall_input_ufw_decides_before_the_forward_rules", Destructive(input::ufw_decides_before_the_forward_rules)),
    full("firewall_input_rules_see_each_client_once_on_its_interface", Destructive(input::rules_see_each_client_once_on_its_interface)),
    full("firewall_hooks_follow_the_state_of_the_node", OwnLab(hooks::follow_the_state_of_the_node)),
    full("firewall_hooks_keep_the_source_of_the_tunnel", OwnLab(hooks::keep_the_source_of_the_tunnel)),
    full("firewall_hooks_guard_the_tunnel_before_a_bridge_port_is_seen", OwnLab(hooks::guard_the_tunnel_before_a_bridge_port_is_seen)),
    full("firewall_tc_filters_apply", Destructive(tc::filters_apply)),
    full("firewall_tc_filters_and_qdiscs_apply_with_clsact", OwnLab(tc::filters_and_qdiscs_apply_with_clsact)),
    full("firewall_nat_rules_of_the_operator_come_first", Destructive(nat::rules_of_the_operator_come_first)),
    full("firewall_nat_rules_may_lead_to_a_published_port", Destructive(nat::rules_may_lead_to_a_published_port)),
    full("firewall_nat_replies_are_no_clients", Destructive(nat::replies_are_no_clients)),
    full("firewall_diagnosis_names_the_chain_that_drops", Shared(diagnosis::names_the_chain_that_drops)),
    full("firewall_diagnosis_names_an_authorization_plugin", Destructive(diagnosis::names_an_authorization_plugin)),
    full("vpn_container_is_the_gateway_of_tasks", Destructive(vpn::a_container_is_the_gateway_of_tasks)),
    full("vpn_carries_a_swarm", Destructive(vpn::carries_a_swarm)),
];

const MANUAL: &str = "docs/concepts/firewall.md";
/// Second address of the host `client`, which the rules keep out.
const BANNED: &str = "10.20.20.51";
/// Service on node02, with the port 8080 in the routing mesh, and 8081 in host mode.
const WHO: &str = "--name who --constraint node.hostname==node02 -p 8080:80 -p 8080:80/udp \
                   -p mode=host,published=8081,target=80 whoami --ipv6";

/// Returns the command of the manual's page that begins like this.
fn of_manual(start: &str) -> String {
    console::read(MANUAL).lines().find(|line| line.starts_with(start)).unwrap().to_owned()
}

fn run(lab: &Lab, host: &str, line: &str) -> String {
    lab.ok(host, &["sh", "-ec", line])
}

/// True if a request from an address of the host `client` gets an answer, which must name that address.
fn reaches(lab: &Lab, from: &str, to: &str) -> bool {
    let line = format!("curl -gsf --connect-timeout 1 -m 20 --interface {from} http://{to}/");
    let answer = lab.sh("client", &line);
    if answer.ok() {
        assert_contains(&answer.stdout.replace(['[', ']'], ""), &format!("Remote: {from}:"));
    }
    answer.ok()
}

/// Waits until a node sends new IPv4 clients through netfilter, or no longer does.
pub(crate) fn await_filtered(lab: &Lab, host: &str, is_filtered: bool) {
    wait_for("the path of new clients", || {
        let rules = lab.sh(host, "nft list chain ip swarmnet published");
        rules.ok() && rules.stdout.contains("iifkind") != is_filtered
    });
}

fn await_status(lab: &Lab, part: &str) {
    wait_for(part, || swarmnet(lab, "master", "status").contains(part));
}

/// Waits until `swarmnet status` finds no fault. Only the plain lab has a warning: it lacks a name server.
fn await_no_faults(lab: &Lab) {
    wait_for("a healthy swarm", || {
        let status = swarmnet(lab, "master", "status");
        status.contains("✓ no faults") || status.contains("✓ everything works")
    });
}

/// Starts `whoami` on a host, until the end of the lab; `prefix` may enter a namespace.
pub(crate) fn start_whoami(lab: &Lab, host: &str, prefix: &str, port: u16) {
    let whoami = binaries().join("whoami");
    run(
        lab,
        host,
        &format!("{prefix} {} --port {port} >/dev/null 2>&1 </dev/null &", whoami.display()),
    );
    wait_for("whoami", || lab.sh(host, &format!("{prefix} curl -sfm 1 127.0.0.1:{port}")).ok());
}

/// Returns the answer to a task's request; an empty text without one.
fn page(lab: &Lab, (host, service): (&str, &str), to: &str) -> String {
    lab.beside(host, service, &["curl", "-gsf", "--connect-timeout", "2", "-m", "20", to]).stdout
}
