//! Settings of the Docker Engine that do not go with swarmnet, for `status`, `check-config` and `migrate`.

use std::collections::BTreeSet;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

use swarmnet_agent::engine::events::TASK_ID_LABEL;
use swarmnet_agent::etc_files::engine_dns::EngineDns;
use swarmnet_agent::host_ports::socket_programs;
use swarmnet_agent::wiring::task_networks::TASK_OPTION;
use swarmnet_docker_client::objects::{ContainerDetails, ContainerSummary, Info, Network};
use swarmnet_docker_client::{Api, ApiFailure};
use swarmnet_model::FindingCode;
use swarmnet_model::Protocol;
use swarmnet_model::diagnostics::health::Finding;

/// Usual TCP ports of the engine, which systemd may hold for it.
const TCP_PORTS: [u16; 2] = [2375, 2376];
/// Option of a bridge network with the address for published ports that name none.
const PORT_ADDRESS_OPTION: &str = "com.docker.network.bridge.host_binding_ipv4";

#[derive(Debug, Default)]
pub(crate) struct EngineSetup {
    /// Answer to `GET /info`.
    info: Info,
    is_selinux_enforced: bool,
    tcp_hosts: BTreeSet<String>,
    /// Containers that have mounted the Docker socket before it became swarmnet's.
    with_old_socket: Vec<String>,
    /// Standalone containers on swarm networks whose `-p` ports are closed.
    with_closed_ports: Vec<String>,
    /// The engine's setting `ip`, which only its default bridge has; read only for such containers.
    port_address: Option<String>,
}

impl EngineSetup {
    pub(crate) async fn observe(engine: &Api, api_socket: &Path) -> Result<Self, ApiFailure> {
        let running = engine.running_containers().await?;
        let with_closed_ports = with_closed_ports(engine, &running).await?;
        let mut port_address = None;
        if !with_closed_ports.is_empty() {
            let bridge = engine.find::<Network>("/networks/bridge").await?.unwrap_or_default();
            port_address = bridge.options.get(PORT_ADDRESS_OPTION).cloned();
        }
        Ok(Self {
            info: engine.info().await?,
            is_selinux_enforced: std::fs::read("/sys/fs/selinux/enforce")
                .is_ok_and(|content| content == b"1"),
            tcp_hosts: tcp_hosts(),
            with_old_socket: with_old_socket(engine, &running, api_socket).await?,
            with_closed_ports,
            port_address,
        })
    }

    pub(crate) fn findings(&self, host: &str) -> Vec<Finding> {
        let mut findings = Vec::from_iter(authorization(&self.info, host));
        if self.info.docker_root_dir.starts_with("/var/snap/") {
            let effect = "it cannot see swarmnet's files, so no task with a network, a port or a secret starts";
            let remedy = "save its volumes, remove the snap, and install docker.io or docker-ce";
            findings.push(Finding::fault(
                FindingCode::EngineSnap,
                host,
                "the Docker Engine is a snap",
                effect,
                remedy,
            ));
        }
        if self.is_selinux_enforced
            && self.info.security_options.iter().any(|option| option == "name=selinux")
        {
            let effect = "tasks may be unable to read their secrets, configs, resolv.conf and hosts, which have no label";
            let remedy = "start the engine without selinux-enabled, as docker-ce does by default";
            findings.push(Finding::fault(
                FindingCode::EngineSelinux,
                host,
                "the Docker Engine confines containers with SELinux",
                effect,
                remedy,
            ));
        }
        findings.extend(self.tcp_hosts.iter().map(|url| {
            let addr = url.trim_start_matches("tcp://");
            let remedy = format!(
                "remove it from the engine's hosts (-H), set tls-addr = \"{addr}\", tlscacert, tlscert and tlskey in \
                 /etc/swarmnet/swarmnet.toml, and restart both; or let clients use ssh://"
            );
            Finding::warning(FindingCode::EngineTcp, host, format!("the Docker Engine listens at {url}"), "clients there do not see swarmnet's swarm", &remedy)
        }));
        findings.extend(self.with_old_socket.iter().map(|name| {
            let what = format!(
                "container {name} has mounted the Docker socket before it became swarmnet's"
            );
            Finding::warning(
                FindingCode::OldDockerSocket,
                host,
                what,
                "it does not see the swarm",
                &format!("docker restart {name}"),
            )
        }));
        findings.extend(self.with_closed_ports.iter().map(|name| {
            let what = format!("container {name} has no network that carries its published ports");
            Finding::warning(
                FindingCode::ContainerPortsClosed,
                host,
                what,
                "these ports are closed",
                &self.own_bridge(name),
            )
        }));
        findings
    }

    /// Returns the commands that give a container its own bridge. On the default bridge, its neighbours would
    /// reach all its ports, and `swarmnet_ports` may be gone.
    fn own_bridge(&self, name: &str) -> String {
        let option = match self.port_address.as_deref() {
            None | Some("0.0.0.0") => String::new(),
            Some(address) => format!(" -o {PORT_ADDRESS_OPTION}={address}"),
        };
        format!(
            "docker network create{option} {name}-ports && docker network connect {name}-ports {name}"
        )
    }
}

/// Returns the finding for authorization plugins in the answer to `GET /info`.
pub(crate) fn authorization(info: &Info, host: &str) -> Option<Finding> {
    let names = &info.plugins.authorization;
    let what = format!("the Docker Engine has the authorization plugin {}", names.join(", "));
    let effect =
        "swarmnet does not consult it, so every user of swarmnet's socket can run any service";
    let remedy = "stay with Docker Swarm, or remove the plugin from the engine's options";
    (!names.is_empty())
        .then(|| Finding::fault(FindingCode::EngineAuthorization, host, what, effect, remedy))
}

fn tcp_hosts() -> BTreeSet<String> {
    let hosts = EngineDns::default().hosts();
    let named: BTreeSet<String> = hosts
        .iter()
        .filter(|host| host.contains(':') && !host.starts_with("unix:") && !host.starts_with("fd:"))
        .cloned()
        .collect();
    if !named.is_empty() {
        return named;
    }
    let is_of_engine = |port: &u16| {
        socket_programs::find(Protocol::Tcp, *port)
            .is_some_and(|program| program.starts_with("systemd "))
    };
    TCP_PORTS.into_iter().filter(is_of_engine).map(|port| format!("tcp://0.0.0.0:{port}")).collect()
}

async fn with_old_socket(
    engine: &Api,
    running: &[ContainerSummary],
    api_socket: &Path,
) -> Result<Vec<String>, ApiFailure> {
    let mut names = Vec::new();
    let ours = inode(api_socket);
    for listed in running {
        let is_ours = |source: &str| {
            source.ends_with(".sock") && ours.is_some() && inode(Path::new(source)) == ours
        };
        if let Some(mount) = listed.mounts.iter().find(|mount| is_ours(&mount.source))
            && let Some(found) = engine.container(&listed.id).await?
            && let inside = inodes_inside(found.state.pid, mount.destination.as_ref())
            && !inside.is_empty()
            && inside.into_iter().all(|inode| Some(inode) != ours)
        {
            names.push(found.name().to_owned());
        }
    }
    Ok(names)
}

async fn with_closed_ports(
    engine: &Api,
    running: &[ContainerSummary],
) -> Result<Vec<String>, ApiFailure> {
    let mut names = Vec::new();
    for listed in running.iter().filter(|listed| may_have_closed_ports(listed)) {
        if let Some(found) = engine.container(&listed.id).await?
            && publishes_on_swarm_network(&found)
        {
            names.push(found.name().to_owned());
        }
    }
    Ok(names)
}

/// True for a standalone container without an open port that has a fixed address, as on a swarm network.
fn may_have_closed_ports(listed: &ContainerSummary) -> bool {
    let endpoints = listed.network_settings.networks.values();
    let mut addresses = endpoints.filter_map(|endpoint| endpoint.ipam_config.as_ref());
    !listed.labels.contains_key(TASK_ID_LABEL)
        && listed.ports.iter().all(|port| port.public_port.is_none())
        && addresses.any(|fixed| fixed.ipv4_address.is_some())
}

fn publishes_on_swarm_network(container: &ContainerDetails) -> bool {
    let mut endpoints = container.network_settings.networks.values();
    container.host_config.port_bindings.values().any(Option::is_some)
        && endpoints.any(|endpoint| endpoint.driver_opts.contains_key(TASK_OPTION))
}

fn inode(path: &Path) -> Option<(u64, u64)> {
    path.metadata().ok().map(|metadata| (metadata.dev(), metadata.ino()))
}

/// Returns device and inode of a container's mounts with the file name of `target`; none if it has ended.
///
/// Paths come from the mount table, since `target` may have a link such as `/var/run`, which would lead
/// to the host's file.
fn inodes_inside(pid: i64, target: &Path) -> Vec<(u64, u64)> {
    let table = std::fs::read(format!("/proc/{pid}/mountinfo")).unwrap_or_default();
    String::from_utf8_lossy(&table)
        .lines()
        .filter_map(|line| line.split(' ').nth(4))
        .filter(|mount_point| Path::new(mount_point).file_name() == target.file_name())
        .filter_map(|mount_point| inode(format!("/proc/{pid}/root{mount_point}").as_ref()))
        .collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn closed_ports_get_a_bridge_of_their_own_at_the_address_of_the_engine() {
        let remedy = |address: &str| {
            let setup = EngineSetup {
                with_closed_ports: vec!["app".to_owned()],
                port_address: Some(address.to_owned()),
                ..EngineSetup::default()
            };
            setup.findings("a").remove(0).remedy
        };
        let expected = "docker network create app-ports && docker network connect app-ports app";
        assert_eq!(remedy("0.0.0.0"), expected);
        assert!(remedy("127.0.0.1").contains("host_binding_ipv4=127.0.0.1 app-ports &&"));
    }

    #[test]
    fn a_snap_an_authorization_plugin_and_enforced_selinux_are_named() {
        let told = |info, is_selinux_enforced| {
            let info = serde_json::from_value(info).unwrap();
            let findings =
                EngineSetup { info, is_selinux_enforced, ..EngineSetup::default() }.findings("a");
            findings.into_iter().map(|finding| finding.what).collect::<String>()
        };
        let selinux = json!({"SecurityOptions": ["name=seccomp,profile=builtin", "name=selinux"]});
        assert_eq!(told(json!({"DockerRootDir": "/var/lib/docker"}), true), "");
        assert_eq!(told(selinux.clone(), false), "");
        assert!(
            told(json!({"Plugins": {"Authorization": ["opa"]}}), false).ends_with("plugin opa")
        );
        assert!(told(selinux, true).contains("SELinux"));
        assert!(
            told(json!({"DockerRootDir": "/var/snap/docker/common/var-lib-docker"}), false)
                .contains("snap")
        );
    }
}
