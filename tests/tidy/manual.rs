//! The manual's links lead somewhere, and it uses Docker's words. Its reference pages hold the help texts.

use std::collections::BTreeSet;
use std::fs;
use std::path::PathBuf;

use super::{assert_none, root};

/// Words to avoid, and Docker's or the kernel's word.
const WORDS: [(&str, &str); 8] = [
    ("server", "node, or host"),
    ("visitor", "client"),
    ("network card", "interface"),
    ("way out", "egress"),
    ("plain container", "standalone container"),
    ("dns question", "DNS query"),
    ("jobs by the clock", "cron jobs"),
    ("mend", "fix"),
];
const OTHER_SERVERS: [&str; 4] = ["name server", "dns server", "nfs server", "web server"];

fn pages(folders: &[&str]) -> Vec<(PathBuf, String)> {
    let paths = folders
        .iter()
        .flat_map(|it| fs::read_dir(root().join(it)).unwrap())
        .map(|it| it.unwrap().path());
    let pages = paths.filter(|path| path.extension().is_some_and(|it| it == "md"));
    pages.map(|path| (path.clone(), fs::read_to_string(path).unwrap())).collect()
}

fn has_heading(page: &str, anchor: &str) -> bool {
    page.lines().filter(|line| line.starts_with('#')).any(|line| {
        let words = line.trim_start_matches(['#', ' ']).to_lowercase().replace(' ', "-");
        words.replace(|char: char| !char.is_alphanumeric() && char != '-', "") == anchor
    })
}

#[test]
fn links_lead_to_files_and_headings() {
    let mut offences = BTreeSet::new();
    for (path, text) in
        pages(&["", "docs", "docs/reference", "examples", "ebpf/bpf", "tests/lab", "vagrant"])
    {
        let links = text.split("](").skip(1).filter_map(|rest| rest.split(')').next());
        for link in links.filter(|link| !link.contains("://")) {
            let (file, anchor) = link.split_once('#').unwrap_or((link, ""));
            let target = if file.is_empty() { path.clone() } else { path.with_file_name(file) };
            if !target.exists()
                || !anchor.is_empty() && !has_heading(&fs::read_to_string(target).unwrap(), anchor)
            {
                offences.insert(format!("{}: {link}", path.display()));
            }
        }
    }
    assert_none("broken links", &offences);
}

#[test]
fn the_manual_uses_dockers_words() {
    let mut offences = BTreeSet::new();
    for (path, text) in pages(&["", "docs", "docs/reference", "examples"]) {
        let text = OTHER_SERVERS
            .iter()
            .fold(text.to_lowercase(), |text, it| text.replace(it, ""))
            .replace(['\n', '['], " ");
        let found = WORDS.iter().filter(|(word, _)| text.contains(&format!(" {word}")));
        offences.extend(
            found.map(|(word, better)| format!("{}: {word}; write {better}", path.display())),
        );
    }
    assert_none("words that Docker's manual does not use", &offences);
}

#[test]
fn the_trust_model_has_a_row_for_each_grpc_method() {
    let manual = fs::read_to_string(root().join("docs/security.md")).unwrap();
    let mut methods = BTreeSet::new();
    for file in fs::read_dir(root().join("proto/swarmnet/v1")).unwrap() {
        let definition = fs::read_to_string(file.unwrap().path()).unwrap();
        let mut service = "";
        for line in definition.lines() {
            match line.trim().split([' ', '(']).collect::<Vec<_>>()[..] {
                ["service", name, ..] => service = name,
                ["rpc", name, ..] => drop(methods.insert(format!("`{service}/{name}`"))),
                _ => {}
            }
        }
    }
    assert!(!methods.is_empty());
    methods
        .retain(|method| !manual.lines().any(|row| row.starts_with('|') && row.contains(method)));
    assert_none("methods that the table in docs/security.md lacks", &methods);
}
