//! Facts about a swarm as named texts, without the parts that differ from run to run.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::LazyLock;

use regex::Regex;
use serde_json::Value;

/// Random parts of a text, each with its placeholder.
const RANDOM: [(&str, &str); 7] = [
    (r"\d{4}-\d\d-\d\dT[\d:.]+Z", "TIME"),
    (r"\b([0-9a-f]{64}|[0-9a-f]{12}|[0-9a-z]{25})\b", "ID"),
    (r"\b([0-9a-f]{2}:){5}[0-9a-f]{2}\b", "MAC"),
    (r"\b10\.77\.(\d+)\.([2-9]|\d\d+)\b", "10.77.$1.HOST"),
    (r"\b172\.\d+\.\d+\.\d+\b", "LOCAL"),
    (r"\bdiff-[a-z0-9-]+", "LAB"),
    (r"\s+", " "),
];
/// Keys of counters, for which only zero has a meaning.
const COUNTERS: [&str; 3] = [".Index", ".Pid", ".PID"];

#[derive(Default)]
pub(super) struct Facts(BTreeMap<String, String>);

impl Facts {
    pub(super) fn text(mut self, name: &str, value: &str) -> Self {
        self.0.insert(normalised(name), normalised(value));
        self
    }

    /// Adds lines of the form `name = value`. A line without a value is a fact by its presence.
    pub(super) fn lines(self, prefix: &str, text: &str) -> Self {
        text.lines().fold(self, |facts, line| {
            let (name, value) = line.split_once(" = ").unwrap_or((line, "present"));
            facts.text(&format!("{prefix}.{name}"), value)
        })
    }

    /// Adds each value of a document under its path. `null`, `[]` and `{}` count as absent.
    pub(super) fn json(self, path: &str, value: &Value) -> Self {
        match value {
            Value::Null => self,
            Value::Object(members) => members
                .iter()
                .fold(self, |facts, (key, it)| facts.json(&format!("{path}.{key}"), it)),
            Value::Array(list) => list.iter().enumerate().fold(self, |facts, (index, it)| {
                // The engine lists the mounts of a container in a random order.
                let key = it["Destination"].as_str().map_or(index.to_string(), str::to_owned);
                facts.json(&format!("{path}[{key}]"), it)
            }),
            _ if *value != 0 && COUNTERS.iter().any(|key| path.ends_with(key)) => {
                self.text(path, "N")
            }
            Value::Bool(_) | Value::Number(_) | Value::String(_) => {
                self.text(path, &value.to_string())
            }
        }
    }

    /// Adds the paths of a document's `null`, `[]` and `{}`. In a set of ports, the key is the whole fact.
    pub(super) fn empty_values(self, path: &str, value: &Value) -> Self {
        match value.as_object() {
            Some(members) if !members.is_empty() => {
                members.iter().fold(self, |facts, (key, member)| {
                    facts.empty_values(&format!("{path}.{key}"), member)
                })
            }
            Some(_) => self.text(path, "empty"),
            None if value.is_null() || value.as_array().is_some_and(Vec::is_empty) => {
                self.text(path, "empty")
            }
            None => self,
        }
    }

    pub(super) fn len(&self) -> usize {
        self.0.len()
    }

    /// Returns a line `name: own value → other value` for each difference.
    pub(super) fn differences(&self, other: &Self) -> Vec<String> {
        let names: BTreeSet<&String> = self.0.keys().chain(other.0.keys()).collect();
        let line = |name: &String| {
            let [own, other] =
                [self, other].map(|it| it.0.get(name).map_or("absent", String::as_str));
            (own != other).then(|| format!("{name}: {own} → {other}"))
        };
        names.into_iter().filter_map(line).collect()
    }
}

fn normalised(text: &str) -> String {
    static PATTERNS: LazyLock<Vec<(Regex, &str)>> = LazyLock::new(|| {
        RANDOM.map(|(pattern, to)| (Regex::new(&format!("(?-u){pattern}")).unwrap(), to)).into()
    });
    let replace =
        |text: String, (from, to): &(Regex, &str)| from.replace_all(&text, *to).into_owned();
    PATTERNS.iter().fold(text.trim().to_owned(), replace)
}
