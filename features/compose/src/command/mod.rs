//! `swarmnet compose deploy` and `convert`.

mod apply;
pub(crate) mod docker;
mod images;
mod lock;
mod observe;
pub(crate) mod one_off;
mod record;
mod requests;
pub(crate) mod target;
mod wait;

use std::collections::BTreeMap;
use std::io::{self, Read as _, Write as _};
use std::mem;

use anyhow::{Context as _, ensure};
use swarmnet_model::service::image_name::canonical;

use self::lock::Lock;
use crate::convert::report::Report;
use crate::convert::{Input, convert, stack_file};
use crate::host::{DeployOptions, Host, ProjectOptions};
use crate::observed::Observed;
use crate::plan::images::choose_all;
use crate::plan::{Plan, facts, hostnames, plan, pulls};

const INPUT_BYTES_MAX: u64 = 64 << 20;

/// Deploys the project as a stack, and waits until its services run.
///
/// # Errors
/// The project is refused, a step fails, or a service does not start.
pub fn deploy(host: &impl Host, args: &DeployOptions) -> anyhow::Result<()> {
    target::check(host, &args.project)?;
    let input = docker::read_project(&args.project)?;
    if args.dry_run {
        return print_plan(host, args, &input);
    }
    // The lock also covers the build, because two copies of a project give their images the same names.
    lock::with(host, &input.project.name, args.timeout, |lock| {
        if !lock.has_waited || args.project.reads_standard_input() {
            return deploy_alone(host, args, &input, lock);
        }
        // The files may have changed meanwhile, and a build would use the new ones.
        let current = docker::read_project(&args.project)?;
        ensure!(
            *current.project.name == *input.project.name,
            "the name of the project has changed; deploy again"
        );
        deploy_alone(host, args, &current, lock)
    })
}

fn print_plan(host: &impl Host, args: &DeployOptions, input: &Input) -> anyhow::Result<()> {
    let observed = observe::for_deploy(host, args, &input.project, BTreeMap::new())?;
    let plan = accepted_plan(host, input, &observed, args)?;
    print_notes(host, &plan.report.notes);
    print_notes(host, &plan.takeover.obstacles);
    for line in &plan.summary {
        host.print(&host.plain(line))?;
    }
    Ok(())
}

fn deploy_alone(
    host: &impl Host,
    args: &DeployOptions,
    input: &Input,
    lock: &Lock,
) -> anyhow::Result<()> {
    let project = &input.project;
    let mut observed = observe::for_deploy(host, args, project, BTreeMap::new())?;
    let fetches = pulls::plan(project, &observed, args, &mut Report::default());
    if !fetches.is_empty() {
        // Refusals come before a long build. Afterwards, the images are known and the swarm may have changed.
        observed.fetched =
            fetches.keys().map(|key| (canonical(&project.image_of(key)), true)).collect();
        observed.is_before_fetch = true;
        accepted_plan(host, input, &observed, args)?;
        let fetched = images::fetch(&args.project, project, &fetches)?;
        observed = observe::for_deploy(host, args, project, fetched)?;
    }
    let plan = accepted_plan(host, input, &observed, args)?;
    print_notes(host, &plan.report.notes);
    // This precedes the request to stop Docker Compose, so that it adds nothing to the downtime.
    for (name, copy) in &plan.copies {
        images::copy(host, name, copy)?;
    }
    refuse(host, &plan.takeover.obstacles)?;
    apply::run(host, args, lock, plan)
}

/// Returns a plan that neither this command nor the managers refuse. Its obstacles may remain.
fn accepted_plan(
    host: &impl Host,
    input: &Input,
    observed: &Observed,
    args: &DeployOptions,
) -> anyhow::Result<Plan> {
    let mut plan = plan(input, observed, args);
    let mut report = mem::take(&mut plan.report);
    // The managers would repeat many of the plan's own refusals.
    if report.refusals.is_empty() {
        requests::check(host, &args.project, &plan, &mut report)?;
    }
    if !report.refusals.is_empty() && !args.dry_run {
        report.refusals.append(&mut plan.takeover.obstacles);
    }
    refuse(host, &report.refusals)?;
    Ok(Plan { report, ..plan })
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
    let input = if reads_input {
        let document = serde_json::from_reader(io::stdin().lock().take(INPUT_BYTES_MAX)).context(
            "standard input must be the output of `docker compose config --format json`",
        )?;
        Input::read(document)?
    } else {
        docker::read_project(args)?
    };
    let project = &input.project;
    // The command also works on a machine that is no manager.
    let observed =
        observe::swarm(host, args, project).or_else(|_| observe::machine(args, project))?;
    let mut facts = facts::derive(project, &observed, &choose_all(project, &observed));
    // Without a daemon, it is unknown whether a new alias would restart a service.
    facts.container_names.retain(|_, _| !observed.inventory.nodes.is_empty());
    let mut conversion = convert(&input, &facts);
    hostnames::assign(&mut conversion.stack, project, &observed, &mut BTreeMap::new());
    if conversion.nodes.values().any(|node| *node == observed.hostname) {
        target::check(host, args)?;
    }
    let report = &mut conversion.report;
    refuse(host, &report.refusals)?;
    for (key, service) in project.services.iter() {
        if service.build.is_some() {
            let advice = format!(
                "run `docker compose build` and `swarmnet image push {}` first",
                project.image_of(key)
            );
            report.note(&format!("services.{key}.build"), &advice);
        }
        if !service.pull_policy.is_empty() {
            report.note(
                &format!("services.{key}.pull_policy"),
                "dropped: it applies only to `swarmnet compose deploy`",
            );
        }
    }
    for file in &conversion.inline_files {
        let name = &file.name;
        let command = format!("docker {} create {name} -", file.section.trim_end_matches('s'));
        report.note(
            &format!("{}.{}", file.section, file.key),
            &format!("a stack file cannot hold its content or environment variable; pass the data to `{command}` first"),
        );
    }
    print_notes(host, &report.notes);
    Ok(writeln!(io::stdout(), "{}", stack_file(conversion.stack))?)
}

fn refuse(host: &impl Host, refusals: &[String]) -> anyhow::Result<()> {
    let refusals: Vec<_> = refusals.iter().map(|refusal| host.plain(refusal)).collect();
    ensure!(refusals.is_empty(), "the project cannot run as a stack:\n  {}", refusals.join("\n  "));
    Ok(())
}

fn print_notes(host: &impl Host, notes: &[String]) {
    for note in notes {
        eprintln!("note: {}", host.plain(note));
    }
}
