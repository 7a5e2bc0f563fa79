//! `swarmnet migrate`: checks, asks, and gives the daemon its order (`swarmnet-migrate`).

use std::thread::sleep;
use std::time::{Duration, Instant};

use anyhow::{Context, ensure};
use nix::unistd::geteuid;
use swarmnet_migrate::command::{back, forward};
use swarmnet_migrate::{MigrationOptions, Settings};

use super::api::ping;
use crate::cli::DaemonArgs;
use crate::cli::MigrateArgs;
use crate::config::Config;

/// Time in which the daemon gives the socket of an engine that has just started its second name.
const ENGINE_SOCKET_TIME: Duration = Duration::from_secs(5);

pub(super) fn run(args: &MigrateArgs) -> anyhow::Result<()> {
    ensure!(
        geteuid().is_root(),
        "a migration reads the files of Docker Swarm: run it as root (sudo)"
    );
    let config =
        Config::load(&DaemonArgs { config: args.config.clone(), ..DaemonArgs::default() })?;
    ping(&config.socket)
        .context("the swarmnet daemon is not running (systemctl start swarmnet)")?;
    let began = Instant::now();
    while !args.forget && ping(&config.engine).is_err() && began.elapsed() < ENGINE_SOCKET_TIME {
        sleep(Duration::from_millis(100));
    }
    let runtime = super::api::runtime()?;
    let settings = Settings::from(&config);
    let options = MigrationOptions {
        check: args.check,
        drop_restrictions: args.drop_restrictions,
        without: args.without.clone(),
        yes: args.yes,
    };
    match (args.back, args.forget) {
        (true, _) => runtime.block_on(back::go_back(&settings, &options)),
        (_, true) => back::forget(&settings, &options),
        (false, false) => runtime.block_on(forward::run(&settings, &options)),
    }
}
