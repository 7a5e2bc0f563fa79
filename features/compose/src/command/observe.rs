//! Reads what exists of a project: containers and volumes of Docker Compose, and deployed services.

use std::collections::BTreeMap;

use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use swarmnet_docker_client::objects::{ContainerSummary, VolumeList};
use swarmnet_docker_client::transport::escaped;
use swarmnet_model::service::STACK_LABEL;
use swarmnet_model::volume_move::ListedVolume;

use super::deployed::DeployedService;
use super::docker;
use crate::convert::facts::Facts;
use crate::convert::is_pin;
use crate::convert::lenient::read;
use crate::convert::schema::Outline;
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
pub(super) fn labelled<T: DeserializeOwned>(
    host: &impl Host,
    path: &str,
    label: &str,
    value: &str,
) -> anyhow::Result<Vec<T>> {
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
    let Outline { name, volumes } = read(project);
    let services: Vec<DeployedService> = labelled(host, "services", STACK_LABEL, &name)?;
    let mut facts = self::host(args)?;
    let mut running_containers = Vec::new();
    for container in labelled::<ContainerSummary>(host, "containers/json", PROJECT_LABEL, &name)? {
        let Some(one_off) = container.labels.get(ONE_OFF_LABEL) else { continue };
        if !["exited", "created", "dead"].contains(&container.state.as_str()) {
            running_containers.push(container.name().replace('/', ""));
        }
        if one_off == "False" {
            let mounts = container
                .mounts
                .iter()
                .filter_map(|mount| Some((&mount.destination, mount.name.as_ref()?)));
            facts.anonymous_volumes.insert(
                container.labels.get(SERVICE_LABEL).cloned().unwrap_or_default(),
                anonymous_volumes(mounts),
            );
        }
    }
    // What is deployed takes precedence over what Compose has left.
    for service in &services {
        let Some(key) = service.spec.name.strip_prefix(&format!("{name}_")).map(str::to_owned)
        else {
            continue;
        };
        let template = &service.spec.task_template;
        if let Some(pin) =
            template.placement.constraints.iter().find(|constraint| is_pin(constraint))
        {
            facts.pins.insert(key.clone(), pin.replace(' ', ""));
        }
        let mounts =
            template.container_spec.mounts.iter().map(|mount| (&mount.target, &mount.source));
        facts.anonymous_volumes.insert(key, anonymous_volumes(mounts));
    }
    if volumes.is_some() {
        let local: VolumeList = host.ask("GET /volumes")?;
        for volume in local.volumes {
            facts.volume_homes.insert(volume.name, facts.hostname.clone());
        }
        let listed: Vec<ListedVolume> = host.ask("GET /swarm/volumes?sizes=false")?;
        facts.volume_homes.extend(listed.into_iter().map(|volume| (volume.name, volume.node)));
    }
    Ok(Observed { facts, running_containers })
}

/// Selects the anonymous volumes from pairs of target path and source.
fn anonymous_volumes<'m>(
    mounts: impl Iterator<Item = (&'m String, &'m String)>,
) -> BTreeMap<String, String> {
    let is_anonymous = |name: &str| {
        name.len() == ANONYMOUS_NAME_LENGTH && name.bytes().all(|byte| byte.is_ascii_hexdigit())
    };
    let all = mounts.map(|(target, name)| (target.trim_end_matches('/').to_owned(), name.clone()));
    all.filter(|(_, name)| is_anonymous(name)).collect()
}
