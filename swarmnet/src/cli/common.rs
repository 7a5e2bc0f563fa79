//! Command line arguments that several commands have.

use std::convert::Infallible;
use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, ValueEnum};
use swarmnet_model::spelling;
use swarmnet_model::spelling::bare;

use crate::cli::options;

/// Parses a path like the daemon's options, because both use the same environment variables;
/// relative paths are allowed, too.
pub(crate) fn path(text: &str) -> Result<PathBuf, Infallible> {
    Ok(options::path(bare(text)).unwrap_or_else(|| text.into()))
}

/// Arguments of commands that call the daemon.
#[derive(Args, Debug)]
pub(crate) struct DaemonSocket {
    /// Socket of this node's daemon
    #[arg(
        long,
        value_name = "PATH",
        env = "SWARMNET_SOCKET",
        default_value = "/run/swarmnet/docker.sock",
        value_parser = path
    )]
    pub(crate) socket: PathBuf,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Output {
    Table,
    #[value(alias = "{{json .}}")]
    Json,
}

#[derive(Args, Debug)]
pub(crate) struct OutputOption {
    /// Output format
    #[arg(
        short = 'o',
        long = "output",
        visible_alias = "format",
        value_name = "FORMAT",
        default_value = "table",
        ignore_case = true
    )]
    pub(crate) format: Output,
}

/// Arguments of commands that print an answer of the daemon.
#[derive(Args, Debug)]
pub(crate) struct DaemonQuery {
    #[command(flatten)]
    pub(crate) output: OutputOption,
    #[command(flatten)]
    pub(crate) daemon: DaemonSocket,
}

/// Arguments of commands that print a list.
#[derive(Args, Debug)]
pub(crate) struct ListQuery {
    /// Output format; `json` prints one document
    #[arg(short, long, value_name = "FORMAT", default_value = "table", ignore_case = true)]
    output: Output,
    /// Output format as in docker; `json` prints one object per line
    #[arg(long, value_name = "FORMAT", ignore_case = true, conflicts_with = "output")]
    format: Option<Output>,
    /// Print only the names
    #[arg(short, long, conflicts_with_all = ["output", "format"])]
    quiet: bool,
    #[command(flatten)]
    pub(crate) daemon: DaemonSocket,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ListFormat {
    Table,
    Json,
    JsonLines,
    Names,
}

impl ListQuery {
    pub(crate) fn format(&self) -> ListFormat {
        if self.quiet {
            ListFormat::Names
        } else if self.format == Some(Output::Json) {
            ListFormat::JsonLines
        } else if self.output == Output::Json {
            ListFormat::Json
        } else {
            ListFormat::Table
        }
    }
}

pub(super) fn duration(text: &str) -> Result<Duration, &'static str> {
    spelling::read_duration(text).ok_or("expected a duration, such as 90s, 10m or 24h")
}
