//! Docker Engines of other Debian releases than the machine's own.
//!
//! Their packages are unpacked once and kept beside the images; nothing is installed. Such an engine
//! runs in a mount namespace of its own, in which its release's files lie over the host's `/usr`: its
//! containerd, runc, iptables and libraries. All else is the host's, and what is mounted on one side
//! appears on the other, so the daemon finds sandboxes and volumes where an installed engine has them.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context as _, Result};
use clap::ValueEnum;

use crate::cache;
use crate::command::{output_of, script};
use crate::spec::lock_file;

const FETCH_PACKAGES: &str = include_str!("../fetch-packages.sh");
/// The engine runs `ps` for `docker top`, and reads the name of its system in `base-files`. Cases run
/// `mount` in the engine's namespace, where that of a newer machine would not find its libraries.
const TOOLS: [&str; 3] = ["procps", "base-files", "mount"];
/// Variable that demands a version of the engine.
const VERSION_VARIABLE: &str = "SWARMNET_LAB_ENGINE_VERSION";
/// Arguments: the release's `/usr`, then the command.
const BECOME_WITH_USR: &str =
    r#"mount --make-slave / && mount -t overlay -o "lowerdir=$0:/usr" engine /usr && exec "$@""#;

/// A Debian release by its code name.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum Release {
    /// Debian 12, Docker Engine 20.10
    Bookworm,
    /// Debian 13, Docker Engine 26.1
    Trixie,
    /// What Debian works on, Docker Engine 28.5
    Sid,
}

impl Release {
    fn code_name(self) -> &'static str {
        match self {
            Self::Bookworm => "bookworm",
            Self::Trixie => "trixie",
            Self::Sid => "sid",
        }
    }

    /// Returns the suites that may give the release's packages, for `fetch-packages.sh`.
    fn suites(self) -> &'static str {
        if self == Self::Sid { "sid,testing,trixie" } else { self.code_name() }
    }

    /// Returns the version of the engine that the cluster cases were written for.
    fn engine_version(self) -> &'static str {
        match self {
            Self::Bookworm => "20.10.24",
            Self::Trixie => "26.1.5",
            Self::Sid => "28.5.2",
        }
    }
}

/// Returns the `/usr` of a release with its engine, fetching the packages if they are not kept yet.
pub(crate) fn usr(release: Release) -> Result<PathBuf> {
    let engines = cache::dir("engines")?;
    let _guard = lock_file(&engines.join("lock"), "another lab that fetches an engine")?;
    let root = engines.join(release.code_name());
    let chosen = std::env::var(VERSION_VARIABLE).ok();
    unpack_engine(release, chosen.as_deref(), &root)?;
    let versions =
        fs::read_to_string(root.join(".versions")).context("reading the engine's version")?;
    if let Some(note) = other_version(release, &versions) {
        eprintln!("{note}");
    }
    Ok(root.join("usr"))
}

/// Unpacks the engine with this version, or with the version that the archive has.
fn unpack_engine(release: Release, version: Option<&str>, root: &Path) -> Result<()> {
    let engine = version.map_or("docker.io".to_owned(), |version| format!("docker.io={version}+*"));
    let demand =
        version.map(|version| format!(" for {VERSION_VARIABLE}={version}")).unwrap_or_default();
    unpack(release, &[&[engine.as_str()], &TOOLS[..]].concat(), root).with_context(|| {
        format!("getting the Docker Engine of Debian {}{demand}", release.code_name())
    })
}

/// Returns a note if a list of packages has another engine than the usual one.
fn other_version(release: Release, versions: &str) -> Option<String> {
    let package = versions.lines().find_map(|line| line.strip_prefix("docker.io\t"))?;
    let (found, usual) = (package.split(['+', '-']).next()?, release.engine_version());
    (found != usual).then(|| format!("note: Docker Engine {found} runs in place of {usual}"))
}

/// Unpacks packages of a release, and all they need, into a folder; does nothing if they are there.
pub(crate) fn unpack(release: Release, packages: &[&str], root: &Path) -> Result<()> {
    let mut fetch = script("fetch-packages.sh", FETCH_PACKAGES);
    fetch.arg("--with-dependencies");
    fetch.arg(release.suites()).arg(root).args(packages);
    eprint!("{}", output_of(&mut fetch)?);
    Ok(())
}

/// Returns a command that becomes `program` with a release's files over the host's `/usr`.
pub(crate) fn command(usr: &Path, program: &str) -> Command {
    let mut command = Command::new("unshare");
    command.args(["--mount", "--propagation", "unchanged", "sh", "-c", BECOME_WITH_USR]);
    command.arg(usr).arg(program);
    command
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn another_engine_is_named_but_not_another_revision() {
        let note =
            |version| other_version(Release::Sid, &format!("runc\t1.3\ndocker.io\t{version}\n"));
        assert_eq!(note("28.5.2+dfsg9-1"), None);
        assert_eq!(
            note("29.1.0+dfsg1-2").unwrap(),
            "note: Docker Engine 29.1.0 runs in place of 28.5.2"
        );
    }

    #[test]
    #[ignore = "needs Debian's archive; run by make test"]
    fn a_demanded_version_that_the_archive_lacks_is_refused() {
        let folder = tempfile::tempdir().unwrap();
        let error = unpack_engine(Release::Bookworm, Some("20.10.2"), &folder.path().join("root"))
            .unwrap_err();
        let text = format!("{error:#}");
        assert!(text.contains("'20.10.2+*'") && text.contains(VERSION_VARIABLE), "{text}");
        assert!(!folder.path().join("root").exists());
    }
}
