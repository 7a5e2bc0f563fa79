//! `swarmnet compose deploy`: builds, pushes and deploys a converted project.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::os::fd::AsRawFd as _;
use std::path::Path;

use anyhow::{Context as _, ensure};
use serde_json::json;
use sha2::{Digest as _, Sha256};
use swarmnet_docker_client::objects::{FileObject, Image, Network};
use swarmnet_docker_client::transport::escaped;
use swarmnet_model::diagnostics::activity::ListedJob;
use swarmnet_model::service::STACK_LABEL;
use swarmnet_model::service::image_name::{BUILT_IMAGES, canonical};
use swarmnet_model::service::image_push::{PushRequest, PushState, PushedImage};

use super::deployed::DeployedService;
use super::observe::{PROJECT_LABEL, labelled};
use super::{docker, wait};
use crate::convert::document::{self, entry, members_mut, take, text};
use crate::convert::lenient::read;
use crate::convert::schema::{FileDefinition, Project, Service};
use crate::convert::{Conversion, InlineFile, Source, external};
use crate::host::{DeployOptions, Host, ProjectOptions};

/// Label of a job, with a digest of the stack with which it was deployed.
const DIGEST_LABEL: &str = "compose.swarmnet.digest";
/// Label of a secret or config whose data in the project is only its first value.
const INITIAL_LABEL: &str = "compose.swarmnet.initial";
const DIGEST_BYTES: usize = 8;

pub(super) fn run(
    host: &impl Host,
    args: &DeployOptions,
    mut conversion: Conversion,
) -> anyhow::Result<()> {
    let stack: Project = read(&conversion.stack);
    let services =
        stack.services.iter().map(|(key, _)| format!("{}_{key}", conversion.name)).collect();
    distribute_images(host, args, &mut conversion)?;
    // Before the inline files, whose paths differ in each run.
    skip_finished_jobs(host, &mut conversion)?;
    let _open_files = supply_inline_files(&args.project, &mut conversion)?;
    keep_changed_files(host, &mut conversion)?;
    for directory in conversion.directories.iter().filter(|path| !Path::new(path).exists()) {
        fs::create_dir_all(directory)
            .with_context(|| format!("creating the bind source {directory}"))?;
    }
    remove_local_networks(host, &conversion)?;
    docker::deploy_stack(host, args, &conversion.name, &conversion.stack)?;
    wait::until_running(host, &conversion.name, &services, args.timeout)
}

fn digest(text: &str) -> String {
    Sha256::digest(text)[..DIGEST_BYTES].iter().map(|byte| format!("{byte:02x}")).collect()
}

/// Builds the images, and copies them under a tag that follows from their content. So only services with a changed
/// image are updated, and a rollback finds the previous image.
fn distribute_images(
    host: &impl Host,
    args: &DeployOptions,
    conversion: &mut Conversion,
) -> anyhow::Result<()> {
    let inspect = |image: &str| host.ask::<Image>(&format!("GET /images/{}/json", escaped(image)));
    let outdated =
        conversion.builds.iter().filter(|(_, image)| args.build || inspect(image).is_err());
    let outdated: Vec<_> = outdated.map(|(service, _)| service).collect();
    if !outdated.is_empty() {
        let status =
            docker::compose(&args.project).args(["build", "--"]).args(outdated).status()?;
        ensure!(status.success(), "`docker compose build` failed");
    }
    let by_image: BTreeMap<_, _> =
        conversion.builds.iter().map(|(service, image)| (image, service)).collect();
    for (built, service) in by_image {
        let inspected = inspect(built)?;
        let repository = format!("{BUILT_IMAGES}/{}/{}", conversion.name, service.to_lowercase());
        let tag = &inspected.content_id()[..2 * DIGEST_BYTES];
        let image = format!("{repository}:{tag}");
        ensure!(
            docker::cli(&args.project).args(["tag", &inspected.id, &image]).status()?.success(),
            "tagging {built} failed"
        );
        host.adopt_image(&PushedImage { image: image.clone(), was_absent: true })?;
        host.print(&format!("Copying {image}"))?;
        let states = host.push_image(&PushRequest { image: image.clone(), nodes: Vec::new() })?;
        let has_other_platform =
            states.iter().any(|state| matches!(state, PushState::OtherPlatform { .. }));
        // Other services may use the image without building it.
        for (_, user) in members_mut(&mut conversion.stack, "services") {
            let used = read::<Service>(user).image.unwrap_or_default();
            if canonical(&used) != canonical(built) {
                continue;
            }
            *entry(user, &["image"]) = json!(image);
            if has_other_platform {
                document::push(
                    user,
                    &["deploy", "placement", "constraints"],
                    json!(format!("node.platform.arch=={}", inspected.architecture)),
                );
            }
        }
    }
    Ok(())
}

/// Leaves out the jobs that have succeeded with the same stack, because every update runs a job again.
fn skip_finished_jobs(host: &impl Host, conversion: &mut Conversion) -> anyhow::Result<()> {
    let digest = digest(&conversion.stack.to_string());
    let unchanged: Vec<DeployedService> = labelled(host, "services", DIGEST_LABEL, &digest)?;
    let jobs: Vec<ListedJob> = host.ask("GET /swarm/jobs")?;
    let stack: Project = read(&conversion.stack);
    let services = entry(&mut conversion.stack, &["services"]);
    for (key, _) in stack.services.iter().filter(|(_, service)| service.is_job()) {
        let name = format!("{}_{key}", conversion.name);
        let has_failed = jobs.iter().any(|job| job.name == name && job.has_failed());
        if !has_failed && unchanged.iter().any(|service| service.spec.name == name) {
            take(services, key);
        } else {
            *entry(services, &[key, "deploy", "labels", DIGEST_LABEL]) = json!(digest);
        }
    }
    Ok(())
}

/// Returns the files, which must stay open until the CLI has read them.
fn supply_inline_files(
    args: &ProjectOptions,
    conversion: &mut Conversion,
) -> anyhow::Result<Vec<File>> {
    let mut files = Vec::new();
    for InlineFile { section, key, mut definition, source } in conversion.inline_files.drain(..) {
        let content = match source {
            Source::Content(content) => content,
            Source::Variable(name) => docker::variable(args, &name)
                .with_context(|| format!("{section}.{key}.environment"))?,
        };
        let file = docker::memory_file(&content)?;
        *entry(&mut definition, &["file"]) =
            json!(format!("/proc/{}/fd/{}", std::process::id(), file.as_raw_fd()));
        *entry(&mut conversion.stack, &[section, &key]) = definition;
        files.push(file);
    }
    Ok(files)
}

/// Keeps the present data of secrets and configs that a job maintains, such as a certificate.
fn keep_changed_files(host: &impl Host, conversion: &mut Conversion) -> anyhow::Result<()> {
    for section in ["secrets", "configs"] {
        let existing: Vec<FileObject> = labelled(host, section, STACK_LABEL, &conversion.name)?;
        for (_, definition) in members_mut(&mut conversion.stack, section) {
            let FileDefinition { name, labels, .. } = read(definition);
            let exists = existing.iter().any(|object| name == object.spec.name);
            if exists && labels.get(INITIAL_LABEL).is_some_and(|value| text(value) == "true") {
                *definition = external(definition);
            }
        }
    }
    Ok(())
}

/// Removes the bridge networks of `docker compose up` whose names the stack needs.
fn remove_local_networks(host: &impl Host, conversion: &Conversion) -> anyhow::Result<()> {
    let stack: Project = read(&conversion.stack);
    for network in labelled::<Network>(host, "networks", PROJECT_LABEL, &conversion.name)? {
        let is_replaced = stack
            .networks
            .iter()
            .any(|(_, definition)| *definition.name == network.name && !definition.external);
        if is_replaced && network.scope == "local" {
            host.print(&format!("Removing the local network {}", network.name))?;
            host.remove_network(&network.id)?;
        }
    }
    Ok(())
}
