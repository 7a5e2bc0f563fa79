//! No restriction is lost by a label in the wrong place, by an update that omits it, or by a rollback.

use serde_json::{Value, json};
use swarmnet_model::policy::restrictions::{check_rollback, side_effects};

use super::agents::{SERVER, UNHEALTHY};
use super::{Swarm, service};

const WEB: &str = "/services/web";
const CLIENTS: &str = "swarmnet.publish.allow";
const CALLERS: &str = "swarmnet.policy.allow";
const EGRESS: &str = "swarmnet.policy.egress";
const MODE: &str = "swarmnet.policy.mode";

/// Returns the spec of a service with a port and a network.
fn web(labels: &Value) -> Value {
    let fields = json!({
        "Labels": labels,
        "EndpointSpec/Ports": [{"TargetPort": 80, "PublishedPort": 8080}],
        "TaskTemplate/Networks": [{"Target": "back"}],
    });
    service("web", SERVER, &fields)
}

async fn start(labels: &Value) -> Swarm {
    let mut swarm = Swarm::start();
    swarm.post("/networks/create", &json!({"Name": "back", "Driver": "overlay"})).await;
    swarm.post("/services/create", &web(labels)).await;
    swarm
}

async fn deploy(swarm: &mut Swarm, spec: &Value) {
    let path = swarm.update_path(WEB).await;
    swarm.post(&path, spec).await;
}

async fn rollback_path(swarm: &Swarm) -> String {
    format!("{}&rollback=previous", swarm.update_path(WEB).await)
}

/// Returns what `swarmnet status` reports as removed or loosened.
fn reported(swarm: &Swarm) -> Vec<String> {
    let tables = swarm.leader.tables();
    side_effects(tables.services.values().next().unwrap(), &tables)
}

#[tokio::test]
async fn a_label_in_the_wrong_place_is_refused() {
    let swarm = start(&json!({})).await;
    let labels = json!({CLIENTS: "192.0.2.0/24"});
    let of_container = json!({"TaskTemplate/ContainerSpec/Labels": labels});
    let mount = json!({"Type": "volume", "Source": "data", "Target": "/a", "VolumeOptions": {"Labels": labels}});
    let of_volume = json!({"TaskTemplate/ContainerSpec/Mounts": [mount]});
    let update = swarm.update_path(WEB).await;
    let node = swarm.update_path("/nodes/node01").await;
    for (path, body, place) in [
        ("/services/create", service("other", SERVER, &of_container), "a container"),
        (update.as_str(), service("web", SERVER, &of_container), "a container"),
        ("/services/create", service("other", SERVER, &of_volume), "a volume"),
        (
            "/networks/create",
            json!({"Name": "n", "Driver": "overlay", "Labels": labels}),
            "a network",
        ),
        (
            node.as_str(),
            json!({"Role": "worker", "Availability": "active", "Labels": labels}),
            "a node",
        ),
        (
            "/configs/create",
            json!({"Name": "c", "Data": "YQ==", "Labels": labels}),
            "a secret or config",
        ),
    ] {
        let refusal = format!("label {CLIENTS}: no effect on {place}: set it on a service");
        swarm.assert_refused(path, &body, 400, &refusal).await;
    }
    swarm.stop().await;
}

#[tokio::test]
async fn a_restriction_can_be_omitted_only_after_it_is_lifted() {
    for (label, value, lifted) in [
        (CLIENTS, "192.0.2.0/24", "0.0.0.0/0,::/0"),
        ("swarmnet.publish.deny", "192.0.2.0/24", "none"),
        (CALLERS, "none", "*"),
        (EGRESS, "internet", "*"),
    ] {
        let mut swarm = start(&json!({label: value})).await;
        let path = swarm.update_path(WEB).await;
        swarm.assert_refused(&path, &web(&json!({})), 400, &format!("{label}={lifted}")).await;
        for labels in [json!({label: lifted}), json!({})] {
            deploy(&mut swarm, &web(&labels)).await;
            assert_eq!(reported(&swarm), [""; 0]);
        }
        swarm.stop().await;
    }
}

#[tokio::test]
async fn an_omitted_mode_does_not_end_the_enforcement() {
    let audited = json!({EGRESS: "none", MODE: "audit"});
    let enforced = json!({EGRESS: "none", MODE: "audit", "swarmnet.policy.mode.egress": "enforce"});
    let swarm = start(&enforced).await;
    let path = swarm.update_path(WEB).await;
    swarm.assert_refused(&path, &web(&audited), 400, "swarmnet.policy.mode.egress=audit web").await;
    swarm.stop().await;
}

#[tokio::test]
async fn labels_that_restrict_nothing_any_more_can_be_omitted() {
    let mut swarm = start(&json!({CALLERS: "none", EGRESS: "none", CLIENTS: "::1"})).await;
    let audited = json!({CALLERS: "none", EGRESS: "none", CLIENTS: "::1", MODE: "audit"});
    deploy(&mut swarm, &web(&audited)).await;
    let mut without_ports = web(&json!({}));
    without_ports["EndpointSpec"] = json!({});
    deploy(&mut swarm, &without_ports).await;
    swarm.stop().await;
}

#[tokio::test]
async fn a_manual_rollback_may_only_tighten() {
    for (label, wide, narrow) in [
        (CLIENTS, "10.0.0.0/8", "10.1.0.0/16"),
        ("swarmnet.publish.deny", "10.1.0.0/16", "10.0.0.0/8"),
        (CALLERS, "api:80-90", "api:80"),
        (EGRESS, "10.0.0.0/8", "10.1.0.0/16:443"),
    ] {
        let mut swarm = start(&json!({label: wide})).await;
        deploy(&mut swarm, &web(&json!({label: narrow}))).await;
        let path = rollback_path(&swarm).await;
        swarm.assert_refused(&path, &web(&json!({})), 400, "the rollback would loosen").await;

        deploy(&mut swarm, &web(&json!({label: wide}))).await;
        let path = rollback_path(&swarm).await;
        swarm.post(&path, &web(&json!({}))).await;
        assert_eq!(swarm.get(WEB).await["Spec"]["Labels"][label], narrow);
        swarm.stop().await;
    }
}

#[tokio::test]
async fn the_printed_command_rolls_back_to_the_whole_previous_version() {
    let mut swarm = start(&json!({"version": "1"})).await;
    swarm.wait(20).await;
    deploy(&mut swarm, &web(&json!({"version": "2", CLIENTS: "10.0.0.0/8"}))).await;
    swarm.wait(20).await;
    let path = rollback_path(&swarm).await;
    swarm.assert_refused(&path, &web(&json!({})), 400, "web && docker service rollback web").await;
    let tables = swarm.leader.tables();
    let refusal = check_rollback(tables.services.values().next().unwrap(), &tables).unwrap_err();
    let mut words = refusal.message.split(' ');
    let number = words.find_map(|word| word.strip_prefix("swarmnet.rollback.loosen=")).unwrap();

    let allowed =
        json!({"version": "2", CLIENTS: "10.0.0.0/8", "swarmnet.rollback.loosen": number});
    deploy(&mut swarm, &web(&allowed)).await;
    let path = rollback_path(&swarm).await;
    swarm.post(&path, &web(&json!({}))).await;
    assert_eq!(swarm.get(WEB).await["Spec"]["Labels"], json!({"version": "1"}));

    deploy(&mut swarm, &web(&allowed)).await;
    let narrower = json!({CLIENTS: "10.1.0.0/16", "swarmnet.rollback.loosen": number});
    deploy(&mut swarm, &web(&narrower)).await;
    let path = rollback_path(&swarm).await;
    swarm.assert_refused(&path, &web(&json!({})), 400, "the rollback would loosen").await;
    swarm.stop().await;
}

#[tokio::test]
async fn an_automatic_rollback_restores_the_whole_spec_and_is_reported() {
    let mut swarm = start(&json!({CLIENTS: "10.0.0.0/8"})).await;
    let failing = json!({
        "Labels": {CLIENTS: "10.1.0.0/16", CALLERS: "none", "swarmnet.update.deadline": "5s"},
        "UpdateConfig/FailureAction": "rollback",
        "TaskTemplate/ContainerSpec/Image": UNHEALTHY,
    });
    swarm.update(WEB, &failing).await;
    swarm.wait(20).await;
    assert_eq!(swarm.get(WEB).await["Spec"]["Labels"], json!({CLIENTS: "10.0.0.0/8"}));
    assert_eq!(reported(&swarm), ["the allow list of the ports", "the policy for callers"]);
    swarm.stop().await;
}
