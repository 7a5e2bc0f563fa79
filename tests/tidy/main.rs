//! Reads the sources and refuses what the architecture forbids: wrong dependency arrows, impure
//! "Pure" files, crates outside their home, files that are never compiled.
#![expect(clippy::disallowed_methods, reason = "a test that asks cargo")]

mod circles;
mod differences;
mod log_messages;
mod machines;
mod manual;
mod packages;
mod runs;
mod source_paths;
mod statements;
mod versions;

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

/// Who may use whom; everything else is forbidden.
const ARROWS: &[(&str, &[&str])] = &[
    ("swarmnet-model", &[]),
    ("swarmnet-ebpf", &[]),
    ("swarmnet-docker-client", &[]),
    ("swarmnet-proto", &["swarmnet-model"]),
    ("swarmnet-manager", &["swarmnet-model", "swarmnet-proto"]),
    (
        "swarmnet-agent",
        &["swarmnet-model", "swarmnet-proto", "swarmnet-ebpf", "swarmnet-docker-client"],
    ),
    ("swarmnet-volumes", &["swarmnet-model", "swarmnet-docker-client"]),
    ("swarmnet-compose", &["swarmnet-model", "swarmnet-docker-client"]),
    ("swarmnet-engine-api", &["swarmnet-model", "swarmnet-docker-client", "swarmnet-volumes"]),
    ("swarmnet-diagnostics", &["swarmnet-model", "swarmnet-manager", "swarmnet-agent"]),
    (
        "swarmnet-migrate",
        &[
            "swarmnet-model",
            "swarmnet-proto",
            "swarmnet-manager",
            "swarmnet-agent",
            "swarmnet-docker-client",
            "swarmnet-engine-api",
        ],
    ),
    (
        "swarmnet",
        &[
            "swarmnet-model",
            "swarmnet-proto",
            "swarmnet-manager",
            "swarmnet-agent",
            "swarmnet-ebpf",
            "swarmnet-docker-client",
            "swarmnet-engine-api",
            "swarmnet-volumes",
            "swarmnet-compose",
            "swarmnet-diagnostics",
            "swarmnet-migrate",
        ],
    ),
    ("swarmnet-bench", &[]),
    ("swarmnet-browser", &[]),
    ("swarmnet-fuzz", &[]),
    ("swarmnet-lab", &[]),
    ("swarmnet-tidy", &[]),
    ("swarmnet-tests", &["swarmnet-model", "swarmnet-manager", "swarmnet-docker-client"]),
];

/// What a file that begins with `//! Pure:` may not name outside its tests.
const IMPURE: &[&str] = &[
    "tonic::",
    "aya::",
    "tracing::",
    "std::fs",
    "std::net::TcpStream",
    "async fn",
    ".await",
    "SystemTime::now",
    "Instant::now",
    "tokio::spawn",
    "tokio::fs",
    "tokio::net",
];

/// The hidden directories that belong to the repository.
const CI_DIRECTORIES: &[&str] = &[".ci", ".github"];

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).ancestors().nth(2).unwrap().to_path_buf()
}

/// Returns the paths of all files from the root, without build output and the state of tools.
fn files() -> Vec<String> {
    let mut found = Vec::new();
    let mut folders = vec![root()];
    while let Some(folder) = folders.pop() {
        for entry in fs::read_dir(&folder).unwrap() {
            let path = entry.unwrap().path();
            let name = path.file_name().unwrap().to_string_lossy().into_owned();
            if path.is_dir() {
                let is_hidden = name.starts_with('.') && !CI_DIRECTORIES.contains(&name.as_str());
                if !is_hidden && name != "target" {
                    folders.push(path);
                }
            } else {
                found.push(path.strip_prefix(root()).unwrap().to_string_lossy().into_owned());
            }
        }
    }
    found.sort();
    found
}

fn has_extension(path: &str, extensions: &[&str]) -> bool {
    path.rsplit_once('.').is_some_and(|(_, extension)| extensions.contains(&extension))
}

/// Returns the path and the text of each file with one of these extensions.
fn read_files(extensions: &[&str]) -> Vec<(String, String)> {
    let paths = files().into_iter().filter(|path| has_extension(path, extensions));
    paths.map(|path| (path.clone(), fs::read_to_string(root().join(path)).unwrap())).collect()
}

fn sources() -> Vec<(String, String)> {
    read_files(&["rs", "h", "c"])
}

/// The part of a file before its `mod tests`; one item for tests alone, or the name of a file with
/// tests, ends nothing.
fn product_code(text: &str) -> &str {
    text.find("#[cfg(test)]\nmod tests {").map_or(text, |at| &text[..at])
}

fn code_lines(text: &str) -> impl Iterator<Item = &str> {
    text.lines().filter(|line| !line.trim_start().starts_with("//"))
}

fn assert_none(what: &str, offences: &BTreeSet<String>) {
    let list = offences.iter().map(String::as_str).collect::<Vec<_>>().join("\n  ");
    assert!(offences.is_empty(), "{what}:\n  {list}");
}

fn metadata() -> serde_json::Value {
    let output = Command::new(env!("CARGO"))
        .args(["metadata", "--no-deps", "--format-version", "1", "--offline"])
        .current_dir(root())
        .output()
        .unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    serde_json::from_slice(&output.stdout).unwrap()
}

#[test]
fn crates_depend_only_along_the_arrows() {
    let allowed: BTreeMap<_, BTreeSet<&str>> =
        ARROWS.iter().map(|(name, to)| (*name, to.iter().copied().collect())).collect();
    let mut offences = BTreeSet::new();
    for package in metadata()["packages"].as_array().unwrap() {
        let name = package["name"].as_str().unwrap();
        let Some(to) = allowed.get(name) else {
            offences.insert(format!("{name} has no place in the arrows"));
            continue;
        };
        for dependency in package["dependencies"].as_array().unwrap() {
            let used = dependency["name"].as_str().unwrap();
            if dependency["kind"].is_null() && used.starts_with("swarmnet") && !to.contains(used) {
                offences.insert(format!("{name} uses {used}"));
            }
        }
    }
    assert_none("dependencies against the arrows", &offences);
}

#[test]
fn pure_files_have_no_io_clock_or_async() {
    let mut offences = BTreeSet::new();
    let mut pure = 0;
    for (path, text) in sources() {
        if !text.starts_with("//! Pure:") {
            continue;
        }
        pure += 1;
        for line in code_lines(product_code(&text)) {
            for word in IMPURE.iter().filter(|word| line.contains(**word)) {
                offences.insert(format!("{path}: {word} in {}", line.trim()));
            }
        }
    }
    assert!(pure > 30, "only {pure} pure files found: is the marker still `//! Pure:`?");
    assert_none("impure lines in pure files", &offences);
}

/// The `lib.rs` or `main.rs` of each crate.
fn crate_roots() -> Vec<PathBuf> {
    let mut roots = Vec::new();
    for package in metadata()["packages"].as_array().unwrap() {
        for target in package["targets"].as_array().unwrap() {
            if matches!(target["kind"][0].as_str().unwrap(), "lib" | "bin") {
                roots.push(PathBuf::from(target["src_path"].as_str().unwrap()));
            }
        }
    }
    roots
}

#[test]
fn no_folders_of_a_crate_need_each_other_in_a_circle() {
    let offences = crate_roots().iter().flat_map(|root| circles::among_directories(root)).collect();
    assert_none("circles of folders", &offences);
}

/// Returns the cycles of a crate in which the directory `a` uses the module `b`.
fn circles_with_module_b(path: &str, text: &str) -> Vec<String> {
    let directory = tempfile::tempdir().unwrap();
    let write = |path: &str, text: &str| {
        let file = directory.path().join(path);
        fs::create_dir_all(file.parent().unwrap()).unwrap();
        fs::write(file, text).unwrap();
    };
    write("lib.rs", "mod a;\nmod b;\npub use a::A;\n");
    write("a/mod.rs", "use crate::b;\npub struct A;\nfn f() -> b::B { b::B }\n");
    write(path, text);
    circles::among_directories(&directory.path().join("lib.rs"))
}

#[test]
fn a_circle_is_found_through_names_that_are_passed_on() {
    let found = circles_with_module_b("b/mod.rs", "pub struct B;\nfn g(_: crate::A) {}\n");
    assert_eq!(found.len(), 1);
    assert!(found[0].contains("/b needs") && found[0].contains("/a for A"), "{}", found[0]);
    let in_tests = "pub struct B;\n#[cfg(test)]\nmod tests {\n    use crate::A;\n}\n";
    assert!(circles_with_module_b("b/mod.rs", in_tests).is_empty(), "tests may look anywhere");
}

#[test]
fn a_circle_through_a_single_file_is_allowed() {
    let found = circles_with_module_b("b.rs", "pub struct B;\nfn g(_: crate::A) {}\n");
    assert_eq!(found, Vec::<String>::new());
}

#[test]
fn cargo_test_runs_every_test_program_except_the_cluster_cases() {
    let mut excluded = BTreeSet::new();
    for package in metadata()["packages"].as_array().unwrap() {
        let targets = package["targets"].as_array().unwrap().iter();
        let tests = targets.filter(|target| target["kind"][0] == "test" && target["test"] == false);
        excluded.extend(tests.map(|target| target["name"].as_str().unwrap().to_owned()));
    }
    assert_eq!(excluded, BTreeSet::from(["cluster".to_owned()]));
}

#[test]
fn planners_are_marked_pure() {
    let planner = |path: &str| path.ends_with("/plan.rs") || path.ends_with("/desired.rs");
    let offences = sources()
        .into_iter()
        .filter(|(path, text)| planner(path) && !text.starts_with("//! Pure:"))
        .map(|(path, _)| path)
        .collect();
    assert_none("planners without the mark", &offences);
}

/// Returns the comment above each dependency in the root `Cargo.toml`; empty if there is none.
fn reasons() -> BTreeMap<String, String> {
    let manifest = fs::read_to_string(root().join("Cargo.toml")).unwrap();
    let (_, dependencies) = manifest.split_once("\n[workspace.dependencies]\n").unwrap();
    let (dependencies, _) = dependencies.split_once("\n[").unwrap();
    let mut reasons = BTreeMap::new();
    let mut comment = String::new();
    for line in dependencies.lines() {
        if let Some(text) = line.strip_prefix('#') {
            comment.push_str(text);
        } else {
            let name = line.split(' ').next().unwrap().to_owned();
            reasons.insert(name, std::mem::take(&mut comment));
        }
    }
    reasons
}

/// Returns whether a line has a path that begins with `start`, such as `http::`. Texts and paths such as
/// `tonic::http::` do not count.
fn has_path(line: &str, start: &str) -> bool {
    line.match_indices(start).any(|(at, _)| {
        let before = line[..at].chars().next_back();
        !before.is_some_and(|c| c.is_alphanumeric() || matches!(c, '_' | ':' | '"'))
    })
}

#[test]
fn each_third_party_crate_has_its_home() {
    let sources = sources();
    let mut offences = BTreeSet::new();
    for (name, reason) in reasons() {
        let Some((_, homes)) = reason.split_once("Home: ") else { continue };
        let homes: Vec<&str> = homes.split(", ").collect();
        let start = format!("{}::", name.replace('-', "_"));
        let users: Vec<&Path> = sources
            .iter()
            .filter(|(_, text)| text.contains(&start))
            .filter(|(_, text)| code_lines(text).any(|line| has_path(line, &start)))
            .map(|(path, _)| Path::new(path))
            .collect();
        let empty = homes.iter().filter(|home| !users.iter().any(|path| path.starts_with(home)));
        offences.extend(empty.map(|home| format!("{name} is not used in its home {home}")));
        let outside = users.iter().filter(|path| !homes.iter().any(|home| path.starts_with(home)));
        offences.extend(outside.map(|path| format!("{} names {name}", path.display())));
    }
    assert_none("homes of dependencies, in the root Cargo.toml", &offences);
}

#[test]
fn no_file_is_left_out_of_the_build() {
    let all = sources();
    let mut offences = BTreeSet::new();
    for (path, _) in all.iter().filter(|(path, _)| path.ends_with(".rs") && path.contains("/src/"))
    {
        let stem = Path::new(path).file_stem().unwrap().to_str().unwrap();
        let folder = Path::new(path).parent().unwrap();
        if matches!(stem, "lib" | "main") || folder.ends_with("bin") {
            continue;
        }
        let (module, parent) = match stem {
            "mod" => (folder.file_name().unwrap().to_str().unwrap(), folder.parent().unwrap()),
            _ => (stem, folder),
        };
        let named = all.iter().any(|(other, text)| {
            (Path::new(other).starts_with(parent)
                || Path::new(other) == parent.with_extension("rs"))
                && (text.contains(&format!("mod {module};"))
                    || text.contains(&format!("{module}.rs\"")))
        });
        if !named {
            offences.insert(path.clone());
        }
    }
    assert_none("files that no `mod` names", &offences);
}

#[test]
fn nothing_is_left_to_do_in_the_sources() {
    let words = ["TODO", "FIXME", "XXX", "unimplemented!(", "todo!("];
    let mut offences = BTreeSet::new();
    for (path, text) in sources().into_iter().filter(|(path, _)| !path.starts_with("tests/tidy")) {
        for line in text.lines().filter(|line| words.iter().any(|word| line.contains(word))) {
            offences.insert(format!("{path}: {}", line.trim()));
        }
    }
    assert_none("left to do", &offences);
}

#[test]
fn the_names_of_bpf_programs_stay_in_their_crate() {
    let names = ["\"sn_from_", "\"sn_connect", "\"sn_sendmsg", "\"sn_recvmsg"];
    let offences = sources()
        .into_iter()
        .filter(|(path, _)| !path.starts_with("ebpf/") && !path.starts_with("tests/tidy"))
        .filter(|(_, text)| names.iter().any(|name| text.contains(name)))
        .map(|(path, _)| path)
        .collect();
    assert_none("BPF program names outside ebpf", &offences);
}

#[test]
fn every_dependency_has_a_reason() {
    let reasons = reasons();
    let mut offences = BTreeSet::new();
    for package in metadata()["packages"].as_array().unwrap() {
        for dependency in package["dependencies"].as_array().unwrap() {
            let name = dependency["name"].as_str().unwrap();
            let explained = reasons.get(name).is_some_and(|reason| !reason.is_empty());
            if !name.starts_with("swarmnet") && !explained {
                offences.insert(name.to_owned());
            }
        }
    }
    assert_none("dependencies without a comment in the root Cargo.toml", &offences);
}

#[test]
fn drops_go_through_the_one_macro() {
    let mut offences = BTreeSet::new();
    for (path, text) in sources().into_iter().filter(|(path, _)| path.starts_with("ebpf/bpf/")) {
        for line in code_lines(&text).filter(|line| line.contains("TC_ACT_SHOT")) {
            if !line.contains("#define") && !path.ends_with("guard.h") && !path.ends_with("drop.h")
            {
                offences.insert(format!("{path}: {}", line.trim()));
            }
        }
    }
    assert_none("drops without a reason", &offences);
}

#[test]
fn slots_of_the_packet_metadata_are_used_by_name() {
    let offences = sources()
        .into_iter()
        .filter(|(path, text)| path.starts_with("ebpf/bpf/") && text.contains("cb["))
        .map(|(path, _)| path)
        .filter(|path| path != "ebpf/bpf/lib/meta.h")
        .collect();
    assert_none("indexes of skb->cb outside lib/meta.h", &offences);
}

#[test]
fn only_the_table_of_labels_has_their_names() {
    const TABLE: &str = "model/src/labels/table.rs";
    let table = fs::read_to_string(root().join(TABLE)).unwrap();
    let is_name = |text: &&str| text.strip_prefix("swarmnet.").is_some_and(|it| !it.is_empty());
    let names = Vec::from_iter(table.split('"').filter(is_name).map(|it| format!("\"{it}\"")));
    assert!(names.len() > 20, "{names:?}");
    let offences = sources()
        .into_iter()
        .filter(|(path, _)| {
            ![TABLE, "tests", "simulat", "world"].iter().any(|it| path.contains(it))
        })
        .filter(|(_, text)| names.iter().any(|name| product_code(text).contains(name)))
        .map(|(path, _)| path)
        .collect();
    assert_none("names of labels outside their table", &offences);
}
