//! Pure: converts the output of `docker compose config --format json` to a stack file.

mod container;
pub(crate) mod document;
pub(crate) mod facts;
mod keys;
pub(crate) mod lenient;
mod lifecycle;
mod mounts;
mod networks;
mod placement;
mod ports;
mod report;
mod resources;
pub(crate) mod schema;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use serde_json::{Value, json};
use swarmnet_model::name::check_dns_name;

use self::document::{members_mut, remove, set_default};
use self::facts::Facts;
use self::lenient::read;
pub(crate) use self::placement::is_pin;
use self::report::Report;
use self::schema::{FileDefinition, Project, Service};

#[derive(Default)]
pub(crate) struct Conversion {
    pub(crate) name: String,
    pub(crate) stack: Value,
    pub(crate) report: Report,
    /// Images that Compose builds, by service.
    pub(crate) builds: BTreeMap<String, String>,
    pub(crate) inline_files: Vec<InlineFile>,
    /// Bind sources that Compose would create.
    pub(crate) directories: Vec<String>,
}

/// Secret or config whose data a stack file cannot hold. The stack declares it as external.
pub(crate) struct InlineFile {
    /// `secrets` or `configs`.
    pub(crate) section: &'static str,
    pub(crate) key: String,
    /// Name, labels and template driver.
    pub(crate) definition: Value,
    pub(crate) source: Source,
}

pub(crate) enum Source {
    Content(String),
    Variable(String),
}

pub(crate) fn convert(mut stack: Value, facts: &Facts) -> Conversion {
    let mut report = Report::default();
    keys::filter(&mut stack, &mut report);
    let project: Project = read(&stack);
    remove(&mut stack, &["name"]);
    let name = project.name.to_string();
    if name.is_empty() || project.services.is_empty() {
        report.refuse("services", "the project needs a name and at least one service");
    }
    lifecycle::translate_dependencies(&mut stack);
    networks::translate(&mut stack, &mut report);
    mounts::name_anonymous_volumes(&mut stack, &name, facts, &mut report);
    let mut builds = BTreeMap::new();
    let mut directories = Vec::new();
    for (key, service) in members_mut(&mut stack, "services") {
        let path = format!("services.{key}");
        if let Err(error) = check_dns_name(&format!("{name}_{key}")) {
            report.refuse(&path, &error.message);
        }
        let Service { build, image, .. } = read(service);
        if build.is_some() {
            let image = image.map_or_else(|| format!("{name}-{key}"), |image| image.to_string());
            remove(service, &["build"]);
            set_default(service, &["image"], image.as_str());
            builds.insert(key.clone(), image);
        }
        container::translate(service, &path, &mut report);
        resources::translate(service, &path, &mut report);
        ports::translate(service, &path, &mut report);
        directories.extend(mounts::translate(service, &path, &mut report));
        // This step reads the results of the others.
        lifecycle::translate(service);
    }
    placement::pin(&mut stack, facts, &mut report);
    let inline_files = take_inline_files(&mut stack);
    Conversion { name, stack, report, builds, inline_files, directories }
}

fn take_inline_files(stack: &mut Value) -> Vec<InlineFile> {
    let mut files = Vec::new();
    for section in ["secrets", "configs"] {
        for (key, object) in members_mut(stack, section) {
            let FileDefinition { content, environment, .. } = read(object);
            remove(object, &["content", "environment"]);
            let content = content.map(|content| Source::Content(content.literal()));
            let variable = environment.map(|variable| Source::Variable(variable.to_string()));
            if let Some(source) = variable.or(content) {
                files.push(InlineFile {
                    section,
                    key: key.clone(),
                    definition: object.clone(),
                    source,
                });
                *object = external(object);
            }
        }
    }
    files
}

/// Returns the definition that refers to an existing secret or config.
pub(crate) fn external(definition: &Value) -> Value {
    let FileDefinition { name, .. } = read(definition);
    json!({"name": name, "external": true})
}
