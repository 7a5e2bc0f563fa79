//! The manual's links lead somewhere, and it uses Docker's words. Its reference pages hold the help texts.

use std::collections::BTreeSet;
use std::fs;
use std::path::PathBuf;

use super::{assert_none, root, sources};

/// Words to avoid, and Docker's or the kernel's word.
const WORDS: [(&str, &str); 7] = [
    ("visitor", "client"),
    ("network card", "interface"),
    ("way out", "egress"),
    ("plain container", "standalone container"),
    ("dns question", "DNS query"),
    ("jobs by the clock", "cron jobs"),
    ("mend", "fix"),
];
/// One directory for each section of the index.
const SECTIONS: [&str; 4] =
    ["docs/getting-started", "docs/guides", "docs/concepts", "docs/reference"];
/// Its only `sh` block starts the lab, which the case of the tutorial does by itself.
const TUTORIAL: &str = "docs/getting-started/tutorial.md";

fn pages(folders: &[&str]) -> Vec<(PathBuf, String)> {
    let paths = folders
        .iter()
        .flat_map(|it| fs::read_dir(root().join(it)).unwrap())
        .map(|it| it.unwrap().path());
    let pages = paths.filter(|path| path.extension().is_some_and(|it| it == "md"));
    pages.map(|path| (path.clone(), fs::read_to_string(path).unwrap())).collect()
}

/// Returns the pages in `docs`, and those in further directories.
fn manual_and(folders: &[&str]) -> Vec<(PathBuf, String)> {
    pages(&[&SECTIONS[..], &["docs", "docs/contributing"], folders].concat())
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
    for (path, text) in manual_and(&["", "examples", "ebpf/bpf", "tests/lab", "vagrant"]) {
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
    for (path, text) in manual_and(&["", "examples"]) {
        let text = text.to_lowercase().replace(['\n', '['], " ");
        let found = WORDS.iter().filter(|(word, _)| text.contains(&format!(" {word}")));
        offences.extend(
            found.map(|(word, better)| format!("{}: {word}; write {better}", path.display())),
        );
    }
    assert_none("words that Docker's manual does not use", &offences);
}

#[test]
fn the_index_links_to_every_page_for_users() {
    let docs = root().join("docs");
    let index = fs::read_to_string(docs.join("README.md")).unwrap();
    let missing = pages(&[&SECTIONS[..], &["docs"]].concat())
        .into_iter()
        .map(|(path, _)| path.strip_prefix(&docs).unwrap().display().to_string())
        .filter(|page| page != "README.md" && !index.contains(&format!("]({page})")));
    assert_none("pages that docs/README.md lacks", &missing.collect());
}

#[test]
fn no_two_pages_share_a_name() {
    let mut names = BTreeSet::new();
    let repeated = manual_and(&[])
        .into_iter()
        .filter(|(path, _)| !names.insert(path.file_name().unwrap().to_owned()))
        .map(|(path, _)| path.display().to_string());
    assert_none("pages with the name of another page", &repeated.collect());
}

/// Returns the language and the content of each code block.
fn code_blocks(page: &str) -> impl Iterator<Item = (&str, &str)> {
    page.split("```").skip(1).step_by(2).filter_map(|block| block.split_once('\n'))
}

/// Returns the page and the content of each `sh` block that the scripts in `vagrant` run.
fn blocks_of_scripts() -> Vec<(String, String)> {
    let read = |path: &str| fs::read_to_string(root().join(path)).unwrap();
    let scripts = read("vagrant/test.sh") + &read("vagrant/setup.sh");
    let resolve = |call: &str| {
        let (page, rest) = call.split_once(" \"").unwrap();
        let start = rest.split('"').next().unwrap();
        let text = read(page);
        let (_, content) = code_blocks(&text)
            .find(|(language, content)| *language == "sh" && content.starts_with(start))
            .unwrap_or_else(|| panic!("{page} has no block {start:?}"));
        (page.to_owned(), content.to_owned())
    };
    scripts.split("$(block ").skip(1).map(resolve).collect()
}

#[test]
fn a_test_runs_every_block_of_the_guides() {
    let scripted = blocks_of_scripts();
    let cases: String = sources()
        .into_iter()
        .filter_map(|(path, text)| path.starts_with("tests/cluster/").then_some(text))
        .collect();
    let mut offences = BTreeSet::new();
    for (path, text) in pages(&["docs/getting-started", "docs/guides"]) {
        let page = path.strip_prefix(root()).unwrap().display().to_string();
        let is_passed_to = |function: &str| {
            cases.lines().any(|line| line.trim().starts_with(function) && line.contains(&page))
        };
        for (language, content) in code_blocks(&text) {
            let runs = match language.split(' ').collect::<Vec<_>>()[..] {
                ["console"] | ["yaml", _] => is_passed_to("console::follow"),
                ["text"] => is_passed_to("compare_setup"),
                ["sh"] => {
                    page == TUTORIAL || scripted.contains(&(page.clone(), content.to_owned()))
                }
                _ => false,
            };
            if !runs {
                offences.insert(format!("{page}: {content}"));
            }
        }
    }
    assert_none("blocks that no test runs", &offences);
}

#[test]
fn the_trust_model_has_a_row_for_each_grpc_method() {
    let manual = fs::read_to_string(root().join("docs/concepts/security.md")).unwrap();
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
    assert_none("methods that the table in docs/concepts/security.md lacks", &methods);
}
