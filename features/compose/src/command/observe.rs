//! Reads what exists: on this machine, in the swarm, on its nodes and in registries.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io::ErrorKind;
use std::os::unix::fs::MetadataExt as _;

use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use swarmnet_docker_client::inventory::{ImageFacts, Inventory};
use swarmnet_docker_client::objects::{FileObject, Image};
use swarmnet_docker_client::transport::escaped;
use swarmnet_model::diagnostics::activity::ListedJob;
use swarmnet_model::node::constraint::architecture;
use swarmnet_model::service::STACK_LABEL;
use swarmnet_model::volume_move::ListedVolume;

use super::{docker, images, record};
use crate::convert::document::text;
use crate::convert::schema::{Mount, Project};
use crate::convert::values::Text;
use crate::host::{DeployOptions, Host, ProjectOptions};
use crate::observed::{FileFacts, Observed};
use crate::plan::images::{choose_all, is_built};

/// Lists the objects of a stack at an API path.
pub(super) fn of_stack<T: DeserializeOwned>(
    host: &impl Host,
    path: &str,
    stack: &str,
) -> anyhow::Result<Vec<T>> {
    let filters = escaped(&json!({"label": [format!("{STACK_LABEL}={stack}")]}).to_string());
    host.ask(&format!("GET /{path}?status=true&filters={filters}"))
}

pub(super) fn inventory(host: &impl Host, project: &str) -> anyhow::Result<Inventory> {
    host.ask(&format!("POST /swarm/projects/{}/inventory", escaped(project)))
}

fn matching_nodes(
    host: &impl Host,
    project: &Project,
) -> anyhow::Result<BTreeMap<String, BTreeSet<String>>> {
    let services = project.services.iter().map(|(_, service)| service);
    let parameters: BTreeSet<_> = services
        .flat_map(|service| service.deploy.placement.constraints.iter())
        .map(|constraint| format!("constraint={}", escaped(constraint)))
        .collect();
    host.ask(&format!("GET /swarm/constraints?{}", Vec::from_iter(parameters).join("&")))
}

/// Returns the times at which secrets and configs have last changed.
pub(super) fn update_times(
    host: &impl Host,
    files: &[(&str, String)],
) -> anyhow::Result<Vec<String>> {
    let mut times = Vec::new();
    for (section, name) in files {
        let object: Value = host.ask(&format!("GET /{section}/{}", escaped(name)))?;
        times.push(text(&object["UpdatedAt"]));
    }
    Ok(times)
}

/// Returns what is known without a daemon.
pub(super) fn machine(args: &ProjectOptions, project: &Project) -> anyhow::Result<Observed> {
    Ok(Observed {
        name: project.name.to_string(),
        hostname: nix::unistd::gethostname()?.to_string_lossy().into_owned(),
        directory: docker::directory(args)?,
        declared_services: project.services.iter().map(|(key, _)| key.clone()).collect(),
        ..Observed::default()
    })
}

/// Returns what a conversion needs.
pub(super) fn swarm(
    host: &impl Host,
    args: &ProjectOptions,
    project: &Project,
) -> anyhow::Result<Observed> {
    let mut attachments = project.services.iter().flat_map(|(_, service)| service.networks.iter());
    let has_fixed_addresses = attachments.any(|(_, attachment)| attachment.ipv4_address.is_some());
    let mut observed = Observed {
        services: host.ask("GET /services?status=true")?,
        inventory: inventory(host, &project.name)?,
        tasks: if has_fixed_addresses {
            host.ask("GET /tasks")?
        } else {
            of_stack(host, "tasks", &project.name)?
        },
        matching_nodes: matching_nodes(host, project)?,
        now: host.now(),
        networks: host.ask("GET /networks")?,
        record: record::read(host, &project.name)?.0,
        ..machine(args, project)?
    };
    if let Some(node) = observed.inventory.nodes.iter().find(|node| node.is_local) {
        observed.hostname.clone_from(&node.hostname);
    }
    for volume in host.ask::<Vec<ListedVolume>>("GET /swarm/volumes?sizes=false")? {
        observed.volume_homes.entry(volume.name).or_default().insert(volume.node);
    }
    for (key, service) in project.services.iter() {
        let name = project.image_of(key);
        let image: Option<Image> = host.find(&format!("GET /images/{}/json", escaped(&name)))?;
        let wanted = service.platform.split('/').nth(1).map(architecture);
        let image = image.filter(|image| wanted.is_none_or(|wanted| wanted == image.architecture));
        observed.images.extend(image.map(|image| (name, ImageFacts::from(&image))));
    }
    Ok(observed)
}

pub(super) fn for_deploy(
    host: &impl Host,
    args: &DeployOptions,
    project: &Project,
    fetched: BTreeMap<String, bool>,
) -> anyhow::Result<Observed> {
    let mut observed = Observed { fetched, ..swarm(host, &args.project, project)? };
    let jobs: Vec<ListedJob> = host.ask("GET /swarm/jobs")?;
    observed.failed_jobs =
        jobs.into_iter().filter(ListedJob::has_failed).map(|job| job.name).collect();
    for section in BTreeSet::from_iter(project.files().map(|(section, ..)| section)) {
        let objects: Vec<FileObject> = host.ask(&format!("GET /{section}"))?;
        observed.files.extend(objects.iter().map(|object| (section, object.spec.name.clone())));
    }
    read_files(&args.project, project, &mut observed)?;
    if !observed.orphans().is_empty() || !observed.compose_nodes().is_empty() {
        // This fails if a disabled profile lacks its `env_file`, which matters only before a removal.
        match docker::services_of_all_profiles(&args.project) {
            Err(error) if args.remove_orphans => return Err(error),
            services => observed.declared_services.extend(services.unwrap_or_default()),
        }
    }
    let choices = choose_all(project, &observed);
    let pulled = choices.iter().filter(|(key, _)| !is_built(project, &project.image_of(key)));
    let mut references: BTreeSet<_> =
        pulled.filter_map(|(_, choice)| choice.in_registry()).collect();
    references.retain(|reference| images::is_pullable(host, args, reference));
    observed.pullable = references;
    Ok(observed)
}

fn read_files(
    args: &ProjectOptions,
    project: &Project,
    observed: &mut Observed,
) -> anyhow::Result<()> {
    let binds =
        project.services.iter().flat_map(|(_, service)| service.binds()).map(Mount::host_path);
    let files = project
        .files()
        .filter_map(|(_, _, definition)| definition.file.as_ref())
        .map(Text::literal);
    let mut lacks_path = false;
    for path in binds.chain(files) {
        let facts = match fs::metadata(&path) {
            Ok(file) => FileFacts {
                // Opening a pipe would wait for its writer.
                is_readable: if file.is_file() {
                    File::open(&path).is_ok()
                } else {
                    !file.is_dir()
                },
                size: file.is_file().then_some(file.len()),
                mode: file.mode(),
                uid: file.uid(),
                gid: file.gid(),
            },
            // The engine may see what this user cannot.
            Err(error) if error.kind() == ErrorKind::PermissionDenied => FileFacts::default(),
            Err(_) => {
                lacks_path = true;
                continue;
            }
        };
        observed.paths.insert(path.into(), facts);
    }
    observed.omits_false_bind_option = lacks_path && docker::omits_false_bind_option(args)?;
    for name in project.files().filter_map(|(_, _, definition)| definition.environment.as_ref()) {
        observed.variables.insert(name.to_string(), docker::variable(args, name)?);
    }
    Ok(())
}
