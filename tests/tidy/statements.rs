//! Keeps the comparison with Docker true: each statement that holds names its tests, and the page
//! for contributors has the same counts.

use std::collections::BTreeSet;
use std::fs;

const STATEMENTS: &str = include_str!("docker_statements.txt");
const PAGE: &str = include_str!("../../docs/contributing/test-coverage.md");
/// In the order of the page's columns.
const VERDICTS: [&str; 4] = ["holds", "better", "differs", "missing"];

type Counts = [usize; VERDICTS.len()];

struct Line<'a> {
    names: Vec<String>,
    verdict: usize,
    /// The tests of a statement that holds; for others the reason.
    text: &'a str,
}

/// Reads `NAME (-ENDING, -ENDING) | verdict | text`.
fn parse(line: &str) -> Option<Line<'_>> {
    let mut fields = line.splitn(3, " | ");
    let (name, verdict, text) = (fields.next()?, fields.next()?, fields.next()?);
    let (first, endings) = match name.split_once(" (") {
        Some((first, endings)) => (first, endings.strip_suffix(')')?.split(", ").collect()),
        None => (name, Vec::new()),
    };
    let known = |part: &str| part.bytes().all(|b| matches!(b, b'A'..=b'Z' | b'0'..=b'9' | b'-'));
    if text.is_empty() || !known(first) || !endings.iter().all(|e| known(e) && e.starts_with('-')) {
        return None;
    }
    let mut names = vec![first.to_owned()];
    names.extend(endings.iter().map(|ending| format!("{first}{ending}")));
    Some(Line { names, verdict: VERDICTS.iter().position(|known| *known == verdict)?, text })
}

/// The lines with their subjects.
fn statements() -> impl Iterator<Item = (&'static str, &'static str)> {
    let (_, list) = STATEMENTS.split_once("\n# ").unwrap();
    list.split("\n# ").flat_map(|part| {
        let (subject, lines) = part.split_once('\n').unwrap();
        lines.lines().filter(|line| !line.is_empty()).map(move |line| (subject, line))
    })
}

/// Whether `path::function` is a test that runs.
fn is_a_test(case: &str) -> bool {
    let Some((path, function)) = case.split_once("::") else { return false };
    if let Some(file) = path.strip_prefix("tests/cluster/") {
        let module = file.trim_end_matches(".rs").trim_end_matches("/mod").replace('/', "::");
        let whole = format!("{module}::{function}");
        // A list names the function with its area, or without.
        let (_, in_area) = whole.split_once("::").unwrap();
        let mentions = [whole.as_str(), in_area]
            .map(|name| [format!("({name})"), format!("({name},")])
            .concat();
        return fs::read_dir(super::root().join("tests/cluster"))
            .unwrap()
            .filter_map(|area| fs::read_to_string(area.unwrap().path().join("mod.rs")).ok())
            .any(|list| mentions.iter().any(|mention| list.contains(mention)));
    }
    let text = fs::read_to_string(super::root().join(path)).unwrap_or_default();
    let Some((before, _)) = text.split_once(&format!("fn {function}(")) else { return false };
    let above = before.rsplit('\n').skip(1).map(str::trim);
    above
        .take_while(|line| line.starts_with("#["))
        .any(|line| line == "#[test]" || line.starts_with("#[tokio::test"))
}

#[test]
fn statements_that_hold_have_tests() {
    let mut offences = BTreeSet::new();
    let mut seen = BTreeSet::new();
    for (_, text) in statements() {
        let Some(line) = parse(text) else {
            offences.insert(format!("{text}: not `NAME | verdict | tests or reason`"));
            continue;
        };
        for name in line.names {
            if !seen.insert(name.clone()) {
                offences.insert(format!("{name} is there twice"));
            }
        }
        if matches!(VERDICTS[line.verdict], "holds" | "better") {
            let missing = line.text.split(", ").filter(|case| !is_a_test(case));
            offences.extend(missing.map(|case| format!("{case} is not a test")));
        }
    }
    super::assert_none("wrong lines in tests/tidy/docker_statements.txt", &offences);
}

#[test]
fn the_page_has_the_counts_of_the_statements() {
    let mut rows: Vec<(&str, Counts)> = Vec::new();
    let mut all = Counts::default();
    for (subject, text) in statements() {
        let Some(line) = parse(text) else { continue };
        if rows.last().is_none_or(|(last, _)| *last != subject) {
            rows.push((subject, Counts::default()));
        }
        rows.last_mut().unwrap().1[line.verdict] += line.names.len();
        all[line.verdict] += line.names.len();
    }
    rows.push(("**all**", all));
    let rows = rows.iter().map(|(subject, counts)| {
        let counts: Vec<String> = counts.iter().map(usize::to_string).collect();
        format!("| {subject} | {} |", counts.join(" | "))
    });
    let table = rows.collect::<Vec<_>>().join("\n");
    assert!(PAGE.contains(&table), "docs/contributing/test-coverage.md needs these rows:\n{table}");
}

#[test]
fn each_scenario_of_swarmkit_has_a_test_or_a_reason() {
    let (_, list) = include_str!("swarmkit_scenarios.txt").split_once("\n\n").unwrap();
    let mut lines =
        list.lines().filter(|line| !line.is_empty() && !line.starts_with('#')).peekable();
    let mut offences = BTreeSet::new();
    while let Some(line) = lines.next() {
        let is_valid = match line.strip_prefix("    ") {
            Some(entry) => {
                entry.starts_with("differs: ") || is_a_test(entry) || is_a_scenario(entry)
            }
            None => lines.peek().is_some_and(|next| next.starts_with("    ")),
        };
        if !is_valid {
            offences.insert(line.to_owned());
        }
    }
    super::assert_none("lines without a test in tests/tidy/swarmkit_scenarios.txt", &offences);
}

/// Whether `file: title` is a scenario of the planners.
fn is_a_scenario(entry: &str) -> bool {
    let Some((file, title)) = entry.split_once(": ") else { return false };
    let path = super::root().join("manager/src/orchestrator/tests/scenarios").join(file);
    fs::read_to_string(path).is_ok_and(|text| text.contains(&format!("\n== {title}\n")))
}
