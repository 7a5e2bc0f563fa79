//! Findings and operations for the web UI, which are checked again when the swarm changes.

use std::sync::Arc;
use std::time::Duration;

use futures::stream::{Stream, unfold};
use serde::Serialize;
use swarmnet_model::diagnostics::health::{Acknowledged, Finding, InProgress, Severity};
use swarmnet_model::node::NodeStatus;
use swarmnet_model::rules::task_counts::TaskCounts;
use swarmnet_model::{FindingCode, Service, Tables, UpdateState};
use tokio::task::spawn_blocking;
use tokio::time::{Instant, sleep, timeout};

use crate::app::App;
use crate::swarmnet_routes::health::health;

const PAUSE_MIN: Duration = Duration::from_secs(2);
/// Pause while the tables show no change: many findings come from the nodes.
const PAUSE_MAX: Duration = Duration::from_secs(15);

#[derive(Serialize)]
pub(super) struct Check {
    findings: Vec<FindingRow>,
    operations: Vec<InProgress>,
    acknowledged: Vec<Acknowledged>,
}

#[derive(Serialize)]
struct FindingRow {
    severity: &'static str,
    code: FindingCode,
    node: String,
    what: String,
    consequence: String,
    remedy: String,
    service: Option<String>,
    output: Option<String>,
}

/// The part of the tables whose change is a reason for a new check.
#[derive(PartialEq)]
struct Outline {
    nodes: Vec<NodeStatus>,
    /// State of each service's update, and whether the service lacks tasks.
    services: Vec<(Option<UpdateState>, bool)>,
}

/// Returns the results of checks, until one fails or this node is no manager any more.
pub(super) fn results(app: Arc<App>) -> impl Stream<Item = Check> + Send {
    unfold((app, None), |(app, last): (Arc<App>, Option<(Outline, Duration)>)| async move {
        if let Some((checked, pause)) = last {
            let _unchanged = timeout(PAUSE_MAX, await_change(&app, &checked, pause)).await;
        }
        // Read first, so that a change during the check causes another one.
        let outline = present_outline(&app).await?;
        let began_at = Instant::now();
        let health = health(&app).await.ok()?;
        let check = Check {
            findings: health.findings.into_iter().map(finding_row).collect(),
            operations: health.in_progress,
            acknowledged: health.acknowledged,
        };
        // A large swarm changes all the time, and its checks are slow.
        let pause = began_at.elapsed().max(PAUSE_MIN);
        Some((check, (app, Some((outline, pause)))))
    })
}

async fn await_change(app: &App, checked: &Outline, first_pause: Duration) {
    sleep(first_pause).await;
    while present_outline(app).await.is_some_and(|present| present == *checked) {
        sleep(PAUSE_MIN).await;
    }
}

async fn present_outline(app: &App) -> Option<Outline> {
    let tables = app.control.known_tables()?;
    spawn_blocking(move || outline_of(&tables)).await.ok()
}

fn outline_of(tables: &Tables) -> Outline {
    let progress = |service: &Service| {
        let counts = TaskCounts::of(service, tables);
        let update = service.update_status.as_ref().map(|update| update.state);
        (update, counts.running < counts.desired)
    };
    Outline {
        nodes: tables.nodes.values().map(|node| node.status.clone()).collect(),
        services: tables.kept_services().map(progress).collect(),
    }
}

fn finding_row(finding: Finding) -> FindingRow {
    FindingRow {
        severity: match finding.severity {
            Severity::Fault => "broken",
            Severity::Warning => "warning",
        },
        code: finding.code,
        node: finding.host,
        what: finding.what,
        consequence: finding.effect,
        remedy: finding.remedy,
        service: finding.service,
        output: finding.output,
    }
}
