//! Statements of Moby's specification that the API alone decides; `tests/tidy/docker_statements.txt` names them.

use serde_json::{Value, json};
use swarmnet_model::TaskState;

use crate::Bed;
use crate::control::{FakeControl, OVERLAY};

#[tokio::test]
async fn wrong_networks_have_the_status_that_docker_gives() {
    let bed = Bed::manager();
    for (body, status) in [
        (json!({"Name": "x", "Driver": "overlay", "Scope": "local"}), 403),
        (json!({"Name": "x", "Driver": "weave", "Ingress": true}), 501),
        (json!({"Name": "none", "Driver": "overlay"}), 403),
        (json!({"Name": "default", "Driver": "overlay"}), 403),
        // Docker accepts the network, and no container could ever use it.
        (json!({"Name": "x", "Driver": "host", "Scope": "swarm"}), 501),
    ] {
        let refused = bed.client.post("/networks/create", &body).await.refusal();
        assert_eq!(refused.0, status, "{body}: {}", refused.1);
    }
    assert!(bed.control.calls.lock().unwrap().is_empty(), "nothing is made");
    bed.stop().await;
}

#[tokio::test]
async fn a_port_above_65535_is_refused() {
    let bed = Bed::manager();
    for mode in ["ingress", "host"] {
        let port = json!({"TargetPort": 80, "PublishedPort": 65_536, "PublishMode": mode});
        let service = json!({
            "Name": "web", "TaskTemplate": {"ContainerSpec": {"Image": "nginx"}},
            "EndpointSpec": {"Ports": [port]},
        });
        let (status, message) = bed.client.post("/services/create", &service).await.refusal();
        assert_eq!(status, 400, "{message}");
        assert!(message.contains("EndpointSpec.Ports[0].PublishedPort"), "{message}");
    }
    bed.stop().await;
}

/// Used and free addresses of the only subnet.
fn counted(network: &Value) -> (u64, u64) {
    let subnet = &network["Status"]["IPAM"]["Subnets"]["10.0.1.0/24"];
    let number = |key: &str| subnet[key].as_u64().unwrap();
    (number("IPsInUse"), number("DynamicIPsAvailable"))
}

/// An API of the version that shows used addresses.
async fn newest(control: FakeControl) -> Bed {
    let mut bed = Bed::without_engine(control);
    *bed.engine.api_version.lock().unwrap() = "1.55".to_owned();
    bed.start_engine();
    let known = async {
        while bed.client.get("/_ping").await.header("api-version") != "1.55" {
            tokio::time::sleep(std::time::Duration::from_millis(50)).await;
        }
    };
    tokio::time::timeout(crate::DEADLINE, known).await.expect("the engine's version is read");
    bed
}

#[tokio::test]
async fn the_status_of_a_dual_stack_network_lists_both_subnets() {
    let bed = newest(FakeControl::manager()).await;
    bed.control.edit(|tables| {
        let id = swarmnet_model::NetworkId::from_text(OVERLAY);
        let network = std::sync::Arc::make_mut(tables.networks.get_mut(&id).unwrap());
        network.subnet.ipv6 = Some("fd00:1::/64".parse().unwrap());
    });
    let network = bed.client.get(&format!("/networks/{OVERLAY}")).await.json();
    let (_, free) = counted(&network);
    assert_eq!(network["Status"]["IPAM"]["Subnets"]["fd00:1::/64"]["DynamicIPsAvailable"], free);
    bed.stop().await;
}

#[tokio::test]
async fn the_status_of_a_network_counts_the_addresses_of_all_nodes() {
    let bed = newest(FakeControl::manager().with_local_overlay()).await;
    // Asked by the whole ID, a manager of Docker counts the addresses of its own node only.
    let status = async || counted(&bed.client.get(&format!("/networks/{OVERLAY}")).await.json());
    let (used, free) = status().await;
    let service = json!({
        "Name": "web", "Mode": {"Replicated": {"Replicas": 1}},
        "TaskTemplate": {"ContainerSpec": {"Image": "nginx"}, "Networks": [{"Target": OVERLAY}]},
    });
    bed.client.post("/services/create", &service).await;
    assert_eq!(status().await, (used + 2, free - 2), "the service and its task");
    bed.control.edit(|tables| {
        let mut task = (**tables.tasks.values().next().unwrap()).clone();
        task.status.state = TaskState::Shutdown;
        tables.tasks.insert(task);
    });
    assert_eq!(status().await, (used + 1, free - 1), "the task has left");
    assert_eq!(used + free, 256);
    bed.stop().await;
}

#[tokio::test]
async fn a_worker_shows_no_number_of_addresses_rather_than_a_wrong_one() {
    let bed = newest(FakeControl::worker().with_local_overlay()).await;
    let shown = bed.client.get(&format!("/networks/{OVERLAY}")).await.json();
    assert_eq!((&shown["Name"], shown.get("Status")), (&json!("dca-overlay"), None));
    bed.stop().await;
}
