//! Pure: the JSON document of a service spec: keys removed for old clients, defaults of Docker's
//! server, defaults of `insertDefaults`.

use std::collections::BTreeMap;

use serde_json::{Value, json};
use swarmnet_model::FileReference;
use swarmnet_model::secrets::file_object::{Revisions, is_revision_label, revision_labels};

use crate::json::{member, set_default, strip};
use crate::version::ApiVersion;

const TASK: &str = "TaskTemplate";

/// Keys that are ignored below the version that introduced them.
const KEYS_SINCE: [(ApiVersion, &[&str]); 5] = [
    (
        ApiVersion::new(1, 40),
        &["TaskTemplate.ContainerSpec.Sysctls", "TaskTemplate.Placement.MaxReplicas"],
    ),
    (
        ApiVersion::new(1, 41),
        &[
            "TaskTemplate.ContainerSpec.CapabilityAdd",
            "TaskTemplate.ContainerSpec.CapabilityDrop",
            "TaskTemplate.ContainerSpec.Ulimits",
            "TaskTemplate.Resources.Limits.Pids",
            "Mode.ReplicatedJob",
            "Mode.GlobalJob",
        ],
    ),
    (
        ApiVersion::new(1, 44),
        &[
            "TaskTemplate.ContainerSpec.Privileges.Seccomp",
            "TaskTemplate.ContainerSpec.Privileges.AppArmor",
            "TaskTemplate.ContainerSpec.Privileges.NoNewPrivileges",
            "TaskTemplate.ContainerSpec.Healthcheck.StartInterval",
        ],
    ),
    (
        ApiVersion::new(1, 46),
        &[
            "TaskTemplate.ContainerSpec.OomScoreAdj",
            "TaskTemplate.ContainerSpec.Mounts[].TmpfsOptions.Options",
        ],
    ),
    (
        ApiVersion::new(1, 52),
        &["TaskTemplate.Resources.SwapBytes", "TaskTemplate.Resources.MemorySwappiness"],
    ),
];

/// Options of the call itself, which dockerode and Portainer also send in the body. A stored `version`
/// would override the one of the client's next update, and `authconfig` has a password.
const CALL_OPTIONS: [&str; 7] =
    ["version", "rollback", "registryAuthFrom", "registryId", "authconfig", "abortSignal", "id"];

pub(crate) fn is_call_option(key: &str) -> bool {
    CALL_OPTIONS.contains(&key)
}

pub(crate) fn strip_call_options(document: &mut Value) {
    CALL_OPTIONS.iter().for_each(|key| strip(document, key));
}

/// Removes keys that the client's version does not have, and moves networks from the former place:
/// client libraries and Portainer still use that place in every version.
pub(crate) fn gate(document: &mut Value, version: ApiVersion) {
    strip_call_options(document);
    for (since, paths) in KEYS_SINCE {
        if version < since {
            paths.iter().for_each(|path| strip(document, path));
        }
    }
    let old_place = document.as_object_mut().and_then(|spec| spec.shift_remove("Networks"));
    if let Some(networks) = old_place {
        let template = member(document, TASK);
        let empty = template["Networks"].as_array().is_none_or(Vec::is_empty);
        if empty {
            template["Networks"] = networks;
        }
    }
}

/// Replaces the names of networks by ids.
pub(crate) fn set_network_ids(document: &mut Value, ids: &BTreeMap<String, String>) {
    // Without indexing, which would write a null where the key is absent.
    let networks = document.get_mut(TASK).and_then(|template| template.get_mut("Networks"));
    let networks = networks.and_then(Value::as_array_mut);
    for network in networks.into_iter().flatten() {
        let target = network["Target"].as_str().unwrap_or("");
        if let Some(id) = ids.get(target) {
            network["Target"] = json!(id);
        }
    }
}

/// Fills in the defaults of Docker's server, so that a stored spec equals the shown spec.
pub(crate) fn complete(document: &mut Value) {
    set_default(document, "Labels", json!({}));
    let template = member(document, TASK);
    set_default(template, "ForceUpdate", 0);
    set_default(template, "Runtime", "container");
    let container = member(template, "ContainerSpec");
    set_default(container, "Isolation", "default");
    hide_revisions(container);
    if let Some(restart) = template.get_mut("RestartPolicy") {
        set_default(restart, "Condition", "any");
        set_default(restart, "MaxAttempts", 0);
    }
    for name in ["UpdateConfig", "RollbackConfig"] {
        if let Some(config) = document.get_mut(name) {
            set_default(config, "Parallelism", 0);
            set_default(config, "FailureAction", "pause");
            set_default(config, "MaxFailureRatio", 0);
            set_default(config, "Order", "stop-first");
        }
    }
    complete_mode(member(document, "Mode"));
    if let Some(endpoint) = document.get_mut("EndpointSpec") {
        complete_endpoint(endpoint);
    }
}

fn complete_mode(mode: &mut Value) {
    if mode.as_object().is_some_and(serde_json::Map::is_empty) {
        mode["Replicated"] = json!({});
    }
    if let Some(replicated) = mode.get_mut("Replicated") {
        set_default(replicated, "Replicas", 1);
    }
    if let Some(job) = mode.get_mut("ReplicatedJob") {
        set_default(job, "MaxConcurrent", 1);
        let concurrent = job["MaxConcurrent"].clone();
        set_default(job, "TotalCompletions", concurrent);
    }
}

fn complete_endpoint(endpoint: &mut Value) {
    set_default(endpoint, "Mode", "vip");
    for port in endpoint["Ports"].as_array_mut().into_iter().flatten() {
        set_default(port, "Protocol", "tcp");
        set_default(port, "PublishMode", "ingress");
        if port["PublishedPort"] == json!(0) {
            strip(port, "PublishedPort");
        }
    }
    if endpoint["Ports"].as_array().is_none_or(Vec::is_empty) {
        strip(endpoint, "Ports");
    }
}

/// Nanoseconds in a second.
const SECOND: u64 = 1_000_000_000;

/// Adds the defaults in force for absent settings (`insertDefaults`).
pub(crate) fn insert_defaults(document: &mut Value) {
    let update = json!({
        "Parallelism": 1, "FailureAction": "pause", "Monitor": 5 * SECOND, "MaxFailureRatio": 0,
        "Order": "stop-first",
    });
    let is_job = ["ReplicatedJob", "GlobalJob"].iter().any(|job| !document["Mode"][job].is_null());
    for name in ["UpdateConfig", "RollbackConfig"].iter().filter(|_| !is_job) {
        set_default(document, name, update.clone());
        set_default(&mut document[*name], "Monitor", 5 * SECOND);
    }
    let template = member(document, TASK);
    set_default(template, "RestartPolicy", json!({"Condition": "any", "MaxAttempts": 0}));
    set_default(&mut template["RestartPolicy"], "Delay", 5 * SECOND);
    let container = member(template, "ContainerSpec");
    set_default(container, "StopGracePeriod", 10 * SECOND);
    set_default(container, "DNSConfig", json!({}));
}

/// Shows the revisions of secrets and configs in use as labels, from the second revision on. Clients show labels, but
/// would drop a field of swarmnet's own.
pub(crate) fn show_revisions(template: &mut Value, files: &[FileReference], revisions: &Revisions) {
    for (label, revision) in revision_labels(files, revisions) {
        member(member(template, "ContainerSpec"), "Labels")[label] = json!(revision);
    }
}

/// Removes the revision labels from a spec that a client sends back.
fn hide_revisions(container: &mut Value) {
    let Some(labels) = container.get_mut("Labels").and_then(Value::as_object_mut) else { return };
    let before = labels.len();
    labels.retain(|label, _| !is_revision_label(label));
    if labels.is_empty() && before > 0 {
        strip(container, "Labels");
    }
}

/// Returns the task template of a service spec for a task; `document` is the whole spec or the
/// template alone.
pub(crate) fn task_view(document: &str) -> Value {
    let mut value: Value = serde_json::from_str(document).unwrap_or_else(|_| json!({}));
    let mut template = match value.get_mut(TASK) {
        Some(template) => template.take(),
        None => value,
    };
    strip(&mut template, "Runtime");
    template
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_spec_of_the_cli_is_completed_as_docker_shows_it() {
        let mut document = json!({
            "Name": "webserver", "Labels": {},
            "TaskTemplate": {
                "ContainerSpec": {"Image": "nginx:latest", "Init": false, "DNSConfig": {}},
                "Resources": {"Limits": {}, "Reservations": {}}, "Placement": {}, "ForceUpdate": 0,
            },
            "Mode": {"Replicated": {}}, "EndpointSpec": {"Mode": "vip"},
        });
        complete(&mut document);
        let shown = json!({
            "Name": "webserver", "Labels": {},
            "TaskTemplate": {
                "ContainerSpec": {
                    "Image": "nginx:latest", "Init": false, "DNSConfig": {}, "Isolation": "default",
                },
                "Resources": {"Limits": {}, "Reservations": {}}, "Placement": {}, "ForceUpdate": 0,
                "Runtime": "container",
            },
            "Mode": {"Replicated": {"Replicas": 1}}, "EndpointSpec": {"Mode": "vip"},
        });
        assert_eq!(document, shown);
        complete(&mut document);
        assert_eq!(document, shown, "what comes back from a client is complete already");
        assert_eq!(
            task_view(&document.to_string()),
            json!({
                "ContainerSpec": {
                    "Image": "nginx:latest", "Init": false, "DNSConfig": {}, "Isolation": "default",
                },
                "Resources": {"Limits": {}, "Reservations": {}}, "Placement": {}, "ForceUpdate": 0,
            })
        );
    }

    #[test]
    fn an_empty_endpoint_and_mode_get_their_words() {
        let mut document = json!({
            "EndpointSpec": {"Ports": [{"TargetPort": 80, "PublishedPort": 0}]},
            "Mode": {"ReplicatedJob": {"MaxConcurrent": 2}}, "UpdateConfig": {"Parallelism": 2},
        });
        complete(&mut document);
        let ports = json!([{"TargetPort": 80, "Protocol": "tcp", "PublishMode": "ingress"}]);
        assert_eq!(document["EndpointSpec"], json!({"Mode": "vip", "Ports": ports}));
        assert_eq!(document["Mode"]["ReplicatedJob"]["TotalCompletions"], 2);
        assert_eq!(document["UpdateConfig"]["Order"], "stop-first");
        let mut bare = json!({});
        complete(&mut bare);
        assert_eq!(bare["Mode"], json!({"Replicated": {"Replicas": 1}}));
        assert!(bare.get("EndpointSpec").is_none());
    }

    #[test]
    fn old_clients_keep_the_old_meaning() {
        let spec = || {
            json!({
                "Networks": [{"Target": "n"}],
                "TaskTemplate": {"ContainerSpec": {"Sysctls": {"a": "b"}, "CapabilityAdd": ["X"]}},
            })
        };
        let mut old = spec();
        gate(&mut old, ApiVersion::new(1, 39));
        assert_eq!(
            old,
            json!({"TaskTemplate": {"ContainerSpec": {}, "Networks": [{"Target": "n"}]}})
        );
        let mut new = spec();
        gate(&mut new, ApiVersion::new(1, 44));
        assert_eq!(new["TaskTemplate"]["Networks"], json!([{"Target": "n"}]));
        assert!(!new["TaskTemplate"]["ContainerSpec"]["Sysctls"].is_null());
    }

    #[test]
    fn keys_are_ignored_below_the_version_that_brought_them() {
        let spec = json!({"Mode": {"GlobalJob": {}}, "TaskTemplate": {
            "ContainerSpec": {
                "Ulimits": [], "OomScoreAdj": 5, "Healthcheck": {"StartInterval": 1, "Retries": 1},
                "Mounts": [{"Target": "/a"}, {"TmpfsOptions": {"Options": [["x"]], "Mode": 1}}],
                "Privileges": {"NoNewPrivileges": true},
            },
            "Placement": {"MaxReplicas": 1},
            "Resources": {"Limits": {"Pids": 1}, "SwapBytes": 1, "MemorySwappiness": 1},
        }});
        for (minor, place) in [
            (40, "/TaskTemplate/Placement/MaxReplicas"),
            (41, "/TaskTemplate/ContainerSpec/Ulimits"),
            (41, "/Mode/GlobalJob"),
            (41, "/TaskTemplate/Resources/Limits/Pids"),
            (44, "/TaskTemplate/ContainerSpec/Healthcheck/StartInterval"),
            (44, "/TaskTemplate/ContainerSpec/Privileges/NoNewPrivileges"),
            (46, "/TaskTemplate/ContainerSpec/OomScoreAdj"),
            (46, "/TaskTemplate/ContainerSpec/Mounts/1/TmpfsOptions/Options"),
            (52, "/TaskTemplate/Resources/SwapBytes"),
            (52, "/TaskTemplate/Resources/MemorySwappiness"),
        ] {
            let gated = |minor| {
                let mut document = spec.clone();
                gate(&mut document, ApiVersion::new(1, minor));
                document
            };
            assert!(gated(minor).pointer(place).is_some(), "{place} in 1.{minor}");
            assert_eq!(gated(minor - 1).pointer(place), None, "{place} before 1.{minor}");
        }
        let mut oldest = spec.clone();
        gate(&mut oldest, ApiVersion::new(1, 24));
        let kept = &oldest["TaskTemplate"]["ContainerSpec"];
        assert_eq!(kept["Healthcheck"], json!({"Retries": 1}));
        assert_eq!(kept["Mounts"], json!([{"Target": "/a"}, {"TmpfsOptions": {"Mode": 1}}]));
        let mut newest = spec.clone();
        gate(&mut newest, ApiVersion::new(1, 52));
        assert_eq!(newest, spec);
    }

    #[test]
    fn defaults_are_inserted_only_where_nothing_is_said() {
        let mut document = json!({
            "TaskTemplate": {"RestartPolicy": {"Condition": "none"}},
            "UpdateConfig": {"Parallelism": 7}, "Mode": {"Global": {}},
        });
        insert_defaults(&mut document);
        assert_eq!(
            document["TaskTemplate"]["RestartPolicy"],
            json!({"Condition": "none", "Delay": 5 * SECOND})
        );
        assert_eq!(document["UpdateConfig"], json!({"Parallelism": 7, "Monitor": 5 * SECOND}));
        assert_eq!(document["RollbackConfig"]["Parallelism"], 1);
        assert_eq!(document["TaskTemplate"]["ContainerSpec"]["StopGracePeriod"], 10 * SECOND);
    }
}
