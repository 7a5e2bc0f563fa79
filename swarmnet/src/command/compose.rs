//! `swarmnet compose`: gives `swarmnet-compose` its arguments, the daemon and the terminal.

use std::io;
use std::path::Path;
use std::process::ExitCode;

use anyhow::Context as _;
use serde::de::DeserializeOwned;
use serde_json::Value;
use swarmnet_compose::{DeployOptions, Host, ProjectOptions, RunOptions, deploy, print_stack};
use swarmnet_diagnostics::text::{status, untrusted};
use swarmnet_docker_client::Api;
use swarmnet_model::Timestamp;
use swarmnet_model::clock::Clock as _;
use swarmnet_model::diagnostics::health::Finding;
use swarmnet_model::service::image_push::PushRequest;

use super::{api, image};
use crate::cli::{ComposeAction, ProjectArgs, output};
use crate::clock::SystemClock;

pub(super) fn run(action: &ComposeAction) -> anyhow::Result<ExitCode> {
    match action {
        ComposeAction::Convert { input, project } => print_stack(
            &ThisHost { socket: &project.daemon.socket },
            &project_options(project),
            input.is_some(),
        )
        .map(|()| ExitCode::SUCCESS),
        ComposeAction::Deploy(args) => {
            let options = DeployOptions {
                project: project_options(&args.project),
                build: args.build,
                pull: args.pull.clone(),
                remove_orphans: args.remove_orphans,
                dry_run: args.dry_run,
                discard_anonymous_volumes: args.discard_anonymous_volumes,
                with_registry_auth: args.with_registry_auth,
                timeout: args.timeout,
            };
            deploy(&ThisHost { socket: &args.project.daemon.socket }, &options)?;
            Ok(ExitCode::SUCCESS)
        }
        ComposeAction::Run(args) => {
            let (service, command) = args.words.split_first().context("SERVICE is missing")?;
            let options = RunOptions {
                project: project_options(&args.project),
                service: service.clone(),
                command: command.to_vec(),
                entrypoint: args.entrypoint.clone(),
                environment: args.environment.iter().filter_map(|text| variable(text)).collect(),
                user: args.user.clone(),
                workdir: args.workdir.clone(),
            };
            let host = ThisHost { socket: &args.project.daemon.socket };
            swarmnet_compose::run(&host, &options).map(ExitCode::from)
        }
    }
}

/// Reads `NAME=VALUE`, or the name of a variable of this process.
fn variable(text: &str) -> Option<(String, String)> {
    match text.split_once('=') {
        Some((name, value)) => Some((name.to_owned(), value.to_owned())),
        None => Some((text.to_owned(), std::env::var(text).ok()?)),
    }
}

fn project_options(args: &ProjectArgs) -> ProjectOptions {
    ProjectOptions {
        files: args.files.clone(),
        project_name: args.project_name.clone(),
        profiles: args.profiles.clone(),
        env_files: args.env_files.clone(),
        socket: args.daemon.socket.clone(),
    }
}

struct ThisHost<'s> {
    socket: &'s Path,
}

impl Host for ThisHost<'_> {
    fn now(&self) -> Timestamp {
        SystemClock.now()
    }

    fn ask<T: DeserializeOwned>(&self, request: &str) -> anyhow::Result<T> {
        api::ask(self.socket, request, &[])
    }

    fn find<T: DeserializeOwned>(&self, request: &str) -> anyhow::Result<Option<T>> {
        let (method, path) = request.split_once(' ').unwrap_or_default();
        match api::runtime()?.block_on(Api::new(self.socket).call(method, path, None)) {
            Err(failure) if failure.is_missing() => Ok(None),
            answer => Ok(Some(answer?)),
        }
    }

    fn send(&self, request: &str, body: Option<&Value>) -> anyhow::Result<Value> {
        let (method, path) = request.split_once(' ').unwrap_or_default();
        Ok(api::runtime()?.block_on(Api::new(self.socket).call(method, path, body))?)
    }

    fn push_image(&self, request: &PushRequest) -> anyhow::Result<()> {
        image::push(self.socket, request).map(drop)
    }

    fn print(&self, text: &str) -> io::Result<()> {
        writeln!(output::stdout(), "{text}")
    }

    fn plain(&self, text: &str) -> String {
        untrusted::plain(text)
    }

    fn finding_text(&self, finding: &Finding) -> String {
        status::finding_text(finding)
    }
}
