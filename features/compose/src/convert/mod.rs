//! Pure: converts the output of `docker compose config --format json` to a stack file.
//!
//! Each step decides from the typed project and the facts, never from what another step has written. Only the placement
//! and the check of labels read the finished services. The order of the steps still determines the order of the keys,
//! which the digests of jobs cover.

pub(crate) mod anonymous_volumes;
pub(crate) mod binds;
mod container;
pub(crate) mod document;
pub(crate) mod facts;
pub(crate) mod health;
mod keys;
mod lifecycle;
mod mounts;
mod networks;
mod own_labels;
mod placement;
mod ports;
pub(crate) mod proxies;
pub(crate) mod report;
mod resources;
pub(crate) mod schema;
#[cfg(test)]
mod tests;
pub(crate) mod values;

use std::collections::BTreeMap;
use std::mem;

use anyhow::anyhow;
use serde_json::{Value, json};
use swarmnet_model::name::check_dns_name;

use self::binds::Bind;
use self::document::{entry, members_mut, remove, set_default};
use self::facts::Facts;
use self::report::Report;
use self::schema::{FileDefinition, Project, Service};

/// Project as Docker Compose has resolved it.
pub(crate) struct Input {
    pub(crate) project: Project,
    /// Has only the keys that are kept or translated.
    document: Value,
    /// What has happened to the other keys.
    report: Report,
}

impl Input {
    /// # Errors
    /// A value has the wrong type.
    pub(crate) fn read(mut document: Value) -> anyhow::Result<Self> {
        let mut report = Report::default();
        keys::filter(&mut document, &mut report);
        let project = Project::read(&document)
            .map_err(|(path, reason)| anyhow!("the project is invalid: {path}: {reason}"))?;
        Ok(Self { project, document, report })
    }
}

#[derive(Default)]
pub(crate) struct Conversion {
    pub(crate) name: String,
    /// Its services have their names in the project; see [`stack_file`].
    pub(crate) stack: Value,
    pub(crate) report: Report,
    pub(crate) inline_files: Vec<InlineFile>,
    /// Host names of the nodes of pinned services.
    pub(crate) nodes: BTreeMap<String, String>,
    pub(crate) binds: Vec<Bind>,
    /// Descriptions of the published ports, by service.
    pub(crate) ports: BTreeMap<String, Vec<String>>,
}

/// Secret or config whose data a stack file cannot hold. The stack declares it as external.
pub(crate) struct InlineFile {
    /// `secrets` or `configs`.
    pub(crate) section: &'static str,
    pub(crate) key: String,
    pub(crate) name: String,
    /// Name, labels and template driver.
    pub(crate) definition: Value,
    pub(crate) source: Source,
}

pub(crate) enum Source {
    Content(String),
    Variable(String),
}

pub(crate) fn convert(input: &Input, facts: &Facts) -> Conversion {
    let project = &input.project;
    let mut stack = input.document.clone();
    let mut report = input.report.clone();
    remove(&mut stack, &["name"]);
    let name = project.name.to_string();
    if name.is_empty() || project.services.is_empty() {
        report.refuse("services", "the project needs a name and at least one service");
    }
    let aliases = networks::added_aliases(project, facts);
    lifecycle::translate_dependencies(&mut stack, project);
    lifecycle::drop_update_settings_of_jobs(&mut stack, project, &mut report);
    lifecycle::note_default_restarts(project, &mut report);
    networks::translate(&mut stack, project, &aliases, &mut report);
    anonymous_volumes::name(&mut stack, project, facts, &mut report);
    let mut ports = BTreeMap::new();
    for (key, given) in project.services.iter() {
        check_name(project, key, &mut report);
        let service = entry(&mut stack, &["services", key]);
        let added_aliases = aliases.get(key).map_or(&[][..], Vec::as_slice);
        let descriptions =
            translate_service(service, project, (key, given), added_aliases, facts, &mut report);
        ports.insert(key.clone(), descriptions);
    }
    let finished = read_stack(&stack, &mut report);
    own_labels::check(&finished, &mut report);
    let nodes = placement::pin(&mut stack, &finished, facts, &mut report);
    let binds = binds::locate(&mut stack, project, &nodes, facts, &mut report);
    let inline_files = take_inline_files(&mut stack, project);
    Conversion { name, stack, report, inline_files, nodes, binds, ports }
}

/// Returns the typed form of a stack file.
pub(crate) fn read_stack(stack: &Value, report: &mut Report) -> Project {
    Project::read(stack).unwrap_or_else(|(path, reason)| {
        report.refuse(&path, &reason);
        Project::default()
    })
}

fn check_name(project: &Project, key: &str, report: &mut Report) {
    let path = format!("services.{key}");
    let name = service_name(&project.name, key);
    if let Err(error) = check_dns_name(&name) {
        report.refuse(&path, &error.message);
    }
    let in_stack = stack_key(key);
    if in_stack == key {
        return;
    }
    if project.services.contains(&in_stack) {
        report.refuse(
            &path,
            &format!("rename it: a stack calls it {in_stack}, like another service"),
        );
    }
    report.note(
        &path,
        &format!("becomes the service {name}; other containers can still call it {key}"),
    );
}

/// Returns the descriptions of the service's published ports.
fn translate_service(
    service: &mut Value,
    project: &Project,
    (key, given): (&str, &Service),
    added_aliases: &[String],
    facts: &Facts,
    report: &mut Report,
) -> Vec<String> {
    let path = format!("services.{key}");
    if given.build.is_some() {
        set_default(service, &["image"], project.image_of(key));
    }
    remove(service, &["build", "pull_policy", "pull_refresh_after"]);
    let image = facts.images.get(key);
    container::translate(service, given, &path, report);
    health::translate(service, given, key, added_aliases, image);
    proxies::name_port(service, given, &format!("{}-{}", stack_key(key), project.name), image);
    resources::translate(service, given, &path, report);
    let is_isolated = networks::is_isolated(project, given, facts);
    let published = ports::translate(service, given, is_isolated, &path, report);
    mounts::translate(service, given, &path, report);
    networks::assign_fixed_addresses(service, given, published.ports, &path, report);
    let has_added_volumes = !anonymous_volumes::added_targets(key, given, facts).is_empty();
    lifecycle::translate(service, given, &published, has_added_volumes, &path, report);
    published.descriptions
}

/// Returns the name of a service in the stack file. The name of a swarm service cannot contain a dot.
fn stack_key(key: &str) -> String {
    key.replace('.', "-")
}

pub(crate) fn service_name(project: &str, key: &str) -> String {
    format!("{project}_{}", stack_key(key))
}

/// Returns the text for `docker stack deploy`.
pub(crate) fn stack_file(mut stack: Value) -> String {
    let services = members_mut(&mut stack, "services")
        .map(|(key, service)| (stack_key(key), mem::take(service)));
    *entry(&mut stack, &["services"]) = services.collect();
    document::yaml(&stack)
}

fn take_inline_files(stack: &mut Value, project: &Project) -> Vec<InlineFile> {
    let mut files = Vec::new();
    for (section, key, given) in project.files() {
        let object = entry(stack, &[section, key]);
        remove(object, &["content", "environment"]);
        let content = given.content.as_ref().map(|content| Source::Content(content.literal()));
        let variable = given.environment.as_ref().map(|name| Source::Variable(name.to_string()));
        if let Some(source) = variable.or(content) {
            let definition = mem::replace(object, external(given));
            let name = given.name.to_string();
            files.push(InlineFile { section, key: key.clone(), name, definition, source });
        }
    }
    files
}

/// Returns the definition that refers to an existing secret or config.
pub(crate) fn external(definition: &FileDefinition) -> Value {
    json!({"name": *definition.name, "external": true})
}
