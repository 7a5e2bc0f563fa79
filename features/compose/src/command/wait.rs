//! Waits until the services of a stack run, and reports the cause if they do not.

use std::collections::BTreeSet;
use std::thread::sleep;
use std::time::{Duration, Instant};

use anyhow::{bail, ensure};
use serde_json::Value;
use swarmnet_docker_client::inventory::Owner;
use swarmnet_docker_client::transport::escaped;
use swarmnet_model::Health;
use swarmnet_model::moment::duration_text;
use swarmnet_model::name::short_list;

use super::observe::{inventory, of_stack};
use crate::convert::document::{items, text};
use crate::host::Host;
use crate::observed::deployed::DeployedService;
use crate::rollout::{Rollout, RolloutState};

const PAUSE: Duration = Duration::from_secs(1);
/// Time for which a service may have a problem: many programs fail until their database is ready.
const PROBLEM_TIME: Duration = Duration::from_secs(30);
/// Shortest wait for the containers of a failed takeover.
pub(super) const STOP_TIME: Duration = Duration::from_secs(120);

/// Waits for the containers of removed services, which may still write what another container is about to open.
pub(super) fn until_removed_services_stop(
    host: &impl Host,
    stack: &str,
    timeout: Duration,
) -> anyhow::Result<()> {
    let began = Instant::now();
    let mut printed = String::new();
    loop {
        let inventory = inventory(host, stack)?;
        let services: Vec<DeployedService> = of_stack(host, "services", stack)?;
        let stopping = inventory.containers().filter(|(_, container)| {
            container.is_running && matches!(&container.owner, Owner::Stack(id) if services.iter().all(|service| service.id != *id))
        });
        let names = host.plain(&short_list(stopping.map(|(_, container)| &container.name)));
        if names.is_empty() {
            return Ok(());
        }
        ensure!(began.elapsed() < timeout, "containers of removed services still run: {names}");
        if names != printed {
            host.print(&format!("… waiting for {names} to stop"))?;
            printed = names;
        }
        sleep(PAUSE);
    }
}

/// Returns the warnings about the services, each after a line end.
pub(super) fn until_running(
    host: &impl Host,
    stack: &str,
    names: &BTreeSet<String>,
    stable_time: Duration,
    timeout: Duration,
) -> anyhow::Result<String> {
    let parameters: Vec<_> = names.iter().map(|name| format!("name={}", escaped(name))).collect();
    let request = format!("POST /swarm/health?{}", parameters.join("&"));
    let mut rollout = Rollout::new(stable_time);
    let began = Instant::now();
    let mut printed = BTreeSet::new();
    let mut without_problem_at = began;
    loop {
        let health: Health = host.ask(&request)?;
        let is_slow = began.elapsed() >= PROBLEM_TIME.min(timeout);
        let unhealthy = if is_slow { failing_checks(host, stack)? } else { Vec::new() };
        let progress = health.in_progress.iter().map(|operation| &operation.what);
        for line in
            progress.chain(health.findings.iter().map(|finding| &finding.what)).chain(&unhealthy)
        {
            if printed.insert(line.clone()) {
                host.print(&format!("… {}", host.plain(line)))?;
            }
        }
        let lines = health.findings.iter().map(|finding| host.finding_text(finding));
        let findings: String =
            lines.chain(health.acknowledged_text()).map(|line| format!("\n{line}")).collect();
        let state = rollout.observe(&health, began.elapsed());
        match &state {
            RolloutState::Running => return Ok(findings),
            RolloutState::Failed(update) => bail!("{}{findings}", host.plain(&update.to_string())),
            RolloutState::InProgress | RolloutState::Settling => {
                without_problem_at = Instant::now()
            }
            RolloutState::Failing => ensure!(
                without_problem_at.elapsed() < PROBLEM_TIME,
                "stack {stack} failed to start{findings}"
            ),
        }
        ensure!(
            state == RolloutState::Settling || began.elapsed() < timeout,
            "stack {stack} is not running after {}{findings}\nThe deploy is not cancelled: new containers still start when they can",
            duration_text(timeout)
        );
        sleep(PAUSE);
    }
}

/// Describes the tasks that have not passed their health check. During the start period, this raises no finding.
fn failing_checks(host: &impl Host, stack: &str) -> anyhow::Result<Vec<String>> {
    let mut lines = Vec::new();
    for task in of_stack::<Value>(host, "tasks", stack)?
        .iter()
        .filter(|task| task["Status"]["State"] == "starting")
    {
        let id = text(&task["Status"]["ContainerStatus"]["ContainerID"]);
        let Ok(container) = host.ask::<Value>(&format!("GET /containers/{}/json", escaped(&id)))
        else {
            continue;
        };
        let last = items(&container["State"]["Health"]["Log"]).last();
        // The output may contain secrets.
        if last.is_some_and(|check| check["ExitCode"] != 0) {
            let name = text(&container["Name"]).replace('/', "");
            lines.push(format!("a health check has not passed yet. For its output: docker inspect --format '{{{{json .State.Health}}}}' {name}"));
        }
    }
    Ok(lines)
}
