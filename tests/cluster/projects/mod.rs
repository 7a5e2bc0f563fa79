//! Compose projects on the swarm, with their images and secrets.

pub(crate) mod https;
pub(crate) mod image_content;
pub(crate) mod images;
pub(crate) mod takeover;
pub(crate) mod variables;

use swarmnet_tests::harness::packages;

use crate::lab::{Lab, Ran};

/// Directory on the manager, with Debian's Docker Compose.
pub(crate) struct Project<'l>(&'l Lab);

impl<'l> Project<'l> {
    pub(crate) fn new(lab: &'l Lab) -> Self {
        let plugins =
            packages::unpacked("trixie", "docker-compose").join("usr/libexec/docker/cli-plugins");
        lab.ok(
            "master",
            &[
                "sh",
                "-ec",
                "mkdir /run/shop /run/cli; ln -s $0 /run/cli",
                plugins.to_str().unwrap(),
            ],
        );
        Self(lab)
    }

    fn write(&self, name: &str, content: &str) {
        self.0.ok("master", &["sh", "-ec", "printf %s \"$1\" >/run/shop/$0", name, content]);
    }

    fn try_run(&self, line: &str) -> Ran {
        self.0.sh("master", &format!("set -e; cd /run/shop; export DOCKER_CONFIG=/run/cli; {line}"))
    }

    #[track_caller]
    fn run(&self, line: &str) -> String {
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
