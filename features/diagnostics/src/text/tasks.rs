//! Pure: text of the tasks in `swarmnet status SERVICE`.

use std::fmt::{self, Write};
use std::time::Duration;

use swarmnet_model::Health;
use swarmnet_model::diagnostics::task_evidence::{Counted, TaskEvidence};
use swarmnet_model::diagnostics::task_ports::PortFigures;

use super::untrusted::plain;

pub(super) fn write(output: &mut impl Write, health: &Health) -> fmt::Result {
    for task in &health.tasks {
        let place = task.node.as_ref().map(|node| format!(" on {node}")).unwrap_or_default();
        writeln!(output, "\n{}", plain(&format!("{}{place}: {}", task.name, task.state)))?;
        for line in details(task) {
            writeln!(output, "    {}", plain(&line))?;
        }
    }
    if let Some(count) = health.further_tasks {
        writeln!(output, "\n{count} further tasks are not shown; docker service ps lists them")?;
    }
    Ok(())
}

fn details(task: &TaskEvidence) -> Vec<String> {
    let mut lines = Vec::from_iter(task.error.clone());
    if let Some(reason) = &task.unknown {
        lines.push(format!("details are unknown: {reason}"));
        return lines;
    }
    let observations = &task.observations;
    if let Some(listeners) = &observations.listeners {
        let sockets: Vec<_> = listeners.iter().map(ToString::to_string).collect();
        let sockets = if sockets.is_empty() { "no port".to_owned() } else { sockets.join(", ") };
        lines.push(format!("listens on {sockets}"));
    }
    lines.extend(observations.ports.iter().map(port_line));
    lines.extend(section("refused connections", &observations.refused_connections));
    lines.extend(section("failed lookups", &observations.failed_lookups));
    match &observations.log {
        Some(log) => lines.extend(section("log", log)),
        None if task.node.is_some() => lines.push("the log is not available".to_owned()),
        None => {}
    }
    lines
}

fn section(title: &str, entries: &[Counted]) -> Vec<String> {
    let mut lines = Vec::from_iter((!entries.is_empty()).then(|| format!("{title}:")));
    lines.extend(entries.iter().map(|entry| format!("{:>5}× {}", entry.count, entry.text)));
    lines
}

fn port_line(figures: &PortFigures) -> String {
    let PortFigures { port, connections, refused, reset, .. } = figures;
    let mut line = format!("port {port}: {connections} connections");
    if let Some(seconds) = figures.failed_seconds_ago {
        line += &format!(", {refused} refused, {reset} reset (the last {seconds} s ago)");
    }
    if let Some(mean) = figures.recent_response_times.mean() {
        line += &format!("; response time {}", time_text(mean));
    } else if let Some(mean) = figures.response_times.mean() {
        line += &format!("; earlier response time {}", time_text(mean));
    }
    line
}

/// Returns a response time with two or three digits.
pub(crate) fn time_text(time: Duration) -> String {
    let milliseconds = time.as_secs_f64() * 1e3;
    match time.as_millis() {
        0 => format!("{milliseconds:.2} ms"),
        1..10 => format!("{milliseconds:.1} ms"),
        10..1_000 => format!("{milliseconds:.0} ms"),
        1_000.. => format!("{:.1} s", time.as_secs_f64()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_port_shows_the_age_of_its_failures_and_of_its_response_time() {
        let mut figures = PortFigures { port: 80, connections: 90, ..PortFigures::default() };
        figures.response_times.buckets[12] = 2;
        figures.response_times.sum_us = 1_604_000;
        assert_eq!(port_line(&figures), "port 80: 90 connections; earlier response time 802 ms");
        figures.recent_response_times = figures.response_times;
        figures.refused = 3;
        figures.failed_seconds_ago = Some(70);
        assert_eq!(
            port_line(&figures),
            "port 80: 90 connections, 3 refused, 0 reset (the last 70 s ago); response time 802 ms"
        );
    }
}
