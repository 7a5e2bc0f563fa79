//! The findings about services as text, for tests that compare them with what the planners do.
//!
//! `features/diagnostics` is built with another copy of this crate, so only types of the model can pass between them.

use swarmnet_diagnostics::swarm::service_findings;
use swarmnet_model::{Tables, Timestamp};

/// Returns the findings that follow from the tables alone, as `severity: what`.
pub(crate) fn service_lines(tables: &Tables, now: Timestamp) -> String {
    service_findings(tables, now)
        .iter()
        .map(|it| format!("{:?}: {}\n", it.severity, it.what))
        .collect()
}

/// Returns the remedies of the same findings.
pub(crate) fn service_remedies(tables: &Tables, now: Timestamp) -> String {
    service_findings(tables, now)
        .iter()
        .map(|finding| format!("to do: {}\n", finding.remedy))
        .collect()
}
