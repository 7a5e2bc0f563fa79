//! Runs the release's `install.sh` on a host.

use std::time::Duration;

use super::release::{Release, SUMS};
use super::ssh::{Host, quoted};

pub(super) const SCRIPT: &str = "install.sh";
/// Time limit of an upload and an installation, which may wait for the package manager's lock.
const LIMIT: Duration = Duration::from_secs(1800);

/// Returns the lines of `install.sh --describe`, after an installation that still runs has ended.
pub(super) async fn describe(host: &Host, release: &Release) -> anyhow::Result<String> {
    run(host, release, &[SCRIPT], "--describe").await
}

/// Returns the lines of the package's `check-config`.
pub(super) async fn check(
    host: &Host,
    release: &Release,
    package: &str,
    options: &str,
) -> anyhow::Result<String> {
    run(host, release, &[SCRIPT, SUMS, package], &format!("--check {options}")).await
}

pub(super) async fn install(
    host: &Host,
    release: &Release,
    package: &str,
    options: &str,
) -> anyhow::Result<()> {
    run(host, release, &[SCRIPT, SUMS, package], options).await.map(drop)
}

async fn run(
    host: &Host,
    release: &Release,
    files: &[&str],
    option: &str,
) -> anyhow::Result<String> {
    let mut steps =
        vec![r#"folder=$(mktemp -d); trap "rm -r $folder" EXIT; cd "$folder""#.to_owned()];
    let mut input = Vec::new();
    for name in files {
        let content = release.file(name).await?;
        steps.push(format!(
            "dd status=none iflag=fullblock count=1 bs={} of={}",
            content.len(),
            quoted(name)
        ));
        input.extend_from_slice(content);
    }
    // The output waits in a file, so a lost connection does not end the package manager halfway.
    steps.push(format!(
        "sh {SCRIPT} {option} >log 2>&1 || {{ grep -v ^✓ log >&2; exit 1; }}; cat log"
    ));
    host.run(&steps.join("; "), &input, LIMIT).await
}
