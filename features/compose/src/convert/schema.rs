//! Pure: the keys of a project or stack file on which this crate decides.
//!
//! The structs are only read. Edits go to the document, so that all other keys and their order survive. A field is a
//! `Value` if it is copied to another place as it was written. Each field must accept any value (`lenient.rs`).

use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::{Map, Value};

use super::lenient::{ByName, Text, named_objects, object, objects, optional_object, or_default};

/// The part of a project that determines which facts its conversion needs.
#[derive(Default, Deserialize)]
#[serde(default)]
pub(crate) struct Outline {
    pub(crate) name: Text,
    pub(crate) volumes: Option<IgnoredAny>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(crate) struct Project {
    pub(crate) name: Text,
    #[serde(deserialize_with = "named_objects")]
    pub(crate) services: ByName<Service>,
    #[serde(deserialize_with = "named_objects")]
    pub(crate) networks: ByName<Network>,
    #[serde(deserialize_with = "named_objects")]
    pub(crate) volumes: ByName<Volume>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(crate) struct Service {
    pub(crate) image: Option<Text>,
    pub(crate) build: Option<IgnoredAny>,
    #[serde(deserialize_with = "or_default")]
    pub(crate) entrypoint: Option<Vec<Text>>,
    #[serde(deserialize_with = "or_default")]
    pub(crate) command: Option<Vec<Text>>,
    #[serde(deserialize_with = "or_default")]
    pub(crate) environment: Map<String, Value>,
    #[serde(deserialize_with = "or_default")]
    pub(crate) labels: Map<String, Value>,
    #[serde(deserialize_with = "object")]
    pub(crate) healthcheck: Healthcheck,
    #[serde(deserialize_with = "named_objects")]
    pub(crate) depends_on: ByName<Dependency>,
    pub(crate) restart: Text,
    pub(crate) scale: Option<Value>,
    #[serde(deserialize_with = "object")]
    pub(crate) deploy: Deploy,
    pub(crate) container_name: Option<Text>,
    pub(crate) hostname: Option<Text>,
    #[serde(deserialize_with = "or_default")]
    pub(crate) links: Vec<Text>,
    pub(crate) network_mode: Option<Text>,
    #[serde(deserialize_with = "named_objects")]
    pub(crate) networks: ByName<Attachment>,
    #[serde(deserialize_with = "objects")]
    pub(crate) ports: Vec<Port>,
    #[serde(deserialize_with = "objects")]
    pub(crate) volumes: Vec<Mount>,
    #[serde(deserialize_with = "or_default")]
    pub(crate) tmpfs: Vec<Text>,
    pub(crate) privileged: Option<Text>,
    pub(crate) shm_size: Option<Text>,
    #[serde(deserialize_with = "or_default")]
    pub(crate) security_opt: Vec<Value>,
    /// Strings in older versions of Compose, and a [`Device`] each in newer ones.
    #[serde(deserialize_with = "or_default")]
    pub(crate) devices: Vec<Value>,
    #[serde(deserialize_with = "objects")]
    pub(crate) gpus: Vec<DeviceRequest>,
    pub(crate) runtime: Text,
    pub(crate) platform: Text,
    #[serde(deserialize_with = "or_default")]
    pub(crate) cpu_period: Option<f64>,
    #[serde(deserialize_with = "or_default")]
    pub(crate) cpu_quota: Option<f64>,
    pub(crate) cpus: Option<Value>,
    pub(crate) mem_limit: Option<Value>,
    pub(crate) mem_reservation: Option<Value>,
    pub(crate) pids_limit: Option<Value>,
}

impl Service {
    pub(crate) fn is_job(&self) -> bool {
        self.deploy.mode.ends_with("job")
    }

    pub(super) fn is_global(&self) -> bool {
        self.deploy.mode.starts_with("global")
    }

    pub(super) fn has_replicas(&self) -> bool {
        self.deploy.replicas.or(self.scale.as_ref().and_then(Value::as_u64)) > Some(1)
    }

    pub(super) fn is_on_host_network(&self) -> bool {
        self.networks.contains("host")
    }
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(crate) struct Healthcheck {
    #[serde(deserialize_with = "or_default")]
    pub(crate) test: Option<Vec<Text>>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(crate) struct Dependency {
    pub(crate) condition: Text,
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(crate) struct Deploy {
    pub(crate) mode: Text,
    #[serde(deserialize_with = "or_default")]
    pub(crate) replicas: Option<u64>,
    #[serde(deserialize_with = "or_default")]
    pub(crate) labels: Map<String, Value>,
    #[serde(deserialize_with = "object")]
    pub(crate) placement: Placement,
    #[serde(deserialize_with = "object")]
    pub(crate) resources: Resources,
    #[serde(deserialize_with = "object")]
    pub(crate) update_config: UpdateConfig,
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(crate) struct Placement {
    #[serde(deserialize_with = "or_default")]
    pub(crate) constraints: Vec<Text>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(crate) struct Resources {
    #[serde(deserialize_with = "object")]
    pub(crate) reservations: Reservations,
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(crate) struct Reservations {
    #[serde(deserialize_with = "objects")]
    pub(crate) devices: Vec<DeviceRequest>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(crate) struct UpdateConfig {
    pub(crate) order: Text,
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(crate) struct Device {
    pub(crate) source: Text,
    #[serde(deserialize_with = "or_default")]
    pub(crate) target: Option<String>,
    #[serde(deserialize_with = "or_default")]
    pub(crate) permissions: Option<String>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(crate) struct DeviceRequest {
    pub(crate) driver: Text,
    /// Absent for all devices, which Compose writes as -1.
    #[serde(deserialize_with = "or_default")]
    pub(crate) count: Option<u64>,
    #[serde(deserialize_with = "or_default")]
    pub(crate) device_ids: Vec<Text>,
    #[serde(deserialize_with = "or_default")]
    pub(crate) capabilities: Vec<Text>,
}

/// Options of a service on one network.
#[derive(Default, Deserialize)]
#[serde(default)]
pub(crate) struct Attachment {
    pub(crate) ipv4_address: Option<Value>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(crate) struct Port {
    pub(crate) mode: Text,
    pub(crate) host_ip: Text,
    /// Number or range.
    pub(crate) published: Text,
    pub(crate) target: Value,
    pub(crate) protocol: Text,
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(crate) struct Mount {
    #[serde(rename = "type")]
    pub(crate) kind: Text,
    pub(crate) source: Option<Text>,
    pub(crate) target: Text,
    #[serde(deserialize_with = "or_default")]
    pub(crate) read_only: bool,
    #[serde(deserialize_with = "optional_object")]
    pub(crate) bind: Option<BindOptions>,
    #[serde(deserialize_with = "object")]
    pub(crate) tmpfs: TmpfsOptions,
}

impl Mount {
    pub(super) fn host_path(&self) -> String {
        self.source.as_ref().map(Text::literal).unwrap_or_default()
    }

    pub(super) fn target_path(&self) -> &str {
        self.target.trim_end_matches('/')
    }
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(crate) struct BindOptions {
    #[serde(deserialize_with = "or_default")]
    pub(crate) create_host_path: Option<bool>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(crate) struct TmpfsOptions {
    pub(crate) size: Option<Text>,
}

/// Use of a secret or config by a service.
#[derive(Default, Deserialize)]
#[serde(default)]
pub(crate) struct FileReference {
    pub(crate) target: Text,
    /// Octal digits. A mode that is a number needs no translation.
    #[serde(deserialize_with = "or_default")]
    pub(crate) mode: Option<String>,
}

/// Top-level secret or config.
#[derive(Default, Deserialize)]
#[serde(default)]
pub(crate) struct FileDefinition {
    pub(crate) name: Value,
    pub(crate) content: Option<Text>,
    pub(crate) environment: Option<Text>,
    #[serde(deserialize_with = "or_default")]
    pub(crate) labels: Map<String, Value>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(crate) struct Network {
    pub(crate) name: Text,
    #[serde(deserialize_with = "or_default")]
    pub(crate) external: bool,
    pub(crate) driver: Text,
    #[serde(deserialize_with = "or_default")]
    pub(crate) driver_opts: Map<String, Value>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(crate) struct Volume {
    pub(crate) name: Text,
    pub(crate) driver: Text,
    #[serde(deserialize_with = "object")]
    pub(crate) driver_opts: VolumeOptions,
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(crate) struct VolumeOptions {
    pub(crate) device: Text,
}
