//! Checks that the source paths in Markdown pages exist, in prose, code blocks and links alike.
//!
//! A word is a source path if it has the extension of a source file, contains a `src` directory, or starts
//! with a top-level directory of the repository. A page may leave out leading directories, as in
//! `ingress/uplinks.rs`, and list alternatives, as in `from_{task,gw}.h`. Of a path with a placeholder, such
//! as `abi/SUBJECT.h`, only the directories before the placeholder are checked.

use super::{assert_none, files, has_extension, read_files};

const SOURCE_EXTENSIONS: &[&str] = &["rs", "h", "c", "proto"];
/// Characters besides letters and digits that do not end a word. With `:`, a URL stays in one piece.
const PATH_PUNCTUATION: &str = "/._-{},*<>…:$~";
/// Beginnings of paths on a user's host and of build output.
const OUTSIDE_PREFIXES: &[&str] = &["/", "~", "$", "target/"];
/// A web site and a debconf question, which only look like source paths.
const NOT_PATHS: &[&str] = &["rustup.rs", "swarmnet/docker-socket"];

/// Expands `a/{b,c}.rs` to `a/b.rs` and `a/c.rs`.
fn expand_braces(word: &str) -> Vec<String> {
    let Some((before, rest)) = word.split_once('{') else { return vec![word.to_owned()] };
    let Some((choices, after)) = rest.split_once('}') else { return Vec::new() };
    choices
        .split(',')
        .flat_map(|choice| expand_braces(&format!("{before}{choice}{after}")))
        .collect()
}

fn is_source_path(word: &str, files: &[String]) -> bool {
    if NOT_PATHS.contains(&word) || OUTSIDE_PREFIXES.iter().any(|prefix| word.starts_with(prefix)) {
        return false;
    }
    let is_source_file = has_extension(word, SOURCE_EXTENSIONS);
    let Some((first, _)) = word.split_once('/') else {
        return is_source_file && !word.starts_with('.');
    };
    let top_directory = format!("{first}/");
    is_source_file
        || word.split('/').any(|component| component == "src")
        || files.iter().any(|file| file.starts_with(&top_directory))
}

fn is_placeholder(component: &str) -> bool {
    let stem = component.split('.').next().unwrap();
    let is_upper_case = !stem.is_empty() && stem.bytes().all(|byte| byte.is_ascii_uppercase());
    component.contains(['*', '<', '…', '$']) || is_upper_case && !has_extension(component, &["md"])
}

fn exists(path: &str, files: &[String]) -> bool {
    let components: Vec<&str> = path
        .split('/')
        .filter(|component| !matches!(*component, "" | "." | ".."))
        .take_while(|component| !is_placeholder(component))
        .collect();
    let pattern = format!("/{}/", components.join("/"));
    components.is_empty() || files.iter().any(|file| format!("/{file}/").contains(&pattern))
}

/// Returns the source paths in `page` that match none of the `files` or their directories.
fn missing_paths(page: &str, files: &[String]) -> Vec<String> {
    page.split(|character: char| {
        !character.is_alphanumeric() && !PATH_PUNCTUATION.contains(character)
    })
    .filter(|word| !word.contains("://"))
    .filter_map(|word| word.split(':').next())
    .flat_map(|word| expand_braces(word.trim_end_matches(['.', ','])))
    .filter(|word| is_source_path(word, files) && !exists(word, files))
    .collect()
}

#[test]
fn pages_mention_only_source_paths_that_exist() {
    let files = files();
    let pages = read_files(&["md"]);
    assert!(!pages.is_empty());
    let offences = pages.iter().flat_map(|(page, text)| {
        missing_paths(text, &files).into_iter().map(move |path| format!("{page}: {path}"))
    });
    assert_none("source paths that do not exist", &offences.collect());
}

fn example_files() -> [String; 3] {
    ["agent/src/dns/udp.rs", "agent/src/dns/tcp.rs", "tests/run.sh"].map(str::to_owned)
}

#[test]
fn missing_source_paths_are_reported() {
    for (page, missing) in [
        ("See agent/src/gone.rs.", "agent/src/gone.rs"),
        ("`gone.h:12`", "gone.h"),
        ("`ns/udp.rs`", "ns/udp.rs"),
        ("`agent/src/dn`", "agent/src/dn"),
        ("`gone/src/dns`", "gone/src/dns"),
        ("`dns/{udp,quic}.rs`", "dns/quic.rs"),
        ("`agent/gone/NAME.rs`", "agent/gone/NAME.rs"),
        ("`agent/README.md`", "agent/README.md"),
        ("```sh\ntests/gone.sh full\n```", "tests/gone.sh"),
    ] {
        assert_eq!(missing_paths(page, &example_files()), [missing], "{page}");
    }
}

#[test]
fn existing_source_paths_and_other_words_are_accepted() {
    for page in [
        "`udp.rs`, `dns/{udp,tcp}.rs`, `agent/src/` and [TCP](../agent/src/dns/tcp.rs)",
        "`agent/src/NAME.rs`, `dns/*.rs` and other `.rs` files",
        "2377/tcp, https://docs.rs, `/usr/src/linux` and `target/out.rs`",
    ] {
        assert_eq!(missing_paths(page, &example_files()), Vec::<String>::new(), "{page}");
    }
}
