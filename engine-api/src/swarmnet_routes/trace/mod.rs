//! `swarmnet debug trace`: follows a connection from node to node, as each node's own programs decide.
//!
//! ```text
//!   from, to ─► caller, address ─► node: Walk ─► through the tunnel ─► node: Walk ─► … and the answer back
//! ```

mod client;
mod live;
mod remedies;
mod replicas;
mod target;

use std::collections::BTreeSet;
use std::net::Ipv4Addr;

use serde_json::Value;
use swarmnet_model::diagnostics::query::{
    Arrival, End, Loss, NameAnswer, Question, Start, Trace, TraceRequest, TraceStep, Walk,
};
use swarmnet_model::labels::EGRESS;
use swarmnet_model::service::short_name;
use swarmnet_model::{Node, NodeId, PredefinedNetwork, Tables, Task};

use crate::app::{App, Exchange};
use crate::ask::ask;
use crate::body;
use crate::error::ApiError;
use crate::reply::{self, Answer};
use remedies::{allow_command, connect_command};
use target::{
    Caller, HostModePort, caller, host_mode_ports, node, not_served_by, published, service, split,
};

/// Longest text of a step, in characters.
const TEXT_MAX: usize = 500;
/// Largest number of nodes in a trace: the way there, and the answer back to the first node.
const NODES_MAX: usize = 3;

/// Answers a question about the data plane, from another node or from `swarmnet debug`; a route of
/// swarmnet's own.
pub(crate) async fn query(mut x: Exchange) -> Answer {
    let bytes = body::read_json(&mut x.request).await?;
    let question: Question = serde_json::from_slice(&bytes)
        .map_err(|error| ApiError::bad_request(format!("invalid query: {error}")))?;
    if let Question::Client(address) = question {
        return reply::ok(&client::find(&x.app, address).await?);
    }
    let node = x.query.get("node");
    if !node.is_empty() {
        return reply::ok(&ask::<Value>(&x.app, &NodeId::from_text(node), &question).await?);
    }
    // A manager knows the node of the task.
    match placed(&x.app, &question) {
        Some((node, question)) => reply::ok(&ask::<Value>(&x.app, &node, &question).await?),
        None => reply::ok(&x.app.control.query(question).await?),
    }
}

/// Returns the node of the task in a question, and the question with the task's id.
fn placed(app: &App, question: &Question) -> Option<(NodeId, Question)> {
    let Question::Name { task, name } = question else { return None };
    let tables = app.control.known_tables()?;
    let Caller::Task(task) = caller(&tables, task)? else { return None };
    let question = Question::Name { task: task.id.to_string(), name: name.clone() };
    Some((task.node_id.clone()?, question))
}

/// Traces a connection for `swarmnet debug trace`; a route of swarmnet's own.
pub(crate) async fn trace(mut x: Exchange) -> Answer {
    let bytes = body::read_json(&mut x.request).await?;
    let request: TraceRequest = serde_json::from_slice(&bytes)
        .map_err(|error| ApiError::bad_request(format!("invalid trace request: {error}")))?;
    let tables = x.app.tables().await?;
    let _alone = x.app.trace_lock.lock().await;
    let visited = BTreeSet::new();
    let mut tracer = Tracer {
        app: &x.app,
        tables: &tables,
        visited,
        arrival: None,
        has_several_addresses: false,
        trace: Trace::default(),
    };
    tracer.follow(&request).await?;
    reply::ok(&tracer.trace)
}

struct Tracer<'a> {
    app: &'a App,
    tables: &'a Tables,
    /// Nodes that the packet has reached.
    visited: BTreeSet<NodeId>,
    arrival: Option<Arrival>,
    /// True if the target's name stands for several tasks.
    has_several_addresses: bool,
    trace: Trace,
}

/// First node of a connection, and the start of the trace on that node.
struct TraceStart {
    node: NodeId,
    start: Start,
}

impl Tracer<'_> {
    async fn follow(&mut self, request: &TraceRequest) -> Result<(), ApiError> {
        let unknown = || {
            let from = &request.from;
            let suggestion = short_name::suggestion(self.tables.kept_services(), from);
            ApiError::not_found(format!(
                "{from} is not a running task, a service with one, a node or an address{suggestion}"
            ))
        };
        let caller = caller(self.tables, &request.from).ok_or_else(unknown)?;
        let first = match caller {
            Caller::Task(task) if self.calls_as_its_node(task, &request.to) => {
                self.host_calls(task, &request.to)?
            }
            Caller::Task(task) => self.task_calls(task, &request.to).await?,
            Caller::Client(client) => self.client_calls(client, &request.to)?,
        };
        let Some(TraceStart { node, start }) = first else { return Ok(()) };
        if request.live && !matches!(start, Start::Task { .. }) {
            let text =
                "only a container on a swarm network can make a real connection: omit --live";
            return Err(ApiError::bad_request(text));
        }
        self.walk(node.clone(), start.clone()).await?;
        let was_lost = self.trace.lost.is_some();
        if let Start::Task { task, to, port } = &start
            && request.live
        {
            self.connect_live(&node, task, *to, *port).await?;
        }
        // Comes last, because a real connection reaches only one replica.
        if !was_lost || self.trace.lost.is_none() {
            self.check_replicas(&start).await;
        }
        Ok(())
    }

    /// Asks the task's resolver for the name first; `None` if the resolver does not know the name.
    async fn task_calls(
        &mut self,
        task: &Task,
        target: &str,
    ) -> Result<Option<TraceStart>, ApiError> {
        let node = task.node_id.clone().ok_or_else(|| ApiError::bad_request("it has no node"))?;
        let (name, port) = split(target);
        if name.contains(':') {
            return Err(ApiError::bad_request(format!(
                "{target}: a trace from a task follows only IPv4: give a name or an IPv4 address"
            )));
        }
        let port = self.port(name, port)?;
        let task_id = task.id.to_string();
        let to = match name.parse() {
            Ok(addr) => addr,
            Err(_) => match self.resolve(&node, task, name).await? {
                Some(addr) => addr,
                None => return Ok(None),
            },
        };
        Ok(Some(TraceStart { node, start: Start::Task { task: task_id, to, port } }))
    }

    async fn resolve(
        &mut self,
        node: &NodeId,
        task: &Task,
        name: &str,
    ) -> Result<Option<Ipv4Addr>, ApiError> {
        let question = Question::Name { task: task.id.to_string(), name: name.to_owned() };
        let answer: NameAnswer = ask(self.app, node, &question).await?;
        let host = self.host(node);
        if let Some((addr, holder)) = answer.addresses.first().zip(answer.holders.first()) {
            self.has_several_addresses = answer.addresses.len() > 1;
            self.add_step(&host, format!("{name} means {addr} to {}: {holder}", task.name()));
            return Ok(Some(*addr));
        }
        if let Some(policy) = answer.refused_by.as_deref().map(plain)
            && service(self.tables, name).is_none()
        {
            let why = format!(
                "the network policy of {} does not allow the name {name}: {EGRESS}={policy}",
                task.service_name
            );
            let remedy = allow_command(&task.service_name, EGRESS.name, &policy, name);
            self.trace.lost = Some(Loss { host, why, remedy });
            return Ok(None);
        }
        let networks = match answer.networks.as_slice() {
            [] => "no swarm network".to_owned(),
            names => names.join(", "),
        };
        let why = format!(
            "the name {name} does not exist on the networks of {}: {networks}",
            task.name()
        );
        let remedy = match service(self.tables, name) {
            Some(found) if found.spec.task.predefined == Some(PredefinedNetwork::Host) => {
                format!(
                    "{name} uses the network of its nodes: call them, or a port that it publishes"
                )
            }
            Some(found) => {
                let caller =
                    self.tables.services.get(&task.service_id).ok_or_else(|| {
                        ApiError::not_found("the caller's service has been removed")
                    })?;
                format!(
                    "the service exists, but shares no network with it: {}",
                    connect_command(self.tables, &caller.spec, &found.spec)
                )
            }
            None => format!(
                "the name is forwarded to {}; docker service ls lists the service names{}",
                answer.otherwise,
                short_name::suggestion(self.tables.kept_services(), name)
            ),
        };
        self.trace.lost = Some(Loss { host, why, remedy });
        Ok(None)
    }

    /// True for a task on the network of the task's node, if the target is a node or service of the
    /// swarm.
    fn calls_as_its_node(&self, task: &Task, target: &str) -> bool {
        let (name, _) = split(target);
        let is_known = node(self.tables, name).is_some() || service(self.tables, name).is_some();
        task.spec.predefined == Some(PredefinedNetwork::Host) && is_known
    }

    fn host_calls(&mut self, task: &Task, target: &str) -> Result<Option<TraceStart>, ApiError> {
        let own = task.node_id.as_ref().and_then(|id| self.tables.nodes.get(id));
        let own = own.ok_or_else(|| ApiError::bad_request("it has no node"))?;
        let host = own.hostname();
        self.add_step(host, format!("{} uses the network of {host}", task.name()));
        let (name, _) = split(target);
        if node(self.tables, name).is_some() {
            return self.client_calls(target::ipv4_of(own)?, target);
        }
        self.trace.lost = Some(Loss {
            host: host.to_owned(),
            why: format!("nodes cannot resolve service names: {name} is unknown there"),
            remedy: format!("call a port that {name} publishes, at any node: {host}:PORT"),
        });
        Ok(None)
    }

    /// Finds the first node for a client, which may name a node with a port, or a service that
    /// publishes a port. `None` if that node does not serve the port.
    fn client_calls(
        &mut self,
        client: Ipv4Addr,
        target: &str,
    ) -> Result<Option<TraceStart>, ApiError> {
        let (name, port) = split(target);
        let tables = self.tables;
        let to_node = |node: &Node, port| {
            let start = Start::Client { client, to: target::ipv4_of(node)?, port };
            Ok(Some(TraceStart { node: node.id.clone(), start }))
        };
        let published = service(tables, name).and_then(published).map(|port| port.published_port);
        let held = host_mode_ports(tables);
        let of_service = |held: &&HostModePort<'_>| {
            held.task.service_name == name
                && port.or(published).is_none_or(|port| port == held.port)
        };
        if let Some(held) = held.iter().find(of_service) {
            return to_node(held.node, held.port);
        }
        let port = port.or(published).ok_or_else(|| {
            ApiError::bad_request(format!("specify a port, for example {name}:80"))
        })?;
        if let Some(node) = node(tables, name) {
            let holders: Vec<_> = held.iter().filter(|held| held.port == port).collect();
            if holders.is_empty() || holders.iter().any(|held| held.node.id == node.id) {
                return to_node(node, port);
            }
            self.trace.lost = Some(not_served_by(node, &holders));
            return Ok(None);
        }
        let own = self.app.control.local_node().node_id;
        // Every node treats the clients of a floating address alike.
        let is_floating = |to: &Ipv4Addr| {
            tables
                .services
                .values()
                .any(|it| it.spec.options().floating_addresses().any(|address| address == *to))
        };
        if let Some((to, node)) = name.parse().ok().filter(is_floating).zip(own.clone()) {
            return Ok(Some(TraceStart { node, start: Start::Client { client, to, port } }));
        }
        let own = own.filter(|_| published.is_some());
        let own = own.and_then(|own| tables.nodes.get(&own)).ok_or_else(|| {
            ApiError::not_found(format!("{name} is not a node or a service that publishes a port"))
        })?;
        to_node(own, port)
    }

    /// Returns the port of the request, or else the first port that the service publishes.
    fn port(&self, name: &str, port: Option<u16>) -> Result<u16, ApiError> {
        let known = || service(self.tables, name).and_then(published).map(|port| port.target_port);
        port.or_else(known)
            .ok_or_else(|| ApiError::bad_request(format!("specify a port, for example {name}:80")))
    }

    async fn walk(&mut self, mut node: NodeId, mut start: Start) -> Result<(), ApiError> {
        for _ in 0..NODES_MAX {
            let Walk { steps, uncertain, routing, arrival, end } =
                ask(self.app, &node, &Question::Walk(start)).await?;
            self.trace.uncertain |= uncertain;
            self.arrival = self.arrival.take().or(arrival);
            self.visited.insert(node.clone());
            let host = self.host(&node);
            steps.into_iter().for_each(|what| self.add_step(&host, what));
            if let Some((step, routing)) = self.trace.steps.last_mut().zip(routing) {
                step.routing = Some(routing);
            }
            let (to, vni, frame, is_answer, encrypted) = match end {
                End::Tunnel { to, vni, frame, is_answer, encrypted } => {
                    (to, vni, frame, is_answer, encrypted)
                }
                End::Answered => return Ok(()),
                End::Host => {
                    self.add_step(&host, "leaves through the node's routes".to_owned());
                    self.trace.leaves = true;
                    return Ok(());
                }
                End::Lost { why, remedy } => {
                    let (why, remedy) = (plain(&why), plain(&remedy));
                    self.trace.lost = Some(Loss { host, why, remedy });
                    return Ok(());
                }
            };
            let from = self.tables.nodes.get(&node).map(|it| target::ipv4_of(it)).transpose()?;
            let next = target::node(self.tables, &to.to_string());
            let (Some(from), Some(next)) = (from, next) else {
                let why = format!("it goes to {to}, which is not a node of the swarm");
                let remedy = "docker node ls; swarmnet debug verify".to_owned();
                self.trace.lost = Some(Loss { host, why, remedy });
                return Ok(());
            };
            node = next.id.clone();
            start = Start::Tunnel { from, vni, frame, is_answer, encrypted };
        }
        Err(ApiError::unavailable("the packet loops within the swarm"))
    }

    fn add_step(&mut self, host: &str, what: String) {
        self.trace.steps.push(TraceStep {
            host: host.to_owned(),
            what: plain(&what),
            routing: None,
        });
    }

    fn host(&self, node: &NodeId) -> String {
        let known = self.tables.nodes.get(node);
        known.map_or_else(|| node.to_string(), |node| node.hostname().to_owned())
    }
}

/// Cleans text of another node for a terminal: no control characters, and a limited length.
fn plain(text: &str) -> String {
    text.chars().filter(|character| !character.is_control()).take(TEXT_MAX).collect()
}
