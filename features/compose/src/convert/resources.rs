//! Pure: limits, devices and privileges.

use std::collections::BTreeMap;

use serde_json::{Value, json};
use swarmnet_model::labels;
use swarmnet_model::labels::ServiceLabels;

use super::document::{add_to_label, items, push, set_default, take, text};
use super::report::Report;

/// The kernel's default for `cpu_period`, in microseconds.
const CPU_PERIOD: f64 = 100_000.0;

pub(super) fn translate(service: &mut Value, path: &str, report: &mut Report) {
    translate_limits(service);
    for (key, label) in
        [("privileged", labels::PRIVILEGED.name), ("shm_size", labels::SHM_SIZE.name)]
    {
        if let Some(value) = take(service, key) {
            set_default(service, &["deploy", "labels", label], text(&value));
        }
    }
    for (key, label) in
        [("security_opt", labels::SECURITY_OPT.name), ("devices", labels::DEVICES.name)]
    {
        for item in items(&take(service, key).unwrap_or_default()) {
            let value = if item.is_object() { device_text(item) } else { text(item) };
            let parsed = ServiceLabels::from(BTreeMap::from([(label.to_owned(), value.clone())]));
            if let Err(error) = parsed.check(label) {
                report.refuse(&format!("{path}.{key}"), &error.to_string());
            }
            add_to_label(service, label, &value);
        }
    }
    let reserved = service
        .pointer_mut("/deploy/resources/reservations")
        .and_then(|reservations| take(reservations, "devices"));
    for (key, requests) in
        [("gpus", take(service, "gpus")), ("deploy.resources.reservations.devices", reserved)]
    {
        for request in requests.iter().flat_map(items) {
            if let Err(reason) = request_devices(service, request) {
                report.refuse(&format!("{path}.{key}"), reason);
            }
        }
    }
    match text(&take(service, "runtime").unwrap_or_default()).as_str() {
        "" | "runc" => {}
        "nvidia" => set_default(service, &["deploy", "labels", labels::GPUS.name], "all"),
        _ => report.refuse(
            &format!("{path}.runtime"),
            "tasks use the engine's default runtime: set `default-runtime` in daemon.json",
        ),
    }
    if let Some(architecture) =
        text(&take(service, "platform").unwrap_or_default()).split('/').nth(1)
    {
        push(
            service,
            &["deploy", "placement", "constraints"],
            json!(format!("node.platform.arch=={architecture}")),
        );
    }
}

fn translate_limits(service: &mut Value) {
    let period =
        take(service, "cpu_period").and_then(|period| period.as_f64()).unwrap_or(CPU_PERIOD);
    if let Some(quota) = take(service, "cpu_quota").and_then(|quota| quota.as_f64()) {
        set_default(service, &["cpus"], format!("{:.3}", quota / period));
    }
    for (key, kind, name) in [
        ("cpus", "limits", "cpus"),
        ("mem_limit", "limits", "memory"),
        ("pids_limit", "limits", "pids"),
        ("mem_reservation", "reservations", "memory"),
    ] {
        // A negative value means no limit.
        if let Some(value) = take(service, key).filter(|value| !text(value).starts_with('-')) {
            set_default(service, &["deploy", "resources", kind, name], value);
        }
    }
    for path in ["limits/cpus", "limits/memory", "reservations/cpus", "reservations/memory"] {
        if let Some(value) = service.pointer_mut(&format!("/deploy/resources/{path}")) {
            *value = json!(text(value));
        }
    }
}

fn device_text(device: &Value) -> String {
    let source = text(&device["source"]);
    // A CDI name has no target.
    if !source.starts_with('/') {
        return source;
    }
    let parts: Vec<_> =
        ["source", "target", "permissions"].iter().filter_map(|key| device[key].as_str()).collect();
    parts.join(":")
}

fn request_devices(service: &mut Value, request: &Value) -> Result<(), &'static str> {
    let ids = Vec::from_iter(items(&request["device_ids"]).iter().map(text)).join(",");
    match text(&request["driver"]).as_str() {
        "cdi" => {
            add_to_label(service, labels::DEVICES.name, &ids);
            return Ok(());
        }
        "" | "nvidia" => {}
        _ => return Err("only the drivers nvidia and cdi are supported: use `devices`"),
    }
    if service["deploy"]["labels"].get(labels::GPUS.name).is_some() {
        return Err("combine the requests for GPUs into one");
    }
    let count =
        request["count"].as_u64().map_or_else(|| "all".to_owned(), |count| count.to_string());
    let mut value = if ids.is_empty() { count } else { format!("device={ids}") };
    let capabilities: Vec<_> =
        items(&request["capabilities"]).iter().map(text).filter(|name| name != "gpu").collect();
    if !capabilities.is_empty() {
        value += &format!(",capabilities={}", capabilities.join(","));
    }
    add_to_label(service, labels::GPUS.name, &value);
    Ok(())
}
