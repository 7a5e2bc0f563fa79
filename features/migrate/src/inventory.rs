//! Pure: the containers, mounts and published ports of a node, and their differences after a migration.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;

use serde::{Deserialize, Serialize};
use swarmnet_model::migrate::{AnonymousVolumes, Blocker};
use swarmnet_model::rules::local_volumes::is_anonymous;
use swarmnet_model::{NodePort, Protocol};

use crate::earlier_ports::EarlierPort;

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Inventory {
    pub(super) containers: Vec<Container>,
    /// Published TCP ports that accept connections, each with its container or service.
    pub(super) ports: BTreeMap<SocketAddr, String>,
    /// Ports of services on this node, whether they answer or not.
    pub(super) published: Vec<EarlierPort>,
    /// Running tasks of each service before the way back; only on the manager that has led the migration.
    pub(crate) replicas: BTreeMap<String, u64>,
    /// True if that manager could not count the tasks.
    pub(crate) lacks_replicas: bool,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Container {
    pub(super) id: String,
    /// Name of a standalone container, or of a task without its id: `db.1`.
    pub(super) name: String,
    /// `None` for a standalone container.
    pub(super) service: Option<String>,
    /// Volumes and host paths by their paths in the container.
    pub(super) mounts: BTreeMap<String, Mount>,
    /// Ports of the container that the engine publishes, such as `80/tcp`.
    pub(super) ports: BTreeSet<String>,
    /// Networks of a standalone container.
    pub(super) networks: BTreeSet<String>,
    pub(super) mounts_docker_socket: bool,
    /// True for a standalone container whose settings name a network of swarmnet.
    pub(super) needs_swarmnet: bool,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Mount {
    /// Name of a volume, or a path of the host.
    pub(super) source: String,
    /// True if the container writes there, and only this node has the files.
    pub(super) has_data: bool,
}

/// Result of a comparison.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Verdict {
    pub(crate) differences: Vec<Blocker>,
    /// Containers and ports that are not back, or not yet.
    pub(crate) missing: Vec<Blocker>,
    /// Steps for the user that are no fault of the migration.
    pub(crate) notes: Vec<String>,
}

impl Verdict {
    pub(crate) fn holds(&self) -> bool {
        self.differences.is_empty() && self.missing.is_empty()
    }

    /// Adds the verdict of a node.
    pub(crate) fn add(&mut self, host: &str, other: Self) {
        let named = |it: Blocker| Blocker::new(format!("{host}: {}", it.problem), it.remedy);
        self.differences.extend(other.differences.into_iter().map(named));
        self.missing.extend(other.missing.into_iter().map(named));
        self.notes.extend(other.notes.iter().map(|note| format!("{host}: {note}")));
    }
}

impl Inventory {
    /// Returns the ports of services on this node. A record of release 0.5 has only the TCP ports that answered.
    pub(super) fn service_ports(&self) -> impl Iterator<Item = EarlierPort> {
        let answering = self.ports.iter().filter_map(|(address, owner)| {
            let service = match self.containers.iter().find(|container| container.name == *owner) {
                Some(container) => container.publishing_service()?,
                None => owner.as_str(),
            };
            Some((NodePort { port: address.port(), protocol: Protocol::Tcp }, service.to_owned()))
        });
        answering.chain(self.published.iter().cloned())
    }

    /// Returns the anonymous volumes by the name of their task. An empty one may get files at the stop.
    pub fn anonymous_volumes(&self) -> BTreeMap<String, AnonymousVolumes> {
        let of_task = |task: &Container| {
            let mounts = task.mounts.iter().filter(|(_, mount)| is_anonymous(&mount.source));
            let volumes: AnonymousVolumes =
                mounts.map(|(path, mount)| (path.clone(), mount.source.clone())).collect();
            (task.service.is_some() && !volumes.is_empty()).then(|| (task.name.clone(), volumes))
        };
        self.containers.iter().filter_map(of_task).collect()
    }

    /// Names the standalone containers that keep the engine's socket, which no longer knows the swarm.
    pub(crate) fn socket_notes(&self) -> Vec<String> {
        let users =
            self.containers.iter().filter(|it| it.service.is_none() && it.mounts_docker_socket);
        let note = |Container { name, .. }: &Container| {
            format!(
                "container {name} mounts the Docker socket, and sees the migrated swarm only after: docker restart {name}"
            )
        };
        users.map(note).collect()
    }

    /// Returns the standalone containers that cannot run in Docker Swarm.
    pub(crate) fn bound_to_swarmnet(&self) -> impl Iterator<Item = &str> {
        self.containers.iter().filter(|it| it.needs_swarmnet).map(|it| it.name.as_str())
    }

    /// Compares this earlier inventory with the present one.
    pub(super) fn compare(&self, now: &Self) -> Verdict {
        let mut verdict = Verdict::default();
        for old in &self.containers {
            match &old.service {
                Some(service) => compare_task(old, service, now, &mut verdict),
                None => compare_standalone(old, now, &mut verdict),
            }
        }
        for (addr, owner) in self.ports.iter().filter(|(addr, _)| !now.ports.contains_key(addr)) {
            let problem = format!("port {addr} of {owner} does not accept connections");
            verdict.missing.push(Blocker::new(
                problem,
                format!("check that {owner} runs, and publishes the port"),
            ));
        }
        verdict
    }
}

impl Container {
    /// Returns the service of a task with host-mode ports. On the host's network, a task has none.
    pub(super) fn publishing_service(&self) -> Option<&str> {
        self.service.as_deref().filter(|_| !self.ports.is_empty())
    }

    /// Returns path and source of the mounts with data.
    fn data(&self) -> impl Iterator<Item = (&String, &String)> {
        self.mounts
            .iter()
            .filter(|(_, mount)| mount.has_data)
            .map(|(path, mount)| (path, &mount.source))
    }

    fn has_mount(&self, path: &str, source: &str) -> bool {
        self.mounts.get(path).is_some_and(|mount| mount.source == source)
    }
}

/// Compares the data of a task. A task without data may run on any node, and a manager counts those.
fn compare_task(old: &Container, service: &str, now: &Inventory, verdict: &mut Verdict) {
    let successors = || now.containers.iter().filter(|it| it.service == old.service);
    let name = &old.name;
    for (path, source) in
        old.data().filter(|(path, source)| !successors().any(|it| it.has_mount(path, source)))
    {
        if successors().any(|it| it.name == *name) {
            let remedy = format!(
                "copy the files, or mount them: docker service update --mount-add source={source},target={path} {service}"
            );
            verdict.differences.push(Blocker::new(
                format!("task {name} no longer has {source} at {path}"),
                remedy,
            ));
        } else {
            let remedy = format!(
                "docker service ps --no-trunc {service}; if it runs elsewhere, add a constraint for this node"
            );
            verdict.missing.push(Blocker::new(
                format!("task {name} is not running on the node with its data in {source}"),
                remedy,
            ));
        }
    }
}

fn compare_standalone(old: &Container, now: &Inventory, verdict: &mut Verdict) {
    let name = &old.name;
    let new = now.containers.iter().find(|it| it.service.is_none() && it.name == *name);
    let again = "remove the container, and create it again";
    if old.needs_swarmnet && new.is_none_or(|new| new.id == old.id) {
        verdict.differences.push(Blocker::new(
            format!("container {name} was created on a network of swarmnet"),
            again,
        ));
        return;
    }
    let Some(new) = new else {
        verdict.missing.push(Blocker::new(
            format!("container {name} is not running"),
            format!("docker start {name}"),
        ));
        return;
    };
    for network in old.networks.difference(&new.networks) {
        let remedy = format!("docker network connect {network} {name}");
        verdict
            .missing
            .push(Blocker::new(format!("container {name} is not on network {network}"), remedy));
    }
    for port in old.ports.difference(&new.ports) {
        verdict.missing.push(Blocker::new(
            format!("container {name} does not publish its port {port}"),
            again,
        ));
    }
    for (path, source) in old.data().filter(|(path, source)| !new.has_mount(path, source)) {
        let remedy = format!("{again} with -v {source}:{path}");
        verdict.differences.push(Blocker::new(
            format!("container {name} no longer has {source} at {path}"),
            remedy,
        ));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn container(name: &str, volume: &str) -> Container {
        let service = name.split_once('.').map(|(service, _)| service.to_owned());
        let mount = Mount { source: volume.into(), has_data: volume != "nfs" };
        Container {
            name: name.into(),
            service,
            mounts: [("/data".into(), mount)].into(),
            ..Container::default()
        }
    }

    #[test]
    fn service_ports_come_from_old_and_new_records() {
        let of_release_0_5 = r#"{
            "containers": [
                {"name": "db.1", "service": "db", "ports": ["5432/tcp"]},
                {"name": "on_host.1", "service": "on_host"},
                {"name": "proxy", "ports": ["80/tcp"]}
            ],
            "ports": {
                "10.0.0.1:80": "proxy", "10.0.0.1:443": "web",
                "10.0.0.1:5432": "db.1", "10.0.0.1:9100": "on_host.1"
            }
        }"#;
        let mut inventory: Inventory = serde_json::from_str(of_release_0_5).unwrap();
        inventory.published.push(("53/udp".parse().unwrap(), "dns".to_owned()));
        let found = inventory.service_ports().map(|(port, service)| format!("{port} {service}"));
        assert_eq!(Vec::from_iter(found), ["443/tcp web", "5432/tcp db", "53/udp dns"]);
    }

    #[test]
    fn each_difference_is_named() {
        let proxy = Container {
            ports: ["80/tcp".into()].into(),
            networks: ["front".into()].into(),
            ..container("proxy", "certs")
        };
        let others =
            [("db.1", "a"), ("queue.1", "b"), ("web.1", "nfs"), ("cache.1", "c"), ("cron", "d")];
        let before = Inventory {
            containers: others
                .iter()
                .map(|(name, volume)| container(name, volume))
                .chain([proxy])
                .collect(),
            ports: [("10.0.0.1:80".parse().unwrap(), "proxy".into())].into(),
            ..Inventory::default()
        };
        assert!(before.compare(&before).holds());
        let containers =
            vec![container("db.1", "new"), container("cache.2", "c"), container("proxy", "certs")];
        let Verdict { differences, missing, .. } =
            before.compare(&Inventory { containers, ..Inventory::default() });
        let problems: Vec<_> =
            differences.iter().chain(&missing).map(|it| it.problem.as_str()).collect();
        assert_eq!(
            problems,
            [
                "task db.1 no longer has a at /data",
                "task queue.1 is not running on the node with its data in b",
                "container cron is not running",
                "container proxy is not on network front",
                "container proxy does not publish its port 80/tcp",
                "port 10.0.0.1:80 of proxy does not accept connections",
            ]
        );
    }
}
