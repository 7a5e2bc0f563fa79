//! `swarmnet status`: asks this node's daemon for the health of the swarm.

use std::io::{Write, stderr, stdout};
use std::thread::sleep;
use std::time::{Duration, Instant};

use anyhow::anyhow;
use swarmnet_compose::rollout::{Rollout, RolloutState, STABLE_TIME};
use swarmnet_diagnostics::text::status::HealthText;
use swarmnet_diagnostics::text::untrusted::plain;
use swarmnet_diagnostics::verdict;
use swarmnet_docker_client::transport::escaped;
use swarmnet_model::Health;
use swarmnet_model::diagnostics::failed_update::FailedUpdate;
use swarmnet_model::diagnostics::health::{Finding, Severity};
use swarmnet_model::moment::duration_text;
use swarmnet_model::name::short_list;

use super::api::{ask, ping};
use crate::cli::output::{print_json_lines, print_names};
use crate::cli::{ListFormat, StatusArgs};

/// Pause between two requests with `--wait`.
const PAUSE: Duration = Duration::from_secs(1);
/// Shortest time between two reports of what `--wait` is waiting for, and before the first one.
const REPORT_INTERVAL: Duration = Duration::from_secs(3);

pub(super) fn run(args: &StatusArgs) -> anyhow::Result<()> {
    let timeout = args.wait.map(Duration::from_secs);
    let Outcome { health, verdict } = match timeout {
        Some(timeout) if !args.names.is_empty() => wait_for_services(args, timeout)?,
        Some(timeout) => wait_for_swarm(args, timeout)?,
        None if !args.names.is_empty() => inspect_services(args)?,
        None => {
            let health = health(args, "")?;
            Outcome { verdict: verdict::of_swarm(&health, true), health }
        }
    };
    match args.query.format() {
        ListFormat::Table => {
            let success = verdict.as_ref().ok().and_then(Option::as_deref);
            writeln!(
                stdout(),
                "{}",
                HealthText { health: &health, success }.to_string().trim_end()
            )?;
        }
        ListFormat::Json => writeln!(stdout(), "{}", serde_json::to_string_pretty(&health)?)?,
        ListFormat::JsonLines => print_json_lines(&[&health])?,
        ListFormat::Names => print_names(
            health.findings.iter().map(|finding| finding.service.as_ref().unwrap_or(&finding.host)),
        )?,
    }
    verdict.map(drop)
}

/// Last health check, and its evaluation.
struct Outcome {
    health: Health,
    /// The line with the ✓, if there is one, or the reason for the exit status 1.
    verdict: anyhow::Result<Option<String>>,
}

/// Says what a wait is waiting for. It writes to standard error, because scripts read the result.
struct Progress {
    reported: Vec<String>,
    reported_at: Instant,
}

impl Progress {
    fn new() -> Self {
        Self { reported: Vec::new(), reported_at: Instant::now() }
    }

    /// Prints the obstacles that the last report did not have.
    fn report(&mut self, obstacles: Vec<String>) {
        if self.reported_at.elapsed() < REPORT_INTERVAL {
            return;
        }
        for obstacle in obstacles.iter().filter(|obstacle| !self.reported.contains(obstacle)) {
            // A closed terminal must not end the wait.
            let _written = writeln!(stderr(), "waiting: {}", plain(obstacle));
        }
        *self = Self { reported: obstacles, reported_at: Instant::now() };
    }
}

fn wait_for_swarm(args: &StatusArgs, timeout: Duration) -> anyhow::Result<Outcome> {
    let began = Instant::now();
    let mut progress = Progress::new();
    loop {
        let seconds_rounded_up = began.elapsed().as_secs() + 1;
        let health = health(args, &format!("waited={seconds_rounded_up}"));
        let is_settled = health.as_ref().is_ok_and(|health| {
            health.is_good() && health.in_progress.is_empty() && !health.nodes.is_empty()
        });
        if is_settled || began.elapsed() + PAUSE >= timeout {
            let health = health?;
            return Ok(Outcome { verdict: verdict::of_swarm(&health, false), health });
        }
        progress.report(match &health {
            Ok(health) => verdict::obstacles(health, |finding| finding.severity == Severity::Fault),
            Err(error) => vec![format!("{error:#}")],
        });
        sleep(PAUSE);
    }
}

fn name_parameters(args: &StatusArgs) -> String {
    let parameters: Vec<_> =
        args.names.iter().map(|name| format!("name={}", escaped(name))).collect();
    parameters.join("&")
}

/// Checks some services once, and asks for the evidence of their tasks.
fn inspect_services(args: &StatusArgs) -> anyhow::Result<Outcome> {
    let mut health = health(args, &format!("evidence=true&{}", name_parameters(args)))?;
    // A paused update has a finding of its own.
    let rolled_back = health.failed_updates.iter().filter(|update| update.is_rolled_back());
    health.findings.extend(rolled_back.map(FailedUpdate::rollback_finding));
    let verdict = verdict::of_services(&health, &short_list(&args.names));
    Ok(Outcome { health, verdict })
}

fn wait_for_services(args: &StatusArgs, timeout: Duration) -> anyhow::Result<Outcome> {
    let parameters = name_parameters(args);
    let names = short_list(&args.names);
    let mut rollout = Rollout::new(STABLE_TIME);
    let mut progress = Progress::new();
    let began = Instant::now();
    loop {
        let health = health(args, &parameters)?;
        let is_late = began.elapsed() >= timeout;
        let verdict = match rollout.observe(&health, began.elapsed()) {
            RolloutState::Running if health.has_acknowledged_missing_tasks() => {
                Ok(Some(format!("no faults in {names}, apart from the acknowledged findings")))
            }
            RolloutState::Running => Ok(Some(format!("the newest version of {names} is running"))),
            RolloutState::Failed(update) => Err(anyhow!("{}", plain(&update.to_string()))),
            RolloutState::Failing if is_late && verdict::lacks_only_data(&health) => Err(anyhow!(
                "the newest version of {names} has started without the data of a volume"
            )),
            RolloutState::InProgress | RolloutState::Failing if is_late => Err(anyhow!(
                "the newest version of {names} is not running after {}",
                duration_text(timeout)
            )),
            RolloutState::InProgress | RolloutState::Failing => {
                let mut obstacles = verdict::obstacles(&health, Finding::blocks_rollout);
                let omitted = health.omitted_services.iter();
                obstacles.extend(omitted.map(|name| format!("service {name} is not running")));
                progress.report(obstacles);
                sleep(PAUSE);
                continue;
            }
            RolloutState::Settling => {
                progress
                    .report(vec![format!("the tasks of {names} must keep running for a while")]);
                sleep(PAUSE);
                continue;
            }
        };
        return Ok(Outcome { health, verdict });
    }
}

/// Returns the health of the swarm; a daemon that does not answer is itself reported as a fault.
fn health(args: &StatusArgs, query: &str) -> anyhow::Result<Health> {
    if let Err(error) = ping(&args.query.daemon.socket) {
        return Ok(verdict::without_daemon(&error.to_string()));
    }
    ask(&args.query.daemon.socket, &format!("POST /swarm/health?{query}"), &[])
}
