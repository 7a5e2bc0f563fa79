//! Pure: text of the tasks in `swarmnet status SERVICE`.

use std::fmt::{self, Write};

use swarmnet_model::Health;
use swarmnet_model::diagnostics::task_evidence::{Counted, TaskEvidence};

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
