//! Fuzz target for the bodies of requests.

use serde::de::DeserializeOwned;
use serde_json::Value;
use swarmnet_model::{ClusterSpec, FileObjectKind, template};

use super::service_document::{complete, gate, insert_defaults, task_view};
use super::{file_object, network_spec, node, service, swarm};
use crate::error::ApiError;
use crate::json::{self, Shape};
use crate::version::{LOWEST, SHAPES_MAX};

fn read<T: Shape + DeserializeOwned>(body: &[u8]) -> Result<(T, Value), ApiError> {
    let document = json::read::<T>(body)?.value;
    Ok((json::typed(&document)?, document))
}

/// Converts a service in the order of its route, and shows it again.
fn convert_service(body: &[u8]) -> Result<(), ApiError> {
    let mut document = json::read::<service::ServiceBody>(body)?.value;
    gate(&mut document.clone(), LOWEST);
    json::typed::<service::ServiceBody>(&document)?;
    complete(&mut document);
    let spec = service::spec(&document)?;
    let _ = (
        swarmnet_model::rules::service_labels::check(&spec),
        template::check(&spec),
        task_view(&document["TaskTemplate"].to_string()),
    );
    insert_defaults(&mut document);
    Ok(())
}

/// The first byte chooses the kind of object.
#[test]
fn fuzz_api() {
    let services = [
        include_str!("../../tests/fixtures/service_full.json"),
        include_str!("../../tests/fixtures/service_web.json"),
    ];
    let objects: Value =
        serde_json::from_str(include_str!("../../tests/fixtures/objects.json")).unwrap();
    let specs =
        objects.as_object().unwrap().values().map(|it| it.get("Spec").unwrap_or(it).to_string());
    let secret = r#"{"Name":"s","Data":"aGkK","Templating":{"Name":"golang"}}"#;
    let bodies = specs.chain(services.into_iter().chain([secret]).map(str::to_owned));
    let seeds = bodies.flat_map(|body| (0..5).map(move |kind| [&[kind], body.as_bytes()].concat()));
    swarmnet_fuzz::run(seeds, |input| match input.split_first() {
        Some((0, body)) => convert_service(body).is_ok(),
        Some((1, body)) => {
            read(body).and_then(|(body, document)| network_spec::spec(body, &document)).is_ok()
        }
        Some((2, body)) => read(body).and_then(|(body, _)| node::spec(body)).is_ok(),
        Some((3, body)) => read(body)
            .and_then(|(body, _)| file_object::spec(FileObjectKind::Secret, body, SHAPES_MAX))
            .is_ok(),
        Some((4, body)) => json::read::<swarm::SwarmSpec>(body).is_ok_and(|it| {
            swarm::new_ca(&it.value).is_ok()
                && swarm::spec(it.value, &ClusterSpec::default()).is_ok()
        }),
        _ => false,
    });
}
