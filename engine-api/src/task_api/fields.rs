//! Pure: the fields that tasks may read. They are copied, so a new or unknown field stays hidden.

use serde_json::{Map, Value};
use swarmnet_model::secrets::file_object::is_revision_label;

/// Allowed members of an object, or of each object in a list.
pub(super) struct Fields {
    /// Names of the members whose values have no objects in them; `*` is any label but those that
    /// swarmnet adds for a rotated secret or config, which have its name.
    plain: &'static str,
    nested: &'static [(&'static str, Self)],
}

macro_rules! fields {
    ($plain:literal $(, $name:ident: $nested:expr)* $(,)?) => {
        Fields { plain: $plain, nested: &[$((stringify!($name), $nested)),*] }
    };
}

const LABELS: Fields = fields!("*");
const VERSION: Fields = fields!("Index");
const PORT: Fields = fields!("Name Protocol TargetPort PublishedPort PublishMode");
const ENDPOINT_SPEC: Fields = fields!("Mode", Ports: PORT);
const TASK_SPEC: Fields =
    fields!("", ContainerSpec: fields!("Image", Labels: LABELS), Networks: fields!("Target"));

pub(super) const SERVICE: Fields = fields! {
    "ID CreatedAt UpdatedAt",
    Version: VERSION,
    Spec: fields! {
        "Name",
        Labels: LABELS,
        TaskTemplate: TASK_SPEC,
        EndpointSpec: ENDPOINT_SPEC,
        Mode: fields! {
            "",
            Replicated: fields!("Replicas"),
            Global: fields!(""),
            ReplicatedJob: fields!("MaxConcurrent TotalCompletions"),
            GlobalJob: fields!(""),
        },
    },
    Endpoint: fields!("", Spec: ENDPOINT_SPEC, Ports: PORT, VirtualIPs: fields!("NetworkID Addr")),
    UpdateStatus: fields!("State StartedAt CompletedAt"),
    ServiceStatus: fields!("RunningTasks DesiredTasks CompletedTasks"),
};

/// Messages and errors are missing, because they quote commands and mounts.
pub(super) const TASK: Fields = fields! {
    "ID CreatedAt UpdatedAt ServiceID Slot NodeID DesiredState",
    Version: VERSION,
    Labels: LABELS,
    Spec: TASK_SPEC,
    Status: fields! {
        "Timestamp State",
        ContainerStatus: fields!("ContainerID ExitCode"),
        PortStatus: fields!("", Ports: PORT),
    },
    NetworksAttachments: fields! {
        "Addresses",
        Network: fields!("ID", Spec: fields!("Name Scope Ingress Internal Attachable", Labels: LABELS)),
    },
};

pub(super) const NODE: Fields = fields! {
    "ID CreatedAt UpdatedAt",
    Version: VERSION,
    Spec: fields!("Name Role Availability", Labels: LABELS),
    Description: fields! {
        "Hostname",
        Platform: fields!("Architecture OS"),
        Resources: fields!("NanoCPUs MemoryBytes"),
        Engine: fields!("EngineVersion", Labels: LABELS),
    },
    Status: fields!("State Addr"),
    ManagerStatus: fields!("Leader Reachability Addr"),
};

pub(super) const NETWORK: Fields = fields! {
    "Name Id Created Scope Driver EnableIPv4 EnableIPv6 Internal Attachable Ingress",
    IPAM: fields!("", Config: fields!("Subnet Gateway")),
    Labels: LABELS,
};

impl Fields {
    /// Returns a copy with only these fields.
    pub(super) fn of(&self, value: &Value) -> Value {
        match value {
            Value::Array(items) => items.iter().map(|item| self.of(item)).collect(),
            Value::Object(members) => Map::from_iter(members.iter().filter_map(|(name, value)| {
                self.member(name, value).map(|copy| (name.clone(), copy))
            }))
            .into(),
            Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => Value::Null,
        }
    }

    fn member(&self, name: &str, value: &Value) -> Option<Value> {
        let nested = self
            .nested
            .iter()
            .find(|(known, _)| *known == name)
            .map(|(_, fields)| fields.of(value));
        let is_named = self
            .plain
            .split_whitespace()
            .any(|field| field == name || field == "*" && !is_revision_label(name));
        nested.or_else(|| (is_named && is_plain(value)).then(|| value.clone()))
    }
}

fn is_plain(value: &Value) -> bool {
    value.as_array().map_or(!value.is_object(), |items| items.iter().all(is_plain))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_rotation_shows_no_name_of_a_secret_or_config() {
        let task = |labels| json!({"Spec": {"ContainerSpec": {"Labels": labels}}});
        let rotated = json!({"a": "b", "swarmnet.secret.key": "2", "swarmnet.config.site": "3"});
        assert_eq!(TASK.of(&task(rotated)), task(json!({"a": "b"})));
    }

    #[test]
    fn nothing_hides_in_or_beside_an_allowed_field() {
        let mode = json!({"Global": {"New": "x", "": "x"}, "Replicated": "x"});
        let given = json!({"ID": [{"New": "x"}], "Spec": {"name": "x", "Mode": mode, "Labels": {"a": "b"}}});
        let expected =
            json!({"Spec": {"Mode": {"Global": {}, "Replicated": null}, "Labels": {"a": "b"}}});
        assert_eq!(SERVICE.of(&given), expected);
    }
}
