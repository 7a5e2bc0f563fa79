//! What an import tells the user: one line for each topic, however many files it concerns.

use std::collections::BTreeMap;

const NAME_CHARACTERS_MAX: usize = 200;

/// First name and number of further names, by topic.
#[derive(Default)]
pub(super) struct Notes(BTreeMap<&'static str, (String, u64)>);

impl Notes {
    pub(super) fn add(&mut self, topic: &'static str, name: &[u8]) {
        self.0
            .entry(topic)
            .and_modify(|(_, more)| *more += 1)
            .or_insert_with(|| (printable(name), 0));
    }

    pub(super) fn lines(&self) -> Vec<String> {
        Vec::from_iter(self.0.iter().map(|(topic, (first, more))| match more {
            0 => format!("{topic}: {first}"),
            _ => format!("{topic}: {first} and {more} more"),
        }))
    }
}

/// Shortens a name from an archive, and makes it safe for a terminal.
pub(super) fn printable(name: &[u8]) -> String {
    let text = String::from_utf8_lossy(name);
    match text.char_indices().nth(NAME_CHARACTERS_MAX) {
        Some((end, _)) => format!("{}...", escaped(&text[..end])),
        None => escaped(&text),
    }
}

pub(super) fn escaped(text: &str) -> String {
    let escape = |character: char| match character {
        '\'' | '"' => character.to_string(),
        _ => character.escape_debug().to_string(),
    };
    text.chars().map(escape).collect()
}
