//! Writes each nft table of swarmnet in a single transaction, and only if the kernel's table differs.

use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use tokio::io::AsyncWriteExt;
use tokio::process::{Child, Command};

use super::netns;
use super::nft_rules::{TABLE, TableSpec};
use super::nft_table::{Family, Fingerprint, Table, fingerprint_of};

/// Table of an engine whose firewall backend is nftables.
pub const ENGINE_TABLE: &str = "docker-bridges";
/// Longest run of a child process; nft waits for the lock of concurrent transactions.
const RUN_TIMEOUT: Duration = Duration::from_secs(5);
/// Longest listing of all rules that is read: some ten thousand rules. Its tree takes twenty times as much.
const LISTING_BYTES_MAX: usize = 4 << 20;

/// Failed run of a firewall program.
#[derive(Debug, thiserror::Error)]
pub enum FirewallError {
    #[error("running {program} (is its package installed?)")]
    Start {
        program: &'static str,
        #[source]
        source: std::io::Error,
    },
    #[error("{program}: no response within {} s", RUN_TIMEOUT.as_secs())]
    Timeout { program: &'static str },
    #[error("{program} refused: {message}")]
    Refused { program: &'static str, message: String },
    #[error("the rules have more than {} MiB", LISTING_BYTES_MAX >> 20)]
    TooLong,
    #[error("{program} printed unexpected output")]
    Listing {
        program: &'static str,
        #[source]
        source: serde_json::Error,
    },
}

/// Writes the table unless the kernel already has the same table; returns true after writing.
///
/// # Errors
/// `FirewallError`; in this case the earlier table is unchanged.
pub async fn ensure_table(spec: &TableSpec) -> Result<bool, FirewallError> {
    let mut is_written = false;
    for family in spec.families() {
        is_written |= ensure(&spec.table(family)).await?;
    }
    Ok(is_written)
}

pub(super) async fn ensure(table: &Table) -> Result<bool, FirewallError> {
    let differs = observed(table.family, table.name).await? != Some(table.fingerprint());
    if differs {
        run("nft", &["-f", "-"], &table.script()).await?;
    }
    Ok(differs)
}

/// Removes the table; a missing table is no error.
///
/// # Errors
/// `FirewallError`.
pub async fn remove_table() -> Result<(), FirewallError> {
    run("nft", &["-f", "-"], &Family::Ipv4.removal(TABLE)).await?;
    remove_table6().await
}

/// Removes only the table for IPv6.
///
/// # Errors
/// `FirewallError`.
pub async fn remove_table6() -> Result<(), FirewallError> {
    // A kernel without IPv6 refuses both commands.
    if observed(Family::Ipv6, TABLE).await.is_ok_and(|table| table.is_some()) {
        run("nft", &["-f", "-"], &Family::Ipv6.removal(TABLE)).await?;
    }
    Ok(())
}

/// True if the engine's firewall backend is nftables. With the other backend, the engine deletes this table.
///
/// # Errors
/// `FirewallError`.
pub async fn has_engine_table() -> Result<bool, FirewallError> {
    let tables = run("nft", &["list", "tables", "ip"], "").await?;
    Ok(tables.lines().any(|line| line.strip_prefix("table ip ") == Some(ENGINE_TABLE)))
}

/// Returns all rules of nftables, without the elements of named sets.
///
/// # Errors
/// `FirewallError`.
pub async fn ruleset() -> Result<serde_json::Value, FirewallError> {
    // For a table with a single flag, older versions of nft print random text, or stop.
    let has_single_flag = |listing: &serde_json::Value| {
        items(listing).any(|item| item["table"].get("flags").is_some_and(|flags| !flags.is_array()))
    };
    match list_json(&["ruleset"]).await {
        Ok(listing) if has_single_flag(&listing) => Ok(active_tables().await.unwrap_or(listing)),
        Err(FirewallError::Listing { .. } | FirewallError::Refused { .. }) => active_tables().await,
        result => result,
    }
}

/// Lists the tables that are not dormant, one by one.
async fn active_tables() -> Result<serde_json::Value, FirewallError> {
    let text = run("nft", &["--terse", "--stateless", "list", "ruleset"], "").await?;
    if text.len() > LISTING_BYTES_MAX {
        return Err(FirewallError::TooLong);
    }
    let mut all = Vec::new();
    for (line, next_line) in text.lines().zip(text.lines().skip(1)) {
        if line.starts_with("table ") && !next_line.starts_with("\tflags dormant") {
            let table: Vec<&str> = line.split(' ').take(3).collect();
            all.extend(items(&list_json(&table).await?).cloned());
        }
    }
    Ok(serde_json::json!({"nftables": all}))
}

fn items(listing: &serde_json::Value) -> impl Iterator<Item = &serde_json::Value> {
    listing["nftables"].as_array().into_iter().flatten()
}

async fn list_json(object: &[&str]) -> Result<serde_json::Value, FirewallError> {
    let arguments = [&["--json", "--terse", "--stateless", "list"], object].concat();
    let listing = run("nft", &arguments, "").await?;
    if listing.len() > LISTING_BYTES_MAX {
        return Err(FirewallError::TooLong);
    }
    serde_json::from_str(&listing)
        .map_err(|source| FirewallError::Listing { program: "nft", source })
}

/// Returns the fingerprint of the kernel's table; `None` without a table.
async fn observed(family: Family, name: &str) -> Result<Option<Fingerprint>, FirewallError> {
    let listing = match run("nft", &["-j", "list", "table", family.name(), name], "").await {
        Ok(text) => text,
        Err(FirewallError::Refused { message, .. }) if message.contains("No such file") => {
            return Ok(None);
        }
        Err(error) => return Err(error),
    };
    let listing = serde_json::from_str(&listing)
        .map_err(|source| FirewallError::Listing { program: "nft", source })?;
    Ok(Some(fingerprint_of(&listing)))
}

/// Runs a firewall program with a deadline and returns its output.
pub(super) async fn run(
    program: &'static str,
    arguments: &[&str],
    input: &str,
) -> Result<String, FirewallError> {
    finish(program, command(program, arguments).spawn(), input).await
}

/// Runs a firewall program like [`run`], but in the network namespace bound at `path`.
pub(super) async fn run_inside(
    path: &Path,
    program: &'static str,
    arguments: &[&str],
    input: &str,
) -> Result<String, FirewallError> {
    let (path, mut command) = (path.to_owned(), command(program, arguments));
    let runtime = tokio::runtime::Handle::current();
    // A child process inherits the namespace of the thread that starts it.
    let spawn = move || {
        netns::inside(&path, || {
            let _entered = runtime.enter();
            command.spawn()
        })
    };
    let child = tokio::task::spawn_blocking(spawn).await;
    let child = child.unwrap_or_else(|panic| Err(std::io::Error::other(panic)));
    finish(program, child, input).await
}

fn command(program: &str, arguments: &[&str]) -> Command {
    let mut command = Command::new(program);
    command
        .args(arguments)
        .env("LC_ALL", "C")
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .kill_on_drop(true);
    command
}

async fn finish(
    program: &'static str,
    child: std::io::Result<Child>,
    input: &str,
) -> Result<String, FirewallError> {
    let output = async {
        let mut child = child?;
        if let Some(mut stdin) = child.stdin.take() {
            stdin.write_all(input.as_bytes()).await?;
        }
        child.wait_with_output().await
    };
    let output = tokio::time::timeout(RUN_TIMEOUT, output)
        .await
        .map_err(|_| FirewallError::Timeout { program })?
        .map_err(|source| FirewallError::Start { program, source })?;
    if !output.status.success() {
        let message = String::from_utf8_lossy(&output.stderr).trim().to_owned();
        return Err(FirewallError::Refused { program, message });
    }
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}
