//! Pure: which content the tasks of a service run. A spec has only names, and tags move.
//!
//! ```text
//!   image push ──► Cluster::pushed_tags ──► new task ──► at the next update: Service::images
//!                                              ▲                                  │
//!                                              └───────── after a rollback ───────┘
//! ```
//!
//! Tasks are the evidence of what a version has run, until the write that replaces this version records it. Each
//! task passes this evidence on to its successor. Pushed content is chosen by managers. What an ordinary tag meant is known
//! only from the reports of nodes, so each node returns to its own report if it has one.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use super::task_history::deciding_of;
use super::up_to_date::is_same_but_placement;
use crate::service::image_name::{canonical, is_immutable};
use crate::service::image_push::PushedContent;
use crate::task::image_content::{ContentIds, ImageContent, PushedTag, ReportedImage};
use crate::task::slot_history::UsedImages;
use crate::{NodeId, Service, Tables, Task, TaskSpec, TaskState};

/// Most nodes whose reports are recorded for one version. Every task carries the record after a rollback.
const REPORTING_NODES_MAX: usize = 100;
/// Most nodes whose reports a task passes on.
const NODES_PER_SLOT_MAX: usize = 10;

pub fn pushed_tag<'t>(tables: &'t Tables, image: &str) -> Option<&'t PushedTag> {
    tables.cluster.as_ref()?.pushed_tags.get(&canonical(image))
}

/// True if a tag or the record of a service means pushed content. Reads no tasks.
pub fn has_pushes(tables: &Tables) -> bool {
    let mut records = tables
        .kept_services()
        .flat_map(|service| [&service.images.current, &service.images.previous]);
    tables.cluster.as_ref().is_some_and(|cluster| !cluster.pushed_tags.is_empty())
        || records.any(|content| !content.pushed.is_empty())
}

/// Returns the canonical names of the images in the present and previous specs of all services.
pub fn names_in_specs(tables: &Tables) -> BTreeSet<String> {
    let specs = tables
        .kept_services()
        .flat_map(|service| service.previous_spec.iter().chain([&service.spec]));
    specs.flat_map(|spec| spec.task.container.images()).map(canonical).collect()
}

/// Returns the content for a task that is created now.
pub fn of_next_task(tables: &Tables, service: &Service) -> ImageContent {
    restored(service).unwrap_or_else(|| of_pushes(tables, &service.spec.task))
}

/// Returns the content that a rollback would start.
pub fn of_previous_version(tables: &Tables, service: &Service) -> ImageContent {
    let Some(previous) = &service.previous_spec else { return ImageContent::default() };
    let recorded = &service.images.previous;
    if recorded.is_empty() { of_pushes(tables, &previous.task) } else { recorded.clone() }
}

/// Records what the present version runs.
pub(super) fn record(tables: &Tables, service: &mut Service) {
    if let Some(content) = restored(service).or_else(|| observe_present(tables, service)) {
        service.images.current = content;
    }
}

/// Lets a new spec follow its tags, if it changes the containers.
pub(super) fn begin_version(tables: &Tables, service: &mut Service, next: &TaskSpec) {
    if is_same_but_placement(next, &service.spec.task) {
        return;
    }
    service.images.current = ImageContent::default();
    let is_forced = next.force_update > service.spec.task.force_update;
    let lookalikes = tables.tasks.of(&service.id).filter(|task| is_evidence(task, next));
    service.images.outdated_until =
        if is_forced { lookalikes.map(Task::logical_time).max() } else { None };
}

/// True if a task shows what a spec has run.
fn is_evidence(task: &Task, spec: &TaskSpec) -> bool {
    shows_image(task) && is_same_but_placement(&task.spec, spec)
}

/// True if a task has got as far as a container, and its content is known.
fn shows_image(task: &Task) -> bool {
    let is_prepared = task.status.state >= TaskState::Ready
        && task.status.state != TaskState::Rejected
        && task.node_id.is_some();
    reported_digest(task).is_some() || (is_prepared && !task.slot_facts.images.pushed.is_empty())
}

/// Returns the pushed images in some content, for all architectures.
pub fn pushed_contents(content: &ImageContent) -> impl Iterator<Item = PushedContent> {
    content.pushed.iter().flat_map(|(image, contents)| contents_of_tag(image, contents))
}

pub fn contents_of_tag(image: &str, contents: &ContentIds) -> impl Iterator<Item = PushedContent> {
    contents.iter().map(move |(architecture, content)| PushedContent {
        image: canonical(image),
        architecture: architecture.clone(),
        content: content.clone(),
    })
}

/// Returns the pushed image that a node may fetch: only one that its own live task needs.
pub fn fetchable(
    tables: &Tables,
    node: &NodeId,
    task: &Task,
    image: &str,
) -> Option<PushedContent> {
    if task.node_id.as_ref() != Some(node)
        || task.status.state < TaskState::Assigned
        || !task.is_live()
    {
        return None;
    }
    let architecture = tables.nodes.get(node)?.architecture();
    let contents = task.slot_facts.images.pushed.get(image)?;
    contents_of_tag(image, contents).find(|pushed| pushed.architecture == architecture)
}

/// Returns what the present version has run so far.
pub fn of_present_version(tables: &Tables, service: &Service) -> ImageContent {
    observe_present(tables, service).unwrap_or_else(|| service.images.current.clone())
}

fn of_pushes(tables: &Tables, spec: &TaskSpec) -> ImageContent {
    let contents =
        |image: &str| Some((image.to_owned(), pushed_tag(tables, image)?.contents.clone()));
    let pushed = spec.container.images().filter_map(contents).collect();
    ImageContent { pushed, ..ImageContent::default() }
}

/// Returns the content to which the service has been rolled back, if that is known.
fn restored(service: &Service) -> Option<ImageContent> {
    let content = &service.images.current;
    (content.is_restored && !content.is_empty()).then(|| content.clone())
}

/// Returns what a task and its predecessors have run, for the record of its successor.
pub fn used_in_slot(task: &Task) -> Option<UsedImages> {
    let earlier = task.slot_facts.history.as_ref().and_then(|history| history.images.as_ref());
    let Some(mut used) = used_by(task) else { return earlier.cloned() };
    let earlier_digests = earlier.iter().flat_map(|earlier| &earlier.digests);
    let elsewhere = earlier_digests.filter(|(node, _)| task.node_id.as_ref() != Some(node));
    used.digests.extend(elsewhere.cloned());
    used.digests.truncate(NODES_PER_SLOT_MAX);
    Some(used)
}

pub(crate) fn used_by(task: &Task) -> Option<UsedImages> {
    let report = task.node_id.clone().zip(reported_digest(task).cloned());
    shows_image(task).then(|| UsedImages {
        pushed: task.slot_facts.images.pushed.clone(),
        digests: Vec::from_iter(report),
    })
}

/// Returns what the tasks of the present spec run, or have run last.
fn observe_present(tables: &Tables, service: &Service) -> Option<ImageContent> {
    observe(tables, &service.spec.task, deciding_of(tables, service), used_in_slot)
}

/// Returns what those of the tasks that have the spec run. If none runs, `past_of` gives the evidence of each.
pub(crate) fn observe(
    tables: &Tables,
    spec: &TaskSpec,
    mut tasks: Vec<&Task>,
    past_of: fn(&Task) -> Option<UsedImages>,
) -> Option<ImageContent> {
    tasks.retain(|task| is_same_but_placement(&task.spec, spec));
    tasks.sort_by_key(|task| task.order());
    // The oldest counts first: a replica that has restarted may already have the next version's image.
    let mut evidence: Vec<_> =
        tasks.iter().copied().filter(|task| task.is_running()).filter_map(used_by).collect();
    if evidence.is_empty() {
        evidence.extend(tasks.into_iter().rev().filter_map(past_of));
    }
    let pushed = evidence.first()?.pushed.clone();
    let is_pushed = pushed.contains_key(&spec.container.image);
    let reported = if is_pushed { Vec::new() } else { reports(tables, &evidence) };
    Some(ImageContent { pushed, reported, is_restored: false })
}

/// Returns what a node has found behind a task's tag. A report about an immutable image does not count.
fn reported_digest(task: &Task) -> Option<&String> {
    task.status.image_digest.as_ref().filter(|_| !is_immutable(&task.spec.container.image))
}

/// Returns the first report of each node. Those of managers come first, and then those of the most nodes.
fn reports(tables: &Tables, evidence: &[UsedImages]) -> Vec<ReportedImage> {
    let mut reported: Vec<ReportedImage> = Vec::new();
    let mut positions = BTreeMap::new();
    let mut counted = BTreeSet::new();
    for (node, digest) in evidence.iter().flat_map(|used| &used.digests) {
        if counted.len() == REPORTING_NODES_MAX || !counted.insert(node) {
            continue;
        }
        let architecture = tables.nodes.get(node).map_or("", |node| node.architecture());
        let position = *positions.entry((architecture, digest)).or_insert(reported.len());
        if position == reported.len() {
            reported.push(ReportedImage {
                architecture: architecture.to_owned(),
                digest: digest.clone(),
                nodes: BTreeSet::new(),
            });
        }
        reported[position].nodes.insert(node.clone());
    }
    let is_manager = |id: &NodeId| tables.nodes.get(id).is_some_and(|node| node.manager.is_some());
    reported.sort_by_key(|image| Reverse((image.nodes.iter().any(is_manager), image.nodes.len())));
    reported
}
