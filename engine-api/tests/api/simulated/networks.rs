//! Overlay networks: refusals, subnets, the addresses of services and tasks, filters and pruning.

use serde_json::{Value, json};
use swarmnet_manager::store::Change;
use swarmnet_model::{TaskId, TaskState};

use super::agents::{self, SERVER};
use super::{Swarm, node, service, set, sorted, text};
use crate::swarm::encode;

const CREATE: &str = "/networks/create";
const NETWORKS: &str = "TaskTemplate/Networks";
const WEB: &str = "/services/web";

fn overlay(name: &str, fields: &Value) -> Value {
    let mut network = json!({"Name": name, "Driver": "overlay"});
    set(&mut network, fields);
    network
}

fn subnet(prefix: &str) -> Value {
    json!({"IPAM/Config": [{"Subnet": prefix}]})
}

/// Returns the id of the new network.
async fn create(swarm: &mut Swarm, name: &str, fields: &Value) -> String {
    text(&swarm.post(CREATE, &overlay(name, fields)).await["Id"])
}

/// Returns the names of the overlay networks that pass the filters, sorted.
async fn names(swarm: &Swarm, filters: &Value) -> Vec<String> {
    let list = swarm.get(&format!("/networks?filters={}", encode(&filters.to_string()))).await;
    // The fake engine does not filter its own networks.
    let overlays = list.as_array().unwrap().iter().filter(|network| network["Driver"] == "overlay");
    sorted(overlays.map(|network| text(&network["Name"])))
}

#[tokio::test]
async fn wrong_networks_are_refused() {
    let mut swarm = Swarm::start();
    create(&mut swarm, "taken", &subnet("10.66.1.0/24")).await;
    for (name, status, message) in [
        ("bridge", 403, "bridge is a pre-defined network and cannot be created"),
        ("a.b", 400, "name must be valid as a DNS name component"),
        (&"n".repeat(10_000), 400, "name must be 63 characters or fewer"),
    ] {
        swarm.assert_refused(CREATE, &overlay(name, &json!({})), status, message).await;
    }
    let overlap = "Pool overlaps with other one on this address space: subnet 10.66.0.0/16 overlaps \
                   with subnet 10.66.1.0/24 of network taken";
    let two_subnets =
        json!({"IPAM/Config": [{"Subnet": "10.9.0.0/24"}, {"Subnet": "10.10.0.0/24"}]});
    let small_ipv6 = json!({"EnableIPv6": true, "IPAM/Config": [{"Subnet": "2001:db8::/124"}]});
    let low_vni = json!({"Options/com.docker.network.driver.overlay.vxlanid_list": "3"});
    for (fields, status, message) in [
        (subnet("10.66.0.0/16"), 400, overlap),
        (subnet("10.9.0.0/31"), 400, "subnet 10.9.0.0/31 is too small for a gateway and a task"),
        (subnet("0.0.0.0/0"), 400, "invalid subnet 0.0.0.0/0"),
        (subnet("127.0.0.0/24"), 400, "127.0.0.0/8 is reserved for loopback"),
        (subnet("224.0.1.0/24"), 400, "224.0.0.0/4 is reserved for multicast"),
        (two_subnets, 400, "a network has one IPv4 subnet"),
        (small_ipv6, 400, "the prefix has at most 120 bits"),
        (low_vni, 400, "invalid VXLAN identifier '3'"),
        (json!({"IPAM/Driver": "other"}), 501, "IPAM drivers other than default are not supported"),
        (json!({"ConfigFrom/Network": "taken"}), 501, "configuration networks are not supported"),
        (json!({"Scope": "local"}), 403, "cannot downgrade network scope for overlay networks"),
        (json!({"Driver": "weave", "Scope": "swarm"}), 501, "drivers other than overlay"),
    ] {
        swarm.assert_refused(CREATE, &overlay("wrong", &fields), status, message).await;
    }
    assert_eq!(names(&swarm, &json!({})).await, ["ingress", "taken"]);
    swarm.stop().await;
}

#[tokio::test]
async fn a_subnet_avoids_the_routes_of_nodes_or_gets_a_warning() {
    const ROUTE: &str = "10.0.1.0/24";
    let automatic_subnet = async |swarm: &mut Swarm| {
        create(swarm, "auto", &json!({})).await;
        let network = swarm.get("/networks/auto").await;
        swarm.delete("/networks/auto").await;
        text(&network["IPAM"]["Config"][0]["Subnet"])
    };
    let mut swarm = Swarm::start();
    assert_eq!(automatic_subnet(&mut swarm).await, ROUTE);

    let router = node("node02");
    let mut description = Box::new(router.description.unwrap());
    description.routes = vec![ROUTE.parse().unwrap()];
    swarm.write(Change::DescribeNode { id: router.id, description }).await;
    assert_eq!(automatic_subnet(&mut swarm).await, "10.0.2.0/24");
    let answer = swarm.post(CREATE, &overlay("named", &subnet("10.0.1.0/25"))).await;
    let warning = text(&answer["Warning"]);
    assert!(warning.contains("hides 10.0.1.0/24, to which node node02 has a route"), "{warning}");
    swarm.stop().await;
}

#[tokio::test]
async fn tasks_wait_for_the_addresses_of_a_full_network() {
    const REPLICAS: &str = "Mode/Replicated/Replicas";
    const RUNNING: &str = "running/running";
    let mut swarm = Swarm::start();
    let id = create(&mut swarm, "tiny", &subnet("10.68.0.0/29")).await;
    swarm.create("web", SERVER, &json!({REPLICAS: 6, NETWORKS: [{"Target": "tiny"}]})).await;
    let waiting = format!(
        "running/new: no available IPv4 addresses on this network's address pools: tiny ({id})"
    );
    assert_eq!(swarm.states("web").await, [&waiting, &waiting, RUNNING, RUNNING, RUNNING, RUNNING]);
    let tasks = swarm.tasks("web").await;
    assert_eq!(tasks.iter().filter(|task| task["NodeID"].is_null()).count(), 2);

    let first = TaskId::from_text(text(&swarm.running("web").await[0]["ID"]));
    let tables = swarm.leader.tables();
    swarm.write(agents::report(&tables.tasks[&first], TaskState::Failed, swarm.leader.now())).await;
    assert_eq!(swarm.nodes("web").await.len(), 4, "a waiting task gets the free address");
    swarm.update(WEB, &json!({REPLICAS: 4})).await;
    let mut states = swarm.states("web").await;
    states.retain(|state| !state.starts_with("shutdown/"));
    assert_eq!(states, [RUNNING; 4]);
    swarm.stop().await;
}

/// Returns the VIPs of the service `web`, each with the id of its network.
async fn vips(swarm: &Swarm) -> Vec<Value> {
    let service = swarm.get(WEB).await;
    service["Endpoint"]["VirtualIPs"].as_array().cloned().unwrap_or_default()
}

#[tokio::test]
async fn the_networks_of_a_service_can_change() {
    let mut swarm = Swarm::start();
    let first = create(&mut swarm, "first", &json!({})).await;
    let second = create(&mut swarm, "second", &json!({})).await;
    let on_first = json!({"Target": first});
    let on_second = json!({"Target": second, "Aliases": ["shop"]});
    swarm.create("web", SERVER, &json!({NETWORKS: [on_first]})).await;
    let kept = vips(&swarm).await;
    assert_eq!(kept.len(), 1);

    swarm.update(WEB, &json!({NETWORKS: [on_first, on_second]})).await;
    let both = vips(&swarm).await;
    assert!(both.len() == 2 && both.contains(&kept[0]), "{both:?} after {kept:?}");
    let tasks = swarm.running("web").await;
    let attachments = tasks[0]["NetworksAttachments"].as_array().unwrap();
    let attached = attachments.iter().map(|attachment| text(&attachment["Network"]["ID"]));
    assert_eq!(sorted(attached), sorted([first, second.clone()].into_iter()));
    let spec = swarm.get(WEB).await["Spec"].take();
    assert_eq!(spec["TaskTemplate"]["Networks"], json!([on_first, on_second]));
    swarm.update(WEB, &json!({"TaskTemplate/ContainerSpec/Env": ["A=1"]})).await;
    assert_eq!(vips(&swarm).await, both, "an update keeps the VIPs");

    swarm.update(WEB, &json!({NETWORKS: [on_second]})).await;
    let left = vips(&swarm).await;
    assert!(left.len() == 1 && left[0]["NetworkID"] == second, "{left:?}");
    assert!(both.contains(&left[0]), "{left:?} after {both:?}");
    assert_eq!(swarm.get(WEB).await["Spec"]["TaskTemplate"]["Networks"], json!([on_second]));
    // Only ended tasks are on this network now.
    swarm.delete("/networks/first").await;

    for (mode, count) in [("dnsrr", 0), ("vip", 1)] {
        swarm.update(WEB, &json!({"EndpointSpec/Mode": mode})).await;
        assert_eq!(vips(&swarm).await.len(), count, "{mode}");
        assert_eq!(swarm.nodes("web").await.len(), 1, "{mode}");
    }
    swarm.stop().await;
}

#[tokio::test]
async fn networks_are_filtered_and_pruned() {
    let mut swarm = Swarm::start();
    create(&mut swarm, "kept", &json!({"Labels/keep": "yes"})).await;
    create(&mut swarm, "loose", &json!({"Labels/keep": "no"})).await;
    let used = create(&mut swarm, "used", &json!({})).await;
    swarm.create("web", SERVER, &json!({NETWORKS: [{"Target": "used"}]})).await;
    for (filters, expected) in [
        (json!({"driver": ["overlay"]}), "ingress,kept,loose,used"),
        (json!({"driver": ["bridge"]}), ""),
        (json!({"scope": ["swarm"]}), "ingress,kept,loose,used"),
        (json!({"label": ["keep"]}), "kept,loose"),
        (json!({"label": ["keep=no"]}), "loose"),
        (json!({"name": ["oo"]}), "loose"),
        (json!({"name": ["^(kept|used)$"]}), "kept,used"),
        (json!({"id": [&used[..8]]}), "used"),
        (json!({"dangling": ["true"]}), "kept,loose"),
        (json!({"dangling": ["false"]}), "ingress,used"),
        (json!({"type": ["builtin"]}), ""),
    ] {
        assert_eq!(names(&swarm, &filters).await.join(","), expected, "{filters}");
    }
    // The fake engine always prunes its network `old`.
    for (filters, pruned) in [
        (json!({"until": ["24h"]}), json!(["old"])),
        (json!({"label!": ["keep=yes"], "until": ["0s"]}), json!(["old", "loose"])),
        (json!({"label": ["none"]}), json!(["old"])),
        (json!({"label": ["keep=yes"]}), json!(["old", "kept"])),
    ] {
        let path = format!("/networks/prune?filters={}", encode(&filters.to_string()));
        assert_eq!(swarm.post(&path, &json!({})).await["NetworksDeleted"], pruned, "{filters}");
    }
    assert_eq!(names(&swarm, &json!({})).await, ["ingress", "used"]);
    swarm.stop().await;
}

#[tokio::test]
async fn the_host_network_allows_no_other_network_and_publishes_no_port() {
    let mut swarm = Swarm::start();
    create(&mut swarm, "other", &json!({})).await;
    let host = json!({"Target": "host"});
    let beside = |network: &str| json!({NETWORKS: [host, {"Target": network}]});
    let published = |mode: &str| {
        let port = json!({"PublishMode": mode, "PublishedPort": 8080, "TargetPort": 80});
        json!({NETWORKS: [host], "EndpointSpec/Ports": [port]})
    };
    for (fields, message) in [
        (published("ingress"), "port 80 cannot be published"),
        (beside("other"), "host cannot be combined with other networks"),
        (beside("bridge"), "only one of bridge and host is possible"),
    ] {
        let spec = service("web", SERVER, &fields);
        swarm.assert_refused("/services/create", &spec, 400, message).await;
    }
    let answer = swarm.create("web", SERVER, &published("host")).await;
    let warning = "Published ports are discarded when using host network mode";
    assert_eq!(answer["Warnings"], json!([warning]));
    assert_eq!(swarm.nodes("web").await.len(), 1);
    swarm.stop().await;
}
