//! Tests of the real loop over a store in memory: messages to a session, and the time of stop
//! signals.

use std::sync::atomic::{AtomicU64, Ordering};

use swarmnet_model::{
    DesiredState, Item, ItemKey, Node, NodeReason, NodeSpec, NodeState, NodeStatus, PortSpec,
    PublishMode, Role, Service, ServiceEndpoint, Task, TaskState, TaskStatus, Timestamp, Version,
    testing,
};
use swarmnet_proto::view;
use tokio::time::timeout;

use super::*;
use crate::dispatcher::outgoing::stream_queue;
use crate::store::Change;
use crate::world::StillClock;

struct Agent {
    stream: mpsc::Receiver<v1::SessionMessage>,
    session_id: String,
    generation: u64,
}

struct World {
    store: Store,
    requests: mpsc::Sender<LoopRequest>,
    cancel: CancellationToken,
    tasks: JoinSet<()>,
}

fn node_id(text: &str) -> NodeId {
    NodeId::from_text(text)
}

fn node(id: &str) -> Node {
    Node {
        id: node_id(id),
        version: Version(0),
        spec_version: Version(0),
        created_at: Timestamp(0),
        updated_at: Timestamp(0),
        spec: NodeSpec::default(),
        description: None,
        status: NodeStatus::new(NodeState::Unknown, "", [0; 4].into()),
        role: Role::Worker,
        keys: Vec::new(),
        manager: None,
        volume_uses: Default::default(),
        lost_labels: Default::default(),
        extensions: Default::default(),
    }
}

fn service() -> Service {
    let port = PortSpec {
        name: String::new(),
        protocol: Default::default(),
        target_port: 80,
        published_port: 30_000,
        mode: PublishMode::Ingress,
    };
    Service {
        endpoint: Some(ServiceEndpoint { ports: vec![port], ..ServiceEndpoint::default() }),
        ..crate::world::service("web", &[])
    }
}

fn running_task() -> Task {
    Task {
        node_id: Some(node_id("n1")),
        status: TaskStatus::new(Timestamp(0), TaskState::Running, "started"),
        ..testing::task("t1", "web")
    }
}

impl World {
    fn start() -> Self {
        Self::start_with(false)
    }

    /// Starts the loop of a leader whose probes the nodes answer, or not.
    fn start_with(programs_answer: bool) -> Self {
        let store = Store::for_tests(Arc::new(StillClock));
        let (requests, receiver) = mpsc::channel(8);
        let cancel = CancellationToken::new();
        let mut tasks = JoinSet::new();
        let bits = AtomicU64::new(1);
        let ids = Box::new(move || u128::from(bits.fetch_add(1, Ordering::Relaxed)));
        let probe: NodeProbe = Arc::new(move |_| !programs_answer);
        let known = (node_id("m1"), probe);
        tasks.spawn(run(known, store.clone(), receiver, ids, cancel.clone()));
        Self { store, requests, cancel, tasks }
    }

    async fn propose(&self, changes: Vec<Change>) {
        self.store.propose(changes).await.unwrap();
    }

    async fn open(&self, id: &str) -> Agent {
        let (stream, mut receiver) = stream_queue();
        let addr = [10, 20, 20, 1].into();
        let open = LoopRequest::Open { node_id: node_id(id), addr, source: addr, stream };
        self.requests.send(open).await.unwrap();
        let first = timeout(Duration::from_secs(60), receiver.recv()).await.unwrap().unwrap();
        let update = view::Incoming::default().take(&first).unwrap().unwrap();
        assert!(update.full && update.generation == 1);
        Agent { stream: receiver, session_id: first.session_id, generation: 1 }
    }

    async fn admission(&self, id: &str, addr: IpAddr) -> Admission {
        let (reply, answer) = oneshot::channel();
        let request = LoopRequest::Admit { node_id: node_id(id), addr, source: addr, reply };
        self.requests.send(request).await.unwrap();
        answer.await.unwrap()
    }

    async fn applied(&self, id: &str, agent: &Agent) {
        let request = LoopRequest::Applied {
            node_id: node_id(id),
            session_id: agent.session_id.clone(),
            generation: agent.generation,
        };
        self.requests.send(request).await.unwrap();
    }

    /// Sends heartbeats for the given time, or until the session ends.
    async fn lives(&self, id: &str, agent: &Agent, time: Duration) {
        let end = Instant::now() + time;
        while Instant::now() < end {
            let (reply, answer) = oneshot::channel();
            let (node_id, session_id) = (node_id(id), agent.session_id.clone());
            let heartbeat = LoopRequest::Heartbeat { node_id, session_id, reply };
            self.requests.send(heartbeat).await.unwrap();
            let Some(next) = answer.await.unwrap() else { return };
            tokio::time::sleep(next).await;
        }
    }

    async fn node_state(&self, id: &str, wanted: NodeState) {
        let mut tables = self.store.watch();
        let is = |t: &Arc<Tables>| t.nodes[&node_id(id)].status.state == wanted;
        timeout(Duration::from_secs(60), tables.wait_for(is)).await.unwrap().unwrap();
    }

    async fn stop(mut self) {
        self.cancel.cancel();
        drop(self.requests);
        while self.tasks.join_next().await.is_some() {}
    }
}

impl Agent {
    /// Receives until an update has the stopping task with `withdrawn == wanted`.
    async fn until_withdrawn(&mut self, wanted: bool) {
        let task = ItemKey::Task(TaskId::from_text("t1"));
        loop {
            let next = timeout(Duration::from_secs(60), self.stream.recv()).await;
            let message = next.expect("an update in time").expect("an open stream");
            let Some(update) = view::Incoming::default().take(&message).unwrap() else { continue };
            assert_eq!(update.generation, self.generation + 1, "generations have no gap");
            self.generation = update.generation;
            let found = update.put.iter().find(|(key, _)| *key == task);
            if let Some((_, Item::Task(assigned))) = found {
                let stopping = assigned.task.desired_state.is_terminal();
                if stopping && assigned.withdrawn == wanted {
                    return;
                }
            }
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_stop_signal_waits_until_every_node_has_withdrawn_the_backend() {
    let world = World::start();
    world
        .propose(vec![
            Change::CreateNode(Box::new(node("n1"))),
            Change::CreateNode(Box::new(node("n2"))),
            Change::CreateService(Box::new(service())),
            Change::CreateTask(Box::new(running_task())),
        ])
        .await;
    tokio::time::sleep(WITHDRAW_BOUND * 2).await;
    let mut first = world.open("n1").await;
    let mut second = world.open("n2").await;
    world.node_state("n1", NodeState::Ready).await;
    let desired = DesiredState::Shutdown;
    world.propose(vec![Change::SetDesiredState { id: TaskId::from_text("t1"), desired }]).await;
    first.until_withdrawn(false).await;
    while let Ok(message) = second.stream.try_recv() {
        second.generation += u64::from(!message.view_update.is_empty());
    }
    let told_at = Instant::now();
    world.applied("n1", &first).await;
    world.applied("n2", &second).await;
    first.until_withdrawn(true).await;
    assert!(told_at.elapsed() < WITHDRAW_BOUND, "acknowledged, so no need for the bound");
    world.stop().await;
}

#[tokio::test(start_paused = true)]
async fn a_node_that_does_not_answer_cannot_keep_a_task_alive() {
    let world = World::start();
    world
        .propose(vec![
            Change::CreateNode(Box::new(node("n1"))),
            Change::CreateService(Box::new(service())),
            Change::CreateTask(Box::new(running_task())),
        ])
        .await;
    let mut agent = world.open("n1").await;
    let desired = DesiredState::Shutdown;
    world.propose(vec![Change::SetDesiredState { id: TaskId::from_text("t1"), desired }]).await;
    agent.until_withdrawn(true).await;
    world.stop().await;
}

#[tokio::test(start_paused = true)]
async fn a_node_without_heartbeats_is_down_and_with_a_session_ready_again() {
    let world = World::start();
    world.propose(vec![Change::CreateNode(Box::new(node("n1")))]).await;
    let _agent = world.open("n1").await;
    world.node_state("n1", NodeState::Ready).await;
    world.node_state("n1", NodeState::Down).await;
    let _agent = world.open("n1").await;
    world.node_state("n1", NodeState::Ready).await;
    world.stop().await;
}

#[tokio::test(start_paused = true)]
async fn the_node_of_the_leader_sends_fewer_heartbeats_and_stays_ready() {
    let world = World::start();
    world.propose(vec![Change::CreateNode(Box::new(node("m1")))]).await;
    let own = world.open("m1").await;
    let began = Instant::now();
    world.lives("m1", &own, Duration::from_millis(1)).await;
    assert_eq!(began.elapsed(), HEARTBEAT_PERIOD, "the pause after one heartbeat");
    world.lives("m1", &own, HEARTBEAT_PERIOD * 10).await;
    assert_eq!(world.store.snapshot().nodes[&node_id("m1")].status.state, NodeState::Ready);
    world.stop().await;
}

#[tokio::test(start_paused = true)]
async fn the_node_of_a_lost_leader_is_silent_as_soon_as_any_other() {
    let world = World::start();
    world.propose(vec![Change::CreateNode(Box::new(node("m2")))]).await;
    tokio::time::sleep(Duration::from_secs(3)).await;
    assert_eq!(
        world.store.snapshot().nodes[&node_id("m2")].status.reason,
        Some(NodeReason::Silent)
    );
    world.stop().await;
}

#[tokio::test(start_paused = true)]
async fn a_node_is_down_after_three_periods_and_loses_clients_before_only_if_its_programs_are_silent()
 {
    for programs_answer in [true, false] {
        let world = World::start_with(programs_answer);
        world.propose(vec![Change::CreateNode(Box::new(node("n1")))]).await;
        let (agent, began) = (world.open("n1").await, Instant::now());
        world.lives("n1", &agent, Duration::from_millis(1)).await;
        world.node_state("n1", NodeState::Unknown).await;
        assert_eq!(began.elapsed().as_secs(), 2);
        assert_eq!(
            world.store.snapshot().nodes[&node_id("n1")].status.is_unreachable(),
            !programs_answer
        );
        world.node_state("n1", NodeState::Down).await;
        assert_eq!(began.elapsed().as_secs(), 15);
        world.stop().await;
    }
}

#[tokio::test(start_paused = true)]
async fn nodes_that_fall_silent_together_get_more_time_than_a_single_one() {
    let world = World::start();
    for id in ["n1", "n2", "n3"] {
        world.propose(vec![Change::CreateNode(Box::new(node(id)))]).await;
    }
    let (living, silent, other) =
        (world.open("n1").await, world.open("n2").await, world.open("n3").await);
    let beats_once = Duration::from_millis(1);
    world.lives("n2", &silent, beats_once).await;
    let began = Instant::now();
    let down = async {
        world.node_state("n2", NodeState::Unknown).await;
        assert!(began.elapsed() < HEARTBEAT_PERIOD, "alone: {:?}", began.elapsed());
    };
    let lives = |id, agent| world.lives(id, agent, HEARTBEAT_PERIOD);
    tokio::join!(lives("n1", &living), lives("n3", &other), down);
    let silent = world.open("n2").await;
    world.node_state("n2", NodeState::Ready).await;
    world.lives("n2", &silent, beats_once).await;
    let began = Instant::now();
    let down = async {
        let is_missed = |t: &Arc<Tables>| t.nodes[&node_id("n2")].status.state != NodeState::Ready;
        world.store.watch().wait_for(is_missed).await.unwrap();
        assert!(began.elapsed() > HEARTBEAT_PERIOD * 2, "together: {:?}", began.elapsed());
    };
    tokio::join!(world.lives("n1", &living, HEARTBEAT_PERIOD * 4), down);
    world.stop().await;
}

#[tokio::test(start_paused = true)]
async fn a_manager_that_stood_still_blames_no_node() {
    let world = World::start();
    world
        .propose(vec![
            Change::CreateNode(Box::new(node("n1"))),
            Change::CreateNode(Box::new(node("n2"))),
        ])
        .await;
    let _agent = world.open("n1").await;
    world.node_state("n1", NodeState::Ready).await;
    tokio::time::advance(Duration::from_secs(60)).await;
    let mut tables = world.store.watch();
    let down = |t: &Arc<Tables>| t.nodes.values().any(|n| n.status.state == NodeState::Down);
    let early = timeout(Duration::from_secs(14), tables.wait_for(down)).await;
    assert!(early.is_err(), "the silence was the manager's own");
    world.node_state("n1", NodeState::Down).await;
    world.node_state("n2", NodeState::Down).await;
    world.stop().await;
}

#[tokio::test(start_paused = true)]
async fn a_daemon_that_restarts_is_not_down_before_its_heartbeats_are_missed() {
    let world = World::start();
    world.propose(vec![Change::CreateNode(Box::new(node("n1")))]).await;
    let agent = world.open("n1").await;
    world.node_state("n1", NodeState::Ready).await;
    world.lives("n1", &agent, HEARTBEAT_PERIOD * 10).await;
    drop(agent);
    // A change to send, so that the loop notices the broken stream at once.
    world.propose(vec![Change::CreateNode(Box::new(node("n2")))]).await;
    let mut tables = world.store.watch();
    let is_down = |t: &Arc<Tables>| t.nodes[&node_id("n1")].status.state == NodeState::Down;
    let early = timeout(Duration::from_secs(10), tables.wait_for(is_down)).await;
    assert!(early.is_err(), "a restart of ten seconds moves no task");
    world.node_state("n1", NodeState::Down).await;
    world.stop().await;
}

#[tokio::test(start_paused = true)]
async fn a_node_that_leaves_is_down_before_a_heartbeat_is_missed() {
    let world = World::start();
    world.propose(vec![Change::CreateNode(Box::new(node("n1")))]).await;
    let mut agent = world.open("n1").await;
    world.node_state("n1", NodeState::Ready).await;
    let left_at = Instant::now();
    world.requests.send(LoopRequest::Leave { node_id: node_id("n1") }).await.unwrap();
    world.node_state("n1", NodeState::Down).await;
    assert!(left_at.elapsed() < HEARTBEAT_PERIOD, "known at once");
    let ended = async { while agent.stream.recv().await.is_some() {} };
    timeout(Duration::from_secs(60), ended).await.expect("the session ends");
    assert_eq!(world.store.snapshot().nodes[&node_id("n1")].status.message, "node left the swarm");
    let _agent = world.open("n1").await;
    world.node_state("n1", NodeState::Ready).await;
    world.stop().await;
}

#[tokio::test(start_paused = true)]
async fn a_node_that_takes_nothing_is_told_later_what_it_lacks_then() {
    let world = World::start();
    world.propose(vec![Change::CreateNode(Box::new(node("n1")))]).await;
    let mut agent = world.open("n1").await;
    let other = |n: u8| {
        let mut other = node(&format!("other{n}"));
        other.status.addr = [10, 0, 0, n].into();
        vec![Change::CreateNode(Box::new(other))]
    };
    for n in 0..100 {
        world.propose(other(n)).await;
        tokio::time::sleep(Duration::from_millis(50)).await;
        world.applied("n1", &agent).await;
    }
    let (mut messages, mut peers) = (0, BTreeSet::new());
    while !peers.contains(&ItemKey::Peer(node_id("other99"))) {
        let next = timeout(Duration::from_secs(1), agent.stream.recv()).await;
        let update = view::Incoming::default().take(&next.unwrap().unwrap()).unwrap().unwrap();
        agent.generation += 1;
        assert_eq!(update.generation, agent.generation, "nothing is left out");
        peers.extend(update.put.into_iter().map(|(key, _)| key));
        messages += 1;
    }
    assert!(messages < 5 && peers.len() > 100, "{messages} messages, {} peers", peers.len());
    for n in 100..105 {
        world.propose(other(n)).await;
        world.lives("n1", &agent, Duration::from_secs(1)).await;
    }
    world.lives("n1", &agent, STUCK * 2).await;
    let ended = async { while agent.stream.recv().await.is_some() {} };
    timeout(Duration::from_secs(1), ended).await.expect("who never takes anything has no session");
    world.stop().await;
}

#[tokio::test(start_paused = true)]
async fn a_clone_does_not_overtake_the_original_after_a_change_of_leader() {
    let original = IpAddr::from([10, 20, 20, 1]);
    let clone = IpAddr::from([10, 20, 20, 2]);
    let world = World::start_with(true);
    let status = NodeStatus::new(NodeState::Ready, "", original);
    world.propose(vec![Change::CreateNode(Box::new(Node { status, ..node("n1") }))]).await;
    world.node_state("n1", NodeState::Unknown).await;
    assert_eq!(world.admission("n1", clone).await, Admission::Undecided);
    assert_eq!(world.admission("n1", original).await, Admission::Admitted);
    let agent = world.open("n1").await;
    world.node_state("n1", NodeState::Ready).await;
    assert_eq!(world.admission("n1", clone).await, Admission::Undecided);
    world.lives("n1", &agent, HEARTBEAT_PERIOD).await;
    assert_eq!(world.admission("n1", clone).await, Admission::Refused { original });
    world.stop().await;
}
