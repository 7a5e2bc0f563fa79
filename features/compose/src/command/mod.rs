//! `swarmnet compose`: reads the project and the swarm, converts, and deploys.

mod deploy;
mod deployed;
mod docker;
mod observe;
mod wait;

use std::io::{self, Read as _, Write as _};

use anyhow::{Context as _, ensure};
use swarmnet_model::name::short_list;

use crate::convert::document::{text, yaml};
use crate::convert::lenient::read;
use crate::convert::schema::FileDefinition;
use crate::convert::{Conversion, convert};
use crate::host::{DeployOptions, Host, ProjectOptions};

const INPUT_BYTES_MAX: u64 = 64 << 20;

/// Deploys the project as a stack, and waits until its services run.
///
/// # Errors
/// The project is refused, a step fails, or a service does not start.
pub fn deploy(host: &impl Host, args: &DeployOptions) -> anyhow::Result<()> {
    let project = docker::read_project(&args.project)?;
    let observed = observe::swarm(host, &args.project, &project)?;
    ensure!(
        observed.running_containers.is_empty(),
        "Docker Compose still runs this project here ({}). Run `docker compose stop` first; the stack then uses the same volumes",
        short_list(&observed.running_containers)
    );
    deploy::run(host, args, checked(host, convert(project, &observed.facts))?)
}

/// Prints the stack file for the project. With `reads_input`, standard input has the project as JSON.
///
/// # Errors
/// The project cannot be read, or is refused.
pub fn print_stack(
    host: &impl Host,
    args: &ProjectOptions,
    reads_input: bool,
) -> anyhow::Result<()> {
    let project = if reads_input {
        serde_json::from_reader(io::stdin().lock().take(INPUT_BYTES_MAX))
            .context("standard input must be the output of `docker compose config --format json`")?
    } else {
        docker::read_project(args)?
    };
    // The command also works on a machine that is no manager.
    let facts = observe::swarm(host, args, &project)
        .map(|observed| observed.facts)
        .or_else(|_| observe::host(args))?;
    let conversion = checked(host, convert(project, &facts))?;
    for (service, image) in &conversion.builds {
        print_note(
            host,
            &format!(
                "services.{service}.build: run `docker compose build` and `swarmnet image push {image}` first"
            ),
        );
    }
    for file in &conversion.inline_files {
        let command = format!(
            "docker {} create {} -",
            file.section.trim_end_matches('s'),
            text(&read::<FileDefinition>(&file.definition).name)
        );
        print_note(
            host,
            &format!(
                "{}.{}: a stack file cannot hold its content or environment variable; pass the data to `{command}` first",
                file.section, file.key
            ),
        );
    }
    Ok(writeln!(io::stdout(), "{}", yaml(&conversion.stack))?)
}

fn checked(host: &impl Host, conversion: Conversion) -> anyhow::Result<Conversion> {
    let refusals = &conversion.report.refusals;
    ensure!(refusals.is_empty(), "the project cannot run as a stack:\n  {}", refusals.join("\n  "));
    for note in &conversion.report.notes {
        print_note(host, note);
    }
    Ok(conversion)
}

fn print_note(host: &impl Host, note: &str) {
    eprintln!("note: {}", host.plain(note));
}
