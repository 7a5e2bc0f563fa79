//! Pure: condenses the end of a task's log to its last distinct lines, which are all that leaves the node.

use swarmnet_model::diagnostics::task_evidence::Counted;

/// Lines at the end of a log that are read.
pub(super) const LOG_LINES_READ: u64 = 200;
const LOG_LINES_SHOWN: usize = 10;

/// Returns the last distinct lines, the newest last. Lines that differ only in a time of day count as one.
pub(super) fn distinct_lines(lines: &[String]) -> Vec<Counted> {
    let mut distinct: Vec<(String, Counted)> = Vec::new();
    for line in lines.iter().rev().map(|line| line.trim_end()).filter(|line| !line.is_empty()) {
        let pattern = without_time(line);
        if let Some((_, known)) = distinct.iter_mut().find(|(known, _)| *known == pattern) {
            known.count += 1;
        } else if distinct.len() < LOG_LINES_SHOWN {
            distinct.push((pattern, Counted { text: line.to_owned(), count: 1 }));
        }
    }
    distinct.into_iter().rev().map(|(_, counted)| counted).collect()
}

/// Removes the digits of each word with a time of day. Other numbers, such as ports and status codes, matter.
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
    fn only_the_newest_lines_are_kept() {
        let lines: Vec<String> = (0..100).map(|number| format!("line {number}")).collect();
        let distinct = distinct_lines(&lines);
        assert_eq!((distinct.len(), &*distinct[0].text), (LOG_LINES_SHOWN, "line 90"));
    }
}
