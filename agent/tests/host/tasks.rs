//! Tasks on a real Docker Engine with the real data plane: every way a task can go, the restart of
//! the agent, and what is left afterwards.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use swarmnet_agent::dataplane::{Attach, DataPlane};
use swarmnet_agent::dns::Sockets;
use swarmnet_agent::engine::watch::{EVENT_QUEUE, follow};
use swarmnet_agent::engine::{DockerEngine, Engine};
use swarmnet_agent::files::{FileSource, FileStore, FilesError};
use swarmnet_agent::managers::received_view::{ReceivedView, ViewSource};
use swarmnet_agent::managers::task_reports::Reporter;
use swarmnet_agent::slot_data::{RECORDS_FILE, SlotData};
use swarmnet_agent::task::EngineNetworks;
use swarmnet_agent::task::leases::Leases;
use swarmnet_agent::task::runner::{Runner, RunnerParts, lives};
use swarmnet_agent::wiring::Wiring;
use swarmnet_model::task::container::{Healthcheck, Mount, MountKind};
use swarmnet_model::view::{AssignedTask, NetworkItem};
use swarmnet_model::{
    Clock, ContainerSpec, DesiredState, FileData, FileObjectId, FileObjectKind, FileReference,
    FileTarget, NodeId, NodeView, SecretBytes, Task, TaskId, TaskSpec, TaskState, TaskStatus,
    Timestamp, testing,
};
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

use crate::test_host::{Host, beside, on_a_new_host, start_data_plane, wait_for_state};

const NODE: &str = "node1";
const NETWORK: &str = "network1";

struct Still;

impl Clock for Still {
    fn now(&self) -> Timestamp {
        Timestamp(1)
    }
}

/// The managers' part: every task that asks reads the same secret.
struct OneSecret;

fn secret() -> FileReference {
    let target = FileTarget { name: "pw".to_owned(), uid: 7, gid: 8, mode: 0o440 };
    FileReference {
        kind: FileObjectKind::Secret,
        object_id: FileObjectId::from_text("secret1"),
        name: "pw".to_owned(),
        target: Some(target),
    }
}

#[async_trait]
impl FileSource for OneSecret {
    async fn files(&self, _task: &TaskId) -> Result<Vec<(FileReference, FileData)>, FilesError> {
        let bytes = SecretBytes::new(b"hunter2\n".to_vec());
        Ok(vec![(secret(), FileData { bytes, is_template: false })])
    }
}

fn node_id() -> NodeId {
    NodeId::from_text(NODE)
}

/// A task `web.<slot>` that runs a shell script.
fn shell(slot: u8, script: &str) -> AssignedTask {
    let command = ["/bin/busybox", "sh", "-c", script];
    let container = ContainerSpec {
        image: "busybox".to_owned(),
        command: command.map(str::to_owned).to_vec(),
        env: vec!["SELF={{.Task.Name}}".to_owned()],
        stop_grace_period: Some(Duration::from_secs(1)),
        ..ContainerSpec::default()
    };
    testing::assigned(Task {
        service_name: "web".to_owned(),
        slot: u64::from(slot),
        node_id: Some(node_id()),
        spec: TaskSpec { container, ..TaskSpec::default() },
        status: TaskStatus::new(Timestamp::UNSET, TaskState::Assigned, "assigned"),
        attachments: vec![testing::attachment(NETWORK, &format!("10.0.1.{slot}/24"))],
        ..testing::task(&format!("task{slot}"), "service1")
    })
}

fn base_view() -> NodeView {
    let network = NetworkItem { name: "front".to_owned(), ..testing::network(NETWORK, 1) };
    testing::view([testing::settings().into(), testing::peer(NODE, 100).into(), network.into()])
}

fn received(source: ViewSource, view: Arc<NodeView>) -> ReceivedView {
    ReceivedView::new(node_id(), source, view)
}

/// A runner over the host's engine.
struct Node {
    wiring: Arc<DataPlane>,
    reporter: Arc<Reporter>,
    views: watch::Sender<ReceivedView>,
    idle: watch::Receiver<bool>,
    generation: u64,
    stop: CancellationToken,
    children: JoinSet<()>,
}

impl Node {
    fn start(host: &Host, plane: &DataPlane, generation: u64) -> Self {
        let socket = host.directory.path().join("docker.sock");
        let engine: Arc<dyn Engine> = Arc::new(DockerEngine::new(socket));
        let wiring = Arc::new(plane.clone());
        let reporter = Arc::new(Reporter::new(BTreeMap::new()));
        let (facts, idle) = (watch::Sender::new(None), watch::Sender::new(false));
        let (views, stop) = (
            watch::Sender::new(received(ViewSource::Disk, Arc::default())),
            CancellationToken::new(),
        );
        let (wake, wakes) = mpsc::channel(EVENT_QUEUE);
        let idle_rx = idle.subscribe();
        let runner = Runner::new(RunnerParts {
            cleanup: None,
            fetcher: None,
            inherited_volumes: None,
            slot_data: Arc::new(SlotData::open(
                Arc::clone(&engine),
                host.directory.path().join(RECORDS_FILE),
            )),
            engine: Arc::clone(&engine),
            wiring: wiring.clone(),
            reporter: reporter.clone(),
            clock: Arc::new(Still),
            node_id: node_id(),
            hostname: NODE.to_owned(),
            facts: facts.clone(),
            lives: Arc::new(lives),
            views: views.subscribe(),
            wakes,
            networks: Arc::new(EngineNetworks::new(
                Arc::clone(&engine),
                Leases::default(),
                watch::Sender::new(Vec::new()),
            )),
            files: Arc::new(FileStore::new(
                host.directory.path().join("files"),
                Arc::new(OneSecret),
            )),
            idle,
        });
        let mut children = JoinSet::new();
        children.spawn(follow(engine, facts, wake, watch::Sender::new(0), stop.clone(), 1));
        children.spawn(runner.run(stop.clone()));
        Self { wiring, reporter, views, idle: idle_rx, generation, stop, children }
    }

    fn tell<'a>(&mut self, tasks: impl IntoIterator<Item = &'a AssignedTask>) {
        let mut view = base_view();
        view.extend(tasks.into_iter().cloned().map(testing::keyed));
        let view = Arc::new(view);
        self.generation += 1;
        let received = received(ViewSource::Managers { generation: self.generation }, view);
        self.wiring.set_view(received.clone());
        self.views.send_replace(received);
    }

    /// Leaves the swarm; returns when nothing is left, not even the gateway network.
    async fn leave(&self) {
        self.views.send_replace(received(ViewSource::Leave, Arc::default()));
        wait_for_state("nothing left", || *self.idle.borrow()).await;
    }

    fn status(&self, task: &AssignedTask) -> Option<TaskStatus> {
        self.reporter.status(&task.task.id)
    }

    async fn reaches(&self, task: &AssignedTask, state: TaskState) -> TaskStatus {
        let what = format!("{} {}", task.task.id, state.as_str());
        wait_for_state(&what, || self.status(task).is_some_and(|s| s.state == state)).await;
        self.status(task).unwrap()
    }

    async fn end(mut self) {
        self.stop.cancel();
        while let Some(ended) = self.children.join_next().await {
            ended.unwrap();
        }
    }
}

/// Starts an engine, the data plane and a runner on a host with a client.
async fn start_node(mut host: Host) -> (Arc<Host>, DataPlane, Node) {
    host.add_client();
    host.start_engine();
    let plane = start_data_plane(&host, Attach::Auto, &Sockets::open().unwrap()).await;
    let node = Node::start(&host, &plane, 0);
    (Arc::new(host), plane, node)
}

/// Runs the docker CLI while the data plane serves its plugin calls.
async fn docker(host: &Arc<Host>, arguments: &str) -> String {
    let (host, arguments) = (Arc::clone(host), arguments.to_owned());
    beside(move || host.docker(&arguments.split(' ').collect::<Vec<_>>()).trim().to_owned()).await
}

#[test]
#[ignore = "needs root and a Docker Engine; run by make test"]
fn a_task_runs_survives_the_agent_and_leaves_nothing() {
    on_a_new_host(|host| async move {
        let (host, plane, mut node) = start_node(host).await;
        let mut web = shell(
            5,
            "cd /bin; ./busybox env; ./busybox cat /run/secrets/pw; ./busybox stat -c %u:%g:%a \
             /run/secrets/pw; ./busybox grep secrets /proc/mounts; echo x >/run/secrets/pw; trap 'exit 0' TERM; while :; do /bin/busybox sleep 1; done",
        );
        Arc::make_mut(&mut web.task).spec.container.files = vec![secret()];
        node.tell([&web]);
        let status = node.reaches(&web, TaskState::Running).await;
        assert!(status.gateway.is_some());
        let labels = docker(&host, "inspect -f {{.Config.Labels}} web.5.task5").await;
        assert!(labels.contains("com.docker.swarm.service.name:web"), "{labels}");
        let container = status.container.unwrap();
        node.end().await;

        let mut node = Node::start(&host, &plane, 10);
        node.tell([&web]);
        let adopted = node.reaches(&web, TaskState::Running).await;
        assert_eq!(adopted.container, Some(container), "same container, same process");
        assert_eq!(adopted.gateway, status.gateway);
        let logs = docker(&host, "logs web.5.task5").await;
        assert!(logs.contains("SELF=web.5.task5") && logs.contains("hunter2\n7:8:440"), "{logs}");
        let mount = logs.lines().find(|line| line.starts_with("swarmnet /run/secrets/pw "));
        assert!(mount.is_some_and(|line| line.contains("fs ro,")), "{logs}");
        let files = host.directory.path().join("files");
        assert_eq!(std::fs::read_dir(&files).unwrap().count(), 1);

        let mut ending = web.clone();
        Arc::make_mut(&mut ending.task).desired_state = DesiredState::Shutdown;
        ending.withdrawn = true;
        node.tell([&ending]);
        node.reaches(&web, TaskState::Shutdown).await;
        assert_eq!(docker(&host, "ps -aq --filter status=exited").await.lines().count(), 1);
        node.leave().await;
        assert_eq!(docker(&host, "ps -aq").await, "");
        assert_eq!(std::fs::read_dir(&files).unwrap().count(), 0, "secrets go with their task");
        assert_eq!(docker(&host, "network ls -q --filter driver=swarmnet").await, "");
        node.end().await;
        plane.shutdown().await;
    });
}

#[test]
#[ignore = "needs root and a Docker Engine; run by make test"]
fn every_failure_shows_in_the_engines_words() {
    on_a_new_host(|host| async move {
        let (host, plane, mut node) = start_node(host).await;
        let clean = shell(11, "exit 0");
        let bad = shell(12, "exit 3");
        let mut absent = shell(13, "");
        Arc::make_mut(&mut absent.task).spec.container.image = "127.0.0.1:1/none:1".to_owned();
        let mut unstartable = shell(14, "");
        Arc::make_mut(&mut unstartable.task).spec.container.command =
            vec!["/no/such/program".to_owned()];
        let mut mount = shell(15, "");
        Arc::make_mut(&mut mount.task).spec.container.mounts = vec![Mount {
            kind: MountKind::Bind {
                propagation: None,
                non_recursive: false,
                create_mountpoint: false,
                read_only_non_recursive: false,
                read_only_force_recursive: false,
            },
            source: "/no/such/source".to_owned(),
            target: "/data".to_owned(),
            read_only: false,
            consistency: None,
        }];
        let mut sick = shell(16, "while :; do /bin/busybox sleep 1; done");
        Arc::make_mut(&mut sick.task).spec.container.healthcheck = Some(Healthcheck {
            test: vec!["CMD".to_owned(), "/bin/busybox".to_owned(), "false".to_owned()],
            interval: Some(Duration::from_millis(100)),
            retries: 1,
            ..Healthcheck::default()
        });
        let killed = shell(17, "while :; do /bin/busybox sleep 1; done");
        node.tell([&clean, &bad, &absent, &unstartable, &mount, &sick, &killed]);

        assert_eq!(node.reaches(&clean, TaskState::Complete).await.message, "finished");
        let bad = node.reaches(&bad, TaskState::Failed).await;
        assert_eq!(bad.err.as_deref(), Some("task: non-zero exit (3)"));
        assert_eq!(bad.container.unwrap().exit_code, 3);
        let absent = node.reaches(&absent, TaskState::Rejected).await.err.unwrap();
        assert!(absent.contains("127.0.0.1:1"), "{absent}");
        let unstartable = node.reaches(&unstartable, TaskState::Failed).await.err.unwrap();
        assert!(unstartable.starts_with("starting container failed: "), "{unstartable}");
        assert!(unstartable.contains("no such file or directory"), "{unstartable}");
        let mount = node.reaches(&mount, TaskState::Rejected).await.err.unwrap();
        let text = "invalid mount config for type \"bind\": bind source path does not exist: /no/such/source";
        assert_eq!(mount, text);
        let sick = node.reaches(&sick, TaskState::Failed).await.err.unwrap();
        assert_eq!(sick, "task: non-zero exit (137): dockerexec: unhealthy container");
        node.reaches(&killed, TaskState::Running).await;
        docker(&host, "rm -f web.17.task17").await;
        let killed = node.reaches(&killed, TaskState::Failed).await.err.unwrap();
        assert_eq!(killed, "task: non-zero exit (137)");

        node.leave().await;
        node.end().await;
        plane.shutdown().await;
    });
}
