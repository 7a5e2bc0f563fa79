//! Reads what exists of a project: containers and volumes of Docker Compose, and deployed services.

use std::collections::BTreeMap;

use serde_json::{Value, json};
use swarmnet_docker_client::transport::escaped;
use swarmnet_model::service::STACK_LABEL;
use swarmnet_model::volume_move::ListedVolume;

use super::docker;
use crate::convert::document::{items, text};
use crate::convert::facts::Facts;
use crate::convert::is_pin;
use crate::host::{Host, ProjectOptions};

pub(super) const PROJECT_LABEL: &str = "com.docker.compose.project";
const SERVICE_LABEL: &str = "com.docker.compose.service";
/// Only containers that Compose has started have this label. Tasks inherit the other two from built images.
const ONE_OFF_LABEL: &str = "com.docker.compose.oneoff";
const ANONYMOUS_NAME_LENGTH: usize = 64;

pub(super) struct Observed {
    pub(super) facts: Facts,
    pub(super) running_containers: Vec<String>,
}

/// Lists the objects at an API path whose label has this value.
pub(super) fn labelled(
    host: &impl Host,
    path: &str,
    label: &str,
    value: &str,
) -> anyhow::Result<Vec<Value>> {
    let filters = escaped(&json!({"label": [format!("{label}={value}")]}).to_string());
    host.ask(&format!("GET /{path}?all=true&status=true&filters={filters}"))
}

pub(super) fn host(args: &ProjectOptions) -> anyhow::Result<Facts> {
    let hostname = nix::unistd::gethostname()?.to_string_lossy().into_owned();
    Ok(Facts { hostname, directory: docker::directory(args)?, ..Facts::default() })
}

pub(super) fn swarm(
    host: &impl Host,
    args: &ProjectOptions,
    project: &Value,
) -> anyhow::Result<Observed> {
    let name = text(&project["name"]);
    let services = labelled(host, "services", STACK_LABEL, &name)?;
    let mut facts = self::host(args)?;
    let mut running_containers = Vec::new();
    for container in labelled(host, "containers/json", PROJECT_LABEL, &name)? {
        let Some(one_off) = container["Labels"].get(ONE_OFF_LABEL) else { continue };
        if !["exited", "created", "dead"].contains(&text(&container["State"]).as_str()) {
            running_containers.push(text(&container["Names"][0]).replace('/', ""));
        }
        if one_off == "False" {
            facts.anonymous_volumes.insert(
                text(&container["Labels"][SERVICE_LABEL]),
                anonymous_volumes(&container["Mounts"], "Name", "Destination"),
            );
        }
    }
    // What is deployed takes precedence over what Compose has left.
    for service in &services {
        let Some(key) =
            text(&service["Spec"]["Name"]).strip_prefix(&format!("{name}_")).map(str::to_owned)
        else {
            continue;
        };
        let template = &service["Spec"]["TaskTemplate"];
        if let Some(pin) = items(&template["Placement"]["Constraints"])
            .iter()
            .map(text)
            .find(|constraint| is_pin(constraint))
        {
            facts.pins.insert(key.clone(), pin.replace(' ', ""));
        }
        facts.anonymous_volumes.insert(
            key,
            anonymous_volumes(&template["ContainerSpec"]["Mounts"], "Source", "Target"),
        );
    }
    if project.get("volumes").is_some() {
        let local: Value = host.ask("GET /volumes")?;
        for volume in items(&local["Volumes"]) {
            facts.volume_homes.insert(text(&volume["Name"]), facts.hostname.clone());
        }
        let listed: Vec<ListedVolume> = host.ask("GET /swarm/volumes?sizes=false")?;
        facts.volume_homes.extend(listed.into_iter().map(|volume| (volume.name, volume.node)));
    }
    Ok(Observed { facts, running_containers })
}

fn anonymous_volumes(mounts: &Value, name_key: &str, target_key: &str) -> BTreeMap<String, String> {
    let is_anonymous = |name: &str| {
        name.len() == ANONYMOUS_NAME_LENGTH && name.bytes().all(|byte| byte.is_ascii_hexdigit())
    };
    let all = items(mounts).iter().map(|mount| {
        (text(&mount[target_key]).trim_end_matches('/').to_owned(), text(&mount[name_key]))
    });
    all.filter(|(_, name)| is_anonymous(name)).collect()
}
