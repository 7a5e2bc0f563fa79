//! `swarmnet compose run`: runs one command as a temporary job that is derived from a service.
//!
//! A task starts before a client can attach, so the output comes from the container's log. The command gets no
//! input: a service spec has no `StdinOnce`, without which the end of the input never reaches the container.

mod job;
mod progress;
#[cfg(test)]
mod tests;
mod words;

use std::hash::{BuildHasher as _, RandomState};
use std::io::{self, IsTerminal as _};
use std::os::fd::{AsFd as _, BorrowedFd};
use std::os::unix::process::ExitStatusExt as _;
use std::process::{Child, Stdio};
use std::thread::sleep;
use std::time::{Duration, Instant};

use anyhow::{Context as _, bail, ensure};
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use nix::sys::signal::{SigSet, Signal};
use nix::sys::signalfd::{SfdFlags, SignalFd};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use swarmnet_docker_client::objects::{Image, Service, Task};
use swarmnet_docker_client::transport::escaped;
use swarmnet_model::service::STACK_LABEL;
use swarmnet_model::service::image_name::is_immutable;

use self::progress::Progress;
use crate::command::{docker, one_off, target};
use crate::convert::document::text;
use crate::convert::service_name;
use crate::host::{Host, ProjectOptions, RunOptions};
use crate::plan::images::stands_for;

const PAUSE: Duration = Duration::from_millis(200);
/// Time for which the job may lack a node, or the managers may fail to answer.
const STALL_TIME: Duration = Duration::from_secs(20);
/// Added to the number of a signal to give the exit code, as in a shell.
const SIGNAL_EXIT_BASE: u8 = 128;

/// Runs the command, and returns its exit code.
pub fn run(host: &impl Host, options: &RunOptions) -> anyhow::Result<u8> {
    target::check(host, &options.project)?;
    let project = docker::read_project(&options.project)?.project;
    let stack = project.name.to_string();
    let name = service_name(&stack, &options.service);
    let deployed = host
        .find::<Service>(&format!("GET /services/{}", escaped(&name)))?
        .filter(|service| service.spec.name == name)
        .filter(|service| service.spec.json()["Labels"][STACK_LABEL] == stack);
    let (service, replicas) = if let Some(service) = deployed {
        note_other_image(host, &service, &project.image_of(&options.service))?;
        let replicas: Vec<Task> = tasks_of(host, &service.id)?;
        (service, replicas)
    } else {
        let spec = one_off::prepare(host, &options.project, &stack, &options.service)?
            .with_context(|| {
                format!("service {name} is not deployed; run `swarmnet compose deploy` first")
            })?;
        (serde_json::from_value(json!({"ID": "", "Spec": spec}))?, Vec::new())
    };
    let suffix = format!("{:016x}", RandomState::new().hash_one(&name));
    let spec = job::derive(&service, &replicas, options, &suffix)?;
    if may_get_input(io::stdin().as_fd(), &name)? {
        eprintln!(
            "note: the command gets no input; for that, use `docker exec -it {name}.1 COMMAND`"
        );
    }

    let signals = catch_signals()?;
    let id = text(&host.send("POST /services/create", Some(&spec))?["ID"]);
    let outcome = follow(host, &options.project, &id, &signals);
    if let Err(error) = host.send(&format!("DELETE /services/{id}"), None) {
        let cause = host.plain(&format!("{error:#}"));
        eprintln!("note: cannot remove the job ({cause}); run `docker service rm {id}`");
    }
    let code = outcome?;
    // The writer of a pipe may have been slower than the first check.
    may_get_input(io::stdin().as_fd(), &name).context("the command has run without its input")?;
    Ok(code)
}

fn note_other_image(host: &impl Host, service: &Service, image: &str) -> anyhow::Result<()> {
    let local = host.find::<Image>(&format!("GET /images/{}/json", escaped(image)))?;
    let deployed = &service.spec.task_template.container_spec.image;
    if is_immutable(deployed) && local.is_some_and(|local| !stands_for(deployed, &(&local).into()))
    {
        eprintln!(
            "note: the command uses the deployed image, which differs from {image} on this node"
        );
    }
    Ok(())
}

fn tasks_of<T: DeserializeOwned>(host: &impl Host, service: &str) -> anyhow::Result<Vec<T>> {
    let filters = escaped(&json!({"service": [service]}).to_string());
    host.ask(&format!("GET /tasks?filters={filters}"))
}

/// True for a terminal, and for an idle pipe such as that of `ssh`.
///
/// # Errors
/// A pipe or file has data.
fn may_get_input(input: BorrowedFd<'_>, service: &str) -> anyhow::Result<bool> {
    let mut watched = [PollFd::new(input, PollFlags::POLLIN)];
    if input.is_terminal() || poll(&mut watched, PollTimeout::ZERO)? == 0 {
        return Ok(true);
    }
    // Under `nohup`, the input cannot be read at all.
    let has_data = nix::unistd::read(input, &mut [0]).is_ok_and(|length| length > 0);
    ensure!(
        !has_data,
        "a one-off command cannot read input. Use `docker exec -i {service}.1 COMMAND`, or add `</dev/null`"
    );
    Ok(false)
}

/// Keeps this single-threaded process alive until it has removed the job. A hangup is not caught, so that a lost
/// connection aborts no migration.
fn catch_signals() -> nix::Result<SignalFd> {
    let signals = SigSet::from_iter([Signal::SIGINT, Signal::SIGTERM]);
    signals.thread_block()?;
    SignalFd::with_flags(&signals, SfdFlags::SFD_NONBLOCK | SfdFlags::SFD_CLOEXEC)
}

/// Shows the output of the job until it ends or a signal arrives, and returns the exit code.
fn follow(
    host: &impl Host,
    project: &ProjectOptions,
    job: &str,
    signals: &SignalFd,
) -> anyhow::Result<u8> {
    let mut printer: Option<LogPrinter> = None;
    let mut progress_at = Instant::now();
    loop {
        let printed = printer.as_mut().map(|printer| printer.0.try_wait()).transpose()?.flatten();
        if let Some(signal) = signals.read_signal()? {
            return Ok(SIGNAL_EXIT_BASE + u8::try_from(signal.ssi_signo)?);
        }
        // A reader such as `head` ends the printer with SIGPIPE.
        if let Some(signal) = printed.and_then(|status| status.signal()) {
            return Ok(SIGNAL_EXIT_BASE + u8::try_from(signal)?);
        }
        let progress = match tasks_of::<Value>(host, job) {
            Ok(tasks) => Progress::of(tasks.first()),
            Err(error) => Progress::Stalled(format!("{error:#}")),
        };
        match progress {
            Progress::Failed(cause) => bail!("cannot run the command: {cause}"),
            Progress::Stalled(cause) => {
                ensure!(progress_at.elapsed() < STALL_TIME, "cannot run the command: {cause}");
            }
            Progress::Starting => progress_at = Instant::now(),
            Progress::Started { container, exit_code } => {
                progress_at = Instant::now();
                if printer.is_none() {
                    printer = Some(LogPrinter::start(project, &container)?);
                }
                if let Some((code, status)) = exit_code.zip(printed) {
                    ensure!(
                        status.success() || print_service_log(project, job)?,
                        "the command exited with {code}, but its output is incomplete"
                    );
                    return Ok(code);
                }
            }
        }
        sleep(PAUSE);
    }
}

/// Prints the log of an ended job, and returns true on success. A caller in a container cannot follow a container on
/// another node.
fn print_service_log(project: &ProjectOptions, job: &str) -> io::Result<bool> {
    let mut command = docker::cli(project);
    command.args(["service", "logs", "--raw", "--", job]).stdin(Stdio::null());
    Ok(command.status()?.success())
}

/// Process that copies a container's log to standard output and standard error until the container stops.
struct LogPrinter(Child);

impl LogPrinter {
    fn start(project: &ProjectOptions, container: &str) -> io::Result<Self> {
        let mut command = docker::cli(project);
        command.args(["logs", "--follow", "--", container]).stdin(Stdio::null());
        command.spawn().map(Self)
    }
}

impl Drop for LogPrinter {
    fn drop(&mut self) {
        let _killed = self.0.kill();
        let _reaped = self.0.wait();
    }
}
