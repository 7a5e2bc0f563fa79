//! Compose projects on the swarm, with their images and secrets.

pub(crate) mod applications;
pub(crate) mod checks;
pub(crate) mod comparison;
pub(crate) mod https;
pub(crate) mod image_content;
pub(crate) mod images;
pub(crate) mod rollbacks;
mod store;
pub(crate) mod takeover;
pub(crate) mod upgrade;
pub(crate) mod variables;

use swarmnet_tests::harness::packages;

use crate::lab::{HOSTS, Lab, Ran, assert_contains, wait_for};

/// The timeout ends a failing case early.
const DEPLOY: &str = "swarmnet compose deploy --timeout 90s";

/// Directory on a host, with Debian's Docker Compose.
pub(crate) struct Project<'l> {
    lab: &'l Lab,
    host: &'static str,
    directory: &'static str,
}

impl<'l> Project<'l> {
    pub(crate) fn new(lab: &'l Lab) -> Self {
        Self::at(lab, "master", "/run/shop")
    }

    fn at(lab: &'l Lab, host: &'static str, directory: &'static str) -> Self {
        let plugins =
            packages::unpacked("trixie", "docker-compose").join("usr/libexec/docker/cli-plugins");
        let script = "mkdir -p $1 /run/cli; ln -sf $0 /run/cli";
        lab.ok(host, &["sh", "-ec", script, plugins.to_str().unwrap(), directory]);
        Self { lab, host, directory }
    }

    pub(crate) fn write(&self, name: &str, content: &str) {
        let path = format!("{}/{name}", self.directory);
        self.lab.ok(self.host, &["sh", "-ec", "printf %s \"$1\" >$0", &path, content]);
    }

    fn try_run(&self, line: &str) -> Ran {
        let script =
            format!("set -e; cd {}; export DOCKER_CONFIG=/run/cli; {line}", self.directory);
        self.lab.sh(self.host, &script)
    }

    /// Writes `compose.yaml` and deploys it; returns the output.
    #[track_caller]
    pub(crate) fn deploy(&self, file: &str) -> String {
        self.write("compose.yaml", file);
        self.run(DEPLOY)
    }

    /// Checks that a deploy is refused with this text, and that it changes nothing.
    #[track_caller]
    fn assert_deploy_is_refused(&self, reason: &str) {
        let objects = "for kind in service network config; do docker $kind ls --quiet | sort; done";
        let before = self.run(objects);
        let ran = self.try_run(DEPLOY);
        assert_eq!(ran.code, Some(1), "{}", ran.text());
        let (_, refusals) =
            ran.stderr.split_once("the project cannot run as a stack:").expect(&ran.stderr);
        assert_contains(refusals, reason);
        assert_eq!(self.run(objects), before);
    }

    /// Removes the stack `shop`, and waits until no container points to its data.
    pub(crate) fn remove_stack(&self) {
        self.run("docker stack rm shop");
        wait_for("the removal of the tasks", || {
            HOSTS.iter().all(|host| self.lab.task_containers(host).is_empty())
        });
    }

    #[track_caller]
    pub(crate) fn run(&self, line: &str) -> String {
        let ran = self.try_run(line);
        assert!(ran.ok(), "{line}: {}", ran.text());
        ran.text()
    }

    #[track_caller]
    fn refusal(&self, line: &str) -> String {
        let ran = self.try_run(line);
        assert!(!ran.ok(), "{line}: {}", ran.text());
        ran.text()
    }
}

/// Returns whether a deploy has printed a note with this text about a service.
fn has_note(output: &str, service: &str, text: &str) -> bool {
    let start = format!("note: services.{service}");
    output.lines().any(|line| line.starts_with(&start) && line.contains(text))
}
