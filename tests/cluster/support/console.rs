//! A page of the manual, command for command: each must print what the page shows.
//!
//! In its `console` blocks, `master$ docker node ls` is a command on a host, and the lines below are what
//! it prints. `…` stands for any text within a line, or on a line of its own for any lines. The number of
//! spaces between words does not count. A block `yaml shop.yml` is a file that the user saves. A command
//! without a host is one of the lab itself. If the page shows no text for a command, it must succeed.
//! `$TOKEN` is the join token, and `$NODE_ID` is the ID that an earlier command has printed.

use std::path::Path;

use swarmnet_tests::harness::engine::Engine;
use swarmnet_tests::harness::report;

use crate::lab::{HOSTS, Lab, until};

const ROOT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/..");
const PACKAGED_DOCS: &str = "/usr/share/doc/swarmnet";
/// What only looks may need a moment until the cluster is as the page shows it.
const LOOKS: [&str; 11] = [
    " debug ",
    "uniq ",
    " ls",
    " ps ",
    " inspect ",
    " logs ",
    "curl ",
    "mysql ",
    " status",
    "nc -z",
    "--check",
];

struct Step<'a> {
    line: usize,
    host: &'static str,
    command: String,
    shown: Vec<&'a str>,
}

/// Types the commands of a page, in a new folder with the files that the reader saves.
pub(crate) fn follow(lab: &Lab, page: &str) {
    follow_in(lab, page, tempfile::tempdir().unwrap().path(), "");
}

/// Like [`follow`], in a given folder and with environment variables in the form `A=1 B=2`.
pub(crate) fn follow_in(lab: &Lab, page: &str, folder: &Path, variables: &str) {
    for (name, text) in files(&read(page)) {
        std::fs::write(folder.join(name), text).unwrap();
    }
    type_commands(lab, page, &read(page), folder, variables);
}

/// Types the commands below one second-level heading of a page.
pub(crate) fn follow_section(lab: &Lab, page: &str, heading: &str, folder: &Path) {
    let text = read(page);
    let (before, rest) = text.split_once(&format!("## {heading}\n")).expect(heading);
    // Blank lines preserve the line numbers for error messages.
    let padding = "\n".repeat(before.lines().count() + 1);
    let section = padding + rest.split("\n## ").next().unwrap();
    type_commands(lab, page, &section, folder, "");
}

/// Types the commands of a page in the page's own folder.
pub(crate) fn follow_in_place(lab: &Lab, page: &str) {
    type_commands(lab, page, &read(page), Path::new(ROOT).join(page).parent().unwrap(), "");
}

/// Returns the text of a page. Cases read pages only here, so that the report knows which case an edit affects.
pub(crate) fn read(page: &str) -> String {
    report::note_page(page);
    std::fs::read_to_string(Path::new(ROOT).join(page)).unwrap()
}

/// Returns the only command of a page that contains a text.
pub(crate) fn command(page: &str, text: &str) -> String {
    let content = read(page);
    let commands = steps(&content).into_iter().map(|step| step.command);
    let mut found = Vec::from_iter(commands.filter(|command| command.contains(text)));
    assert_eq!(found.len(), 1, "commands of {page} with {text:?}: {found:?}");
    found.remove(0)
}

/// Returns the part of a host that a command restarts. The lab does this itself, because it has no systemd.
fn restarted_part(command: &str) -> Option<&'static str> {
    match command {
        "systemctl reboot" => Some("host"),
        "systemctl restart docker" => Some("engine"),
        "systemctl restart swarmnet" => Some("daemon"),
        _ => None,
    }
}

fn type_commands(lab: &Lab, page: &str, text: &str, folder: &Path, variables: &str) {
    // The oldest engine is asked by Debian's command line, the others by the newest installed one.
    let path = if lab.engine() == Engine::V20 { "/usr/bin:$PATH" } else { "$PATH" };
    let mut token = String::new();
    let mut node_id = String::new();
    for step in steps(text) {
        println!("  {}$ {}", step.host, step.command);
        if let Some(words) = step.command.strip_prefix("./swarmnet-lab ") {
            lab.lab_ok(&Vec::from_iter(words.split(' ')));
            continue;
        }
        if let Some(part) = restarted_part(&step.command) {
            lab.lab_ok(&["stop", step.host, part]);
            lab.lab_ok(&["start", step.host, part]);
            continue;
        }
        if token.is_empty() && step.command.contains("$TOKEN") {
            // A user copies it from the line before.
            token = lab.docker("swarm join-token --quiet worker").trim().to_owned();
        }
        let place = format!(
            "cd {}; PATH={path} TOKEN={token} NODE_ID={node_id}; export PATH {variables}",
            folder.display()
        );
        // As in a terminal, errors and output appear in the order in which they were written.
        let line = format!("exec 2>&1; {place}; {}", step.command.replace(PACKAGED_DOCS, ROOT));
        let shows_text = step.shown.iter().any(|line| !["", "…"].contains(&line.trim()));
        let mut printed = String::new();
        let mut run = || {
            let ran = lab.sh(step.host, &line);
            printed = ran.text();
            (ran.ok() || shows_text) && are_shown(&step.shown, &Vec::from_iter(printed.lines()))
        };
        // A backup must work at its first attempt, although it looks at the status.
        let only_looks = LOOKS.iter().any(|word| step.command.contains(word))
            && !step.command.starts_with("flock ");
        let fits = if only_looks { until(run) } else { run() };
        assert!(fits, "{page}:{}: {} fails, or prints\n{printed}", step.line, step.command);
        if step.command.contains("{{.Swarm.NodeID}}") {
            printed.trim().clone_into(&mut node_id);
        }
    }
}

/// Returns the files that the user saves, by name.
fn files(page: &str) -> impl Iterator<Item = (&str, &str)> {
    let blocks = page.split("```yaml ").skip(1);
    blocks.filter_map(|rest| rest.split_once("\n```")?.0.split_once('\n'))
}

fn steps(page: &str) -> Vec<Step<'_>> {
    let mut steps: Vec<Step<'_>> = Vec::new();
    let mut inside = false;
    for (index, line) in page.lines().enumerate() {
        let prompt = HOSTS.into_iter().chain(["client", ""]).find_map(|host| {
            line.strip_prefix(host)?.strip_prefix("$ ").map(|command| (host, command))
        });
        match (prompt, steps.last_mut()) {
            _ if line.starts_with("```") => inside = line == "```console",
            _ if !inside => {}
            (Some((host, command)), _) => {
                let command = command.to_owned();
                steps.push(Step { line: index + 1, host, command, shown: Vec::new() });
            }
            (None, Some(step)) if step.command.ends_with('\\') => {
                step.command.truncate(step.command.len() - 1);
                step.command.push_str(line.trim_start());
            }
            (None, Some(step)) => step.shown.push(line),
            (None, None) => panic!("line {}: output without a command", index + 1),
        }
    }
    assert!(!steps.is_empty(), "the page has no console block");
    steps
}

/// Compares lines; blank ones do not count.
pub(crate) fn are_shown(shown: &[&str], printed: &[&str]) -> bool {
    let blank = |line: &&&str| line.trim().is_empty();
    if let Some(at) = printed.iter().position(|line| blank(&line)) {
        return are_shown(shown, &[&printed[..at], &printed[at + 1..]].concat());
    }
    match shown.split_first() {
        None => printed.is_empty(),
        Some((line, rest)) if blank(&line) => are_shown(rest, printed),
        Some((&"…", rest)) => (0..=printed.len()).any(|skip| are_shown(rest, &printed[skip..])),
        Some((line, rest)) => printed
            .split_first()
            .is_some_and(|(first, others)| is_shown(line, first) && are_shown(rest, others)),
    }
}

fn is_shown(shown: &str, printed: &str) -> bool {
    let one_space = |text: &str| text.split_whitespace().collect::<Vec<_>>().join(" ");
    let (shown, printed) = (one_space(shown), one_space(printed));
    let parts: Vec<&str> = shown.split('…').map(str::trim).collect();
    let [first, between @ .., last] = &*parts else { return shown == printed };
    let inner = printed.strip_prefix(first).and_then(|rest| rest.strip_suffix(last));
    let after = |rest: &'_ str, part: &&str| rest.find(*part).map(|at| at + part.len());
    inner.is_some_and(|inner| {
        let mut rest = inner;
        between.iter().all(|part| after(rest, part).map(|end| rest = &rest[end..]).is_some())
    })
}
