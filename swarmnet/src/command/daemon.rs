//! `swarmnet daemon`.

use std::os::fd::{AsFd as _, OwnedFd};

use nix::sys::resource::{Resource, getrlimit, setrlimit};

use crate::check_config::preflight;
use crate::cli::DaemonArgs;
use crate::config::firewall_mode;
use crate::config::{self, Config};
use crate::daemon::cleanup;
use crate::docker_socket::{DockerSocket, SocketHolder};
use crate::node::lost_address;
use crate::process::telemetry;
use crate::sockets::plugin_standby::{self, StandbyStart};
use crate::{daemon, files, sockets};

/// Smallest number of runtime threads: a few may block in the kernel at the same time (on the lock
/// of all network devices, on a disk) while answers and sessions continue.
const THREADS_MIN: usize = 4;

pub(super) fn run(args: DaemonArgs) -> anyhow::Result<()> {
    if let [old, new] = args.replace_addr[..] {
        if lost_address::replace(&Config::load(&args)?.state_dir, old, new)? {
            println!("This node uses {new} once the daemon restarts: systemctl restart swarmnet");
        } else {
            println!(
                "This node already has {new}, and not {old}. If the daemon has not restarted since \
                 the change, apply it: systemctl restart swarmnet"
            );
        }
        return Ok(());
    }
    let plugin = sockets::copy_of_plugin();
    let result = run_whole(&args);
    if result.is_err() {
        leave_to_the_engine(&args, plugin.as_ref());
    }
    result
}

/// Gives the Docker socket back to the engine and starts a standby for the plugin, if the daemon
/// cannot start. Otherwise docker commands and plugin calls would wait. The next working daemon
/// takes both sockets again.
fn leave_to_the_engine(args: &DaemonArgs, plugin: Option<&OwnedFd>) {
    let Ok(config) = Config::load(args).or_else(|_| Config::without_file(args)) else { return };
    // If another daemon holds the lock, the sockets belong to that daemon.
    let Ok(_lock) = files::lock(&config.state_dir) else { return };
    if let Err(error) = DockerSocket::new(&config).settle(SocketHolder::Engine) {
        eprintln!("swarmnet: the Docker Engine's socket: {error:#}");
    }
    let standby =
        plugin.map(|plugin| plugin_standby::start(&config, plugin.as_fd(), &StandbyStart::Now));
    if let Some(Err(error)) = standby {
        eprintln!("swarmnet: the standby of the network plugin: {error:#}");
    }
}

fn run_whole(args: &DaemonArgs) -> anyhow::Result<()> {
    let mut config = Config::load(args)?;
    // Each open connection is a file, and shells often allow only 1,024. If raising the limit is
    // forbidden, the supervisor has set one.
    let (_, most) = getrlimit(Resource::RLIMIT_NOFILE)?;
    let _raised = setrlimit(Resource::RLIMIT_NOFILE, most, most);
    let _log = telemetry::start(&config.log, config.log_format)?;
    for option in &config.retired_options {
        tracing::warn!(
            option = option.name,
            replacement = option.replacement,
            "the option no longer exists; it is ignored"
        );
    }
    for (name, option) in config::misspelt(config::variable_names()) {
        tracing::warn!(
            "the variable {name} is not an option; it is ignored (did you mean `{option}`?)"
        );
    }
    // A core file would contain keys and the secrets of this node's tasks.
    nix::sys::prctl::set_dumpable(false)?;
    preflight::check(&config.bpffs)?;
    preflight::check_attach_mode(config.attach_mode)?;
    files::ensure_directory(&config.state_dir)?;
    let _lock = files::lock(&config.state_dir)?;
    let threads = std::thread::available_parallelism().map_or(1, usize::from).max(THREADS_MIN);
    let mut runtime = tokio::runtime::Builder::new_multi_thread();
    let runtime = runtime.worker_threads(threads).enable_all().build()?;
    runtime.block_on(firewall_mode::decide(&config))?;
    config.node_rules.firewall = firewall_mode::of(&config);
    let result = match args.cleanup {
        true => runtime.block_on(cleanup::run(config)),
        false => runtime.block_on(daemon::run(config)),
    };
    // A hanging blocking call (a dead disk) must not keep the process alive.
    runtime.shutdown_timeout(daemon::STOP_TIMEOUT);
    result
}
