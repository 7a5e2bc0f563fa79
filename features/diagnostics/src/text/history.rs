//! Pure: the table of `swarmnet status --since`.

use swarmnet_model::diagnostics::activity::HistoryEntry;
use swarmnet_model::moment::{duration_text, time_text};

use super::untrusted::plain;

/// Columns of [`row`].
pub const HEADER: [&str; 2] = ["TIME (UTC)", "EVENT"];

pub fn row(entry: &HistoryEntry) -> Vec<String> {
    let mut what = plain(&entry.what);
    if entry.count > 1 {
        what += &format!(
            " ({} times in {})",
            entry.count,
            duration_text(entry.last_time.since(entry.time))
        );
    }
    vec![time_text(entry.time), what]
}
