//! Labs that a table starts for itself, also with the last release as the peer.

use std::ops::Deref;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::{Path, PathBuf};

use swarmnet_tests::harness::lab::{Lab, binaries};

/// Name of the last release in rows.
pub(crate) const PREVIOUS: &str = "79bc6e3c";

/// Lab that goes down with its scope, also when a step has failed.
pub(crate) struct OwnLab(pub(crate) Lab);

impl OwnLab {
    /// Starts a swarm whose daemons are `program`.
    pub(crate) fn swarm_of(name: &str, program: &Path, options: &[&str]) -> Self {
        let program = program.to_str().unwrap();
        Self(Lab::start(name, &[&["--swarm", "--swarmnet", program], options].concat()))
    }
}

/// Returns this version's program and that of the last release, both built in release mode.
pub(crate) fn versions() -> [PathBuf; 2] {
    let previous = binaries().with_file_name("previous-release").join("swarmnet");
    assert!(previous.exists(), "the last release is missing; run: tests/build-previous.sh release");
    [binaries().join("swarmnet"), previous]
}

impl Deref for OwnLab {
    type Target = Lab;

    fn deref(&self) -> &Lab {
        &self.0
    }
}

impl Drop for OwnLab {
    fn drop(&mut self) {
        // A panic on the way out of another one would end the program.
        if catch_unwind(AssertUnwindSafe(|| self.0.stop())).is_err() {
            eprintln!("the lab {} is left, remove it with: make clean-lab", self.0.name());
        }
    }
}
