//! The web UI with 300 services. `tests/browser/large_swarm.rs` has what it must show, and leaves its
//! screenshots in `target/tmp`.

use super::run;
use crate::lab::Lab;
use crate::operations::web_ui::run_browser;

pub(crate) fn handles_300_services(lab: &Lab) {
    lab.form();
    let services: String = (0..30)
        .map(|index| format!("  s{index}: {{image: whoami, deploy: {{replicas: 0}}}}\n"))
        .collect();
    run(
        lab,
        &format!(
            "for index in $(seq 10); do echo 'services:\n{services}' | docker stack deploy --resolve-image never -c - team$index; done"
        ),
    );
    lab.create("--name db --constraint node.hostname==node01 --limit-memory 64M --mount source=data,target=/data whoami");
    run(
        lab,
        "docker service create --detach --name dump --mode replicated-job --label 'swarmnet.schedule=@every 5s' busybox true",
    );
    lab.docker("service create --detach --name zoo_broken --label com.docker.stack.namespace=zoo --constraint node.labels.disk==ssd whoami");
    let read = run_browser(lab, &["large-swarm", env!("CARGO_TARGET_TMPDIR")]);
    assert!(read.ok(), "the page does not show what it should: {}", read.text());
}
