//! Carries out the steps of a plan.

use std::net::IpAddr;

use anyhow::Context as _;
use serde_json::{Value, json};
use swarmnet_docker_client::objects::{Node, Swarm};
use swarmnet_model::Role;
use swarmnet_model::defaults::CONTROL_PORT;
use swarmnet_model::diagnostics::health::Finding;

use super::facts::HostFacts;
use super::plan::{Action, Step};
use super::progress::{PARALLEL, Progress};
use super::release::Release;
use super::ssh::Host;
use super::wait::{check_daemon, check_health, check_ready, retry};
use super::{installer, observe};

pub(super) struct Setup<'a> {
    pub(super) hosts: &'a [Host],
    pub(super) facts: Vec<HostFacts>,
    pub(super) release: &'a Release,
    /// Further options of `install.sh`, as words of a shell.
    pub(super) installer_options: String,
    pub(super) steps: Vec<Step>,
    /// Index of the host that is asked about the swarm.
    pub(super) manager: usize,
    /// Faults that do not stop an upgrade.
    pub(super) known_faults: Vec<Finding>,
    /// Seconds for a node to become healthy.
    pub(super) wait: u64,
}

impl Setup<'_> {
    /// Takes one step after the other; only hosts outside the swarm install at the same time.
    pub(super) async fn apply(&self, progress: &Progress<'_>) -> anyhow::Result<()> {
        for group in self.steps.chunk_by(|a, b| (a.1, b.1) == (Action::Install, Action::Install)) {
            let action = group[0].1;
            let step = async |host: usize| {
                progress.print(host, &format!("{} …", action.describe(&self.facts[host])));
                progress.print(host, self.take(host, action).await?);
                Ok(())
            };
            progress.on_each(group.iter().map(|(host, _)| *host), PARALLEL, step).await?;
        }
        Ok(())
    }

    /// Returns the line for a step that is done.
    async fn take(&self, index: usize, action: Action) -> anyhow::Result<&'static str> {
        let host = &self.hosts[index];
        let facts = &self.facts[index];
        let role = match action {
            Action::Install => {
                installer::install(host, self.release, &facts.package, &self.installer_options)
                    .await?;
                return Ok("✓ installed");
            }
            Action::Upgrade => {
                self.upgrade(host, facts).await?;
                return Ok("✓ upgraded and healthy");
            }
            Action::Init(address) => {
                host.post::<Value>(
                    "/swarm/init",
                    &json!({"ListenAddr": listen_address(), "AdvertiseAddr": address}),
                )
                .await?;
                Role::Manager
            }
            Action::Join(address, role) => {
                self.join(host, address, role).await?;
                role
            }
            Action::Promote => {
                retry(self.wait, async || self.promote(facts).await).await?;
                Role::Manager
            }
        };
        retry(self.wait, async || check_ready(host, &self.hosts[self.manager], role).await).await?;
        Ok("✓ ready")
    }

    async fn upgrade(&self, host: &Host, facts: &HostFacts) -> anyhow::Result<()> {
        installer::install(host, self.release, &facts.package, &self.installer_options).await?;
        let role = if facts.is_manager { Role::Manager } else { Role::Worker };
        let healthy = async || {
            check_daemon(host, &facts.offered).await?;
            check_ready(host, &self.hosts[self.manager], role).await?;
            check_health(host, &self.known_faults).await.context(
                "if a fault is older than this upgrade, repeat the command with --ignore-faults",
            )
        };
        retry(self.wait, healthy).await
    }

    async fn join(&self, host: &Host, address: IpAddr, role: Role) -> anyhow::Result<()> {
        let leader = retry(self.wait, async || observe::swarm(self.hosts, self.manager).await)
            .await?
            .address;
        let swarm: Swarm = self.hosts[self.manager].get("/swarm").await?;
        let token = match role {
            Role::Manager => swarm.join_tokens.manager,
            Role::Worker => swarm.join_tokens.worker,
        };
        let request = json!({"ListenAddr": listen_address(), "AdvertiseAddr": address, "RemoteAddrs": [leader], "JoinToken": token});
        host.post::<Value>("/swarm/join", &request).await.map(drop)
    }

    async fn promote(&self, facts: &HostFacts) -> anyhow::Result<()> {
        let manager = &self.hosts[self.manager];
        let id = facts.node.as_deref().context("it is not a node")?;
        let mut node: Node = manager.get(&format!("/nodes/{id}")).await?;
        node.spec.set_role("manager");
        let path = format!("/nodes/{id}/update?version={}", node.version.index);
        manager.post::<Value>(&path, node.spec.json()).await.map(drop)
    }
}

fn listen_address() -> String {
    format!("0.0.0.0:{CONTROL_PORT}")
}
