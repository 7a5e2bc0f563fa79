//! Keeps the differential test whole, and the manual's table of differences equal to its list.

use std::collections::BTreeSet;
use std::fs;

fn read(path: &str) -> String {
    fs::read_to_string(super::root().join(path)).unwrap()
}

#[test]
fn the_manual_has_the_listed_differences() {
    let list = read("tests/cluster/differential/differences.txt");
    let rows: Vec<&str> = list.lines().filter(|line| line.starts_with("| ")).collect();
    let table = format!("|---|\n{}\n\n", rows.join("\n"));
    assert!(
        read("docs/reference/compared-with-docker.md").contains(&table),
        "the page needs these rows:\n{table}"
    );
}

#[test]
fn every_field_of_a_service_spec_is_compared_with_docker() {
    let tried = ["fields.txt", "odd_fields.txt", "specs.rs"]
        .map(|it| read(&format!("tests/cluster/differential/{it}")))
        .concat();
    let tried: BTreeSet<&str> = tried.split(|c: char| !c.is_alphanumeric()).collect();
    let mut missing = BTreeSet::new();
    for file in [
        "service",
        "task_template",
        "container",
        "mount",
        "privileges",
        "resources",
        "endpoint",
        "update",
    ] {
        let source = read(&format!("engine-api/src/convert/{file}.rs"));
        let shapes = source.split("wire! {").skip(1).filter_map(|rest| rest.split('}').next());
        let keys = shapes.flat_map(|shape| shape.split('"').skip(1).step_by(2));
        missing.extend(keys.filter(|key| !tried.contains(key)).map(|key| format!("{file}: {key}")));
    }
    super::assert_none("fields that tests/cluster/differential lacks", &missing);
}
