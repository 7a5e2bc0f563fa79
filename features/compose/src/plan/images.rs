//! Pure: chooses the image of each service, and a reference that means this image on every node.
//!
//! As with Compose, a service runs the image that its name has on this node. The exceptions keep a deploy from
//! changing an image by accident: a takeover keeps the image of the container, and a manager whose image is missing
//! or not newer keeps what another manager or an image updater has deployed.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};
use swarmnet_docker_client::inventory::ImageFacts;
use swarmnet_model::moment;
use swarmnet_model::service::STACK_IMAGE_LABEL;
use swarmnet_model::service::image_name::{
    BUILT_IMAGES, base_name, canonical, digest_for, is_immutable, registry, without_digest,
};

use super::pulls::Fetch;
use crate::convert::Conversion;
use crate::convert::document::{entry, push, text};
use crate::convert::report::Report;
use crate::convert::schema::{Project, Service};
use crate::host::DeployOptions;
use crate::observed::Observed;
use crate::observed::deployed::DeployedService;
use crate::observed::record::KnownImage;

/// Label of a service, with the name of its image in the project.
const NAME_LABEL: &str = "compose.swarmnet.image";
/// Label of a service, with the manager whose image it runs.
const MANAGER_LABEL: &str = "compose.swarmnet.image-from";
/// Label of a service, with the time at which its image was built. A service may have no container to ask.
const CREATED_LABEL: &str = "compose.swarmnet.image-created";
/// Label of a service, with the content id of its image.
const CONTENT_LABEL: &str = "compose.swarmnet.image-content";
/// Label of a container, which changes when its tag is pushed again.
const PUSH_LABEL: &str = "compose.swarmnet.pushed";
const TAG_DIGITS: usize = 16;

pub(crate) struct Choice<'o> {
    /// Name in the project.
    name: String,
    pub(super) origin: Origin<'o>,
    pub(super) image: Option<&'o ImageFacts>,
}

/// Local image that other nodes cannot pull.
#[derive(Default)]
pub(crate) struct ImageCopy {
    pub(crate) id: String,
    /// Ids of the nodes that can run its services.
    pub(crate) nodes: BTreeSet<String>,
}

#[derive(Clone, Copy)]
pub(super) enum Origin<'o> {
    /// Nobody is known to have the image.
    Missing,
    /// The managers have recorded these contents for the tag.
    Pushed(&'o [String]),
    Deployed(&'o DeployedService),
    /// Host name of a node that has the image, or whose container has run an image that no longer exists.
    Node(&'o str),
}

impl Choice<'_> {
    /// True if the name has the chosen image on this node.
    fn is_local(&self, observed: &Observed) -> bool {
        let local = observed.images.get(&self.name);
        local.zip(self.image).is_some_and(|(local, image)| local.has_same_content(image))
    }

    /// Returns the reference that the service gets if a registry has it.
    pub(crate) fn in_registry(&self) -> Option<String> {
        let image = self
            .image
            .filter(|_| matches!(self.origin, Origin::Node(_)) && !self.name.contains('@'))?;
        let digest =
            image.repo_digests.iter().find_map(|reference| digest_for(&self.name, reference))?;
        Some(format!("{}@{digest}", self.name))
    }
}

pub(crate) fn choose_all<'o>(
    project: &Project,
    observed: &'o Observed,
) -> BTreeMap<String, Choice<'o>> {
    project.services.iter().map(|(key, _)| (key.clone(), choose(project, key, observed))).collect()
}

pub(crate) fn is_built(project: &Project, name: &str) -> bool {
    project.services.iter().any(|(key, service)| {
        service.build.is_some() && canonical(&project.image_of(key)) == canonical(name)
    })
}

pub(super) fn choose<'o>(project: &Project, key: &str, observed: &'o Observed) -> Choice<'o> {
    let name = project.image_of(key);
    let choice = |origin, image| Choice { name: name.clone(), origin, image };
    let local = observed.images.get(&name);
    let is_fresh = observed.fetched.get(&canonical(&name)) == Some(&true);
    let is_built = is_built(project, &name);
    if let Some(contents) =
        observed.inventory.pushed_tags.get(&canonical(&name)).filter(|_| !is_built)
    {
        return choice(
            Origin::Pushed(contents),
            local.filter(|image| contents.iter().any(|content| image.has_content(content))),
        );
    }
    // Otherwise, a new service would pull the tag, and so upgrade the others that use it.
    let may_share = !is_built && observed.predecessors(key).is_empty();
    let sibling = || observed.stack().find(|service| may_share && has_name(service, &name, false));
    if let Some(service) =
        observed.deployed(key).filter(|service| has_name(service, &name, is_built)).or_else(sibling)
    {
        let reference = &service.container().image;
        let containers =
            observed.containers_of(service).into_iter().map(|(_, container)| container);
        let current = containers.filter(|container| container.image_name == *reference);
        let running: Vec<_> = current.filter_map(|container| container.image.as_ref()).collect();
        let Some(local) = local else {
            return choice(Origin::Deployed(service), running.first().copied());
        };
        let runs_local =
            !running.is_empty() && running.iter().all(|image| image.has_same_content(local));
        if runs_local || stands_for(reference, local) {
            return choice(Origin::Deployed(service), Some(local));
        }
        let created_at = running
            .first()
            .map(|image| image.created_at.as_str())
            .or(noted(service, CREATED_LABEL));
        let is_upgrade = is_built_after(local, created_at.unwrap_or_default(), observed);
        let is_own_choice = noted(service, MANAGER_LABEL) == Some(&observed.hostname);
        if !is_upgrade && !is_fresh && !is_own_choice {
            return choice(Origin::Deployed(service), running.first().copied());
        }
    }
    for (node, container) in observed.predecessors(key) {
        let image = container.image.as_ref();
        let is_local = local.zip(image).is_some_and(|(local, image)| local.has_same_content(image));
        if !is_local && !is_fresh && canonical(&container.image_name) == canonical(&name) {
            return choice(Origin::Node(&node.hostname), image);
        }
    }
    choice(if local.is_some() { Origin::Node(&observed.hostname) } else { Origin::Missing }, local)
}

/// Returns what the last deploy has noted about the image, unless something else has replaced that image since.
fn noted<'s>(service: &'s DeployedService, label: &str) -> Option<&'s str> {
    let is_replaced = service.label(STACK_IMAGE_LABEL).is_some_and(|deployed| {
        is_immutable(deployed) && canonical(deployed) != canonical(&service.container().image)
    });
    service.label(label).filter(|_| !is_replaced)
}

/// True if a service was deployed from an image of this name.
fn has_name(service: &DeployedService, name: &str, is_built: bool) -> bool {
    let reference = &service.container().image;
    if registry(reference) == BUILT_IMAGES {
        // A deployed service may use a built image without a note of its name.
        return service
            .label(NAME_LABEL)
            .map_or(is_built, |noted| canonical(noted) == canonical(name));
    }
    [reference.as_str(), without_digest(reference)].map(canonical).contains(&canonical(name))
}

/// True if the reference alone shows that it means this image.
pub(crate) fn stands_for(reference: &str, image: &ImageFacts) -> bool {
    if registry(reference) == BUILT_IMAGES {
        let mut ids = image.content_ids.iter().chain([&image.content]);
        return ids.any(|content| reference.ends_with(&content_tag(content)));
    }
    image.repo_digests.iter().any(|known| canonical(known) == canonical(reference))
}

/// False if either time is unknown. Reproducible builds give all their images the same time.
fn is_built_after(image: &ImageFacts, time: &str, observed: &Observed) -> bool {
    let parse = |text: &str| moment::parse(text, observed.now);
    parse(&image.created_at).zip(parse(time)).is_some_and(|(own, other)| own > other)
}

/// True if another manager may have deployed a newer image before the stack was removed.
fn is_outdated(name: &str, observed: &Observed) -> bool {
    let known = observed
        .record
        .images
        .get(&canonical(name))
        .filter(|known| known.manager != observed.hostname);
    let may_be_older = known.zip(observed.images.get(name)).is_some_and(|(known, local)| {
        !local.has_content(&known.content) && !is_built_after(local, &known.created_at, observed)
    });
    may_be_older && !observed.fetched.contains_key(&canonical(name))
}

/// True if the containers of Docker Compose may remain from a takeover that has left no record.
fn may_be_leftover(observed: &Observed) -> bool {
    let nodes = observed.compose_nodes();
    let containers = nodes.into_iter().flat_map(|node| observed.compose_containers(node));
    let mut mounts = containers.flat_map(|(_, container)| &container.mounts);
    observed.record.unfinished_takeover.is_none()
        && mounts.any(|mount| observed.volume_homes.contains_key(&mount.source))
}

/// Returns what [`is_outdated`] needs at a later deploy.
pub(super) fn record(stack: &Project) -> BTreeMap<String, KnownImage> {
    let has_data = stack.services.iter().any(|(_, service)| !service.volumes.is_empty());
    let mut images = BTreeMap::new();
    for (_, service) in stack.services.iter().filter(|_| has_data) {
        let label = |name: &str| service.deploy.labels.get(name).map(text).unwrap_or_default();
        images.insert(
            canonical(&label(NAME_LABEL)),
            KnownImage {
                manager: label(MANAGER_LABEL),
                created_at: label(CREATED_LABEL),
                content: label(CONTENT_LABEL),
            },
        );
    }
    images
}

fn content_tag(content_id: &str) -> String {
    content_id.chars().take(TAG_DIGITS).collect()
}

/// Writes the references into the stack, and returns the images to copy.
pub(super) fn assign(
    conversion: &mut Conversion,
    project: &Project,
    observed: &Observed,
    choices: &BTreeMap<String, Choice<'_>>,
    pulls: &BTreeMap<String, Fetch>,
    options: &DeployOptions,
) -> BTreeMap<String, ImageCopy> {
    let mut copies: BTreeMap<String, ImageCopy> = BTreeMap::new();
    for (key, choice) in choices {
        let Choice { name, origin, image } = choice;
        let path = format!("services.{key}.image");
        let service = entry(&mut conversion.stack, &["services", key]);
        let is_local = choice.is_local(observed);
        let reference = reference(key, choices, project, observed);
        let is_copied = registry(&reference) == BUILT_IMAGES;
        // A dry run does not fetch the image that would replace this choice.
        let is_replaced = options.dry_run
            && pulls.keys().any(|other| canonical(&project.image_of(other)) == canonical(name));
        if !is_replaced {
            check(choice, &reference, &path, observed, &mut conversion.report);
        }
        let mut manager = Some(observed.hostname.as_str());
        let mut created_at = image.map(|image| image.created_at.as_str());
        let mut content = image.map(|image| image.content.as_str());
        match *origin {
            Origin::Pushed(contents) => {
                *entry(service, &["labels", PUSH_LABEL]) = json!(contents.join(","))
            }
            Origin::Deployed(deployed) if !is_local => {
                manager = noted(deployed, MANAGER_LABEL);
                created_at = created_at.or(noted(deployed, CREATED_LABEL));
                content = content.or(noted(deployed, CONTENT_LABEL));
            }
            Origin::Node(node) => manager = Some(node),
            Origin::Missing | Origin::Deployed(_) => {}
        }
        if is_copied {
            restrict_architecture(service, choice, observed);
            let source = image.filter(|_| is_local || matches!(origin, Origin::Node(_)));
            if let Some((image, given)) = source.zip(project.services.get(key)) {
                let pin = conversion.nodes.get(key);
                let admitted = observed.admitted_nodes(given).into_iter();
                let nodes = admitted.filter(|node| pin.is_none_or(|pin| *pin == node.hostname));
                let copy = copies.entry(reference.clone()).or_default();
                copy.id.clone_from(&image.id);
                copy.nodes.extend(nodes.map(|node| node.id.clone()));
                // The managers record the image even if no other node needs it.
                let own = observed.inventory.nodes.iter().filter(|node| node.is_local);
                copy.nodes.extend(own.map(|node| node.id.clone()));
            }
        }
        *entry(service, &["image"]) = json!(reference);
        *entry(service, &["deploy", "labels", NAME_LABEL]) = json!(name);
        *entry(service, &["deploy", "labels", MANAGER_LABEL]) = json!(manager.unwrap_or_default());
        *entry(service, &["deploy", "labels", CREATED_LABEL]) =
            json!(created_at.unwrap_or_default());
        *entry(service, &["deploy", "labels", CONTENT_LABEL]) = json!(content.unwrap_or_default());
    }
    copies
}

/// Refuses a choice that could harm the data, and explains one that differs from what Compose would run.
fn check(
    choice: &Choice<'_>,
    reference: &str,
    path: &str,
    observed: &Observed,
    report: &mut Report,
) {
    let name = &choice.name;
    let hostname = &observed.hostname;
    let is_local = choice.is_local(observed);
    match (choice.origin, choice.image) {
        (Origin::Deployed(_), _) if !is_local && observed.images.contains_key(name) => report.note(
            path,
            &format!("keeps the deployed image, because {name} on {hostname} may be older; to replace it, use --pull always or --build"),
        ),
        (Origin::Node(node), None) => report.refuse(
            path,
            &format!("the container of Docker Compose on {node} has run an image that no longer exists, so the stack would run another {name} on its data. To accept that, add --build or --pull always, or run `docker compose up -d` there first"),
        ),
        (Origin::Node(node), Some(image)) if !is_local && may_be_leftover(observed) => report.refuse(
            path,
            &format!("the container of Docker Compose on {node} may have an outdated image, because a stack has used the project's volumes. To run the current {name}, add --pull always or --build. To run the container's image, run `docker tag {} {name}` on {node}, and deploy there", image.id),
        ),
        (Origin::Node(node), _) if node != hostname && registry(reference) == BUILT_IMAGES => report.refuse(
            path,
            &format!("only {node} has the image of the old container. Promote {node} and deploy there, or replace the image with --pull always or --build"),
        ),
        (Origin::Node(_), _) if is_local && is_outdated(name, observed) => report.refuse(
            path,
            &format!("{name} on {hostname} may be older than the image that has last run on the data. Add --pull always or --build"),
        ),
        (Origin::Node(_), _) if !is_immutable(reference) => report.note(
            path,
            &format!("no registry has confirmed the image, and not all nodes can get a copy; each node uses its own {name}"),
        ),
        (Origin::Node(node), _) if !is_local => report.note(
            path,
            &format!("keeps the image of the old container on {node}; the next deploy replaces it if the manager has a newer {name}"),
        ),
        (Origin::Missing | Origin::Pushed(_) | Origin::Deployed(_) | Origin::Node(_), _) => {}
    }
}

fn reference(
    key: &str,
    choices: &BTreeMap<String, Choice<'_>>,
    project: &Project,
    observed: &Observed,
) -> String {
    let choice = &choices[key];
    let image = match (choice.origin, choice.image) {
        (Origin::Deployed(service), _) => return as_deployed(service).to_owned(),
        (Origin::Node(_), Some(image)) if !choice.name.contains('@') => image,
        _ => return choice.name.clone(),
    };
    if let Some(reference) =
        choice.in_registry().filter(|reference| observed.pullable.contains(reference))
    {
        return reference;
    }
    let service = project.services.get(key);
    let may_need_other_platform =
        service.is_some_and(Service::is_placed) && has_other_platform(image, observed);
    if (may_need_other_platform || observed.inventory.lacks_remote_access)
        && !is_built(project, &choice.name)
    {
        return choice.name.clone();
    }
    name_of_copy(image, choices, project, observed)
}

/// Returns the same name for all services with this content, because each name is copied whole.
fn name_of_copy(
    image: &ImageFacts,
    choices: &BTreeMap<String, Choice<'_>>,
    project: &Project,
    observed: &Observed,
) -> String {
    let mut deployed = observed.stack().map(as_deployed);
    let is_copy =
        |reference: &&str| registry(reference) == BUILT_IMAGES && stands_for(reference, image);
    if let Some(reference) = deployed.find(is_copy) {
        return reference.to_owned();
    }
    let users: Vec<_> = choices
        .iter()
        .filter(|(_, choice)| choice.image.is_some_and(|other| other.has_same_content(image)))
        .collect();
    let builds =
        |key: &str| project.services.get(key).is_some_and(|service| service.build.is_some());
    let builder = users.iter().map(|(key, _)| key.as_str()).find(|key| builds(key));
    let repository =
        builder.or_else(|| Some(base_name(&users.first()?.1.name))).unwrap_or_default();
    format!(
        "{BUILT_IMAGES}/{}/{}:{}",
        observed.name,
        repository.to_lowercase(),
        content_tag(&image.content)
    )
}

fn has_other_platform(image: &ImageFacts, observed: &Observed) -> bool {
    observed
        .inventory
        .nodes
        .iter()
        .any(|node| !node.architecture.is_empty() && node.architecture != image.architecture)
}

/// Returns the text with which `docker stack deploy` leaves the image of a service as it is.
fn as_deployed(service: &DeployedService) -> &str {
    let image = service.container().image.as_str();
    service
        .label(STACK_IMAGE_LABEL)
        .filter(|noted| canonical(noted) == canonical(image))
        .unwrap_or(image)
}

/// A copied image has only one architecture.
fn restrict_architecture(service: &mut Value, choice: &Choice<'_>, observed: &Observed) {
    const KEY: &str = "node.platform.arch==";
    let constraint = match (choice.image, choice.origin) {
        (Some(image), _) => {
            has_other_platform(image, observed).then(|| format!("{KEY}{}", image.architecture))
        }
        (None, Origin::Deployed(deployed)) => deployed
            .spec
            .task_template
            .placement
            .constraints
            .iter()
            .find(|constraint| constraint.starts_with(KEY))
            .cloned(),
        (None, _) => None,
    };
    if let Some(constraint) = constraint {
        push(service, &["deploy", "placement", "constraints"], json!(constraint));
    }
}

pub(super) fn are_changed_by_hand(stack: &Project, observed: &Observed) -> bool {
    stack.services.iter().any(|(key, _)| {
        let wanted = stack.image_of(key);
        observed.deployed(key).is_some_and(|service| {
            service.label(STACK_IMAGE_LABEL) == Some(&wanted)
                && canonical(&service.container().image) != canonical(&wanted)
        })
    })
}
