//! Earlier releases of swarmnet, and labs whose nodes change their version.

use std::fs;
use std::path::{Path, PathBuf};

use swarmnet_tests::harness::engine::Engine;
use swarmnet_tests::harness::variant::program_of_release;
use tempfile::TempDir;

use crate::lab::{Lab, binaries};

/// A version that `tests/build-previous.sh` builds; `tests/releases.sh` has the commits.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Release {
    /// The oldest supported version. It has no policies, and other layouts of the maps.
    V0_2,
    /// Feature level 12. Its published ports bypass the firewall.
    Early0_3,
    /// Feature level 23.
    Middle0_3,
    /// Feature level 27.
    V0_3,
    /// Version 0.4, with feature level 32.
    Last,
}

impl Release {
    /// Returns the argument for `tests/build-previous.sh`.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::V0_2 => "0.2",
            Self::Early0_3 => "early-0.3",
            Self::Middle0_3 => "middle-0.3",
            Self::V0_3 => "0.3",
            Self::Last => "last",
        }
    }

    /// Returns the release's program. `PREVIOUS` replaces that of the last release.
    pub(crate) fn program(self) -> PathBuf {
        program_of_release(self.name())
    }

    /// Returns a name for a lab: a case may run with two releases at the same time.
    pub(crate) fn lab_name(self, subject: &str) -> String {
        format!("{subject}{}", self as u8)
    }
}

/// Returns the program under test.
pub(crate) fn current_program() -> PathBuf {
    binaries().join("swarmnet")
}

/// The file from which all daemons of a lab start.
pub(crate) struct Installation {
    program: PathBuf,
    _directory: TempDir,
}

impl Installation {
    pub(crate) fn of(program: &Path) -> Self {
        let directory = tempfile::tempdir_in(binaries()).unwrap();
        let installation =
            Self { program: directory.path().join("swarmnet"), _directory: directory };
        installation.replace(program);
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
