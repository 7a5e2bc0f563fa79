//! Runs the docker CLI and Docker Compose.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use anyhow::{Context as _, ensure};
use nix::sys::memfd::{MFdFlags, memfd_create};
use serde_json::{Value, json};
use swarmnet_model::service::image_name::BUILT_IMAGES;

use crate::convert::document::yaml;
use crate::convert::lenient::{Text, read};
use crate::convert::schema::Project;
use crate::host::{DeployOptions, Host, ProjectOptions};

const INSTALL_HINT: &str = "Docker Compose v2 is missing. Install the package docker-compose-plugin from Docker's repository, \
    docker-compose on Debian 13, or docker-compose-v2 on Ubuntu";

#[expect(clippy::disallowed_methods, reason = "Compose reads the project, and the CLI deploys it")]
pub(super) fn cli(args: &ProjectOptions) -> Command {
    let mut command = Command::new("docker");
    command.env_remove("DOCKER_CONTEXT").env_remove("DOCKER_TLS_VERIFY");
    command.env("DOCKER_HOST", format!("unix://{}", args.socket.display()));
    command
}

fn compose_with_variables(args: &ProjectOptions) -> Command {
    let mut command = cli(args);
    command.arg("compose");
    for file in &args.env_files {
        command.arg("--env-file").arg(file);
    }
    command
}

pub(super) fn compose(args: &ProjectOptions) -> Command {
    let mut command = compose_with_variables(args);
    for file in &args.files {
        command.arg("--file").arg(file);
    }
    command.args(args.profiles.iter().map(|profile| format!("--profile={profile}")));
    command.args(args.project_name.iter().map(|name| format!("--project-name={name}")));
    command
}

pub(super) fn directory(args: &ProjectOptions) -> io::Result<PathBuf> {
    let mut file = std::path::absolute(
        args.files.first().map_or(Path::new("compose.yaml"), PathBuf::as_path),
    )?;
    file.pop();
    file.canonicalize()
}

pub(super) fn read_project(args: &ProjectOptions) -> anyhow::Result<Value> {
    let version = cli(args).args(["compose", "version"]).output();
    ensure!(version.is_ok_and(|output| output.status.success()), INSTALL_HINT);
    config(compose(args).stdin(Stdio::inherit()))
}

/// Returns a variable as Compose sees it, from the environment or from `.env`.
pub(super) fn variable(args: &ProjectOptions, name: &str) -> anyhow::Result<String> {
    let project =
        json!({"name": "probe", "services": {"probe": {"image": "none", "environment": [name]}}});
    let mut command = compose_with_variables(args);
    command.arg("--project-directory").arg(directory(args)?).args(["--file", "-"]);
    let resolved = config(command.stdin(memory_file(&project.to_string())?))?;
    let Project { services, .. } = read(&resolved);
    let value = services.get("probe").and_then(|probe| probe.environment.get(name));
    let value = Text::from(value.cloned().unwrap_or_default()).literal();
    ensure!(!value.is_empty(), "the variable {name} is empty or not set");
    Ok(value)
}

fn config(compose: &mut Command) -> anyhow::Result<Value> {
    let output = compose.args(["config", "--format", "json"]).stderr(Stdio::inherit()).output()?;
    ensure!(output.status.success(), "Docker Compose cannot read the project");
    serde_json::from_slice(&output.stdout).context("reading the output of `docker compose config`")
}

/// Returns a file that exists only in memory, so that no password reaches the disk.
pub(super) fn memory_file(content: &str) -> io::Result<File> {
    let file = File::from(memfd_create("swarmnet-compose", MFdFlags::MFD_CLOEXEC)?);
    file.write_all_at(content.as_bytes(), 0)?;
    Ok(file)
}

pub(super) fn deploy_stack(
    host: &impl Host,
    args: &DeployOptions,
    name: &str,
    stack: &Value,
) -> anyhow::Result<()> {
    let mut command = cli(&args.project);
    command.args(["stack", "deploy", "--resolve-image=changed", "--compose-file=-", name]);
    command.args(args.with_registry_auth.then_some("--with-registry-auth"));
    let output = command.stdin(memory_file(&yaml(stack))?).stdout(Stdio::inherit()).output()?;
    // Neither hint applies: this command waits, and has copied the built images.
    let errors = String::from_utf8_lossy(&output.stderr);
    let mut is_about_built_image = false;
    for line in errors.lines().filter(|line| !line.contains("--detach=false")) {
        is_about_built_image |= line.starts_with(&format!("image {BUILT_IMAGES}/"));
        if !is_about_built_image || !output.status.success() {
            eprintln!("{}", host.plain(line));
        }
        is_about_built_image &= !line.is_empty();
    }
    ensure!(output.status.success(), "`docker stack deploy` failed");
    Ok(())
}
