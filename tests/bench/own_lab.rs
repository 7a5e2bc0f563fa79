//! Labs that a table starts for itself, also with the last release as the peer.

use std::ops::Deref;
use std::path::{Path, PathBuf};

use swarmnet_tests::harness::lab::{Lab, binaries};

/// Name of the second program of [`versions`] in rows.
pub(crate) const PREVIOUS: &str = "previous";
const REPOSITORY: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../..");

/// Lab that goes down with its scope, also when a step has failed.
pub(crate) struct OwnLab(pub(crate) Lab);

impl OwnLab {
    /// Starts a swarm whose daemons are `program`.
    pub(crate) fn swarm_of(name: &str, program: &Path) -> Self {
        println!("    {name} runs {}", program.display());
        Self(Lab::start(name, &["--swarm", "--swarmnet", program.to_str().unwrap()]))
    }
}

/// Returns this version's program and that of the last release, both built in release mode.
///
/// The variables `PROGRAM` and `PREVIOUS` choose other files. A relative path begins at the repository.
pub(crate) fn versions() -> [PathBuf; 2] {
    let choose = |variable: &str, default: PathBuf| {
        let given = std::env::var_os(variable).filter(|path| !path.is_empty());
        let program = given.map_or(default, |path| Path::new(REPOSITORY).join(path));
        assert!(
            program.exists(),
            "{} is missing: use make compare, or set {variable}",
            program.display()
        );
        program
    };
    let last_release = binaries().with_file_name("previous-release").join("swarmnet");
    [choose("PROGRAM", binaries().join("swarmnet")), choose("PREVIOUS", last_release)]
}

impl Deref for OwnLab {
    type Target = Lab;

    fn deref(&self) -> &Lab {
        &self.0
    }
}

impl Drop for OwnLab {
    fn drop(&mut self) {
        // After a failure, `Lab` keeps the logs first, and then goes down by itself.
        if !std::thread::panicking() {
            self.0.stop();
        }
    }
}
