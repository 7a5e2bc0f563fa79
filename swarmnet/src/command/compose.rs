//! `swarmnet compose`: gives `swarmnet-compose` its arguments, the daemon and the terminal.

use std::io;
use std::path::Path;

use serde::de::DeserializeOwned;
use swarmnet_compose::{DeployOptions, Host, ProjectOptions, deploy, print_stack};
use swarmnet_docker_client::Api;
use swarmnet_model::diagnostics::health::Alert;
use swarmnet_model::service::image_push::{PushRequest, PushState, PushedImage};

use super::{api, image, status};
use crate::cli::{ComposeAction, ProjectArgs, output};

pub(super) fn run(action: &ComposeAction) -> anyhow::Result<()> {
    match action {
        ComposeAction::Convert { input, project } => print_stack(
            &ThisHost { socket: &project.daemon.socket },
            &project_options(project),
            input.is_some(),
        ),
        ComposeAction::Deploy(args) => {
            let options = DeployOptions {
                project: project_options(&args.project),
                build: args.build,
                with_registry_auth: args.with_registry_auth,
                timeout: args.timeout,
            };
            deploy(&ThisHost { socket: &args.project.daemon.socket }, &options)
        }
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
    fn ask<T: DeserializeOwned>(&self, request: &str) -> anyhow::Result<T> {
        api::ask(self.socket, request, &[])
    }

    fn remove_network(&self, id: &str) -> anyhow::Result<()> {
        api::runtime()?.block_on(Api::new(self.socket).delete(&format!("/networks/{id}")))?;
        Ok(())
    }

    fn adopt_image(&self, image: &PushedImage) -> anyhow::Result<()> {
        api::ask_json(self.socket, "POST /swarm/images/adopt", image)
    }

    fn push_image(&self, request: &PushRequest) -> anyhow::Result<Vec<PushState>> {
        image::push(self.socket, request)
    }

    fn print(&self, text: &str) -> io::Result<()> {
        writeln!(output::stdout(), "{text}")
    }

    fn plain(&self, text: &str) -> String {
        output::plain(text)
    }

    fn alert_text(&self, alert: &Alert) -> String {
        status::alert_text(alert)
    }
}
