//! The state of a lab that a case must restore, as lines of text.

use std::collections::BTreeSet;
use std::time::Duration;

use crate::lab::{HOSTS, Lab, within};

/// Longest wait for a case's last removals to reach all nodes.
const SETTLES_WITHIN: Duration = Duration::from_secs(20);
const SCRIPT: &str = include_str!("state.sh");

pub(super) struct LabState(BTreeSet<String>);

impl LabState {
    pub(super) fn read(lab: &Lab) -> Self {
        let status = lab.lab_ok(&["status"]);
        let mut lines: BTreeSet<String> = status.lines().map(without_pids).collect();
        for host in HOSTS.into_iter().chain(["client"]) {
            let printed = lab.on(host, &["timeout", "30", "sh", "-c", SCRIPT, host]).text();
            lines.extend(printed.lines().map(|line| format!("{host}: {line}")));
        }
        Self(lines)
    }

    /// Waits for the lab to have this state again; panics with the differences.
    pub(super) fn assert_restored(&self, lab: &Lab) {
        let mut differences = Vec::new();
        let is_restored = within(SETTLES_WITHIN, || {
            let Self(now) = Self::read(lab);
            let added = now.difference(&self.0).map(|line| format!("+ {line}"));
            let missing = self.0.difference(&now).map(|line| format!("- {line}"));
            differences = added.chain(missing).collect();
            differences.is_empty()
        });
        assert!(is_restored, "the case has left state behind:\n{}", differences.join("\n"));
    }
}

/// Removes each `(pid 123)` from a line of `swarmnet-lab status`: a restart leaves no state.
fn without_pids(line: &str) -> String {
    let words = line.split_whitespace().filter(|word| *word != "(pid" && !word.ends_with(')'));
    words.collect::<Vec<_>>().join(" ")
}
