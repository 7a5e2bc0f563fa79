//! Command line arguments of `swarmnet compose`.

use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, Subcommand};

use super::common::{DaemonSocket, duration};

#[derive(Debug, Subcommand)]
pub(crate) enum ComposeAction {
    /// Deploy the project as a stack and wait for its services to start
    ///
    /// Run it on a manager that has Docker Compose v2. Exits with 1 and the cause if a service does not start.
    #[command(
        after_help = "Example:\n  swarmnet compose deploy --build\n  swarmnet compose deploy -f prod.yaml -p shop"
    )]
    Deploy(DeployArgs),
    /// Run a one-off command with the image, environment, networks and volumes of a deployed service
    ///
    /// Run it on any manager. Exits with the exit code of the command. The command gets no input and no terminal;
    /// use `docker exec -it` for those.
    #[command(
        after_help = "Example:\n  swarmnet compose run web ./manage.py migrate\n  swarmnet compose run -e PGUSER=shop db psql -h db --list"
    )]
    Run(RunArgs),
    /// Print the stack file for the project; notes go to standard error
    #[command(
        after_help = "Example:\n  swarmnet compose convert > stack.yml\n  docker compose config --format json | swarmnet compose convert -"
    )]
    Convert {
        /// Read the output of `docker compose config --format json` from standard input
        #[arg(value_parser = ["-"], conflicts_with_all = ["files", "project_name", "profiles", "env_files"])]
        input: Option<String>,
        #[command(flatten)]
        project: ProjectArgs,
    },
}

#[derive(Args, Debug)]
pub(crate) struct ProjectArgs {
    /// Compose file; can be repeated
    #[arg(short, long = "file", value_name = "FILE")]
    pub(crate) files: Vec<PathBuf>,
    /// Name of the stack [default: the name of the project]
    #[arg(short, long, value_name = "STACK")]
    pub(crate) project_name: Option<String>,
    /// Enable a profile; can be repeated
    #[arg(long = "profile", value_name = "NAME")]
    pub(crate) profiles: Vec<String>,
    /// Read variables from this file instead of .env; can be repeated
    #[arg(long = "env-file", value_name = "FILE")]
    pub(crate) env_files: Vec<PathBuf>,
    #[command(flatten)]
    pub(crate) daemon: DaemonSocket,
}

#[derive(Args, Debug)]
pub(crate) struct DeployArgs {
    #[command(flatten)]
    pub(crate) project: ProjectArgs,
    /// Rebuild all images; by default, only missing images are built
    #[arg(long)]
    pub(crate) build: bool,
    /// When to pull images [default: the `pull_policy` of each service]
    #[arg(long, value_name = "POLICY", value_parser = ["always", "missing", "never"])]
    pub(crate) pull: Option<String>,
    /// Remove the services that are no longer in the project
    #[arg(long)]
    pub(crate) remove_orphans: bool,
    /// Print the plan and change nothing
    #[arg(long)]
    pub(crate) dry_run: bool,
    /// Continue although a service cannot keep its anonymous volumes
    #[arg(long)]
    pub(crate) discard_anonymous_volumes: bool,
    /// Send your registry logins to the nodes, for private images
    #[arg(long)]
    pub(crate) with_registry_auth: bool,
    /// Maximum time to wait for the services
    #[arg(long, value_name = "DURATION", value_parser = duration, default_value = "10m")]
    pub(crate) timeout: Duration,
}

#[derive(Args, Debug)]
pub(crate) struct RunArgs {
    #[command(flatten)]
    pub(crate) project: ProjectArgs,
    /// Set a variable, or pass on your own if there is no value; can be repeated
    #[arg(short, long = "env", value_name = "NAME=VALUE")]
    pub(crate) environment: Vec<String>,
    /// Replace the entry point
    #[arg(long, value_name = "COMMAND")]
    pub(crate) entrypoint: Option<String>,
    /// Run as this user
    #[arg(short, long)]
    pub(crate) user: Option<String>,
    /// Working directory in the container
    #[arg(short, long, value_name = "DIRECTORY")]
    pub(crate) workdir: Option<String>,
    /// No effect: the command never has a terminal
    #[arg(short = 'T', long = "no-tty", alias = "no-TTY")]
    _no_tty: bool,
    /// No effect: the container is always removed
    #[arg(long = "rm")]
    _remove: bool,
    /// No effect: other services are never started
    #[arg(long = "no-deps")]
    _no_deps: bool,
    /// Service in the Compose file, optionally followed by a command and its arguments
    // A single list, so that all options after the service belong to the command.
    #[arg(required = true, num_args = 1.., trailing_var_arg = true, value_names = ["SERVICE", "COMMAND"])]
    pub(crate) words: Vec<String>,
}

#[cfg(test)]
mod tests {
    use clap::Parser as _;

    use super::ComposeAction;
    use crate::cli::{Cli, Command};

    #[test]
    fn options_after_the_service_belong_to_the_command() {
        for words in ["db", "db psql -h db", "db -u other"] {
            let line = format!("swarmnet compose run --rm -T -u 70 {words}");
            let cli = Cli::try_parse_from(line.split(' ')).unwrap();
            let Command::Compose { action: ComposeAction::Run(args) } = cli.command else {
                panic!("another command")
            };
            assert_eq!(args.user.as_deref(), Some("70"));
            assert_eq!(args.words.join(" "), words);
        }
    }
}
