//! Pure: a row of the table of labels, and the error for a wrong label.

use std::collections::BTreeMap;
use std::fmt;
use std::ops::Bound;

use crate::error::CallError;

/// Text of the labels of an object.
pub type Labels = BTreeMap<String, String>;

/// Error for a label that cannot be used.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("label {label}: {reason}")]
pub struct BadLabel {
    pub label: String,
    reason: String,
}

impl BadLabel {
    pub fn new(label: impl fmt::Display, reason: impl Into<String>) -> Self {
        Self { label: label.to_string(), reason: reason.into() }
    }
}

impl From<BadLabel> for CallError {
    fn from(error: BadLabel) -> Self {
        Self::invalid(error.to_string())
    }
}

/// Label whose value has the type `T`. After a final dot of the name, users write a network or a port.
pub struct Label<T> {
    pub name: &'static str,
    /// Reads the usual spelling, or says what is wrong.
    pub(super) parse: fn(&str) -> Result<T, String>,
    /// Converts other spellings into that one.
    pub(super) respell: fn(&str) -> String,
    /// Example, effect, and section of the manual.
    pub help: [&'static str; 3],
}

impl<T> Label<T> {
    /// Returns the value in a text. A text that is valid as written is not converted: a space in the name of an
    /// AppArmor profile does not separate entries.
    pub(super) fn read(&self, text: &str) -> Result<T, String> {
        (self.parse)(text).or_else(|_| (self.parse)(&(self.respell)(text)))
    }
}

impl<T> fmt::Display for Label<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name)
    }
}

/// Returns the labels whose names begin with `prefix`.
pub fn with_prefix<'l>(
    labels: &'l Labels,
    prefix: &'static str,
) -> impl Iterator<Item = (&'l String, &'l String)> {
    let from = labels.range::<str, _>((Bound::Included(prefix), Bound::Unbounded));
    from.take_while(move |(label, _)| label.starts_with(prefix))
}
