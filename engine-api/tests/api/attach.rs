//! Standalone containers on swarm networks: creation, connection and disconnection.

use serde_json::{Value, json};
use swarmnet_model::{AttachedContainer, Attachment, NetworkId, NodeId, TaskId, Version};

use crate::Bed;
use crate::control::{FakeControl, MASTER, OVERLAY, now};
use crate::engine::network;

fn mode(name: &str) -> Value {
    json!({"Image": "alpine", "HostConfig": {"NetworkMode": name}})
}

fn make_attachable(bed: &Bed) {
    bed.control.edit(|tables| {
        for network in tables.networks.clone().values() {
            let mut network = (**network).clone();
            network.spec.attachable = true;
            tables.networks.insert(network.id.clone(), network.into());
        }
    });
}

#[tokio::test]
async fn a_network_that_is_not_attachable_takes_no_plain_container() {
    let bed = Bed::manager();
    let refused = bed.client.post("/containers/create?name=c1", &mode("dca-overlay")).await;
    assert_eq!(
        refused.refusal(),
        (
            403,
            "Could not attach to network dca-overlay: rpc error: code = PermissionDenied desc = \
             network dca-overlay not manually attachable"
                .to_owned()
        )
    );
    let connect = json!({"Container": "c1"});
    let (status, _) = bed.client.post("/networks/dca-overlay/connect", &connect).await.refusal();
    assert_eq!(status, 403);
    assert!(
        !bed.engine.uris().iter().any(|uri| uri.contains("/create") || uri.contains("/connect"))
    );
    bed.stop().await;
}

#[tokio::test]
async fn a_plain_container_is_made_on_the_engines_network_with_the_managers_address() {
    let bed = Bed::manager();
    make_attachable(&bed);
    let mut body = mode("dca-overlay");
    let endpoint = json!({"dca-overlay": {"Aliases": ["db"]}});
    body["NetworkingConfig"] = json!({"EndpointsConfig": endpoint});
    // The fake engine answers with what it was asked.
    let asked = bed.client.post("/containers/create?name=c1", &body).await.json();
    assert_eq!(
        asked,
        json!({
            "Image": "alpine",
            "HostConfig": {"NetworkMode": "dca-overlay.plugin"},
            "NetworkingConfig": {"EndpointsConfig": {"dca-overlay.plugin": {
                "Aliases": ["db"],
                "IPAMConfig": {"IPv4Address": "10.0.1.7"},
                "DriverOpts": {"swarmnet.task": "t1"},
            }}},
        })
    );
    assert!(bed.engine.uris().iter().any(|uri| uri.contains("/networks/swarmnet_gateway/connect")));
    assert!(bed.control.detached.lock().unwrap().is_empty());
    let connect = json!({"Container": "c1", "EndpointConfig": {"Aliases": ["x"]}});
    let connected = bed.client.post("/networks/dca-overlay/connect", &connect).await.json();
    assert_eq!(connected["EndpointConfig"]["IPAMConfig"], json!({"IPv4Address": "10.0.1.7"}));
    bed.stop().await;
}

#[tokio::test]
async fn a_network_of_the_node_comes_before_one_of_the_swarm_with_its_name() {
    let bed = Bed::manager();
    make_attachable(&bed);
    bed.engine.more_networks.lock().unwrap().push(network("dca-overlay", "d1", "bridge"));
    let made = bed.client.post("/containers/create", &mode("dca-overlay")).await.json();
    assert_eq!(made, mode("dca-overlay"), "the engine gets the bytes of the client");
    let connect = json!({"Container": "c1"});
    let connected = bed.client.post("/networks/dca-overlay/connect", &connect).await.json();
    assert_eq!(connected, connect);
    let left = bed.client.post("/networks/dca-overlay/disconnect", &connect).await.json();
    assert_eq!(left, connect);
    let by_id = bed.client.post("/containers/create", &mode(OVERLAY)).await.json();
    assert_eq!(by_id["HostConfig"]["NetworkMode"], "dca-overlay.plugin");
    bed.stop().await;
}

#[tokio::test]
async fn a_container_cannot_join_a_network_that_exists_nowhere() {
    let connect = json!({"Container": "c1"});
    for control in [FakeControl::manager(), FakeControl::worker()] {
        let bed = Bed::with(control);
        let refused = bed.client.post("/networks/tpyo/connect", &connect).await.refusal();
        assert_eq!(refused, (404, "network tpyo not found".to_owned()));
        bed.stop().await;
    }
    let outside = Bed::with(FakeControl::outside());
    let passed = outside.client.post("/networks/tpyo/connect", &connect).await.json();
    assert_eq!(passed, connect, "outside a swarm the engine answers");
    outside.stop().await;
}

/// An engine ignores the MAC address of a network that is connected after the creation.
#[tokio::test]
async fn a_creation_names_all_networks_to_engines_that_take_several() {
    let bed = Bed::without_engine(FakeControl::manager());
    *bed.engine.api_version.lock().unwrap() = "1.44".to_owned();
    let mut bed = bed;
    bed.start_engine();
    make_attachable(&bed);
    bed.engine.more_networks.lock().unwrap().push(network("br0", "b1", "bridge"));
    let mut body = mode("dca-overlay");
    let of_br0 = json!({"MacAddress": "02:11:22:33:44:55"});
    body["NetworkingConfig"] = json!({"EndpointsConfig": {"dca-overlay": {}, "br0": of_br0}});
    let made = bed.client.post("/v1.44/containers/create", &body).await.json();
    let endpoints = &made["NetworkingConfig"]["EndpointsConfig"];
    assert_eq!(endpoints["br0"], of_br0, "{made}");
    assert_eq!(endpoints["dca-overlay.plugin"]["IPAMConfig"]["IPv4Address"], "10.0.1.7");
    assert!(!bed.engine.uris().iter().any(|uri| uri.ends_with("/connect")));
    bed.stop().await;
}

#[tokio::test]
async fn a_name_for_the_interface_on_an_overlay_is_refused() {
    let bed = Bed::manager();
    make_attachable(&bed);
    let options = json!({"com.docker.network.endpoint.ifname": "lan0"});
    let service = json!({
        "Name": "web",
        "TaskTemplate": {
            "ContainerSpec": {"Image": "nginx"},
            "Networks": [{"Target": "dca-overlay", "DriverOpts": options}],
        },
    });
    let (status, message) = bed.client.post("/services/create", &service).await.refusal();
    assert_eq!(status, 501);
    assert!(message.contains("network dca-overlay: the interface name lan0"), "{message}");
    bed.stop().await;
}

#[tokio::test]
async fn a_plain_container_is_a_task_for_those_who_ask_for_attachments() {
    let bed = Bed::manager();
    let container = AttachedContainer {
        id: TaskId::from_text("t9"),
        version: Version(7),
        created_at: now(),
        updated_at: now(),
        node_id: NodeId::from_text(MASTER),
        name: "c1".to_owned(),
        container_id: "2d30".to_owned(),
        running: true,
        attachments: vec![Attachment {
            network_id: NetworkId::from_text(OVERLAY),
            address: "10.0.1.7/24".parse().unwrap(),
            aliases: vec!["db".to_owned()],
        }],
    };
    bed.control.edit(|tables| {
        tables.attached.insert(container.id.clone(), container.into());
    });
    assert_eq!(bed.client.get("/tasks").await.json(), json!([]), "only who asks is told");
    let asked = |more: &str| format!("/tasks?filters=%7B%22runtime%22:[%22attachment%22]{more}%7D");
    let listed = bed.client.get(&asked("")).await.json();
    assert_eq!(listed[0], bed.client.get("/tasks/t9").await.json());
    let spec = json!({
        "NetworkAttachmentSpec": {"ContainerID": "2d30"},
        "Networks": [{"Target": OVERLAY, "Aliases": ["db"]}],
        "ForceUpdate": 0,
        "Runtime": "attachment",
    });
    assert_eq!(listed[0]["Spec"], spec);
    assert_eq!((&listed[0]["NodeID"], &listed[0]["ServiceID"]), (&json!(MASTER), &Value::Null));
    assert_eq!(listed[0]["Status"]["State"], "running");
    assert_eq!(listed[0]["NetworksAttachments"][0]["Addresses"], json!(["10.0.1.7/24"]));
    for (filter, count) in [
        (",%22node%22:[%22master%22]", 1),
        (",%22desired-state%22:[%22shutdown%22]", 0),
        (",%22label%22:[%22x%22]", 0),
        (",%22id%22:[%22t8%22]", 0),
    ] {
        let found = bed.client.get(&asked(filter)).await.json();
        assert_eq!(found.as_array().unwrap().len(), count, "{filter}");
    }
    bed.stop().await;
}

#[tokio::test]
async fn a_plain_container_that_publishes_ports_has_a_bridge_of_swarmnet_as_its_egress() {
    let bed = Bed::with(FakeControl::manager().with_local_overlay());
    make_attachable(&bed);
    let mut body = mode("dca-overlay");
    body["HostConfig"]["PortBindings"] = json!({"80/tcp": [{"HostPort": "8080"}]});
    let made = bed.client.post("/containers/create", &body).await.json();
    assert_eq!(made["HostConfig"]["PortBindings"], body["HostConfig"]["PortBindings"]);
    let connected = |network: &str| {
        let path = format!("/networks/{network}/connect");
        bed.engine.uris().iter().any(|uri| uri.contains(&path))
    };
    assert!(connected("swarmnet_ports") && !connected("bridge") && !connected("swarmnet_gateway"));
    let body = mode("bridge");
    let passed = bed.client.post("/containers/create?name=c1", &body).await;
    assert_eq!(passed.json(), body, "the engine gets the bytes of the client");
    bed.stop().await;
}

#[tokio::test]
async fn a_network_is_joined_by_the_id_that_lists_show() {
    let bed = Bed::manager();
    make_attachable(&bed);
    let short = &OVERLAY[..12];
    let made = bed.client.post("/containers/create", &mode(short)).await.json();
    assert_eq!(made["HostConfig"]["NetworkMode"], "dca-overlay.plugin");
    let path = format!("/networks/{short}/connect");
    let connected = bed.client.post(&path, &json!({"Container": "c1"})).await.json();
    assert_eq!(connected["EndpointConfig"]["IPAMConfig"]["IPv4Address"], "10.0.1.7");
    bed.engine.more_networks.lock().unwrap().push(network(short, "d1", "bridge"));
    let local = bed.client.post("/containers/create", &mode(short)).await.json();
    assert_eq!(local, mode(short), "a name comes before the beginning of an id");
    bed.stop().await;
}

#[tokio::test]
async fn a_running_container_joins_a_network_only_once() {
    let bed = Bed::with(FakeControl::manager().with_local_overlay());
    make_attachable(&bed);
    for reference in [OVERLAY, "dca-overlay", &OVERLAY[..12]] {
        let path = format!("/networks/{reference}/connect");
        let (status, message) = bed.client.post(&path, &json!({"Container": "c1"})).await.refusal();
        assert_eq!(status, 409, "{message}");
        assert!(message.ends_with(&format!(" is already attached to network {reference}")));
    }
    bed.stop().await;
}
