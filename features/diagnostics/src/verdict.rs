//! Pure: the conclusion of `swarmnet status`: the line with the ✓, if there is one, or the reason for the exit status 1.

use anyhow::ensure;
use swarmnet_model::diagnostics::health::{Finding, OWN_HOST};
use swarmnet_model::{FindingCode, Health};

/// Concludes a check of the whole swarm.
///
/// # Errors
/// The swarm has faults. Without `accepts_progress`, also if operations are in progress, or no leader has answered.
pub fn of_swarm(health: &Health, accepts_progress: bool) -> anyhow::Result<Option<String>> {
    ensure!(health.is_good(), "the swarm has faults");
    if !health.in_progress.is_empty() {
        // A job may run for hours, while everything works.
        let has_only_jobs = health.in_progress.iter().all(|operation| operation.is_running_job);
        ensure!(accepts_progress || has_only_jobs, "operations are still in progress");
        return Ok(None);
    }
    // Only a leader lists the nodes.
    if health.nodes.is_empty() {
        ensure!(accepts_progress, "the other nodes could not be checked");
        return Ok(None);
    }
    let line = if !health.findings.is_empty() {
        "no faults, but see the warnings above"
    } else if !health.acknowledged.is_empty() {
        "nothing found, apart from the acknowledged findings"
    } else {
        "everything works"
    };
    Ok(Some(line.to_owned()))
}

/// Concludes a check of some services. A service can fail without a finding, so this never says that everything works.
///
/// # Errors
/// The services have faults.
pub fn of_services(health: &Health, names: &str) -> anyhow::Result<Option<String>> {
    ensure!(health.is_good(), "there are faults in {names}");
    let is_checked = !health.nodes.is_empty()
        && health.in_progress.is_empty()
        && health.omitted_services.is_empty()
        && health.tasks.iter().all(|task| task.unknown.is_none());
    let warnings = if health.findings.is_empty() { "" } else { ", but see the warnings above" };
    Ok(is_checked.then(|| format!("no faults found in {names}{warnings}")))
}

/// Returns what `--wait` is waiting for. `blocks` selects the findings that prolong the wait.
pub fn obstacles(health: &Health, blocks: fn(&Finding) -> bool) -> Vec<String> {
    // Without the leader's answer, a warning may be the only explanation.
    let findings =
        health.findings.iter().filter(|finding| health.nodes.is_empty() || blocks(finding));
    let findings = findings.map(|finding| format!("{}: {}", finding.host, finding.what));
    let operations = health.in_progress.iter().map(|operation| operation.what.clone());
    findings.chain(operations).collect()
}

/// True if the tasks run, and only the missing data of volumes keeps a rollout from succeeding.
pub fn lacks_only_data(health: &Health) -> bool {
    let mut blocking = health.findings.iter().filter(|finding| finding.blocks_rollout()).peekable();
    health.in_progress.is_empty()
        && blocking.peek().is_some()
        && blocking.all(|finding| finding.code == FindingCode::VolumeDataMissing)
}

/// Returns the health of a node whose daemon does not answer.
pub fn without_daemon(error: &str) -> Health {
    let what = format!("the swarmnet daemon does not respond: {error}");
    let effect = "containers and published ports keep working; DNS updates are delayed, and nothing can be changed from here";
    let remedy = "systemctl start swarmnet; to see why it stopped: journalctl -u swarmnet";
    let findings = vec![Finding::fault(FindingCode::DaemonDown, OWN_HOST, what, effect, remedy)];
    Health { findings, ..Health::default() }
}

#[cfg(test)]
mod tests {
    use swarmnet_model::diagnostics::health::{InProgress, NodeFacts};

    use super::*;

    #[test]
    fn only_running_jobs_may_remain_at_the_deadline() {
        let start = InProgress::new("service web is starting".to_owned());
        let job = InProgress { is_running_job: true, ..start.clone() };
        let at_deadline =
            |in_progress| of_swarm(&Health { in_progress, ..Health::default() }, false);
        assert_eq!(at_deadline(vec![job.clone()]).unwrap(), None);
        at_deadline(vec![start, job]).unwrap_err();
    }

    #[test]
    fn a_warning_is_an_obstacle_only_without_the_leader() {
        let mut health = Health {
            findings: vec![
                Finding::fault(FindingCode::DiskFull, "node01", "full", "", ""),
                Finding::warning(FindingCode::DiskLow, "node02", "low", "", ""),
            ],
            in_progress: vec![InProgress::new("web is starting".to_owned())],
            nodes: vec![NodeFacts::default()],
            ..Health::default()
        };
        let expected = ["node01: full", "web is starting"];
        assert_eq!(obstacles(&health, Finding::blocks_rollout), expected);
        health.nodes.clear();
        assert_eq!(obstacles(&health, Finding::blocks_rollout)[1], "node02: low");
    }

    #[test]
    fn a_check_without_the_other_nodes_is_no_success() {
        assert_eq!(of_swarm(&Health::default(), true).unwrap(), None);
        of_swarm(&Health::default(), false).unwrap_err();
    }
}
