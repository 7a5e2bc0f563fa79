//! Follows the daemon through a move, and tells the user. The move goes on without this command.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{bail, ensure};
use swarmnet_model::{NodeReason, TaskState};
use tokio::time::{Instant, sleep};

use crate::from_docker::advice::hostname;
use crate::from_docker::api::{Api, text};
use crate::from_docker::plan::{Order, Stage};
use crate::from_docker::record::{MoveFolder, Progress};

/// Time limit for a step that stops no container.
pub(super) const STEP_TIME: Duration = Duration::from_secs(60);
/// Time for all containers to run again, beside their grace period.
const START_TIME: Duration = Duration::from_secs(120);
const LOOK: Duration = Duration::from_millis(200);

/// Waits for a state of the move, and prints each new error of the daemon.
///
/// # Errors
/// The state is not reached within the limit.
pub(super) async fn until(
    folder: &MoveFolder,
    limit: Option<Duration>,
    is_reached: impl Fn(&Progress) -> bool,
) -> anyhow::Result<Progress> {
    let (began, mut told) = (Instant::now(), None);
    loop {
        let progress = folder.progress()?;
        if is_reached(&progress) {
            return Ok(progress);
        }
        if let Some(error) = progress.error.as_ref().filter(|_| progress.error != told) {
            println!("! {error}\n    the daemon tries again, also without this command");
        }
        ensure!(
            limit.is_none_or(|limit| began.elapsed() < limit),
            "not done yet: see journalctl -u swarmnet"
        );
        told = progress.error;
        sleep(LOOK).await;
    }
}

/// Waits until this server has moved; `None` if the user has ordered the way back.
///
/// # Errors
/// The daemon has undone the move.
pub(super) async fn until_moved(folder: &MoveFolder) -> anyhow::Result<Option<Progress>> {
    let given = folder.order()?;
    let has_ended = |progress: &Progress| {
        progress.stage == Stage::Moved || folder.order().is_ok_and(|now| now != given)
    };
    let progress = until(folder, None, has_ended).await?;
    if progress.stage == Stage::Moved {
        println!(
            "✓ This server has moved. A copy of its old swarm is in {}",
            folder.path().display()
        );
        progress.warnings.iter().for_each(|warning| println!("! {warning}"));
        return Ok(Some(progress));
    }
    match (folder.order()?, folder.progress()?.refusal) {
        (Some(Order::Follow), Some(refusal)) => {
            bail!("the move is undone on this server, which stays ready: {refusal}")
        }
        _ => Ok(None),
    }
}

/// Waits until all servers have moved and all services run as many tasks as before.
///
/// # Errors
/// Names the servers and services that are missing at the deadline.
pub(super) async fn until_swarm_runs(
    swarmnet: &Api,
    progress: &Progress,
    grace: Duration,
) -> anyhow::Result<()> {
    let mut before = BTreeMap::new();
    let running = progress
        .tasks
        .iter()
        .filter(|it| it.state == TaskState::Running && it.job_iteration.is_none());
    running.for_each(|task| *before.entry(task.service_id.as_str()).or_default() += 1);
    let (began, limit) = (Instant::now(), START_TIME.saturating_add(grace));
    loop {
        let missing =
            missing(swarmnet, &before).await.unwrap_or_else(|error| vec![format!("{error:#}")]);
        if missing.is_empty() {
            println!("✓ The swarm has moved, and its services run.");
            return Ok(());
        }
        if began.elapsed() > limit {
            missing.iter().for_each(|line| println!("✗ {line}"));
            bail!("the move goes on; swarmnet status says more");
        }
        sleep(LOOK).await;
    }
}

async fn missing(swarmnet: &Api, before: &BTreeMap<&str, u64>) -> anyhow::Result<Vec<String>> {
    let nodes = swarmnet.list("/nodes").await?;
    let late =
        nodes.iter().filter(|node| node["Status"]["Message"] == NodeReason::Moving.message());
    let mut missing: Vec<_> =
        late.map(|node| format!("{} has not moved yet", hostname(node))).collect();
    for service in swarmnet.list("/v1.41/services?status=true").await? {
        let tasks = |key: &str| service["ServiceStatus"][key].as_u64().unwrap_or_default();
        let wanted = tasks("DesiredTasks")
            .min(before.get(text(&service["ID"])).copied().unwrap_or_default());
        let (name, running) = (text(&service["Spec"]["Name"]), tasks("RunningTasks"));
        missing
            .extend((running < wanted).then(|| format!("{name} runs {running} of {wanted} tasks")));
    }
    Ok(missing)
}
