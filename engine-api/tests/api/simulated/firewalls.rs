//! Warnings about new ports that the firewalls of the nodes close.

use std::time::Duration;

use serde_json::{Value, json};
use swarmnet_manager::store::Change;
use swarmnet_model::diagnostics::closed_ports;
use swarmnet_model::node::firewall::{AcceptRule, ClosedRange};
use swarmnet_model::{NodeId, Protocol};

use super::agents::SERVER;
use super::{NODES, Swarm, accepted, node, service};

const PORTS: &str = "EndpointSpec/Ports";

/// Lets a node report that ufw closes all TCP ports from 1024 on.
async fn enable_ufw(swarm: &mut Swarm, name: &str) {
    let mut description = Box::new(node(name).description.unwrap());
    let accept_rules = [AcceptRule::Ufw].into();
    description.closed_ranges =
        vec![ClosedRange { protocol: Protocol::Tcp, first: 1024, last: u16::MAX, accept_rules }];
    swarm.write(Change::DescribeNode { id: NodeId::from_text(name), description }).await;
}

async fn swarm_with_ufw() -> Swarm {
    let mut swarm = Swarm::start();
    for name in NODES {
        enable_ufw(&mut swarm, name).await;
    }
    swarm
}

fn port(published: u16) -> Value {
    json!({"PublishedPort": published, "TargetPort": 80})
}

/// Returns the warnings of an answer that are about the firewall.
fn warnings(answer: &Value) -> String {
    let all = answer["Warnings"].as_array().into_iter().flatten().filter_map(Value::as_str);
    all.filter(|warning| warning.contains("firewall")).collect()
}

#[tokio::test]
async fn a_new_port_that_every_node_closes_gets_its_line() {
    let mut swarm = swarm_with_ufw().await;
    let created = swarm.create("web", SERVER, &json!({PORTS: [port(8080)]})).await;
    assert_eq!(
        warnings(&created),
        "the firewall closes 8080/tcp of service web on every node that publishes it: \
         open it on master, node01, node02: ufw allow 8080/tcp. \
         If only the nodes' own programs call it, add the label swarmnet.publish.address=127.0.0.1"
    );
    let scaled = swarm.update("/services/web", &json!({"Mode/Replicated/Replicas": 2})).await;
    assert_eq!(warnings(&scaled), "");
    let moved = swarm.update("/services/web", &json!({PORTS: [port(80), port(8081)]})).await;
    assert!(warnings(&moved).contains(": ufw allow 8081/tcp. "), "{moved}");
    assert!(warnings(&moved).ends_with("swarmnet.publish.address.8081/tcp=127.0.0.1"), "{moved}");

    let findings = |swarm: &Swarm| {
        let tables = swarm.leader.tables();
        tables.kept_services().map(|service| closed_ports::findings(service, &tables).len()).sum()
    };
    let before: usize = findings(&swarm);
    swarm.update("/services/web", &json!({"Labels/swarmnet.publish.address": "127.0.0.1"})).await;
    assert_eq!([before, findings(&swarm)], [1, 0]);
    swarm.stop().await;
}

#[tokio::test]
async fn only_the_nodes_that_serve_a_port_count() {
    let mut swarm = Swarm::start();
    enable_ufw(&mut swarm, "node01").await;
    assert_eq!(warnings(&swarm.create("web", SERVER, &json!({PORTS: [port(8080)]})).await), "");
    for (name, is_closed) in [("node01", true), ("node02", false)] {
        let fields = json!({
            PORTS: [{"PublishedPort": 8081, "TargetPort": 80, "PublishMode": "host"}],
            "TaskTemplate/Placement/Constraints": [format!("node.hostname=={name}")],
        });
        let created = swarm.create(name, SERVER, &fields).await;
        let has_line = warnings(&created).contains("on node01: ufw allow 8081/tcp");
        assert_eq!(has_line, is_closed, "{created}");
    }
    swarm.stop().await;
}

#[tokio::test]
async fn the_answer_waits_for_the_number_of_a_closed_port() {
    let mut swarm = swarm_with_ufw().await;
    let spec = service("web", SERVER, &json!({PORTS: [port(0)]}));
    let Swarm { bed, leader, planners, .. } = &mut swarm;
    let plan = async {
        loop {
            tokio::time::sleep(Duration::from_millis(10)).await;
            for planner in &mut *planners {
                leader.run(planner).await;
            }
        }
    };
    let created = tokio::select! {
        answer = bed.client.post("/services/create", &spec) => accepted("create", &answer),
        () = plan => unreachable!(),
    };
    assert!(warnings(&created).contains("ufw allow 30000/tcp"), "{created}");
    swarm.stop().await;
}
