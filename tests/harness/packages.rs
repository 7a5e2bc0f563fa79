//! Programs from Debian's archive that a test needs, unpacked and never installed.
#![expect(clippy::disallowed_methods, reason = "runs a script for tests")]

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::LazyLock;

/// Release and name of each package. The full tier and the matrix fetch these before the first case.
const PACKAGES: &str = include_str!("../cluster/packages.txt");

/// Returns the folder with the files of a package, which is fetched at its first use.
pub fn unpacked(release: &str, package: &str) -> PathBuf {
    let wanted = format!("{release} {package}");
    assert!(
        PACKAGES.lines().any(|line| line == wanted),
        "add {wanted:?} to tests/cluster/packages.txt"
    );
    let tests = Path::new(env!("CARGO_MANIFEST_DIR"));
    let folder = tests.with_file_name("target").join("packages").join(package);
    let mut fetch = Command::new(tests.join("lab/fetch-packages.sh"));
    let status = fetch.arg(release).arg(&folder).arg(package).status();
    assert!(status.is_ok_and(|it| it.success()), "{package} of Debian {release} cannot be fetched");
    folder
}

/// Returns `PATH` with the docker CLI of the tests in front: the machine's own may be too old or too new.
pub fn path_with_docker_cli() -> &'static str {
    static PATH: LazyLock<String> = LazyLock::new(|| {
        let mut fetch = Command::new(concat!(env!("CARGO_MANIFEST_DIR"), "/lab/fetch-tool.sh"));
        let output =
            fetch.arg("docker").stderr(Stdio::inherit()).output().expect("the script starts");
        let program = String::from_utf8_lossy(&output.stdout);
        let folder = program.strip_suffix("/docker\n").expect("the docker CLI can be fetched");
        format!("{folder}:{}", std::env::var("PATH").unwrap_or_default())
    });
    &PATH
}
