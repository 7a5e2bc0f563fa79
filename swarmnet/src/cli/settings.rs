//! Command line arguments of `swarmnet settings`.

use clap::{Args, Subcommand};

use super::common::{DaemonSocket, ListQuery};

#[derive(Args, Debug)]
#[command(args_conflicts_with_subcommands = true)]
pub(crate) struct SettingsArgs {
    #[command(subcommand)]
    pub(crate) action: Option<SettingsAction>,
    #[command(flatten)]
    pub(crate) query: ListQuery,
}

#[derive(Debug, Subcommand)]
pub(crate) enum SettingsAction {
    /// Print a setting's value, or an empty line if it is unset
    #[command(after_help = "Example:\n  swarmnet settings get rebalance")]
    Get(NamedSetting),
    /// Change a setting
    #[command(after_help = "Example:\n  swarmnet settings set update.deadline 20m")]
    Set {
        #[command(flatten)]
        setting: NamedSetting,
        /// New value
        value: String,
    },
    /// Reset a setting to its default
    #[command(after_help = "Example:\n  swarmnet settings unset update.deadline")]
    Unset(NamedSetting),
}

#[derive(Args, Debug)]
pub(crate) struct NamedSetting {
    /// Setting name, as listed by `swarmnet settings`
    pub(crate) name: String,
    #[command(flatten)]
    pub(crate) daemon: DaemonSocket,
}
