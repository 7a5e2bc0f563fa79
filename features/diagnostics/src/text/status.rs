//! Pure: text of `swarmnet status`.

use std::fmt::{self, Display};

use swarmnet_model::diagnostics::floating::FloatingAddress;
use swarmnet_model::diagnostics::health::{Finding, NodeFacts, OWN_HOST, Severity};
use swarmnet_model::{Availability, Health};

use super::untrusted::plain;
use super::{floating, table, tasks};

/// Health as text: the findings, worst first, then the tasks or the nodes.
pub struct HealthText<'a> {
    pub health: &'a Health,
    /// The line with the ✓.
    pub success: Option<&'a str>,
}

impl Display for HealthText<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Health { findings, in_progress, nodes, floating, .. } = self.health;
        for finding in findings {
            writeln!(f, "{}", finding_text(finding))?;
        }
        for operation in in_progress {
            writeln!(f, "… {}", plain(&operation.what))?;
        }
        if let Some(line) = self.health.acknowledged_text() {
            writeln!(f, "{line}")?;
        }
        if let Some(line) = self.success {
            writeln!(f, "✓ {}", plain(line))?;
        }
        if !self.health.tasks.is_empty() {
            return tasks::write(f, self.health);
        }
        if !floating.is_empty() {
            let header = [&floating::HEADER[..], &["READY STANDBYS"]].concat();
            writeln!(f)?;
            table::write(f, &header, &Vec::from_iter(floating.iter().map(floating_row)))?;
        }
        if nodes.is_empty() {
            return Ok(());
        }
        let rows: Vec<_> = nodes.iter().map(row).collect();
        writeln!(f)?;
        table::write(f, &["NODE", "ROLE", "STATE", "TASKS", "ENGINE", "SWARMNET"], &rows)
    }
}

/// Returns a finding with its effect and its remedy, on several lines.
pub fn finding_text(finding: &Finding) -> String {
    let host = if finding.host == OWN_HOST { "this node" } else { &finding.host };
    let mark = if finding.severity == Severity::Fault { '✗' } else { '!' };
    let mut lines = vec![plain(&format!("{mark} {host}: {} [{}]", finding.what, finding.code))];
    lines.extend(finding.output.as_deref().map(plain));
    lines.push(plain(&finding.effect));
    lines.push(format!("to do: {}", plain(&finding.remedy)));
    lines.join("\n    ")
}

fn floating_row(address: &FloatingAddress) -> Vec<String> {
    let standbys =
        if address.standbys.is_empty() { "-".to_owned() } else { address.standbys.join(", ") };
    floating::row(address).iter().chain([&standbys]).map(|cell| plain(cell)).collect()
}

fn row(node: &NodeFacts) -> Vec<String> {
    let or_dash = |text: &str| if text.is_empty() { "-".to_owned() } else { text.to_owned() };
    let state = match node.availability {
        None | Some(Availability::Active) => node.state.clone(),
        Some(availability) => format!("{} ({})", node.state, availability.as_str()),
    };
    vec![
        plain(&node.hostname),
        node.role.clone(),
        state,
        node.running.to_string(),
        plain(&or_dash(&node.engine)),
        plain(&or_dash(&node.swarmnet)),
    ]
}

#[cfg(test)]
mod tests {
    use swarmnet_model::FindingCode;

    use super::*;
    use crate::verdict;

    fn shown(findings: Vec<Finding>) -> String {
        let node = NodeFacts {
            hostname: "server1".into(),
            role: "leader".into(),
            state: "ready".into(),
            availability: Some(Availability::Active),
            engine: String::new(),
            swarmnet: "0.1.0".into(),
            running: 2,
        };
        let health = Health { findings, nodes: vec![node], ..Health::default() };
        let success = verdict::of_swarm(&health, true).unwrap_or_default();
        HealthText { health: &health, success: success.as_deref() }.to_string()
    }

    #[test]
    fn a_node_that_takes_no_tasks_does_not_look_ready() {
        let state = |availability| {
            let node = NodeFacts { state: "ready".into(), availability, ..NodeFacts::default() };
            row(&node).remove(2)
        };
        assert_eq!(state(Some(Availability::Drain)), "ready (drain)");
        assert_eq!(state(Some(Availability::Pause)), "ready (pause)");
        assert_eq!(state(None), "ready");
    }

    #[test]
    fn faults_are_listed_before_the_nodes() {
        expect_test::expect![[r"
            ✓ everything works

            NODE     ROLE    STATE  TASKS  ENGINE  SWARMNET
            server1  leader  ready  2      -       0.1.0
        "]]
        .assert_eq(&shown(Vec::new()));
        let findings = vec![Finding::fault(
            FindingCode::DiskFull,
            "server1",
            "its disk is full",
            "no writes",
            "make room",
        )];
        let text = shown(findings);
        let expected =
            "✗ server1: its disk is full [disk-full]\n    no writes\n    to do: make room\n\nNODE ";
        assert!(text.starts_with(expected), "{text}");
        let forged = shown(vec![Finding::fault(
            FindingCode::DiskFull,
            "server1",
            "x\n✗ server2: \u{1b}[2J",
            "",
            "",
        )]);
        assert!(forged.starts_with("✗ server1: x ✗ server2:  [2J [disk-full]\n"), "{forged}");
        let warning = shown(vec![Finding::warning(
            FindingCode::DiskLow,
            "server1",
            "its disk fills",
            "soon",
            "make room",
        )]);
        assert!(!warning.contains("everything works"), "{warning}");
    }
}
