//! Pure: condenses the end of a task's log to its last distinct lines, which are all that leaves the node.

use std::collections::{BTreeMap, BTreeSet};

use swarmnet_model::diagnostics::task_evidence::Counted;

/// Lines at the end of a log that are read.
pub(super) const LOG_LINES_READ: u64 = 200;
const LOG_LINES_SHOWN: usize = 10;
/// Most values that a number may take in otherwise equal lines, and still tell them apart. Status codes and the ports
/// of servers take few values, while the ids of processes and requests take many.
const VALUES_MAX: usize = 6;

/// Returns the last distinct lines, the newest last. Lines count as one if they differ only in a time of day, or in
/// numbers that take many values.
pub(super) fn distinct_lines(lines: &[String]) -> Vec<Counted> {
    let lines: Vec<_> =
        lines.iter().rev().map(|line| line.trim_end()).filter(|line| !line.is_empty()).collect();
    let timeless: Vec<_> = lines.iter().copied().map(without_time).collect();
    let mut distinct: Vec<(Vec<&str>, Counted)> = Vec::new();
    for (line, pattern) in lines.into_iter().zip(without_ids(&timeless)) {
        if let Some((_, known)) = distinct.iter_mut().find(|(known, _)| *known == pattern) {
            known.count += 1;
        } else if distinct.len() < LOG_LINES_SHOWN {
            distinct.push((pattern, Counted { text: line.to_owned(), count: 1 }));
        }
    }
    distinct.into_iter().rev().map(|(_, counted)| counted).collect()
}

/// Returns the words of each line. A number that takes more than [`VALUES_MAX`] values becomes an empty word.
fn without_ids(lines: &[String]) -> Vec<Vec<&str>> {
    // A UUID is one word.
    let ends_word = |character: char| !character.is_alphanumeric() && character != '-';
    let mut patterns: Vec<Vec<&str>> =
        lines.iter().map(|line| line.split_inclusive(ends_word).collect()).collect();
    let mut similar_lines: BTreeMap<Vec<&str>, Vec<usize>> = BTreeMap::new();
    for (index, words) in patterns.iter().enumerate() {
        let text = words.iter().map(|word| if has_digit(word) { "" } else { *word });
        similar_lines.entry(text.collect()).or_default().push(index);
    }
    for (text, indices) in similar_lines {
        for (position, _) in text.iter().enumerate().filter(|(_, word)| word.is_empty()) {
            let values: BTreeSet<&str> =
                indices.iter().map(|index| patterns[*index][position]).collect();
            if values.len() > VALUES_MAX {
                indices.iter().for_each(|index| patterns[*index][position] = "");
            }
        }
    }
    patterns
}

fn has_digit(word: &str) -> bool {
    word.bytes().any(|byte| byte.is_ascii_digit())
}

/// Removes the digits of each word with a time of day.
fn without_time(line: &str) -> String {
    let is_time = |window: &[u8]| {
        matches!(window, [b'0'..=b'9', b':', b'0'..=b'5', b'0'..=b'9', b':', b'0'..=b'5'])
    };
    let mut pattern = String::new();
    for word in line.split_inclusive([' ', '"']) {
        let has_time = word.as_bytes().windows("0:00:0".len()).any(is_time);
        pattern.extend(word.chars().filter(|character| !(has_time && character.is_ascii_digit())));
    }
    pattern
}

#[cfg(test)]
mod tests {
    use super::*;

    fn counts(lines: &[&str]) -> Vec<String> {
        let lines: Vec<String> = lines.iter().map(|line| (*line).to_owned()).collect();
        distinct_lines(&lines).iter().map(|line| format!("{} {}", line.count, line.text)).collect()
    }

    #[test]
    fn lines_that_differ_only_in_their_time_are_counted_together() {
        let lines =
            ["10:00:01 no db:5432", "", "ready", "10:00:02 no db:5432", "10:00:03 no db:80"];
        assert_eq!(counts(&lines), ["1 ready", "2 10:00:02 no db:5432", "1 10:00:03 no db:80"]);
    }

    #[test]
    fn ids_are_ignored_but_a_status_code_beside_them_is_not() {
        let mut lines = vec!["[7] limit set to 4".to_owned()];
        for id in 10..40 {
            let status = if id == 20 { 500 } else { 200 };
            lines.push(format!("14:52:{id} [6{id}] request=a{id}f-beef status {status}"));
        }
        let expected = [
            "1 [7] limit set to 4",
            "1 14:52:20 [620] request=a20f-beef status 500",
            "29 14:52:39 [639] request=a39f-beef status 200",
        ];
        assert_eq!(counts(&Vec::from_iter(lines.iter().map(String::as_str))), expected);
    }

    #[test]
    fn only_the_newest_lines_are_kept() {
        let lines: Vec<String> = ('a'..='z').map(|letter| format!("line {letter}")).collect();
        let distinct = distinct_lines(&lines);
        assert_eq!((distinct.len(), &*distinct[0].text), (LOG_LINES_SHOWN, "line q"));
    }
}
