//! Settings, usage and evidence of the service that is open in the web UI.

use swarmnet_model::diagnostics::failed_update::FailedUpdate;
use swarmnet_model::node::resources::NANO_CPUS;
use swarmnet_model::task::container::Mount;
use swarmnet_model::volume_move::size_text;

use crate::app::Exchange;
use crate::docker_routes::service;
use crate::reply;
use crate::reply::Answer;
use crate::swarmnet_routes::{evidence, reports};

/// Responds with pairs of a title and a text.
pub(super) async fn properties(x: Exchange, id: &str) -> Answer {
    let tables = x.app.tables().await?;
    let service = service::find(&tables, id)?;
    let task = &service.spec.task;
    let resources = &task.resources;
    let mounts: Vec<_> = task.container.mounts.iter().map(mount_text).collect();
    let mut usage = Vec::new();
    for row in reports::usage(&x.app, &tables, Some(service)).await.usage {
        usage.push(format!(
            "{}: {:.1} % CPU, {}",
            row.node,
            row.cpu_percent,
            size_text(row.memory_bytes)
        ));
    }
    let failure = FailedUpdate::of(service, &tables).and_then(|update| update.cause);
    reply::ok(&[
        ("Update failure", failure.unwrap_or_default()),
        ("Constraints", task.placement.constraints.join(", ")),
        ("Mounts", mounts.join(", ")),
        ("Limits", resources_text(resources.limit_nano_cpus, resources.limit_memory_bytes)),
        (
            "Reservations",
            resources_text(resources.reserve_nano_cpus, resources.reserve_memory_bytes),
        ),
        ("Usage", usage.join("; ")),
    ])
}

/// Responds with the tasks that `swarmnet status SERVICE` shows.
pub(super) async fn tasks(x: Exchange, id: &str) -> Answer {
    let tables = x.app.tables().await?;
    let (tasks, _) = evidence::collect(&x.app, &tables, &[service::find(&tables, id)?]).await;
    reply::ok(&tasks)
}

fn mount_text(mount: &Mount) -> String {
    let source = if mount.source.is_empty() { "temporary" } else { &mount.source };
    let access = if mount.read_only { " (read-only)" } else { "" };
    format!("{source} → {}{access}", mount.target)
}

fn resources_text(nano_cpus: i64, memory_bytes: i64) -> String {
    let mut parts = Vec::new();
    if nano_cpus > 0 {
        parts.push(format!("{} CPU", nano_cpus as f64 / NANO_CPUS));
    }
    if memory_bytes > 0 {
        parts.push(format!("{} MiB", memory_bytes >> 20));
    }
    parts.join(", ")
}
