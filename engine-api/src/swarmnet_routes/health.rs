//! Health of the swarm, with the warnings that only the API can find: it alone knows Docker's fields.

use std::time::Duration;

use serde_json::Value;
use swarmnet_model::diagnostics::health::Alert;
use swarmnet_model::name::{shell_word, short_list};
use swarmnet_model::service::image_name::{BUILT_IMAGES, registry};
use swarmnet_model::{CallError, Document, Health, Tables};
use tokio::task::spawn_blocking;
use tokio::time::timeout;

use super::images::copies;
use crate::app::App;
use crate::convert::network_spec::NetworkBody;
use crate::convert::service::ServiceBody;
use crate::json::{self, Shape};

/// Most objects that are named for their fields.
const OBJECTS_MAX: usize = 20;
const ENGINE_TIMEOUT: Duration = Duration::from_secs(1);

pub(crate) async fn health(app: &App) -> Result<Health, CallError> {
    let mut health = app.control.health().await?;
    if !health.nodes.is_empty()
        && let Some(tables) = app.control.known_tables()
    {
        // A hanging engine has an alert of its own.
        let _late = timeout(ENGINE_TIMEOUT, recommend_pushes(app, &mut health.alerts)).await;
        health.alerts.extend(copies::alerts(app, &tables).await);
        health.alerts.extend(
            spawn_blocking(move || fields_without_effect(&tables)).await.unwrap_or_default(),
        );
    }
    Ok(health)
}

/// Recommends `swarmnet image push` for the images that other nodes lack and this node has.
async fn recommend_pushes(app: &App, alerts: &mut [Alert]) {
    for alert in alerts {
        let Some(image) = alert.missing_image.as_ref().filter(|image| !image.contains('@')) else {
            continue;
        };
        let command = format!("swarmnet image push {}", shell_word(image));
        if app.engine.image(image).await.is_ok() {
            alert.remedy =
                format!("this manager has the image. Copy it to the other nodes: {command}");
        } else if registry(image) == BUILT_IMAGES {
            alert.remedy = format!("on the manager that has built the image: {command}");
        }
    }
}

fn fields_without_effect(tables: &Tables) -> Vec<Alert> {
    let services = tables.services.values().filter(|service| !service.pending_delete);
    let services =
        services.map(|it| ("service", &it.spec.name, unknown::<ServiceBody>(&it.spec.document)));
    let networks = tables
        .kept_networks()
        .map(|it| ("network", &it.spec.name, unknown::<NetworkBody>(&it.spec.document)));
    let alert = |(kind, name, paths): (&str, &String, Vec<String>)| {
        let text = format!("{} is stored but has no effect", short_list(&paths));
        (!paths.is_empty()).then(|| Alert::warning(&format!("{kind} {name}"), &text))
    };
    services.chain(networks).filter_map(alert).take(OBJECTS_MAX).collect()
}

/// Returns the paths of unknown fields, and of the IPAM options of an overlay network.
fn unknown<T: Shape>(document: &Document) -> Vec<String> {
    let Ok(read) = json::read::<T>(document.0.as_bytes()) else { return Vec::new() };
    let options =
        read.value.pointer("/IPAM/Options").and_then(Value::as_object).into_iter().flatten();
    options.map(|(key, _)| format!("IPAM.Options.{key}")).chain(read.unknown).collect()
}
