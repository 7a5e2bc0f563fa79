//! Client of the Docker Engine at its unix socket.

use std::collections::{BTreeMap, BTreeSet};
use std::future::Future;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwapOption;
use async_trait::async_trait;
use bollard::errors::Error;
use bollard::models::{ContainerInspectResponse, NetworkConnectRequest, NetworkDisconnectRequest};
use bollard::query_parameters::{
    CreateContainerOptionsBuilder, EventsOptionsBuilder, InspectContainerOptions,
    InspectNetworkOptions, ListContainersOptionsBuilder, ListNetworksOptionsBuilder,
    RemoveContainerOptionsBuilder, RemoveVolumeOptions, StartContainerOptions,
    StopContainerOptionsBuilder,
};
use bollard::{API_DEFAULT_VERSION, Docker};
use futures::stream::{BoxStream, StreamExt};
use serde_json::{Value, json};
use swarmnet_docker_client::objects::{Created, Image, Network};
use swarmnet_docker_client::transport::tag_path;
use swarmnet_docker_client::transport::{escaped, request};
use swarmnet_docker_client::{Api, Cause, Document};
use swarmnet_model::{
    LogOptions, NodeId, NodeNetworkAttachment, PredefinedNetwork, SecretText, TaskId,
};
use tokio::time::timeout;

use super::container::{ContainerRequest, EndpointRequest, seconds};
use super::events::{EngineEvent, NODE_ID_LABEL, TASK_ID_LABEL, engine_event};
use super::facts::{EngineFacts, ExtraFacts, ManagedPlugin, engine_facts};
use super::image::pull_reference;
use super::pull::PullRequest;
use super::response::{away, container_facts, engine_error, engine_network, standalone_container};
use super::{
    ContainerFacts, Engine, EngineError, EngineNetwork, EngineVolume, LogBytes,
    StandaloneContainer, legacy_plugins, ports_bridge, unsupported,
};
use crate::etc_files::engine_dns::EngineDns;
use crate::wiring::{EngineNetworkSpec, NETWORK_LABEL};

/// Deadline for reads, which the engine answers at once unless hanging.
const READ_DEADLINE: Duration = Duration::from_secs(10);
/// Deadline for creating a container: copying the files of a large image into a new volume on a
/// slow disk. After that time the volume's server counts as dead.
const CREATE_DEADLINE: Duration = Duration::from_secs(3600);
/// Deadline for connecting and removing, which wait for the disk and the network plugin.
const CHANGE_DEADLINE: Duration = Duration::from_secs(60);
/// Deadline for a start, which waits for the plugin on every network, on a loaded machine.
const START_DEADLINE: Duration = Duration::from_secs(120);
/// Time from the kill signal to the answer, added to the grace period.
const STOP_MARGIN: Duration = Duration::from_secs(60);
/// Longest time without progress in a pull.
const PULL_IDLE_DEADLINE: Duration = Duration::from_secs(600);
/// Deadline of `bollard` itself; must be longer than all deadlines above.
const CLIENT_DEADLINE_SECONDS: u64 = 24 * 3600;

/// Docker Engine at a unix socket. Connects at the first use, and again after the engine was
/// unavailable.
pub struct DockerEngine {
    socket: PathBuf,
    client: ArcSwapOption<Docker>,
}

impl DockerEngine {
    pub fn new(socket: PathBuf) -> Self {
        Self { socket, client: ArcSwapOption::empty() }
    }

    /// Returns a client with an API version that the engine supports.
    async fn client(&self) -> Result<Docker, EngineError> {
        if let Some(client) = self.client.load_full() {
            return Ok(Docker::clone(&client));
        }
        let connected = Docker::connect_with_unix(
            &self.socket.to_string_lossy(),
            CLIENT_DEADLINE_SECONDS,
            API_DEFAULT_VERSION,
        )
        .map_err(|error| engine_error(&error))?;
        let client = self.within(READ_DEADLINE, connected.negotiate_version()).await?;
        self.client.store(Some(Arc::new(client.clone())));
        Ok(client)
    }

    async fn inspected(
        &self,
        reference: &str,
    ) -> Result<Option<ContainerInspectResponse>, EngineError> {
        let call = |docker: Docker| async move {
            docker.inspect_container(reference, None::<InspectContainerOptions>).await
        };
        match self.call(READ_DEADLINE, call).await {
            Ok(answer) => Ok(Some(answer)),
            Err(EngineError::Missing { .. }) => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// Makes a call with a deadline.
    async fn call<T, F>(
        &self,
        deadline: Duration,
        call: impl FnOnce(Docker) -> F + Send,
    ) -> Result<T, EngineError>
    where
        F: Future<Output = Result<T, Error>> + Send,
    {
        let client = self.client().await?;
        self.within(deadline, call(client)).await
    }

    async fn within<T>(
        &self,
        deadline: Duration,
        call: impl Future<Output = Result<T, Error>> + Send,
    ) -> Result<T, EngineError> {
        match timeout(deadline, call).await {
            Ok(Ok(value)) => Ok(value),
            Ok(Err(error)) => Err(self.noted(engine_error(&error))),
            Err(_) => Err(EngineError::TimedOut { after: deadline }),
        }
    }

    /// Drops the client if the engine is unavailable: the engine may return with another version.
    fn noted(&self, error: EngineError) -> EngineError {
        if matches!(error, EngineError::Away { .. }) {
            self.client.store(None);
        }
        error
    }

    async fn post(&self, path: &str, body: &Value) -> Result<String, EngineError> {
        let version = self.client().await?.client_version();
        let path = format!("/v{}.{}{path}", version.major_version, version.minor_version);
        let answer = self.api(CHANGE_DEADLINE).call("POST", &path, Some(body)).await;
        let created: Option<Created> = answer.map_err(|failure| self.noted(failure.into()))?;
        Ok(created.unwrap_or_default().id)
    }

    /// Returns the client for requests that `bollard` does not support.
    fn api(&self, deadline: Duration) -> Api {
        Api::new(&self.socket).within(deadline)
    }
}

/// Ignores a missing object: nothing is left to remove.
fn absent_is_fine(result: Result<(), EngineError>) -> Result<(), EngineError> {
    match result {
        Err(EngineError::Missing { .. }) => Ok(()),
        other => other,
    }
}

fn label_filter(label: &str) -> BTreeMap<String, Vec<String>> {
    [("label".to_owned(), vec![label.to_owned()])].into()
}

fn log_query(wanted: &LogOptions) -> String {
    let switch = |on: bool| u8::from(on);
    let tail = wanted.tail.map_or_else(|| "all".to_owned(), |lines| lines.to_string());
    let since = wanted.since.map(|time| {
        let seconds = time.0.div_euclid(1_000_000_000);
        let nanoseconds = time.0.rem_euclid(1_000_000_000);
        format!("&since={seconds}.{nanoseconds:09}")
    });
    format!(
        "stdout={}&stderr={}&follow={}&timestamps={}&details={}&tail={tail}{}",
        switch(wanted.stdout),
        switch(wanted.stderr),
        switch(wanted.follow),
        switch(wanted.timestamps),
        switch(wanted.details),
        since.unwrap_or_default(),
    )
}

impl DockerEngine {
    /// Returns the managed plugins; empty if the engine does not list them, because plugins do not
    /// decide whether the engine is available.
    ///
    /// Not with `bollard`, which rejects the whole list if a plugin has an option without a value.
    async fn managed_plugins(&self) -> Vec<ManagedPlugin> {
        match self.api(READ_DEADLINE).list("/plugins").await {
            Ok(plugins) => plugins,
            Err(failure) => {
                if let Cause::Unreadable(error) = failure.cause {
                    tracing::warn!(
                        %error,
                        "cannot read the engine's list of plugins; this node reports no managed \
                         plugins"
                    );
                }
                Vec::new()
            }
        }
    }
}

#[async_trait]
impl Engine for DockerEngine {
    async fn facts(&self) -> Result<EngineFacts, EngineError> {
        let info = self.call(READ_DEADLINE, |docker| async move { docker.info().await }).await?;
        let name = PredefinedNetwork::Bridge.name();
        let call = |docker: Docker| async move { docker.inspect_network(name, None).await };
        let has_bridge = match self.call(READ_DEADLINE, call).await {
            Ok(_) => true,
            Err(EngineError::Missing { .. }) => false,
            Err(error) => return Err(error),
        };
        let managed = self.managed_plugins().await;
        let sockets = legacy_plugins::names();
        let settings = EngineDns::default();
        let has_default_logging = settings.has_default_logging(&settings.command_line());
        Ok(engine_facts(&info, &ExtraFacts { has_bridge, has_default_logging, managed, sockets }))
    }

    async fn task_containers(
        &self,
        node: &NodeId,
    ) -> Result<BTreeMap<String, TaskId>, EngineError> {
        let filters = label_filter(&format!("{NODE_ID_LABEL}={node}")).into_iter().collect();
        let options = ListContainersOptionsBuilder::new().all(true).filters(&filters).build();
        let call = |docker: Docker| async move { docker.list_containers(Some(options)).await };
        let containers = self.call(READ_DEADLINE, call).await?;
        let task = |container: bollard::models::ContainerSummary| {
            let task_id = container.labels?.remove(TASK_ID_LABEL)?;
            Some((container.id?, TaskId::from_text(task_id)))
        };
        Ok(containers.into_iter().filter_map(task).collect())
    }

    async fn standalone_containers(
        &self,
        networks: &[String],
    ) -> Result<Vec<StandaloneContainer>, EngineError> {
        if networks.is_empty() {
            return Ok(Vec::new());
        }
        let filters = [("network".to_owned(), networks.to_vec())].into();
        let options = ListContainersOptionsBuilder::new().all(true).filters(&filters).build();
        let call = |docker: Docker| async move { docker.list_containers(Some(options)).await };
        let containers = self.call(READ_DEADLINE, call).await?;
        Ok(containers.into_iter().filter_map(standalone_container).collect())
    }

    async fn is_network_mode(&self, network: &str) -> Result<bool, EngineError> {
        let options = ListContainersOptionsBuilder::new().all(true).build();
        let call = |docker: Docker| async move { docker.list_containers(Some(options)).await };
        let containers = self.call(READ_DEADLINE, call).await?.into_iter();
        let mut modes = containers.filter_map(|container| container.host_config?.network_mode);
        Ok(modes.any(|mode| mode == network))
    }

    async fn mounted(&self, files: &BTreeSet<PathBuf>) -> Result<BTreeSet<PathBuf>, EngineError> {
        if files.is_empty() {
            return Ok(BTreeSet::new());
        }
        let paths = files.iter().map(|path| path.to_string_lossy().into_owned()).collect();
        let filters = [("volume".to_owned(), paths)].into();
        let options = ListContainersOptionsBuilder::new().all(true).filters(&filters).build();
        let call = |docker: Docker| async move { docker.list_containers(Some(options)).await };
        let containers = self.call(READ_DEADLINE, call).await?;
        let mounts = containers.into_iter().filter_map(|container| container.mounts).flatten();
        let sources = mounts.filter_map(|mount| mount.source).map(PathBuf::from);
        Ok(sources.filter(|source| files.contains(source)).collect())
    }

    async fn container(&self, reference: &str) -> Result<Option<ContainerFacts>, EngineError> {
        Ok(self.inspected(reference).await?.and_then(container_facts))
    }

    async fn image(&self, reference: &str) -> Result<Option<Image>, EngineError> {
        let path = format!("/images/{}/json", escaped(reference));
        self.api(READ_DEADLINE).find(&path).await.map_err(|failure| self.noted(failure.into()))
    }

    async fn tag_image(&self, id: &str, name: &str) -> Result<(), EngineError> {
        let path = tag_path(id, name);
        let tagged =
            self.api(READ_DEADLINE).call::<serde::de::IgnoredAny>("POST", &path, None).await;
        tagged.map(drop).map_err(|failure| self.noted(failure.into()))
    }

    async fn pull_image(
        &self,
        image: &str,
        credentials: Option<&SecretText>,
        answer_within: Option<Duration>,
    ) -> Result<(), EngineError> {
        let version = self.client().await?.client_version();
        let reference = pull_reference(image);
        let from = escaped(&reference.name);
        let tag = escaped(&reference.tag);
        let major = version.major_version;
        let minor = version.minor_version;
        let pull = PullRequest {
            path: format!("/v{major}.{minor}/images/create?fromImage={from}&tag={tag}"),
            credentials,
            first: answer_within.unwrap_or(PULL_IDLE_DEADLINE),
            idle: PULL_IDLE_DEADLINE,
        };
        pull.run(&self.socket).await.map_err(|error| self.noted(error))
    }

    async fn create_container(&self, request: &ContainerRequest) -> Result<String, EngineError> {
        let version = self.client().await?.client_version();
        if let Some(message) = unsupported::refusal(&request.body, version.minor_version) {
            return Err(EngineError::Refused { message });
        }
        let options = CreateContainerOptionsBuilder::new().name(&request.name).build();
        let body = request.body.clone();
        let call =
            |docker: Docker| async move { docker.create_container(Some(options), body).await };
        Ok(self.call(CREATE_DEADLINE, call).await?.id)
    }

    async fn volume(&self, name: &str) -> Result<Option<EngineVolume>, EngineError> {
        let path = format!("/volumes/{}", escaped(name));
        self.api(READ_DEADLINE).find(&path).await.map_err(|failure| self.noted(failure.into()))
    }

    async fn remove_volume(&self, name: &str) -> Result<(), EngineError> {
        let call = |docker: Docker| async move {
            docker.remove_volume(name, None::<RemoveVolumeOptions>).await
        };
        absent_is_fine(self.call(CHANGE_DEADLINE, call).await)
    }

    async fn running_tasks_with(&self, volume: &str) -> Result<Vec<TaskId>, EngineError> {
        let filters = [("volume".to_owned(), vec![volume.to_owned()])].into();
        let options = ListContainersOptionsBuilder::new().filters(&filters).build();
        let call = |docker: Docker| async move { docker.list_containers(Some(options)).await };
        let containers = self.call(READ_DEADLINE, call).await?.into_iter();
        let tasks = containers.filter_map(|container| container.labels?.remove(TASK_ID_LABEL));
        Ok(tasks.map(TaskId::from_text).collect())
    }

    async fn connect(&self, id: &str, endpoint: &EndpointRequest) -> Result<(), EngineError> {
        let request = NetworkConnectRequest {
            container: id.to_owned(),
            endpoint_config: Some(endpoint.settings.clone()),
        };
        let call = |docker: Docker| async move {
            docker.connect_network(&endpoint.network, request).await
        };
        self.call(CHANGE_DEADLINE, call).await
    }

    async fn disconnect(&self, network: &str, id: &str) -> Result<(), EngineError> {
        let request = NetworkDisconnectRequest { container: id.to_owned(), force: Some(true) };
        let call =
            |docker: Docker| async move { docker.disconnect_network(network, request).await };
        absent_is_fine(self.call(CHANGE_DEADLINE, call).await)
    }

    async fn start_container(&self, id: &str) -> Result<(), EngineError> {
        let call = |docker: Docker| async move {
            docker.start_container(id, None::<StartContainerOptions>).await
        };
        self.call(START_DEADLINE, call).await.map(drop)
    }

    async fn stop_container(&self, id: &str, grace: Duration) -> Result<(), EngineError> {
        let wait = i32::try_from(seconds(grace)).unwrap_or(i32::MAX);
        let options = StopContainerOptionsBuilder::new().t(wait).build();
        let call = |docker: Docker| async move { docker.stop_container(id, Some(options)).await };
        self.call(grace.saturating_add(STOP_MARGIN), call).await.map(drop)
    }

    async fn remove_container(&self, id: &str) -> Result<(), EngineError> {
        let options = RemoveContainerOptionsBuilder::new().force(true).v(true).build();
        let call = |docker: Docker| async move { docker.remove_container(id, Some(options)).await };
        absent_is_fine(self.call(CHANGE_DEADLINE, call).await)
    }

    async fn remove_container_only(&self, id: &str) -> Result<(), EngineError> {
        let options = RemoveContainerOptionsBuilder::new().force(true).build();
        let call = |docker: Docker| async move { docker.remove_container(id, Some(options)).await };
        absent_is_fine(self.call(CHANGE_DEADLINE, call).await)
    }

    async fn networks(&self) -> Result<Vec<EngineNetwork>, EngineError> {
        let filters = label_filter(NETWORK_LABEL).into_iter().collect();
        let options = ListNetworksOptionsBuilder::new().filters(&filters).build();
        let call = |docker: Docker| async move { docker.list_networks(Some(options)).await };
        let networks = self.call(READ_DEADLINE, call).await?;
        Ok(networks.into_iter().filter_map(engine_network).collect())
    }

    async fn create_network(
        &self,
        name: &str,
        spec: &EngineNetworkSpec,
    ) -> Result<String, EngineError> {
        let subnets =
            [Some(spec.subnet.to_string()), spec.subnet6.map(|subnet| subnet.to_string())];
        let pools: Vec<_> =
            subnets.iter().flatten().map(|subnet| json!({"Subnet": subnet})).collect();
        // Without `CheckDuplicate`, engines before 25 create a second network with the same name.
        let body = json!({
            "Name": name, "CheckDuplicate": true, "Driver": spec.driver,
            "EnableIPv6": spec.subnet6.is_some(),
            "Internal": spec.internal, "Options": spec.options, "Labels": spec.labels,
            "IPAM": {
                "Driver": spec.ipam_driver, "Options": spec.ipam_options,
                "Config": pools
            }
        });
        self.post("/networks/create", &body).await
    }

    async fn create_node_network(
        &self,
        network: &NodeNetworkAttachment,
    ) -> Result<String, EngineError> {
        let spec = &network.spec;
        let written: Document<Network> = serde_json::from_str(&spec.document.0).unwrap_or_default();
        // The configuration is copied, because the engine accepts no label together with
        // `ConfigFrom`, and the agent finds its networks by label.
        let given = match written.config_from.network.as_str() {
            "" => written.json().clone(),
            name => {
                let call = |docker: Docker| async move {
                    docker.inspect_network(name, None::<InspectNetworkOptions>).await
                };
                let found = self.call(READ_DEADLINE, call).await?;
                serde_json::to_value(found).unwrap_or_default()
            }
        };
        let body = json!({
            "Name": spec.name, "CheckDuplicate": true, "Driver": spec.driver,
            "Internal": given["Internal"], "EnableIPv6": given["EnableIPv6"],
            "EnableIPv4": given["EnableIPv4"], "IPAM": given["IPAM"], "Options": given["Options"],
            "Labels": {NETWORK_LABEL: network.network_id},
        });
        self.post("/networks/create", &body).await
    }

    async fn create_ports_bridge(&self) -> Result<String, EngineError> {
        let found = self.api(READ_DEADLINE).find::<Value>("/networks/bridge").await;
        let default_bridge = found.map_err(|failure| self.noted(failure.into()))?;
        self.post("/networks/create", &ports_bridge::creation(&default_bridge.unwrap_or_default()))
            .await
    }

    async fn remove_network(&self, id: &str) -> Result<(), EngineError> {
        let call = |docker: Docker| async move { docker.remove_network(id).await };
        absent_is_fine(self.call(CHANGE_DEADLINE, call).await)
    }

    async fn logs(&self, container: &str, wanted: &LogOptions) -> Result<LogBytes, EngineError> {
        let version = self.client().await?.client_version();
        let major = version.major_version;
        let minor = version.minor_version;
        let query = log_query(wanted);
        let line = format!("GET /v{major}.{minor}/containers/{container}/logs?{query}");
        let answer = self.api(READ_DEADLINE).open(request(&line, None).map_err(away)?).await;
        let response = answer.map_err(|failure| self.noted(failure.into()))?;
        Ok(response.body.map(|data| data.map_err(away)).boxed())
    }

    async fn events(&self) -> Result<BoxStream<'static, EngineEvent>, EngineError> {
        // The previous stream may have ended with an upgrade of the engine. Behind systemd's socket,
        // no call fails meanwhile, so nothing else would renew the API version.
        self.client.store(None);
        let client = self.client().await?;
        let types = ["container", "network", "volume"].map(str::to_owned).to_vec();
        let filters = [("type".to_owned(), types)].into();
        let options = EventsOptionsBuilder::new().filters(&filters).build();
        // The client is moved into the stream, because the connection must live as long as the
        // stream is read.
        let events = client.events(Some(options));
        let concerning = events
            .take_while(|event| std::future::ready(event.is_ok()))
            .filter_map(|event| std::future::ready(event.ok().as_ref().and_then(engine_event)));
        Ok(concerning.boxed())
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
    use tokio::net::UnixListener;
    use tokio::sync::watch;
    use tokio::task::JoinSet;

    use super::*;

    /// Answers like an engine that supports only the watched API version.
    async fn serve(listener: UnixListener, version: watch::Receiver<&'static str>) {
        while let Ok((mut stream, _)) = listener.accept().await {
            let mut request = [0; 4096];
            let length = stream.read(&mut request).await.unwrap();
            let request = String::from_utf8_lossy(&request[..length]);
            let version = *version.borrow();
            let (status, body) = if request.starts_with("GET /version") {
                (200, json!({"ApiVersion": version}).to_string())
            } else if request.contains(&format!(" /v{version}/")) {
                (200, String::new())
            } else {
                (400, "client version 1.41 is too old. Minimum supported API version".to_owned())
            };
            let headers = format!("Connection: close\r\nContent-Length: {}", body.len());
            let answer = format!("HTTP/1.1 {status} X\r\n{headers}\r\n\r\n{body}");
            stream.write_all(answer.as_bytes()).await.unwrap();
        }
    }

    #[tokio::test]
    async fn the_api_version_follows_an_upgrade_that_no_call_has_noticed() {
        let directory = tempfile::tempdir().unwrap();
        let socket = directory.path().join("docker.sock");
        let (version, watched) = watch::channel("1.41");
        let mut server = JoinSet::new();
        server.spawn(serve(UnixListener::bind(&socket).unwrap(), watched));
        let engine = DockerEngine::new(socket);
        engine.start_container("a").await.unwrap();

        version.send_replace("1.44");
        let first = engine.start_container("a").await;
        assert!(matches!(first, Err(EngineError::Away { .. })), "{first:?}");
        engine.start_container("a").await.unwrap();

        version.send_replace("1.52");
        drop(engine.events().await.unwrap());
        engine.start_container("a").await.unwrap();
    }
}
