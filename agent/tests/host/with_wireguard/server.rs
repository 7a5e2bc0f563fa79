//! Server of a test: a data plane in namespaces of its own. The test plays the Docker Engine.

use std::fs::File;
use std::io::{Read as _, Write as _};
use std::net::UdpSocket;
use std::os::fd::AsRawFd as _;
use std::os::unix::net::UnixStream;
use std::sync::{Arc, mpsc};

use serde_json::{Value, json};
use swarmnet_agent::dataplane::{Attach, DataPlane};
use swarmnet_agent::dns::Sockets;
use swarmnet_agent::wiring::{TaskNetwork, Wiring as _};
use swarmnet_ebpf::netns;
use swarmnet_model::{NodeView, Task};
use tokio::runtime::{Builder, Runtime};

use crate::test_host::{Host, PLUGIN_SOCKET, beside, start_data_plane, try_run};

pub(super) struct Server {
    pub(super) plane: DataPlane,
    pub(super) namespace: File,
    host: Arc<Host>,
    resolver: Arc<Sockets>,
    /// Its threads are in the server's namespaces.
    runtime: Runtime,
}

/// Network namespace of a container, with its name on its server.
pub(super) struct Container {
    pub(super) name: String,
    pub(super) namespace: File,
}

impl Container {
    pub(super) fn udp(&self, port: u16) -> UdpSocket {
        netns::inside(&self.namespace, || UdpSocket::bind(("0.0.0.0", port))).unwrap()
    }
}

/// Returns a path by which `ip` finds an open namespace.
pub(super) fn path_of(namespace: &File) -> String {
    format!("/proc/{}/fd/{}", std::process::id(), namespace.as_raw_fd())
}

/// Runs a command line in the namespaces of the calling thread.
pub(super) fn shell(line: &str) -> String {
    // The shell of busybox would take its own `ip`.
    try_run("/usr/bin/sh", &["-ec", line]).unwrap_or_else(|error| panic!("{line}: {error}"))
}

fn finish<T: Send + 'static>(
    runtime: &Runtime,
    work: impl Future<Output = T> + Send + 'static,
) -> T {
    let (result_tx, result_rx) = mpsc::channel();
    runtime.spawn(async move { result_tx.send(work.await) });
    result_rx.recv().expect("the work on the server has not panicked")
}

impl Server {
    pub(super) fn start() -> Self {
        let begin = || {
            let host = Arc::new(Host::new(&std::env::temp_dir()));
            let runtime =
                Builder::new_multi_thread().worker_threads(1).enable_all().build().unwrap();
            let resolver = Arc::new(Sockets::open().unwrap());
            let plane = runtime.block_on(start_data_plane(&host, Attach::Auto, &resolver));
            let namespace = File::open("/proc/thread-self/ns/net").unwrap();
            Self { plane, namespace, host, resolver, runtime }
        };
        std::thread::spawn(begin).join().unwrap()
    }

    pub(super) fn finish<T: Send + 'static>(
        &self,
        work: impl Future<Output = T> + Send + 'static,
    ) -> T {
        finish(&self.runtime, work)
    }

    pub(super) fn shell(&self, line: &str) -> String {
        let line = line.to_owned();
        self.finish(beside(move || shell(&line)))
    }

    /// Ends the data plane, runs a command line, and starts the next data plane.
    pub(super) fn restart(&mut self, meanwhile: &str) {
        self.stop();
        self.shell(&format!("cd {}; {meanwhile}", self.host.directory.path().display()));
        self.start_again();
    }

    /// Ends the data plane; its state in the kernel stays.
    pub(super) fn stop(&self) {
        let plane = self.plane.clone();
        self.finish(async move { plane.shutdown().await });
    }

    /// Starts the next data plane after [`Self::stop`].
    pub(super) fn start_again(&mut self) {
        let host = Arc::clone(&self.host);
        let resolver = Arc::clone(&self.resolver);
        self.plane =
            self.finish(async move { start_data_plane(&host, Attach::Auto, &resolver).await });
    }

    pub(super) fn add_namespace(&self, name: &str) -> Container {
        self.shell(&format!("ip netns add {name}; ip -n {name} link set lo up"));
        let path = format!("/run/netns/{name}");
        Container {
            name: name.to_owned(),
            namespace: self.finish(async { File::open(path).unwrap() }),
        }
    }

    /// Connects a new container to the networks of its task, or returns the plugin's error.
    pub(super) fn start_container(
        &self,
        task: &Task,
        view: &NodeView,
    ) -> Result<Container, String> {
        let container = self.add_namespace(task.id.as_str());
        let (plane, task, view) = (self.plane.clone(), task.clone(), view.clone());
        let wanted = self.finish(async move { plane.prepare(&task, &view).await.unwrap() });
        for (number, network) in wanted.networks.into_iter().enumerate() {
            let name = container.name.clone();
            self.finish(beside(move || connect(&name, number, &network)))?;
        }
        Ok(container)
    }
}

/// Does the engine's part for one network of a container.
fn connect(name: &str, number: usize, network: &TaskNetwork) -> Result<(), String> {
    let prefix = if network.network_id.is_some() { network.create.subnet.prefix() } else { 32 };
    let (id, address) = (format!("{number}{name}"), format!("{}/{prefix}", network.address));
    let endpoint = json!({"EndpointID": id, "Interface": {"Address": address}, "Options": network.driver_options});
    call_plugin("CreateEndpoint", &endpoint)?;
    let joined = call_plugin(
        "Join",
        &json!({"EndpointID": id, "SandboxKey": format!("/run/netns/{name}")}),
    )?;
    let device = joined["InterfaceName"]["SrcName"].as_str().unwrap();
    shell(&format!(
        "ip link set {device} netns {name}; ip -n {name} address add {address} broadcast + dev {device}
         ip -n {name} link set {device} up"
    ));
    if let Some(gateway) = joined["Gateway"].as_str().filter(|gateway| !gateway.is_empty()) {
        shell(&format!("ip -n {name} route add default via {gateway} dev {device} onlink"));
    }
    Ok(())
}

fn call_plugin(call: &str, body: &Value) -> Result<Value, String> {
    let (mut stream, body) = (UnixStream::connect(PLUGIN_SOCKET).unwrap(), body.to_string());
    let head = format!("Host: plugin\r\nConnection: close\r\nContent-Length: {}", body.len());
    write!(stream, "POST /NetworkDriver.{call} HTTP/1.1\r\n{head}\r\n\r\n{body}").unwrap();
    let mut answer = String::new();
    stream.read_to_string(&mut answer).unwrap();
    let answer: Value = serde_json::from_str(answer.split_once("\r\n\r\n").unwrap().1).unwrap();
    answer["Err"].as_str().map_or(Ok(answer.clone()), |error| Err(error.to_owned()))
}
