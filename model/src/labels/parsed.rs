//! Pure: the text of an object's labels together with their typed options.

use std::collections::BTreeMap;
use std::fmt;
use std::ops::{Deref, DerefMut};
use std::sync::{Arc, OnceLock};

use serde::{Deserialize, Serialize};

use super::label::{BadLabel, Label, Labels, with_prefix};

/// Typed options of one kind of object.
pub trait Options: Sized {
    /// Reads the labels; an invalid value gets its defined result.
    fn read(labels: &Labels, report: &mut LabelReport) -> Self;
}

/// Results of reading labels, beside the options.
#[derive(Default)]
pub struct LabelReport {
    pub faults: Vec<BadLabel>,
}

impl LabelReport {
    /// True if a label that begins with this name is invalid.
    pub(super) fn is_invalid(&self, name: &str) -> bool {
        self.faults.iter().any(|fault| fault.label.starts_with(name))
    }

    fn read<T>(&mut self, label: &Label<T>, name: &str, text: &str) -> Option<T> {
        label.read(text).map_err(|reason| self.faults.push(BadLabel::new(name, reason))).ok()
    }
}

/// Field of the options: the value of one label, or the values for several networks or ports.
pub(super) trait Field<T> {
    fn read(label: &Label<T>, labels: &Labels, report: &mut LabelReport) -> Self;
}

impl<T> Field<T> for Option<T> {
    fn read(label: &Label<T>, labels: &Labels, report: &mut LabelReport) -> Self {
        report.read(label, label.name, labels.get(label.name)?)
    }
}

impl<T> Field<T> for BTreeMap<String, T> {
    fn read(label: &Label<T>, labels: &Labels, report: &mut LabelReport) -> Self {
        let values = with_prefix(labels, label.name).filter_map(|(name, text)| {
            Some((name[label.name.len()..].to_owned(), report.read(label, name, text)?))
        });
        values.collect()
    }
}

/// Labels that are stored and compared as their text. They are parsed at their first use, so the copies in a
/// hundred thousand ended tasks cost nothing; clones share the result.
#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(transparent, bound = "")]
pub struct ParsedLabels<O> {
    text: Labels,
    #[serde(skip)]
    parsed: OnceLock<Arc<(O, LabelReport)>>,
}

impl<O: Options> ParsedLabels<O> {
    pub fn options(&self) -> &O {
        &self.parsed().0
    }

    pub fn report(&self) -> &LabelReport {
        &self.parsed().1
    }

    /// Checks the labels whose names begin with `prefix`.
    ///
    /// # Errors
    /// `BadLabel` for the first fault.
    pub fn check(&self, prefix: &str) -> Result<(), BadLabel> {
        self.report()
            .faults
            .iter()
            .find(|it| it.label.starts_with(prefix))
            .cloned()
            .map_or(Ok(()), Err)
    }

    fn parsed(&self) -> &(O, LabelReport) {
        self.parsed.get_or_init(|| {
            let mut report = LabelReport::default();
            Arc::new((O::read(&self.text, &mut report), report))
        })
    }
}

impl<O> From<Labels> for ParsedLabels<O> {
    fn from(text: Labels) -> Self {
        Self { text, parsed: OnceLock::new() }
    }
}

impl<O> Deref for ParsedLabels<O> {
    type Target = Labels;

    fn deref(&self) -> &Labels {
        &self.text
    }
}

impl<O> DerefMut for ParsedLabels<O> {
    fn deref_mut(&mut self) -> &mut Labels {
        self.parsed.take();
        &mut self.text
    }
}

impl<O> PartialEq for ParsedLabels<O> {
    fn eq(&self, other: &Self) -> bool {
        self.text == other.text
    }
}

impl<O> Eq for ParsedLabels<O> {}

impl<O> fmt::Debug for ParsedLabels<O> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.text.fmt(f)
    }
}
