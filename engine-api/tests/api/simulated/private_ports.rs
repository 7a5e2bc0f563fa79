//! The database ports of `docker stack deploy`: which of them become private, and for how long.

use serde_json::{Value, json};
use swarmnet_manager::store::Change;
use swarmnet_model::NodeId;
use swarmnet_model::feature::Level;
use swarmnet_model::rules::private_ports::enforced;

use super::{NODES, Swarm, node, service, set};

const DB: &str = "/services/db";
const PORTS: &str = "EndpointSpec/Ports";

/// Returns ports by their published and target numbers.
fn ports(numbers: &[(u16, u16)]) -> Value {
    let port = |(published, target): &(u16, u16)| json!({"Protocol": "tcp", "PublishedPort": published, "TargetPort": target});
    numbers.iter().map(port).collect()
}

/// Returns the fields that `docker stack deploy` sends, with further labels.
fn deployed(numbers: &[(u16, u16)], labels: &Value) -> Value {
    let mut all = json!({"com.docker.stack.namespace": "s", "com.docker.stack.image": "server"});
    set(&mut all, labels);
    json!({"Labels": all, PORTS: ports(numbers)})
}

/// Returns the published numbers of the private ports.
fn private(swarm: &Swarm) -> Vec<u16> {
    let tables = swarm.leader.tables();
    let db = tables.services.values().find(|service| service.spec.name == "db").unwrap();
    enforced(&db.spec, &db.private_ports).iter().map(|port| port.published_port).collect()
}

#[tokio::test]
async fn a_new_database_port_is_private_until_a_label_names_its_clients() {
    let mut swarm = Swarm::start();
    let numbers = [(15432, 5432), (3306, 80)];
    let answer = swarm.create("db", "server", &deployed(&numbers, &json!({}))).await;
    let warning = "the database port 5432 of service db admits only private clients and the swarm's nodes: \
                   to choose other clients, set the label swarmnet.publish.allow";
    assert_eq!(answer["Warnings"], json!([warning]));
    assert_eq!(private(&swarm), [15432]);

    let answer = swarm.update(DB, &deployed(&numbers, &json!({}))).await;
    assert_eq!(answer["Warnings"][0], warning, "the CLI hides the first warning");
    assert_eq!(private(&swarm), [15432]);

    let allow = json!({"swarmnet.publish.allow": "0.0.0.0/0"});
    let answer = swarm.update(DB, &deployed(&numbers, &allow)).await;
    assert_eq!(answer["Warnings"], Value::Null);
    assert!(private(&swarm).is_empty());
    swarm.stop().await;
}

#[tokio::test]
async fn a_port_becomes_private_again_without_its_label_and_no_rollback_opens_it() {
    let mut swarm = Swarm::start();
    let numbers = [(5432, 5432)];
    let allow = json!({"swarmnet.publish.allow": "203.0.113.7"});
    let spec = |labels| service("db", "server", &deployed(&numbers, labels));
    swarm.post("/services/create", &spec(&allow)).await;
    let path = swarm.update_path(DB).await;
    let without_label = json!({});
    swarm.post(&path, &spec(&without_label)).await;
    assert_eq!(private(&swarm), [5432]);
    let path = format!("{}&rollback=previous", swarm.update_path(DB).await);
    swarm.assert_refused(&path, &spec(&without_label), 400, "the rollback would loosen").await;
    swarm.stop().await;
}

#[tokio::test]
async fn a_port_that_was_public_stays_public() {
    let mut swarm = Swarm::start();
    swarm.create("db", "server", &json!({PORTS: ports(&[(5432, 5432)])})).await;
    assert!(private(&swarm).is_empty());
    swarm.update(DB, &deployed(&[(5432, 5432), (15432, 5432)], &json!({}))).await;
    assert_eq!(private(&swarm), [15432]);
    swarm.stop().await;
}

#[tokio::test]
async fn a_compose_deploy_keeps_its_addresses_and_a_later_stack_deploy_opens_nothing() {
    let mut swarm = Swarm::start();
    let numbers = [(5432, 5432), (6379, 6379)];
    let labels =
        json!({"compose.swarmnet.digest": "1", "swarmnet.publish.address.6379": "127.0.0.1"});
    swarm.create("db", "server", &deployed(&numbers, &labels)).await;
    assert!(private(&swarm).is_empty());
    swarm.update(DB, &deployed(&numbers, &json!({}))).await;
    assert_eq!(private(&swarm), [6379]);
    swarm.stop().await;
}

#[tokio::test]
async fn a_rollback_brings_a_port_back_private() {
    let mut swarm = Swarm::start();
    swarm.create("db", "server", &deployed(&[(15432, 5432)], &json!({}))).await;
    swarm.update(DB, &deployed(&[], &json!({}))).await;
    swarm.wait(30).await;
    let path = format!("{}&rollback=previous", swarm.update_path(DB).await);
    let spec = swarm.get(DB).await["Spec"].take();
    swarm.post(&path, &spec).await;
    assert_eq!(swarm.get(DB).await["Endpoint"]["Ports"][0]["PublishedPort"], 15432);
    assert_eq!(private(&swarm), [15432]);
    swarm.stop().await;
}

#[tokio::test]
async fn a_private_port_needs_every_manager_upgraded() {
    let mut swarm = Swarm::start();
    let mut older = node(NODES[0]);
    older.id = NodeId::from_text("older");
    older.description.as_mut().unwrap().level = Some(Level::MINIMUM);
    swarm.leader.write(vec![Change::CreateNode(Box::new(older))]).await;
    let spec = service("db", "server", &deployed(&[(15432, 5432)], &json!({})));
    let (_, message) = swarm.bed.client.post("/services/create", &spec).await.refusal();
    assert!(message.contains("private database ports need swarmnet 0.6"), "{message}");
    let allow = json!({"swarmnet.publish.allow": "10.0.0.0/8"});
    swarm.create("db", "server", &deployed(&[(15432, 5432)], &allow)).await;
    swarm.stop().await;
}
