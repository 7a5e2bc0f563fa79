//! Pure: compares a project with what exists, and decides everything that a deploy does or refuses.

mod changes;
mod conflicts;
mod constraints;
mod data;
pub(crate) mod facts;
mod files;
pub(crate) mod hostnames;
pub(crate) mod images;
mod network_changes;
mod networks;
mod order;
pub(crate) mod outcome;
pub(crate) mod pulls;
mod summary;
mod takeover;
#[cfg(test)]
mod tests;
mod volume_changes;

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::time::Duration;

use serde_json::Value;

pub(crate) use self::changes::{SkippedJob, digest};
pub(crate) use self::files::FileData;
use self::images::ImageCopy;
use self::takeover::Takeover;
use crate::convert::facts::Facts;
use crate::convert::health::test_command;
use crate::convert::report::Report;
use crate::convert::schema::Project;
use crate::convert::{Input, convert, read_stack, service_name};
use crate::host::DeployOptions;
use crate::observed::Observed;
use crate::observed::record::Record;
use crate::rollout::{LONG_STABLE_TIME, STABLE_TIME};

/// The fields from `copies` on are in the order in which a deploy applies them.
pub(crate) struct Plan {
    pub(crate) name: String,
    pub(crate) report: Report,
    /// Lines for `--dry-run`.
    pub(crate) summary: Vec<String>,
    /// Images by the name under which the nodes get them.
    pub(crate) copies: BTreeMap<String, ImageCopy>,
    pub(crate) directories: BTreeSet<PathBuf>,
    pub(crate) record: Record,
    pub(crate) removed_services: Vec<String>,
    pub(crate) inline_files: Vec<FileData>,
    /// Keys of the services, in groups that are deployed one after the other.
    pub(crate) groups: Vec<BTreeSet<String>>,
    pub(crate) stack: Value,
    /// True if somebody has changed an image by hand, which `docker stack deploy` would keep by default.
    pub(crate) resets_images: bool,
    pub(crate) skipped_jobs: Vec<SkippedJob>,
    pub(crate) awaited_services: BTreeSet<String>,
    /// Time for which the services must keep running.
    pub(crate) stable_time: Duration,
    /// All services of the stack, for the final comparison.
    pub(crate) typed_stack: Project,
    pub(crate) takeover: Takeover,
}

pub(crate) fn plan(input: &Input, observed: &Observed, options: &DeployOptions) -> Plan {
    let project = &input.project;
    let choices = images::choose_all(project, observed);
    let mut facts = facts::derive(project, observed, &choices);
    facts.may_discard_volumes = options.discard_anonymous_volumes;
    let mut conversion = convert(input, &facts);
    let pulls = pulls::plan(project, observed, options, &mut conversion.report);
    let copies = images::assign(&mut conversion, project, observed, &choices, &pulls, options);
    files::keep_modes(&mut conversion, project, observed);
    let stack = read_stack(&conversion.stack, &mut conversion.report);
    // The digests cover what comes before, and nothing that differs between a first and a second deploy.
    let mut changes = changes::mark(&mut conversion, &stack, observed);
    let hostnames = hostnames::assign(&mut conversion.stack, project, observed, &mut changes);
    let inline_files = files::supply(&mut conversion, project, observed);
    let takeover = takeover::plan(&mut conversion, &stack, observed);
    takeover::check_predecessors(project, observed, &facts, &pulls, &mut conversion.report);

    let removed_services = conflicts::orphans_to_remove(observed, options, &mut conversion.report);
    conflicts::check(&stack, &mut conversion, observed, &removed_services);
    constraints::check(&stack, &mut conversion, observed, &facts);
    networks::check(project, &stack, observed, &removed_services, &mut conversion.report);
    volume_changes::check(&stack, &mut conversion, observed, &facts);
    let directories = data::check(&stack, &mut conversion, observed);
    let record = Record {
        images: images::record(&stack),
        container_names: facts::names_to_record(&project.name, &facts),
        hostnames,
        unfinished_takeover: takeover.origin.clone(),
        ..data::record(&stack, &conversion, observed)
    };
    let mut summary = summary::of_services(&stack, &conversion, observed, &facts, &changes, &pulls);
    summary.extend(summary::of_orphans(observed, options.remove_orphans));
    let skipped_jobs =
        changes::take_skipped_jobs(&mut conversion.stack, &stack, &changes, observed);
    // The last step of a takeover closes the way back.
    let needs_time = takeover.is_reversible || has_new_unchecked_server(&stack, observed, &facts);
    Plan {
        awaited_services: changes.keys().map(|key| service_name(&conversion.name, key)).collect(),
        resets_images: images::are_changed_by_hand(&stack, observed),
        name: conversion.name,
        report: conversion.report,
        summary,
        copies,
        directories,
        record,
        removed_services,
        inline_files,
        groups: order::groups(project, conflicts::releasing_ports(&stack, observed)),
        stack: conversion.stack,
        skipped_jobs,
        stable_time: if needs_time { LONG_STABLE_TIME } else { STABLE_TIME },
        typed_stack: stack,
        takeover,
    }
}

/// True if only time can show that a new service works. Updates have a monitor period for that.
fn has_new_unchecked_server(stack: &Project, observed: &Observed, facts: &Facts) -> bool {
    stack.services.iter().any(|(key, service)| {
        observed.deployed(key).is_none()
            && !service.is_job()
            && service.deploy.replicas != Some(0)
            && test_command(service, facts.images.get(key)).is_none()
    })
}
