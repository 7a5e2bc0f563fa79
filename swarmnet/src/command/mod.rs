//! Commands of the command line, a file each.

mod api;
mod backup;
mod backup_keys;
mod ban;
mod check_config;
mod completion;
mod compose;
mod connectivity;
mod daemon;
mod debug;
mod docker_socket;
mod flows;
mod forwarding;
mod history;
mod image;
mod jobs;
mod man_pages;
mod migrate;
mod policy;
mod port;
mod port_forward;
mod settings;
mod setup;
mod stats;
mod status;
mod version;
mod volume;
mod volume_backup;
mod volume_prune;

use std::process::ExitCode;

use swarmnet_diagnostics::text::untrusted::{plain_lines, without_rpc_prefix};

use crate::cli::{Cli, Command, ConnectivityAction};
use crate::sockets::plugin_standby;

/// Runs a command. Errors are printed to standard error with their causes, and give exit status 1.
pub(crate) fn run(cli: Cli) -> ExitCode {
    let mut exit_code = ExitCode::SUCCESS;
    let result = match cli.command {
        Command::Daemon(args) => daemon::run(*args),
        Command::CheckConfig(args) => check_config::run(args),
        Command::Debug(args) => debug::run(&args.view),
        Command::DockerSocket { action } => docker_socket::run(&action),
        Command::Connectivity(args) => match &args.action {
            ConnectivityAction::Test(args) => connectivity::run(args),
        },
        Command::Port { action } => port::run(&action),
        Command::Ban { action } => ban::run(&action),
        Command::Flows(args) => flows::run(&args),
        Command::Policy { action } => policy::run(&action),
        Command::Volume { action } => volume::run(&action),
        Command::Backup(args) => backup::back_up(&args),
        Command::Restore(args) => backup::restore(&args),
        Command::Migrate(args) => migrate::run(&args),
        Command::Status(args) => match args.since {
            Some(period) => history::run(&args.query, period),
            None => status::run(&args),
        },
        Command::Jobs(query) => jobs::run(&query),
        Command::Stats(args) => stats::run(&args),
        Command::Settings(args) => settings::run(&args),
        Command::EnableForwarding => forwarding::run(),
        Command::Setup(args) => setup::run(&args),
        Command::Compose { action } => compose::run(&action).map(|code| exit_code = code),
        Command::Image { action } => image::run(&action),
        Command::Version => version::run(),
        Command::Completion { shell } => completion::run(shell),
        Command::ManPages { directory } => man_pages::run(&directory),
        Command::PluginStandby(args) => plugin_standby::run(&args),
    };
    match result {
        Ok(()) => exit_code,
        // A closed pipe means that the reader needs no more output.
        Err(error) if is_broken_pipe(&error) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("swarmnet: {}", plain_lines(&without_rpc_prefix(&format!("{error:#}"))));
            ExitCode::FAILURE
        }
    }
}

fn is_broken_pipe(error: &anyhow::Error) -> bool {
    let io = error.downcast_ref::<std::io::Error>();
    io.is_some_and(|error| error.kind() == std::io::ErrorKind::BrokenPipe)
}
