//! Text in, text out: what the managers are told of the engine's containers.

use expect_test::{Expect, expect};
use swarmnet_model::{Item, ServiceId, testing};

use super::*;
use crate::wiring::task_networks::networks_of_plain_containers;

const SHORT: &str = "0123456789ab";

fn attachment(third: u8, reported: bool) -> Attachment {
    Attachment {
        aliases: reported.then(|| SHORT.to_owned()).into_iter().collect(),
        ..testing::attachment(&format!("net{third}"), &format!("10.0.{third}.5/24"))
    }
}

fn backend(id: &str, node: &str, reported: bool) -> Backend {
    Backend {
        task_name: "c1".to_owned(),
        attachments: vec![attachment(1, reported), attachment(2, reported)],
        ..testing::backend(id, node)
    }
}

fn view(backends: impl IntoIterator<Item = Backend>) -> NodeView {
    let networks = [testing::network("net1", 1), testing::network("net2", 2)];
    testing::view(backends.into_iter().map(Item::from).chain(networks.map(Item::from)))
}

fn container(third: &[u8], running: bool) -> StandaloneContainer {
    let endpoint = |third: &u8| (format!("net{third}.net{third}"), [10, 0, *third, 5].into());
    StandaloneContainer {
        is_on_ports_bridge: false,
        id: SHORT.repeat(5),
        name: "c1".to_owned(),
        running,
        endpoints: third.iter().map(endpoint).collect(),
    }
}

fn check(backends: &[Backend], containers: &[StandaloneContainer], expected: Expect) {
    let view = view(backends.iter().cloned());
    let held = BTreeSet::from([TaskId::from_text("held")]);
    let actions = plan(&view, &NodeId::from_text("n1"), containers, &held);
    let line = |action: &Action| match action {
        Action::Tell(AttachCall::Detach { id, from: None }) => format!("detach {id}\n"),
        Action::Tell(AttachCall::Detach { id, from: Some((network, address)) }) => {
            format!("detach {id} from {network} {address}\n")
        }
        Action::Tell(AttachCall::Report { id, name, running, .. }) => {
            format!("report {id} {name} running={running}\n")
        }
        Action::Tell(AttachCall::Attach { .. }) => "attach\n".to_owned(),
        Action::Unseen(id) => format!("unseen {id}\n"),
    };
    expected.assert_eq(&actions.iter().map(line).collect::<String>());
}

#[test]
fn a_container_as_the_managers_know_it_needs_no_word() {
    check(&[backend("a", "n1", true)], &[container(&[1, 2], true)], expect![""]);
}

#[test]
fn a_container_is_reported_until_the_managers_know_it() {
    let expected = expect![["
        report a c1 running=true
    "]];
    check(&[backend("a", "n1", false)], &[container(&[1, 2], true)], expected);
    let expected = expect![["
        report a c1 running=false
    "]];
    check(&[backend("a", "n1", true)], &[container(&[1, 2], false)], expected);
}

#[test]
fn addresses_of_removed_containers_are_released() {
    let expected = expect![["
        detach a
    "]];
    check(&[backend("a", "n1", true)], &[], expected);
    let expected = expect![["
        detach a from net2 10.0.2.5
    "]];
    check(&[backend("a", "n1", true)], &[container(&[1], true)], expected);
}

#[test]
fn an_attachment_nobody_saw_is_not_given_back_at_once() {
    let expected = expect![["
        unseen a
    "]];
    check(&[backend("a", "n1", false)], &[], expected);
}

#[test]
fn others_and_what_the_api_works_on_are_left_alone() {
    let mut service = backend("b", "n1", true);
    service.service_id = Some(ServiceId::from_text("web"));
    check(&[backend("a", "n2", true), backend("held", "n1", true), service], &[], expect![""]);
}

#[test]
fn the_engine_networks_of_plain_containers_are_needed() {
    let view = view([backend("a", "n1", true)]);
    let names: Vec<_> =
        networks_of_plain_containers(&view, &NodeId::from_text("n1")).into_iter().collect();
    assert_eq!(names, ["net1.net1", "net2.net2"]);
    assert!(networks_of_plain_containers(&view, &NodeId::from_text("n2")).is_empty());
}
