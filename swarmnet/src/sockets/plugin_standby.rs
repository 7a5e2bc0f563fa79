//! Standby process for the network plugin: answers the engine while no daemon runs on this node.
//!
//! ```text
//! without systemd   each daemon starts one, which sleeps until the daemon has ended and none follows
//! with systemd      a stopped daemon is started again when the engine calls; only one that cannot
//!                   start leaves a standby
//! ```
//! The next daemon ends the standby before reading the plugin's journal. Answers of the standby:
//! `swarmnet_agent::dataplane::reconcile::plugin_standby`.
//!
//! While the daemon is down, systemd keeps the plugin, API and DNS sockets open. If the daemon cannot start, for
//! example because of a mistyped option, the engine gets its socket back so that `docker` commands keep working. The
//! next successful start takes over both the engine's socket and the plugin socket again.

use std::io::ErrorKind::{BrokenPipe, ConnectionReset};
use std::io::{self, Read as _, Write as _};
use std::os::fd::{AsFd as _, BorrowedFd, OwnedFd};
use std::os::unix::net::{UnixListener as StdListener, UnixStream};
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context as _;
use nix::sys::socket::{getsockopt, sockopt::PeerCredentials};
use swarmnet_agent::dataplane::reconcile::plugin_standby::Standby;
use swarmnet_agent::plugin::server;
use tokio::io::AsyncReadExt as _;
use tokio::net::UnixListener;
use tokio::net::unix::pipe;
use tokio_util::sync::CancellationToken;

use crate::cli::PluginStandbyArgs;
use crate::config::Config;
use crate::files;
use crate::sockets::unix_socket::{ROOT_ONLY, bind, listener};

/// Wait for the next daemon after the end of a daemon, so that a restart refuses no container.
const TIMEOUT: Duration = Duration::from_secs(3);
/// Longest wait for a standby to end, including its calls in progress.
const END_TIMEOUT: Duration = Duration::from_secs(15);
/// Period in which an answering standby checks that the engine can still reach the plugin's socket.
const CHECK_EVERY: Duration = Duration::from_secs(60);
/// Period in which an answering standby looks for a daemon; a starting daemon needs about as long
/// until it answers.
const POLL_INTERVAL: Duration = Duration::from_millis(300);
const END: &[u8] = b"end";
/// Number of checks for a new standby's socket: ten seconds in total, for a machine that is busy
/// booting.
const LISTEN_POLLS: u32 = 1_000;
const LISTEN_PAUSE: Duration = Duration::from_millis(10);

/// Start of a standby's answers.
#[derive(Debug)]
pub(crate) enum StandbyStart {
    /// After the end of this daemon, if no other daemon follows.
    AfterDaemon,
    Now,
}

/// Returns the control socket, which tells a standby to end.
fn control(config: &Config) -> PathBuf {
    config.socket.with_file_name("plugin-standby.sock")
}

/// True if systemd has started this process, and so also starts the next daemon.
pub(crate) fn has_systemd() -> bool {
    let started = std::env::var("SYSTEMD_EXEC_PID");
    started.is_ok_and(|pid| pid == std::process::id().to_string())
}

/// Ends the standby of an earlier daemon, if any.
///
/// # Errors
/// The standby does not end in time.
pub(crate) fn end(config: &Config) -> anyhow::Result<()> {
    let Ok(mut standby) = UnixStream::connect(control(config)) else { return Ok(()) };
    standby.set_read_timeout(Some(END_TIMEOUT))?;
    let ended = standby.write_all(END).and_then(|()| standby.read_to_end(&mut Vec::new()));
    match ended {
        Ok(_) => Ok(()),
        Err(error) if matches!(error.kind(), BrokenPipe | ConnectionReset) => Ok(()),
        Err(error) => Err(error).context("the standby of the network plugin did not exit"),
    }
}

/// Starts a standby with a copy of the plugin's socket, and returns when its control socket is
/// ready. With `Now`, an existing standby is enough.
///
/// # Errors
/// The process cannot be started, or ends at once.
pub(crate) fn start(
    config: &Config,
    plugin: BorrowedFd<'_>,
    start_at: &StandbyStart,
) -> anyhow::Result<()> {
    if matches!(start_at, StandbyStart::Now) && UnixStream::connect(control(config)).is_ok() {
        return Ok(());
    }
    if launch(config, plugin, start_at).is_err() {
        // A standby of a daemon that was killed during its start may hold the control socket.
        end(config)?;
        launch(config, plugin, start_at)?;
    }
    Ok(())
}

fn launch(config: &Config, plugin: BorrowedFd<'_>, start_at: &StandbyStart) -> io::Result<()> {
    let mut standby = command(config, start_at)?.stdout(plugin.try_clone_to_owned()?).spawn()?;
    let own = i32::try_from(standby.id()).unwrap_or_default();
    for _ in 0..LISTEN_POLLS {
        // The peer's pid shows which process listens: an older standby may still exist.
        let listening = UnixStream::connect(control(config))
            .and_then(|stream| Ok(getsockopt(&stream, PeerCredentials)?.pid() == own));
        if listening.unwrap_or(false) {
            return Ok(());
        }
        if let Some(status) = standby.try_wait()? {
            return Err(io::Error::other(format!("it ended: {status}")));
        }
        std::thread::sleep(LISTEN_PAUSE);
    }
    Err(io::ErrorKind::TimedOut.into())
}

fn command(config: &Config, start_at: &StandbyStart) -> io::Result<Command> {
    // The installed file may already be a newer version.
    #[expect(clippy::disallowed_methods, reason = "the standby has to outlive this process")]
    let mut command = Command::new("/proc/self/exe");
    command.arg("plugin-standby").arg(&config.state_dir).arg(control(config));
    command.arg(&config.plugin_socket);
    for name in ["NOTIFY_SOCKET", "LISTEN_FDS", "LISTEN_PID", "LISTEN_FDNAMES", "WATCHDOG_USEC"] {
        command.env_remove(name);
    }
    // A Ctrl-C in the daemon's terminal must not reach the standby.
    command.process_group(0);
    match start_at {
        StandbyStart::Now => {
            command.arg("--now").stdin(Stdio::null());
        }
        StandbyStart::AfterDaemon => {
            let (standby_end, daemon_end) = io::pipe()?;
            // The pipe stays open until this process ends, for whatever reason.
            std::mem::forget(daemon_end);
            command.stdin(standby_end);
        }
    }
    Ok(command)
}

/// Runs the standby process. Standard input closes when the daemon ends; standard output is the
/// listening socket of the plugin.
///
/// # Errors
/// Sockets or the plugin's journal cannot be opened.
pub(crate) fn run(args: &PluginStandbyArgs) -> anyhow::Result<()> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    runtime.block_on(stand_by(args))
}

async fn stand_by(args: &PluginStandbyArgs) -> anyhow::Result<()> {
    let control = bind(&args.control, ROOT_ONLY, None)?;
    let control = listener(control)?;
    let told = told_to_end(control);
    tokio::pin!(told);
    if !args.now {
        let daemon = pipe::Receiver::from_owned_fd(io::stdin().as_fd().try_clone_to_owned()?)?;
        tokio::select! {
            connection = &mut told => return connection.map(drop),
            () = no_daemon(daemon) => {}
        }
    }
    let plugin: OwnedFd = io::stdout().as_fd().try_clone_to_owned()?;
    let plugin = listener(StdListener::from(plugin))?;
    let standby = Arc::new(Standby::open(&args.state_dir)?);
    eprintln!(
        "swarmnet: the daemon is not running: containers can be stopped, but none can join a swarm network"
    );
    let stop = CancellationToken::new();
    let served = server::run(plugin, standby, stop.clone());
    tokio::pin!(served);
    let connection = tokio::select! {
        connection = &mut told => Some(connection?),
        () = unreachable(&args.plugin_socket) => None,
        () = replaced(&args.state_dir) => None,
        () = &mut served => return Ok(()),
    };
    stop.cancel();
    served.await;
    // Closed last, because the next daemon then reads the journal.
    drop(connection);
    Ok(())
}

/// Returns when the daemon has ended and no other daemon has followed in time.
async fn no_daemon(mut daemon: pipe::Receiver) {
    // The pipe carries no data: the read returns when the daemon ends.
    let _end = daemon.read(&mut [0]).await;
    tokio::time::sleep(TIMEOUT).await;
}

/// Returns the connection of a daemon that takes over, and closes the control socket: that daemon
/// checks the socket before starting its own standby.
async fn told_to_end(control: UnixListener) -> anyhow::Result<tokio::net::UnixStream> {
    loop {
        let (mut stream, _) = control.accept().await?;
        let mut word = [0; END.len()];
        let read = tokio::time::timeout(Duration::from_secs(1), stream.read_exact(&mut word));
        if matches!(read.await, Ok(Ok(_))) && word == END {
            return Ok(stream);
        }
    }
}

/// Returns when a daemon runs. A daemon with another option `socket` does not find the control
/// socket, for example after a mistake in the configuration file has been corrected.
async fn replaced(state_dir: &Path) {
    // The pause comes first, because a daemon that failed to start holds the lock until it has
    // ended.
    loop {
        tokio::time::sleep(POLL_INTERVAL).await;
        if files::is_locked(state_dir) {
            return;
        }
    }
}

/// Returns when the engine can no longer find the plugin's socket.
async fn unreachable(plugin_socket: &Path) {
    while plugin_socket.exists() {
        tokio::time::sleep(CHECK_EVERY).await;
    }
}
