//! The commands of an operator, as the command line and the routes call them.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, anyhow, bail};
use swarmnet_model::task::container::{Mount, MountKind};
use swarmnet_model::volume_move::{
    END_OF_ARCHIVE, ExportRequest, FRAME_BYTES_MAX, ImportRequest, MoveProgress, MoveRequest,
};
use swarmnet_model::{Call, ContainerSpec, ServiceMode, ServiceSpec, TaskSpec, VolumeCall};
use swarmnet_volumes::coordinator::{self, Frame};
use tokio::io::{DuplexStream, duplex};
use tokio::sync::mpsc;

use crate::cluster::Cluster;
use crate::database::{VOLUME, rows_in_archive};

const START_TIME: Duration = Duration::from_secs(3);
const LINES_MAX: usize = 256;

/// Returns the spec of the database, which may be pinned to a host.
pub(crate) fn stack_file(replicas: u64, host: Option<&str>) -> ServiceSpec {
    let kind = MountKind::Volume {
        no_copy: false,
        labels: Default::default(),
        driver: None,
        subpath: None,
    };
    let mount = Mount {
        kind,
        source: VOLUME.to_owned(),
        target: "/data".to_owned(),
        read_only: false,
        consistency: Default::default(),
    };
    let container = ContainerSpec {
        image: "database".to_owned(),
        mounts: vec![mount],
        ..ContainerSpec::default()
    };
    let mut task = TaskSpec { container, ..TaskSpec::default() };
    task.placement.constraints.extend(host.map(|host| format!("node.hostname=={host}")));
    ServiceSpec {
        name: "db".to_owned(),
        labels: Default::default(),
        task,
        mode: ServiceMode::Replicated { replicas },
        update: None,
        rollback: None,
        endpoint: Default::default(),
        document: Default::default(),
    }
}

pub(crate) fn stopping_export() -> ExportRequest {
    ExportRequest { volume: VOLUME.to_owned(), stop: true, ..ExportRequest::default() }
}

impl Cluster {
    /// Returns a cluster whose database runs on n1.
    pub(crate) async fn with_database(pin: Option<&str>) -> Arc<Self> {
        let cluster = Self::new();
        cluster.deploy(stack_file(1, pin));
        cluster.wait(START_TIME).await;
        assert_eq!(cluster.writer(), Some("n1"));
        cluster
    }

    pub(crate) fn deploy(&self, spec: ServiceSpec) {
        let spec = Box::new(spec);
        let call = match self.tables().services.values().find(|service| !service.pending_delete) {
            Some(service) => Call::UpdateService {
                id: service.id.clone(),
                version: service.version,
                spec: Some(spec),
                registry_auth: Default::default(),
            },
            None => Call::CreateService { spec, registry_auth: None },
        };
        self.leader().call(call).unwrap();
    }

    pub(crate) async fn move_to(self: &Arc<Self>, host: &str) -> anyhow::Result<()> {
        let request = MoveRequest {
            volume: Some(VOLUME.to_owned()),
            to: Some(host.to_owned()),
            update_constraint: true,
            ..MoveRequest::default()
        };
        self.move_volumes(request).await
    }

    pub(crate) async fn move_volumes(self: &Arc<Self>, request: MoveRequest) -> anyhow::Result<()> {
        let plan = coordinator::plan(&self.tables(), request)?;
        let (sender, lines) = mpsc::channel(LINES_MAX);
        let command = coordinator::move_volumes(self.swarm(), plan, sender);
        self.serve(command, read_progress(lines)).await
    }

    /// Runs `volume export --stop`, and returns the archive.
    pub(crate) async fn export(self: &Arc<Self>) -> anyhow::Result<Vec<u8>> {
        self.export_with(stopping_export()).await
    }

    pub(crate) async fn export_with(
        self: &Arc<Self>,
        request: ExportRequest,
    ) -> anyhow::Result<Vec<u8>> {
        let node = coordinator::export_source(&self.tables(), &request)?;
        let (client, server) = duplex(FRAME_BYTES_MAX);
        let command = coordinator::export(self.swarm(), request, node, server);
        let mut archive = self.serve(command, receive(self, client)).await?;
        archive.extend(END_OF_ARCHIVE);
        Ok(archive)
    }

    pub(crate) async fn import(self: &Arc<Self>, host: &str, archive: &[u8]) -> anyhow::Result<()> {
        self.clients().imported.push(rows_in_archive(archive));
        self.send_archive(host, archive, false).await
    }

    pub(crate) async fn replace(
        self: &Arc<Self>,
        host: &str,
        archive: &[u8],
    ) -> anyhow::Result<()> {
        self.clients().imported.push(rows_in_archive(archive));
        self.send_archive(host, archive, true).await
    }

    pub(crate) async fn send_archive(
        self: &Arc<Self>,
        host: &str,
        archive: &[u8],
        replace: bool,
    ) -> anyhow::Result<()> {
        let request = ImportRequest {
            volume: VOLUME.to_owned(),
            node: host.to_owned(),
            replace,
            ..ImportRequest::default()
        };
        self.import_with(request, archive).await
    }

    pub(crate) async fn import_with(
        self: &Arc<Self>,
        request: ImportRequest,
        archive: &[u8],
    ) -> anyhow::Result<()> {
        let node = coordinator::import_target(&self.tables(), &request)?;
        let plan = coordinator::plan_import(&self.tables(), &request, &node)?;
        let (mut client, server) = duplex(FRAME_BYTES_MAX);
        Frame::Data(archive.to_vec()).write(&mut client).await?;
        Frame::Last(Ok(())).write(&mut client).await?;
        let command = coordinator::import(self.swarm(), request, plan, server);
        self.serve(command, receive(self, client)).await.map(drop)
    }

    /// Runs a command in the daemon beside its client, and returns the outcome that the client sees.
    async fn serve<T>(
        &self,
        command: impl Future,
        client: impl Future<Output = anyhow::Result<T>>,
    ) -> anyhow::Result<T> {
        let client = async {
            tokio::select! {
                biased;
                () = self.faults.client_left.notified() => bail!("interrupted"),
                outcome = client => outcome,
            }
        };
        self.run(async { tokio::join!(command, client).1 }).await
    }

    pub(crate) async fn accept(self: &Arc<Self>, host: &str) -> anyhow::Result<()> {
        let swarm = self.swarm();
        let command = coordinator::choose(&swarm, VOLUME.to_owned(), self.node_of(host));
        self.run(async { Ok(command.await?) }).await
    }

    pub(crate) fn accept_loss(&self) -> anyhow::Result<()> {
        self.leader().call(Call::Volume(VolumeCall::AcceptLoss { volume: VOLUME.to_owned() }))?;
        Ok(())
    }

    pub(crate) async fn prune(self: &Arc<Self>) -> anyhow::Result<()> {
        let tables = self.tables();
        let swarm = self.swarm();
        let mut stale = coordinator::list_stale(&tables);
        // The refusal of a kept copy ends the command, so those come last.
        stale.sort_by_key(|copy| copy.current_node.is_none());
        for copy in stale {
            let command =
                coordinator::prune(&swarm, &tables, &copy.name, &tables.nodes[&copy.node_id]);
            self.run(async { Ok(command.await?) }).await?;
        }
        Ok(())
    }
}

async fn read_progress(mut lines: mpsc::Receiver<MoveProgress>) -> anyhow::Result<()> {
    loop {
        match lines.recv().await.context("the daemon has stopped")? {
            MoveProgress::Done => return Ok(()),
            MoveProgress::Failed(reason) => bail!(reason),
            MoveProgress::Step(_) | MoveProgress::Planned { .. } | MoveProgress::Sent { .. } => {}
        }
    }
}

pub(crate) async fn receive(
    cluster: &Cluster,
    mut stream: DuplexStream,
) -> anyhow::Result<Vec<u8>> {
    let mut received = Vec::new();
    loop {
        match Frame::read(&mut stream).await? {
            Frame::Data(data) => received.extend(data),
            Frame::Note(text) => cluster.notes.lock().unwrap().push(text),
            Frame::Last(outcome) => {
                return outcome.map(|()| received).map_err(|reason| anyhow!(reason));
            }
        }
    }
}
