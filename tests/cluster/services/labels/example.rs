//! Deploys the examples of the manual, and looks at their tasks.

use crate::lab::{Lab, assert_contains, until, wait_for};
use crate::support::console;

const PAGES: [&str; 2] = ["docs/concepts/services.md", "docs/concepts/volumes.md"];

/// Returns the code block that begins like this.
pub(super) fn block(begins: &str) -> String {
    let text = PAGES.map(console::read).concat();
    let at = text.find(&format!("\n{begins}")).unwrap_or_else(|| panic!("no example {begins:?}"));
    text[at + 1..].split("```").next().unwrap().to_owned()
}

/// Deploys an example as the stack `shop`, with the lab's words in place of the reader's.
pub(super) fn deploy(lab: &Lab, file: &str, own_words: &[(&str, &str)]) {
    let replace = |text: String, (from, to): &(&str, &str)| {
        assert_contains(&text, from);
        text.replace(from, to)
    };
    let stack = tempfile::NamedTempFile::new().unwrap();
    let text = own_words.iter().fold(block(&format!("# {file}\n")), replace);
    std::fs::write(stack.path(), text).unwrap();
    lab.docker(&format!("stack deploy --resolve-image never -c {} shop", stack.path().display()));
}

/// Returns a line `NODE STATE … ERROR` for each task that should run.
pub(super) fn tasks(lab: &Lab, service: &str) -> Vec<String> {
    let format = "{{.DesiredState}} {{.Node}} {{.CurrentState}} {{.Error}}";
    let listed =
        lab.ok("master", &["docker", "service", "ps", "--no-trunc", "--format", format, service]);
    listed.lines().filter_map(|line| line.strip_prefix("Running ")).map(str::to_owned).collect()
}

/// Waits until a task that should run has these words in its line.
#[track_caller]
pub(super) fn await_task(lab: &Lab, service: &str, words: &str) {
    let found = until(|| tasks(lab, service).iter().any(|line| line.contains(words)));
    assert!(found, "no task of {service} with {words:?}: {:?}", tasks(lab, service));
}

/// Returns the nodes of the running tasks, sorted.
pub(super) fn nodes(lab: &Lab, service: &str) -> Vec<String> {
    let tasks = tasks(lab, service);
    let mut nodes: Vec<_> =
        tasks.iter().filter_map(|line| Some(line.split_once(" Running")?.0.to_owned())).collect();
    nodes.sort();
    nodes
}

/// Waits for the only task of a service, and returns its node.
pub(super) fn node(lab: &Lab, service: &str) -> String {
    await_task(lab, service, " Running");
    nodes(lab, service).remove(0)
}

/// Runs a shell line in the container of a service's first slot.
pub(super) fn inside(lab: &Lab, service: &str, line: &str) -> String {
    lab.ok("master", &["docker", "exec", &format!("{service}.1"), "sh", "-c", line])
}

/// Updates a service, and waits for the end of the update.
pub(super) fn update(lab: &Lab, service: &str, options: &str) {
    lab.docker(&format!("service update --detach --update-monitor 1s {options} {service}"));
    wait_for("the end of the update", || lab.update_state(service) == "completed");
}
