//! Labs whose nodes change between the last release and the program under test.

use std::fs;
use std::path::{Path, PathBuf};

use swarmnet_tests::harness::engine::Engine;
use swarmnet_tests::harness::variant::last_release;
use tempfile::TempDir;

use crate::lab::{Lab, binaries, wait_for};

/// Returns the program under test.
pub(crate) fn current_program() -> PathBuf {
    binaries().join("swarmnet")
}

/// Waits until a restarted daemon has replaced the BPF programs of the other version.
pub(crate) fn await_takeover(lab: &Lab, host: &str) {
    wait_for("the end of the old programs", || {
        lab.sh(host, "ls /sys/fs/bpf/swarmnet").stdout.lines().count() == 1
    });
}

/// The file from which all daemons of a lab start.
pub(crate) struct Installation {
    program: PathBuf,
    _directory: TempDir,
}

impl Installation {
    pub(crate) fn of_last_release() -> Self {
        let directory = tempfile::tempdir_in(binaries()).unwrap();
        let installation =
            Self { program: directory.path().join("swarmnet"), _directory: directory };
        installation.replace(&last_release());
        installation
    }

    /// Installs another version. A daemon keeps its version until it restarts.
    pub(crate) fn replace(&self, program: &Path) {
        // The file of a running program cannot be overwritten.
        let draft = self.program.with_extension("new");
        fs::copy(program, &draft).unwrap_or_else(|error| panic!("{}: {error}", program.display()));
        fs::rename(draft, &self.program).unwrap();
    }

    pub(crate) fn start_swarm(&self, engine: Engine, name: &str, options: &[&str]) -> Lab {
        let swarm = ["--swarm", "--swarmnet", self.program.to_str().unwrap()];
        Lab::on_engine(engine, name, &[&swarm, options].concat())
    }
}
