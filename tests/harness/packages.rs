//! Programs from Debian's archive that a test needs, unpacked and never installed.
#![expect(clippy::disallowed_methods, reason = "runs a script for tests")]

use std::path::{Path, PathBuf};
use std::process::Command;

/// Returns the folder with the files of a package, which is fetched at its first use.
pub fn unpacked(release: &str, package: &str) -> PathBuf {
    let tests = Path::new(env!("CARGO_MANIFEST_DIR"));
    let folder = tests.with_file_name("target").join("packages").join(package);
    let mut fetch = Command::new(tests.join("lab/fetch-packages.sh"));
    let status = fetch.arg(release).arg(&folder).arg(package).status();
    assert!(status.is_ok_and(|it| it.success()), "{package} of Debian {release} cannot be fetched");
    folder
}
