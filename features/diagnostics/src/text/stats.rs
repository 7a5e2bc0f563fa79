//! Pure: the tables of `swarmnet stats`.

use swarmnet_model::diagnostics::usage::{NodeUsage, Usage};
use swarmnet_model::labels::bandwidth::{Direction, Rate};
use swarmnet_model::volume_move::size_text;

use super::untrusted::plain;

/// Columns of [`node_row`].
pub const NODE_HEADER: [&str; 4] = ["NODE", "CPU", "MEMORY", "DISK"];

/// Returns the columns of [`row`].
pub fn header(with_bandwidth: bool) -> Vec<&'static str> {
    let mut headings = vec!["SERVICE", "NODE", "TASKS", "CPU", "MEMORY", "LIMIT"];
    if with_bandwidth {
        headings.extend(["SEND", "RECEIVE"]);
    }
    headings
}

pub fn row(usage: &Usage, with_bandwidth: bool) -> Vec<String> {
    let mut cells = vec![
        usage.service.clone(),
        plain(&usage.node),
        usage.tasks.to_string(),
        format!("{:.1}%", usage.cpu_percent),
        size_text(usage.memory_bytes),
        usage.memory_limit_bytes.map_or_else(|| "-".to_owned(), size_text),
    ];
    if with_bandwidth {
        cells.extend(Direction::BOTH.map(|direction| bandwidth_text(usage, direction)));
    }
    cells
}

fn bandwidth_text(usage: &Usage, direction: Direction) -> String {
    let Some(measured) = usage.bandwidth.iter().find(|entry| entry.direction == direction) else {
        return "-".to_owned();
    };
    let rate = Rate { bits_per_second: measured.bits_per_second };
    let limit = Rate { bits_per_second: measured.limit_bits_per_second };
    match measured.tasks_at_limit {
        0 => format!("{rate} / {limit}"),
        _ if usage.tasks == 1 => format!("{rate} / {limit} (at limit)"),
        tasks => format!("{rate} / {limit} ({tasks} at limit)"),
    }
}

pub fn node_row(usage: &NodeUsage) -> Vec<String> {
    let share = |used, total| format!("{} / {}", size_text(used), size_text(total));
    vec![
        plain(&usage.node),
        format!("{:.1}% / {}%", usage.cpu_percent, usage.cpus.saturating_mul(100)),
        share(usage.memory_bytes, usage.memory_total_bytes),
        share(usage.disk_bytes, usage.disk_total_bytes),
    ]
}
