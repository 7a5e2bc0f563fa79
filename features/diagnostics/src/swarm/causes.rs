//! Pure: explains why a task does not run, with evidence and a command that helps.

use swarmnet_model::constraint::Constraint;
use swarmnet_model::moment::duration_text;
use swarmnet_model::name::{shell_word, short_list};
use swarmnet_model::node::placement::Placement;
use swarmnet_model::node::resources::NANO_CPUS;
use swarmnet_model::rules::databases::is_data_folder;
use swarmnet_model::task::container::{Mount, MountKind};
use swarmnet_model::{
    Availability, Feature, Node, ServiceMode, Tables, Task, TaskReason, TaskState, Timestamp,
};

use super::egress_source;
use super::evidence::Evidence;

const MEBIBYTE: i64 = 1 << 20;

pub(super) struct Cause {
    pub(super) text: String,
    pub(super) remedy: String,
    pub(super) output: Option<String>,
}

/// Additional evidence, and the remedy that follows from it.
pub(super) struct Detail {
    pub(super) text: String,
    pub(super) remedy: String,
}

pub(super) fn of(evidence: &Evidence<'_>, task: &Task) -> Cause {
    let observed = evidence.outputs.get(&task.id);
    let detail = if task.status.pending_reason() == Some(TaskReason::NoSuitableNode) {
        unmet_constraint(evidence.tables, &task.spec.placement, &task.service_name)
            .or_else(|| egress_source::unmet(evidence.tables, task))
            .or_else(|| unmet_reservation(evidence.tables, task))
            .or_else(|| unmet_spread(evidence.tables, task))
    } else {
        observed.filter(|output| output.is_oom_killed).map(|_| out_of_memory(task))
    };
    // The previous release does not mask the values of variables.
    let is_masked =
        evidence.tables.node_of(task).is_some_and(|node| node.supports(Feature::TaskStops));
    let output = observed.filter(|_| is_masked).and_then(|output| {
        let check = output.health_check.iter().map(|text| format!("health check: {text}"));
        let log = output.last_log_line.iter().map(|text| format!("last log line: {text}"));
        check.chain(log).reduce(|check, log| format!("{check}; {log}"))
    });
    let error = error_text(task, evidence.now);
    match detail {
        Some(Detail { text, remedy }) => Cause { text: format!("{error}; {text}"), remedy, output },
        None => Cause { text: error, remedy: remedy(evidence, task), output },
    }
}

pub(super) fn missing_image(task: &Task) -> Option<String> {
    let is_missing = task.status.reason == Some(TaskReason::ImageUnavailable);
    // Neither a pull nor a push of the tag brings back a particular content.
    (is_missing && task.slot_facts.images.is_empty()).then(|| task.spec.container.image.clone())
}

fn error_text(task: &Task, now: Timestamp) -> String {
    let status = &task.status;
    if let Some(error) = &status.err {
        return error.clone();
    }
    if status.state == TaskState::Complete {
        return "its process exits immediately with code 0".to_owned();
    }
    format!(
        "it has been {} for {}: {}",
        status.state.as_str(),
        duration_text(now.since(task.updated_at)),
        status.message
    )
}

fn remedy(evidence: &Evidence<'_>, task: &Task) -> String {
    let name = &task.service_name;
    let status = &task.status;
    let host = evidence.host_of(task);
    if let Some(image) = missing_image(task) {
        let image = shell_word(&image);
        return format!(
            "check the name, and try on {host}: docker pull {image}. A private registry needs: docker service update --with-registry-auth {name}"
        );
    }
    if status.reason == Some(TaskReason::ImageUnavailable) {
        return format!(
            "bring back a node or a registry that has this image. Or push the image that you want, and run: docker service update --force {name}"
        );
    }
    if matches!(status.reason, Some(TaskReason::WaitsForService | TaskReason::AwaitedJobFailed)) {
        return format!(
            "fix that service, or: docker service update --label-rm swarmnet.after {name}"
        );
    }
    if status.state <= TaskState::Pending {
        return format!("see why each node refuses the task: swarmnet debug task {}", task.name());
    }
    if status.state == TaskState::Complete {
        return format!(
            "keep the process in the foreground. If it should run only once: docker service update --restart-condition on-failure --update-failure-action continue {name}"
        );
    }
    let was_running = task.history.iter().any(|(state, _)| *state == TaskState::Running);
    if status.is_unhealthy() && !was_running {
        return format!(
            "if it only starts slowly, raise --health-start-period (start_period in a stack file). Otherwise: docker service logs {name}; docker service ps --no-trunc {name}"
        );
    }
    let is_refused = |mount: &&Mount| {
        matches!(mount.kind, MountKind::Bind { .. })
            && status
                .err
                .as_ref()
                .is_some_and(|error| error.ends_with(&format!(" {}", mount.source)))
    };
    match task.spec.container.mounts.iter().find(is_refused) {
        Some(mount) if is_data_folder(&task.spec.container.image, &mount.target) => format!(
            "mount the disk with {} on {host}, or restore its files. In a new directory, the database starts empty",
            shell_word(&mount.source)
        ),
        Some(mount) => format!(
            "copy the path to {host}, or create it there: mkdir -p {}",
            shell_word(&mount.source)
        ),
        None => format!("docker service logs {name}; docker service ps --no-trunc {name}"),
    }
}

fn out_of_memory(task: &Task) -> Detail {
    let name = &task.service_name;
    match task.spec.resources.limit_memory_bytes / MEBIBYTE {
        0 => Detail {
            text: "it was killed because its node ran out of memory".to_owned(),
            remedy: "find the services that use the memory: swarmnet stats".to_owned(),
        },
        limit => Detail {
            text: format!("it ran out of memory at its limit of {limit} MiB"),
            remedy: format!("docker service update --limit-memory {}M {name}", limit * 2),
        },
    }
}

fn meets(node: &Node, constraint: &str) -> bool {
    Constraint::parse(constraint).is_ok_and(|constraint| constraint.matches(node))
}

pub(super) fn allowed_nodes<'t>(tables: &'t Tables, placement: &Placement) -> Vec<&'t Node> {
    let constraints = &placement.constraints;
    let nodes = tables.nodes.values().map(AsRef::as_ref);
    nodes.filter(|node| constraints.iter().all(|constraint| meets(node, constraint))).collect()
}

pub(super) fn unmet_constraint(
    tables: &Tables,
    placement: &Placement,
    service: &str,
) -> Option<Detail> {
    let allowed = allowed_nodes(tables, placement);
    if allowed.iter().any(|node| node.spec.availability == Availability::Active) {
        return None;
    }
    if let Some(first) = allowed.first() {
        return Some(Detail {
            text: format!(
                "its nodes are drained or paused: {}",
                short_list(allowed.iter().map(|node| node.hostname()))
            ),
            remedy: format!(
                "docker node update --availability active {}",
                shell_word(first.hostname())
            ),
        });
    }
    let constraints = &placement.constraints;
    let impossible = constraints
        .iter()
        .find(|constraint| !tables.nodes.values().any(|node| meets(node, constraint)));
    let unmet = impossible.cloned().unwrap_or_else(|| constraints.join(" and "));
    let removed = shell_word(impossible.or(constraints.last())?);
    Some(Detail {
        text: format!("no node meets {unmet}"),
        remedy: format!(
            "label a node to match, or remove the constraint: docker service update --constraint-rm {removed} {service}"
        ),
    })
}

fn unmet_reservation(tables: &Tables, task: &Task) -> Option<Detail> {
    let name = &task.service_name;
    let mut free_memory = 0;
    let mut free_cpus = 0;
    for node in allowed_nodes(tables, &task.spec.placement) {
        let Some(description) = &node.description else { continue };
        let mut memory = description.memory_bytes;
        let mut cpus = description.nano_cpus;
        for other in
            tables.tasks.on(&node.id).filter(|other| other.is_live() && other.id != task.id)
        {
            memory = memory.saturating_sub(other.spec.resources.reserve_memory_bytes);
            cpus = cpus.saturating_sub(other.spec.resources.reserve_nano_cpus);
        }
        free_memory = free_memory.max(memory);
        free_cpus = free_cpus.max(cpus);
    }
    let wanted = &task.spec.resources;
    if wanted.reserve_memory_bytes > free_memory {
        let free = free_memory / MEBIBYTE;
        return Some(Detail {
            text: format!(
                "it reserves {} MiB, and no node has more than {free} MiB left",
                wanted.reserve_memory_bytes / MEBIBYTE
            ),
            remedy: format!(
                "add a node, or reserve less: docker service update --reserve-memory {}M {name}",
                free / 2
            ),
        });
    }
    let free = free_cpus as f64 / NANO_CPUS;
    (wanted.reserve_nano_cpus > free_cpus).then(|| Detail {
        text: format!(
            "it reserves {} CPUs, and no node has more than {free} left",
            wanted.reserve_nano_cpus as f64 / NANO_CPUS
        ),
        remedy: format!(
            "add a node, or reserve less: docker service update --reserve-cpu {} {name}",
            free / 2.0
        ),
    })
}

/// Explains a service with more replicas than its nodes may hold.
fn unmet_spread(tables: &Tables, task: &Task) -> Option<Detail> {
    let ServiceMode::Replicated { replicas } = tables.services.get(&task.service_id)?.spec.mode
    else {
        return None;
    };
    let (per_node, reason) =
        match task.endpoint_spec.host_ports().find(|port| port.published_port != 0) {
            Some(port) => (1, format!("the host-mode port {}", port.published_port)),
            None => (task.spec.placement.max_replicas, "--replicas-max-per-node".to_owned()),
        };
    let room = per_node.saturating_mul(allowed_nodes(tables, &task.spec.placement).len() as u64);
    (room > 0 && room < replicas).then(|| Detail {
        text: format!("{reason} allows {room} tasks"),
        remedy: format!("add a node, or: docker service scale {}={room}", task.service_name),
    })
}
