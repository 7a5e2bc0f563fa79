//! Masks a task's secrets in texts that the node reports, such as the output of a health check.
//!
//! The output of a failed task is read after its secrets have left the node. So a mask has only
//! hashes of them, with a key of its own.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{BuildHasher as _, RandomState};

const REPLACEMENT: &str = "***";
/// Shorter lines, such as the braces of a JSON document, occur in most texts.
const LINE_BYTES_MIN: usize = 4;
/// A line is recognised by so many of its first bytes. This bounds the work for each byte of a text,
/// and finds a long line whose end was cut off.
const PREFIX_BYTES_MAX: usize = 32;

/// Recognises each line of some secrets.
#[derive(Default)]
pub(crate) struct SecretMask {
    hasher: RandomState,
    prefix_lengths: BTreeSet<usize>,
    /// Length of the longest line, by the hash of its prefix.
    line_lengths: BTreeMap<u64, usize>,
}

impl SecretMask {
    pub(super) fn add(&mut self, secret: &[u8]) {
        let lines = secret.split(|byte| *byte == b'\n').map(<[u8]>::trim_ascii);
        for line in lines.filter(|line| line.len() >= LINE_BYTES_MIN) {
            let prefix = &line[..line.len().min(PREFIX_BYTES_MAX)];
            self.prefix_lengths.insert(prefix.len());
            let longest = self.line_lengths.entry(self.hasher.hash_one(prefix)).or_default();
            *longest = line.len().max(*longest);
        }
    }

    /// Returns the text with asterisks in place of the secrets, which may overlap.
    pub(crate) fn apply(&self, text: &str) -> String {
        let mut masked = String::new();
        let mut secret_end = 0;
        for (position, character) in text.char_indices() {
            let is_inside_secret = position < secret_end;
            if let Some(length) = self.secret_at_start(&text.as_bytes()[position..]) {
                secret_end = secret_end.max(position + length);
                if !is_inside_secret {
                    masked.push_str(REPLACEMENT);
                }
            } else if !is_inside_secret {
                masked.push(character);
            }
        }
        masked
    }

    /// Returns the length of the longest secret line with which a text begins.
    fn secret_at_start(&self, text: &[u8]) -> Option<usize> {
        self.prefix_lengths
            .iter()
            .filter_map(|length| text.get(..*length))
            .filter_map(|prefix| self.line_lengths.get(&self.hasher.hash_one(prefix)).copied())
            .max()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_line_of_each_secret_is_masked() {
        let long = "0123456789".repeat(9);
        let mut mask = SecretMask::default();
        for secret in
            ["hunter2\r\n", "hunter2-and-more", "ter2xyz", "{\n  pässword\n}\n", "", &long]
        {
            mask.add(secret.as_bytes());
        }
        for (text, expected) in [
            ("app:hunter2@db, hunter2", "app:***@db, ***"),
            ("hunter2-and-more!", "***!"),
            ("<hunter2xyz>", "<***>"),
            ("ö {pässword} ö", "ö {***} ö"),
            (&format!("cut: {}", &long[..40]), "cut: ***"),
            ("hunter and 0123", "hunter and 0123"),
        ] {
            assert_eq!(mask.apply(text), expected);
        }
    }
}
