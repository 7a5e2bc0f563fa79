//! `swarmnet status`: asks this node's daemon for the health of the swarm.

use std::fmt::{self, Display};
use std::io::{Write, stdout};
use std::thread::sleep;
use std::time::{Duration, Instant};

use anyhow::ensure;
use swarmnet_agent::debug::table;
use swarmnet_model::Health;
use swarmnet_model::diagnostics::floating::FloatingAddress;
use swarmnet_model::diagnostics::health::{Alert, NodeFacts, OWN_HOST, Severity};

use super::api::{ask, ping};
use crate::cli::output::{plain, print_json_lines, print_names};
use crate::cli::{ListFormat, StatusArgs};

/// Pause between two requests with `--wait`.
const PAUSE: Duration = Duration::from_secs(1);

pub(super) fn run(args: &StatusArgs) -> anyhow::Result<()> {
    let deadline = Instant::now() + Duration::from_secs(args.wait.unwrap_or(0));
    let health = loop {
        let health = health(args);
        let is_good =
            health.as_ref().is_ok_and(|health| health.is_good() && health.in_progress.is_empty());
        if is_good || Instant::now() + PAUSE >= deadline {
            break health?;
        }
        sleep(PAUSE);
    };
    match args.query.format() {
        ListFormat::Table => writeln!(stdout(), "{}", HealthText(&health).to_string().trim_end())?,
        ListFormat::Json => writeln!(stdout(), "{}", serde_json::to_string_pretty(&health)?)?,
        ListFormat::JsonLines => print_json_lines(&[&health])?,
        ListFormat::Names => print_names(
            health.alerts.iter().map(|alert| alert.service.as_ref().unwrap_or(&alert.host)),
        )?,
    }
    ensure!(health.is_good(), "the swarm has faults");
    ensure!(
        args.wait.is_none() || health.in_progress.is_empty(),
        "operations are still in progress"
    );
    Ok(())
}

/// Returns the health of the swarm; a daemon that does not answer is itself reported as a fault.
fn health(args: &StatusArgs) -> anyhow::Result<Health> {
    if let Err(error) = ping(&args.query.daemon.socket) {
        let what = format!("the swarmnet daemon does not respond: {error}");
        let effect = "containers and published ports keep working; DNS updates are delayed, and nothing can be changed from here";
        let remedy = "systemctl start swarmnet; to see why it stopped: journalctl -u swarmnet";
        let alerts = vec![Alert::fault(OWN_HOST, what, effect, remedy)];
        return Ok(Health { alerts, ..Health::default() });
    }
    ask(&args.query.daemon.socket, "POST /swarm/health", &[])
}

/// Health as text: the alerts, worst first, then the nodes.
struct HealthText<'a>(&'a Health);

impl Display for HealthText<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Health { alerts, in_progress, nodes, floating } = self.0;
        for alert in alerts {
            writeln!(f, "{}", alert_text(alert))?;
        }
        for operation in in_progress {
            writeln!(f, "… {}", plain(&operation.what))?;
        }
        if self.0.is_good() && in_progress.is_empty() {
            let verdict = if alerts.is_empty() {
                "everything works"
            } else {
                "no faults, but see the warnings above"
            };
            writeln!(f, "✓ {verdict}")?;
        }
        if !floating.is_empty() {
            let header = [&FloatingAddress::HEADER[..], &["READY STANDBYS"]].concat();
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

pub(super) fn alert_text(alert: &Alert) -> String {
    let host = if alert.host == OWN_HOST { "this node" } else { &alert.host };
    let mark = if alert.severity == Severity::Fault { '✗' } else { '!' };
    let mut lines = vec![plain(&format!("{mark} {host}: {}", alert.what))];
    lines.extend(alert.output.as_deref().map(plain));
    lines.push(plain(&alert.effect));
    lines.push(format!("to do: {}", plain(&alert.remedy)));
    lines.join("\n    ")
}

fn floating_row(address: &FloatingAddress) -> Vec<String> {
    let standbys =
        if address.standbys.is_empty() { "-".to_owned() } else { address.standbys.join(", ") };
    address.row().iter().chain([&standbys]).map(|cell| plain(cell)).collect()
}

fn row(node: &NodeFacts) -> Vec<String> {
    let or_dash = |text: &str| if text.is_empty() { "-".to_owned() } else { text.to_owned() };
    vec![
        plain(&node.hostname),
        node.role.clone(),
        node.state.clone(),
        node.running.to_string(),
        plain(&or_dash(&node.engine)),
        plain(&or_dash(&node.swarmnet)),
    ]
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shown(alerts: Vec<Alert>) -> String {
        let node = NodeFacts {
            hostname: "server1".into(),
            role: "leader".into(),
            state: "ready".into(),
            engine: String::new(),
            swarmnet: "0.1.0".into(),
            running: 2,
        };
        HealthText(&Health { alerts, nodes: vec![node], ..Health::default() }).to_string()
    }

    #[test]
    fn faults_are_listed_before_the_nodes() {
        expect_test::expect![[r"
            ✓ everything works

            NODE     ROLE    STATE  TASKS  ENGINE  SWARMNET
            server1  leader  ready  2      -       0.1.0
        "]]
        .assert_eq(&shown(Vec::new()));
        let alerts = vec![Alert::fault("server1", "its disk is full", "no writes", "make room")];
        let text = shown(alerts);
        let expected = "✗ server1: its disk is full\n    no writes\n    to do: make room\n\nNODE ";
        assert!(text.starts_with(expected), "{text}");
        let forged = shown(vec![Alert::fault("server1", "x\n✗ server2: \u{1b}[2J", "", "")]);
        assert!(forged.starts_with("✗ server1: x ✗ server2:  [2J\n"), "{forged}");
        let risk = shown(vec![Alert::risk("server1", "its disk fills", "soon", "make room")]);
        assert!(!risk.contains("everything works"), "{risk}");
    }
}
