//! Release files in a folder or at a base URL, verified by `SHA256SUMS`.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context as _, bail, ensure};
use sha2::{Digest as _, Sha256};
use tokio::fs;
use tokio::process::Command;
use tokio::sync::OnceCell;

use super::process;

pub(super) const SUMS: &str = "SHA256SUMS";
const SIGNATURE: &str = "SHA256SUMS.sig";
const DOWNLOAD_LIMIT: Duration = Duration::from_secs(900);

pub(super) struct Release {
    source: String,
    sums: Vec<u8>,
    files: BTreeMap<String, ReleaseFile>,
}

struct ReleaseFile {
    digest: String,
    content: OnceCell<Vec<u8>>,
}

/// Release file for a kind of host.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Package {
    pub(super) name: String,
    pub(super) version: String,
}

impl Release {
    pub(super) async fn open(source: &str, key: Option<&Path>) -> anyhow::Result<Self> {
        ensure!(
            key.is_some() || !source.starts_with("http://"),
            "--from: anyone on the network can replace files from http://, and they run as root; \
             use https://, or add --key PUBLIC_KEY"
        );
        let source = source.trim_end_matches('/').to_owned();
        let sums = fetch(&source, SUMS).await.context("--from must point to the release files")?;
        if let Some(key) = key {
            let verified = verify_signature(&source, &sums, key).await;
            verified
                .with_context(|| format!("--key: {SUMS} is not signed by {}", key.display()))?;
        }
        let is_allowed = |sign: char| sign.is_ascii_alphanumeric() || "._+~-".contains(sign);
        let is_plain = |name: &str| name.chars().all(is_allowed);
        let files = String::from_utf8_lossy(&sums)
            .lines()
            .filter_map(|line| line.split_once("  "))
            .filter(|(_, name)| is_plain(name))
            .map(|(digest, name)| {
                (
                    name.to_owned(),
                    ReleaseFile { digest: digest.to_owned(), content: OnceCell::new() },
                )
            })
            .collect();
        Ok(Self { source, sums, files })
    }

    pub(super) async fn has_signature(&self) -> bool {
        fetch(&self.source, SIGNATURE).await.is_ok()
    }

    /// Returns the package whose name ends as `install.sh --describe` says.
    pub(super) fn package(&self, suffix: &str) -> anyhow::Result<Package> {
        let mut packages = self.files.keys().filter_map(|name| {
            let version =
                name.strip_prefix("swarmnet")?.strip_prefix(['_', '-'])?.strip_suffix(suffix)?;
            Some(Package { name: name.clone(), version: version.to_owned() })
        });
        match (packages.next(), packages.next()) {
            (Some(package), None) => Ok(package),
            _ => bail!("{SUMS} must list exactly one file swarmnet…{suffix}"),
        }
    }

    /// Returns a verified file; each is read only once.
    pub(super) async fn file(&self, name: &str) -> anyhow::Result<&[u8]> {
        if name == SUMS {
            return Ok(&self.sums);
        }
        let file = self.files.get(name).with_context(|| format!("{SUMS} does not list {name}"))?;
        let read = async || {
            let content = fetch(&self.source, name).await?;
            ensure!(digest(&content) == file.digest, "{name} does not match {SUMS}");
            Ok(content)
        };
        Ok(file.content.get_or_try_init(read).await?)
    }
}

fn digest(content: &[u8]) -> String {
    Sha256::digest(content).iter().map(|byte| format!("{byte:02x}")).collect()
}

async fn fetch(source: &str, name: &str) -> anyhow::Result<Vec<u8>> {
    let content = async {
        let Some((scheme @ ("http" | "https"), _)) = source.split_once("://") else {
            return Ok(process::read(fs::File::open(format!("{source}/{name}")).await?).await?);
        };
        let mut curl = Command::new("curl");
        curl.args(["--connect-timeout", "30", "--speed-time", "60"]);
        curl.args([
            "--fail",
            "--silent",
            "--show-error",
            "--location",
            "--globoff",
            "--proto-redir",
        ]);
        // A redirect never leads from https to http. Object stores read a plus sign as a space.
        curl.args([format!("=https,{scheme}"), format!("{source}/{}", name.replace('+', "%2B"))]);
        process::output(&mut curl, &[], DOWNLOAD_LIMIT).await
    };
    content.await.with_context(|| format!("reading {name}"))
}

async fn verify_signature(source: &str, sums: &[u8], key: &Path) -> anyhow::Result<()> {
    let folder = tempfile::tempdir()?;
    let signers: String =
        fs::read_to_string(key).await?.lines().map(|line| format!("swarmnet {line}\n")).collect();
    ensure!(!signers.contains("PRIVATE KEY"), "specify the public key");
    let signature = fetch(source, SIGNATURE).await?;
    for (name, content) in
        [("signers", signers.as_bytes()), ("signature", &signature), ("sums", sums)]
    {
        fs::write(folder.path().join(name), content).await?;
    }
    let verify =
        "ssh-keygen -Y verify -f signers -I swarmnet -n swarmnet-release -s signature <sums >&2";
    process::output(
        Command::new("sh").args(["-c", verify]).current_dir(&folder),
        &[],
        DOWNLOAD_LIMIT,
    )
    .await
    .map(drop)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_signature_is_noticed_without_a_key() {
        let folder = tempfile::tempdir().unwrap();
        std::fs::write(folder.path().join(SUMS), "").unwrap();
        let release = Release::open(folder.path().to_str().unwrap(), None).await.unwrap();
        assert!(!release.has_signature().await);
        std::fs::write(folder.path().join(SIGNATURE), "").unwrap();
        assert!(release.has_signature().await);
    }

    #[tokio::test]
    async fn http_without_a_key_is_refused_before_any_download() {
        let server = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        server.set_nonblocking(true).unwrap();
        let source = format!("http://{}", server.local_addr().unwrap());
        let refusal = Release::open(&source, None).await.err().unwrap().to_string();
        assert!(refusal.contains("add --key"), "{refusal}");
        assert!(server.accept().is_err());
    }

    #[tokio::test]
    async fn only_listed_and_whole_files_are_given_out() {
        let folder = tempfile::tempdir().unwrap();
        let deb = "swarmnet_1.2.3+git4_amd64.deb";
        let rpm = "swarmnet-1.2.3~git4-1.x86_64.rpm";
        let sums = [deb, rpm, "swarmnet_/../1_arm64.deb"]
            .map(|name| format!("{}  {name}\n", digest(b"whole")))
            .concat();
        for (name, content) in
            [(SUMS, sums.as_str()), (deb, "whole"), (rpm, "who"), ("install.sh", "")]
        {
            std::fs::write(folder.path().join(name), content).unwrap();
        }
        let release = Release::open(folder.path().to_str().unwrap(), None).await.unwrap();
        assert_eq!(
            release.package("-1.x86_64.rpm").unwrap(),
            Package { name: rpm.into(), version: "1.2.3~git4".into() }
        );
        assert!(release.package("_arm64.deb").is_err());
        assert_eq!(release.file(deb).await.unwrap(), b"whole");
        assert!(release.file(rpm).await.unwrap_err().to_string().contains("does not match"));
        assert!(
            release.file("install.sh").await.unwrap_err().to_string().contains("does not list")
        );
    }
}
