//! Masks a task's secrets in texts that the node reports, such as the output of a health check, and in
//! the log lines for the web UI. The values of variables such as `DB_PASSWORD` count as secrets.
//!
//! The output of a failed task is read after its secrets have left the node. So a mask has only
//! hashes of them, with a key of its own.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{BuildHasher as _, RandomState};

use swarmnet_model::diagnostics::task_evidence::without_escapes;

const REPLACEMENT: &str = "***";
/// Shorter lines, such as the braces of a JSON document, occur in most texts.
const LINE_BYTES_MIN: usize = 4;
/// A line is recognised by so many of its first bytes. This bounds the work for each byte of a text,
/// and finds a long line whose end was cut off.
const PREFIX_BYTES_MAX: usize = 32;
/// A variable is secret if a word of its name ends with one of these, as in `PGPASSWORD` or `API_KEYS`.
const SECRET_WORDS: &[&str] =
    &["PASS", "PASSWD", "PASSWORD", "PASSPHRASE", "PWD", "SECRET", "TOKEN", "KEY", "CREDENTIAL"];
/// A variable whose name ends with one of these only says where the secret is.
const PLACE_ENDINGS: &[&str] = &["_FILE", "_PATH", "_DIR"];

/// Recognises each line of some secrets.
#[derive(Default)]
pub(crate) struct SecretMask {
    hasher: RandomState,
    prefix_lengths: BTreeSet<usize>,
    /// Length of the longest line, by the hash of its prefix.
    line_lengths: BTreeMap<u64, usize>,
}

impl SecretMask {
    /// Returns the mask for the secret ones of these variables, each `NAME=VALUE`.
    pub(super) fn of_environment(variables: &[String]) -> Self {
        let mut mask = Self::default();
        for (name, value) in variables.iter().filter_map(|variable| variable.split_once('=')) {
            // What a template adds is public, or comes from the task's secrets.
            let literal = value.split("{{").next().unwrap_or_default();
            if is_secret_name(name) && !matches!(literal, "true" | "false") {
                mask.add(literal.as_bytes());
            }
        }
        mask
    }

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

    /// Returns a log line without secrets, terminal escapes and its line end.
    pub(crate) fn apply_to_line(&self, line: &str) -> String {
        // A secret may contain a control character, or be interrupted by a colour.
        self.apply(&without_escapes(self.apply(line).trim_end()))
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

fn is_secret_name(name: &str) -> bool {
    let name = name.to_ascii_uppercase();
    let is_place = name == "PWD" || PLACE_ENDINGS.iter().any(|ending| name.ends_with(ending));
    let is_secret_word = |word: &str| {
        let singular = word.strip_suffix('S').unwrap_or(word);
        SECRET_WORDS.iter().any(|secret| word.ends_with(secret) || singular.ends_with(secret))
    };
    !is_place && name.split(|character: char| !character.is_ascii_alphabetic()).any(is_secret_word)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn variables_are_masked_by_their_names() {
        let masked = |name: &str, value: &str| {
            SecretMask::of_environment(&[format!("{name}={value}")]).apply(value) == REPLACEMENT
        };
        for name in ["PGPASSWORD", "db_pass", "MYSQL_PWD", "apiKey", "API_KEYS", "SECRET_KEY_BASE"]
        {
            assert!(masked(name, "a=b=c"), "{name}");
        }
        for name in ["DB_HOST", "KEYCLOAK_URL", "DB_PASSWORD_FILE", "PWD"] {
            assert!(!masked(name, "a=b=c"), "{name}");
        }
        assert!(!masked("ALLOW_EMPTY_PASSWORD", "true"));
    }

    #[test]
    fn a_colour_does_not_hide_a_secret() {
        let mask = SecretMask::of_environment(&["TOKEN=hunter2".to_owned()]);
        assert_eq!(mask.apply_to_line("with hun\u{1b}[1mter2\r\n"), "with ***");
    }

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
