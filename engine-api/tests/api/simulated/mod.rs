//! What the managers decide, as clients see it: the API in front of the real store and planners, with
//! three simulated nodes in virtual time.

mod agents;
mod bad_specs;
mod firewalls;
mod jobs;
pub(crate) mod leader;
mod networks;
mod placement;
mod private_ports;
mod restarts;
mod restrictions;
mod task_states;
mod updates;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use serde_json::{Value, json};
use swarmnet_manager::store::Change;
use swarmnet_model::feature::Level;
use swarmnet_model::{NetworkId, Node, NodeId, NodeSpec, Role};

use self::leader::{Leader, Planner, planners};
use crate::Bed;
use crate::client::Answer;
use crate::control::{FakeControl, MASTER, OVERLAY, master, now};
use crate::swarm::encode;

/// Host names of the nodes, which are also their ids. The first is the manager.
const NODES: [&str; 3] = ["master", "node01", "node02"];
/// A second in the API's durations.
const SECOND: u64 = 1_000_000_000;
/// Time of one round of all planners and agents, so that later writes have later times.
const ROUND: Duration = Duration::from_micros(1);
const ROUNDS_MAX: usize = 200;

/// Each method that changes the swarm returns when only the passing of time could change it further.
struct Swarm {
    bed: Bed,
    leader: Arc<Leader>,
    planners: Vec<Planner>,
    /// Nodes whose agents report nothing.
    stalled: BTreeSet<NodeId>,
}

impl Swarm {
    fn start() -> Self {
        let mut control = FakeControl::manager();
        let mut tables = std::mem::take(control.tables.get_mut().unwrap());
        tables.networks.remove(&NetworkId::from_text(OVERLAY));
        tables.nodes.remove(&NodeId::from_text(MASTER));
        for node in NODES.map(node) {
            tables.nodes.insert(node.id.clone(), Arc::new(node));
        }
        let leader = Arc::new(Leader::new(tables, now()));
        control.leader = Some(leader.clone());
        control.node.get_mut().unwrap().node_id = Some(NodeId::from_text(NODES[0]));
        Self { bed: Bed::with(control), leader, planners: planners(), stalled: BTreeSet::new() }
    }

    async fn stop(self) {
        self.bed.stop().await;
    }

    /// Runs planners and agents until they write nothing.
    async fn settle(&mut self) {
        for _ in 0..ROUNDS_MAX {
            let before = self.leader.tables().version;
            for planner in &mut self.planners {
                self.leader.run(planner).await;
            }
            let reports = agents::reports(&self.leader.tables(), &self.stalled, self.leader.now());
            self.leader.write(reports).await;
            self.leader.advance_clock(ROUND);
            if self.leader.tables().version == before {
                return;
            }
        }
        panic!("the swarm does not settle: {:#?}", self.leader.tables().tasks);
    }

    async fn wait(&mut self, seconds: u64) {
        for _ in 0..seconds {
            self.leader.advance_clock(Duration::from_secs(1));
            self.settle().await;
        }
    }

    /// Writes what a node would report.
    async fn write(&mut self, change: Change) {
        self.leader.write(vec![change]).await;
        self.settle().await;
    }

    fn stall(&mut self, node: &str) {
        self.stalled.insert(NodeId::from_text(node));
    }

    async fn resume_all(&mut self) {
        self.stalled.clear();
        self.settle().await;
    }

    async fn get(&self, path: &str) -> Value {
        accepted(path, &self.bed.client.get(path).await)
    }

    async fn post(&mut self, path: &str, body: &Value) -> Value {
        let answer = accepted(path, &self.bed.client.post(path, body).await);
        self.settle().await;
        answer
    }

    async fn delete(&mut self, path: &str) {
        accepted(path, &self.bed.client.delete(path).await);
        self.settle().await;
    }

    async fn assert_refused(&self, path: &str, body: &Value, status: u16, text: &str) {
        let (answered, message) = self.bed.client.post(path, body).await.refusal();
        assert_eq!(answered, status, "{path} {body}: {message}");
        assert!(message.contains(text), "{path} {body}: {message}");
    }

    async fn create(&mut self, name: &str, image: &str, fields: &Value) -> Value {
        self.post("/services/create", &service(name, image, fields)).await
    }

    /// Returns the path that updates the present version of an object such as `/services/web`.
    async fn update_path(&self, object: &str) -> String {
        format!("{object}/update?version={}", self.get(object).await["Version"]["Index"])
    }

    /// Changes fields in the spec of an object such as `/services/web`, as the docker CLI does.
    async fn update(&mut self, object: &str, fields: &Value) -> Value {
        let mut spec = self.get(object).await["Spec"].take();
        set(&mut spec, fields);
        let path = self.update_path(object).await;
        self.post(&path, &spec).await
    }

    async fn tasks(&self, service: &str) -> Vec<Value> {
        let filters = encode(&json!({"service": [service]}).to_string());
        serde_json::from_value(self.get(&format!("/tasks?filters={filters}")).await).unwrap()
    }

    /// Returns `DESIRED/STATE` or `DESIRED/STATE: ERROR` for each task, sorted.
    async fn states(&self, service: &str) -> Vec<String> {
        sorted(self.tasks(service).await.iter().map(state))
    }

    /// Returns the tasks that run and should run, sorted by node.
    async fn running(&self, service: &str) -> Vec<Value> {
        let mut tasks = self.tasks(service).await;
        tasks.retain(|task| state(task) == "running/running");
        tasks.sort_by_key(|task| text(&task["NodeID"]));
        tasks
    }

    /// Returns the nodes of the running tasks, sorted.
    async fn nodes(&self, service: &str) -> Vec<String> {
        self.running(service).await.iter().map(|task| text(&task["NodeID"])).collect()
    }

    /// Returns the numbers of running, desired and completed tasks that `docker service ls` shows.
    async fn counts(&self, service: &str) -> [u64; 3] {
        let filters = encode(&json!({"name": [service]}).to_string());
        let list = self.get(&format!("/services?status=true&filters={filters}")).await;
        let status = &list[0]["ServiceStatus"];
        ["RunningTasks", "DesiredTasks", "CompletedTasks"].map(|key| status[key].as_u64().unwrap())
    }
}

fn node(name: &str) -> Node {
    let mut node = Node { id: NodeId::from_text(name), ..master() };
    let description = node.description.as_mut().unwrap();
    description.hostname = name.to_owned();
    description.level = Some(Level::current());
    description.swarmnet_version = env!("CARGO_PKG_VERSION").to_owned();
    if name == NODES[0] {
        return node;
    }
    Node { spec: NodeSpec::default(), role: Role::Worker, manager: None, ..node }
}

/// Returns the body of a successful answer; `null` if it has none.
fn accepted(path: &str, answer: &Answer) -> Value {
    assert!(answer.status.is_success(), "{path}: {}", answer.text());
    if answer.body.is_empty() { Value::Null } else { answer.json() }
}

/// Returns the spec of a service with further fields, which are given as for [`set`].
fn service(name: &str, image: &str, fields: &Value) -> Value {
    let mut spec = json!({"Name": name, "TaskTemplate": {"ContainerSpec": {"Image": image}}});
    set(&mut spec, fields);
    spec
}

/// Sets fields by their paths, as in `{"Mode/Replicated/Replicas": 2}`.
fn set(spec: &mut Value, fields: &Value) {
    for (path, value) in fields.as_object().unwrap() {
        let field = path.split('/').fold(&mut *spec, |parent, key| &mut parent[key]);
        *field = value.clone();
    }
}

fn state(task: &Value) -> String {
    let states = format!("{}/{}", text(&task["DesiredState"]), text(&task["Status"]["State"]));
    match task["Status"]["Err"].as_str() {
        Some(error) => format!("{states}: {error}"),
        None => states,
    }
}

fn text(value: &Value) -> String {
    value.as_str().unwrap_or_else(|| panic!("not a string: {value}")).to_owned()
}

fn sorted(texts: impl Iterator<Item = String>) -> Vec<String> {
    let mut texts: Vec<_> = texts.collect();
    texts.sort();
    texts
}
