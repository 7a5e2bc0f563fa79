//! Pure: records and releases the tags of `swarmnet image push`.

use swarmnet_model::rules::service_images::names_in_specs;
use swarmnet_model::service::image_name::canonical;
use swarmnet_model::service::image_push::PushedContent;
use swarmnet_model::{CallError, Cluster, Code, Tables, Timestamp};

use super::call::CallDecision;
use crate::store::Change;

/// Most recorded tags. A pipeline may push a new one for each build.
const PUSHED_TAGS_MAX: usize = 1_000;

pub(super) fn record(
    tables: &Tables,
    pushed: &PushedContent,
    now: Timestamp,
) -> Result<CallDecision, CallError> {
    let mut cluster = present_cluster(tables)?;
    let name = canonical(&pushed.image);
    if !cluster.pushed_tags.contains_key(&name) && cluster.pushed_tags.len() >= PUSHED_TAGS_MAX {
        let oldest = oldest_unused(tables, &cluster)?;
        cluster.pushed_tags.remove(&oldest);
    }
    let tag = cluster.pushed_tags.entry(name).or_default();
    tag.contents.insert(pushed.architecture.clone(), pushed.content.clone());
    tag.pushed_at = now;
    Ok(write(cluster))
}

pub(super) fn release(tables: &Tables, image: &str) -> Result<CallDecision, CallError> {
    let mut cluster = present_cluster(tables)?;
    cluster
        .pushed_tags
        .remove(&canonical(image))
        .ok_or_else(|| CallError::not_found("pushed image", image))?;
    Ok(write(cluster))
}

fn oldest_unused(tables: &Tables, cluster: &Cluster) -> Result<String, CallError> {
    let used = names_in_specs(tables);
    let unused = cluster.pushed_tags.iter().filter(|(name, _)| !used.contains(*name));
    unused.min_by_key(|(_, tag)| tag.pushed_at).map(|(name, _)| name.clone()).ok_or_else(|| {
        let message = format!(
            "services already use {PUSHED_TAGS_MAX} pushed tags, which is the limit: use a registry"
        );
        CallError::manager(Code::FailedPrecondition, message)
    })
}

fn present_cluster(tables: &Tables) -> Result<Cluster, CallError> {
    tables.cluster.as_deref().cloned().ok_or_else(CallError::no_leader)
}

fn write(cluster: Cluster) -> CallDecision {
    let expected = Some(cluster.version);
    CallDecision::done(Change::PutCluster { cluster: Box::new(cluster), expected })
}
