//! Pure: values of labels, and the error for a wrong value.

use std::collections::BTreeMap;
use std::ops::Bound;

/// Labels of a service, a task or the swarm.
pub type Labels = BTreeMap<String, String>;

/// Error for a label that cannot be used.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("label {label}: {reason}")]
pub struct BadLabel {
    label: String,
    reason: String,
}

impl BadLabel {
    pub fn new(label: &str, reason: impl Into<String>) -> Self {
        Self { label: label.to_owned(), reason: reason.into() }
    }
}

/// Returns the labels whose names begin with `prefix`.
pub(super) fn with_prefix<'l>(
    labels: &'l Labels,
    prefix: &'static str,
) -> impl Iterator<Item = (&'l String, &'l String)> {
    let from = labels.range::<str, _>((Bound::Included(prefix), Bound::Unbounded));
    from.take_while(move |(label, _)| label.starts_with(prefix))
}

/// Reads a label with `parse`; `None` without the label. `expected` describes a right value.
pub(super) fn read<'l, T>(
    labels: &'l Labels,
    label: &str,
    expected: &str,
    parse: impl FnOnce(&'l str) -> Option<T>,
) -> Result<Option<T>, BadLabel> {
    let Some(text) = labels.get(label) else { return Ok(None) };
    let wrong = || BadLabel::new(label, format!("{text:?} is not {expected}"));
    parse(text.trim()).map(Some).ok_or_else(wrong)
}

/// Reads a label that is `true` or `false`.
pub(super) fn switch(labels: &Labels, label: &str) -> Result<Option<bool>, BadLabel> {
    read(labels, label, "true or false", |text| text.to_ascii_lowercase().parse().ok())
}

/// Reads a list with commas between the entries; `None` if `parse` refuses an entry.
pub(super) fn list<'t, T>(text: &'t str, parse: impl Fn(&'t str) -> Option<T>) -> Option<Vec<T>> {
    text.split(',').map(str::trim).map(parse).collect()
}
