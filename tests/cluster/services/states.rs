//! A task is `Preparing` while its pull waits for the registry.

use crate::lab::{Lab, wait_for};

pub(crate) fn of_a_slow_pull_are_shown(lab: &Lab) {
    lab.form();
    // The registry does not answer there, and no other case has left the image.
    remove_image(lab, "node02", "registry:5000/whoami");
    lab.lab_ok(&["cut", "node02", "registry"]);
    let service = "--name made --constraint node.hostname==node02 registry:5000/whoami";
    lab.docker(&format!("service create --detach --quiet {service}"));
    wait_for("a task that pulls", || lab.tasks_in_state("made", "preparing") == 1);
    lab.lab_ok(&["heal"]);
    lab.await_replicas("made", 1);
}

/// One that a service has pulled has a digest and no tag.
fn remove_image(lab: &Lab, host: &str, name: &str) {
    let format = "{{.Repository}}@{{.Digest}}";
    let list = ["engine", host, "--", "images", "--digests", "--format", format, name];
    for image in lab.lab(&list).stdout.lines() {
        lab.lab_ok(&["engine", host, "--", "image", "rm", "--force", image]);
    }
}
