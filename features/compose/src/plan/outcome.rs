//! Pure: compares the services with the plan, before a deploy reports its success.

use std::collections::BTreeMap;

use serde::Deserialize as _;
use serde_json::Value;
use swarmnet_model::labels::compose;
use swarmnet_model::secrets::file_object::is_revision_label;
use swarmnet_model::service::image_name::{canonical, without_digest};

use super::Plan;
use super::changes::scheduling_differences;
use crate::convert::document::{entry, take};
use crate::convert::service_name;
use crate::observed::deployed::DeployedService;

/// Services as the daemon lists them, by name.
pub(crate) type Listed = BTreeMap<String, Value>;

/// Returns what something else has changed. `submitted` has each service as it was immediately after its update.
pub(crate) fn differences(plan: &Plan, submitted: &Listed, present: &Listed) -> Vec<String> {
    let mut differences = Vec::new();
    for (key, wanted) in plan.typed_stack.services.iter() {
        let name = service_name(&plan.name, key);
        let Some(listed) = present.get(&name) else {
            differences.push(format!("{name} was removed"));
            continue;
        };
        let service = DeployedService::deserialize(listed).unwrap_or_default();
        let image = &service.container().image;
        let skipped = plan.skipped_jobs.iter().find(|job| job.key == *key);
        let definition = skipped.map_or(&plan.stack["services"][key], |job| &job.service);
        let digest = definition["deploy"]["labels"][compose::DIGEST].as_str();
        let is_untouched = submitted.get(&name).map(settings) == Some(settings(listed));
        // The docker CLI may add a digest to a tag.
        let names = [image.as_str(), without_digest(image)].map(canonical);
        let has_image = names.contains(&canonical(&plan.typed_stack.image_of(key)));
        let is_submitted = skipped.is_none();
        if is_submitted && !has_image {
            differences.push(format!("{name} has the image {image}"));
        } else if is_submitted && !scheduling_differences(wanted, &service).is_empty() {
            differences.push(format!("{name} has other replicas or constraints"));
        } else if service.label(compose::DIGEST) != digest || !is_untouched {
            differences.push(format!("{name} has other settings"));
        }
    }
    differences
}

/// Returns the spec without what a job of the stack may change: it can renew a certificate, or force a restart.
fn settings(listed: &Value) -> Value {
    let mut spec = listed["Spec"].clone();
    take(entry(&mut spec, &["TaskTemplate"]), "ForceUpdate");
    let labels = entry(&mut spec, &["TaskTemplate", "ContainerSpec", "Labels"]);
    let mut own = labels.as_object().cloned().unwrap_or_default();
    own.retain(|name, _| !is_revision_label(name));
    *labels = own.into();
    spec
}
