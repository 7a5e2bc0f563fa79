//! Reads `differences.txt`, the list of intended differences from Docker Swarm.

use regex::Regex;

const LIST: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/cluster/differential/differences.txt");

/// Patterns of differences, each with the subject of its row in the manual.
pub(super) struct KnownDifferences(Vec<(String, Regex)>);

impl KnownDifferences {
    pub(super) fn read() -> Self {
        let (mut patterns, mut subject) = (Vec::new(), "");
        let list = std::fs::read_to_string(LIST).unwrap();
        for line in list.lines() {
            if let Some(row) = line.strip_prefix("| ") {
                subject = row.split(" | ").next().unwrap();
            } else if let Some(pattern) = line.strip_prefix("    ") {
                let parts: Vec<String> = pattern.split('*').map(regex::escape).collect();
                let whole = Regex::new(&format!("^{}$", parts.join(".*"))).unwrap();
                patterns.push((subject.to_owned(), whole));
            }
        }
        Self(patterns)
    }

    /// Returns the subject under which a difference is listed.
    pub(super) fn subject_of(&self, difference: &str) -> Option<&str> {
        let found = self.0.iter().find(|(_, pattern)| pattern.is_match(difference));
        found.map(|(subject, _)| subject.as_str())
    }
}
