//! Pure: answers of the engine's API → types of the agent.

use bollard::errors::Error;
use bollard::models::{
    ContainerInspectResponse, ContainerState as EngineState, ContainerStateStatusEnum as Status,
    ContainerSummary, ContainerSummaryStateEnum as SummaryState, EndpointSettings,
    HealthStatusEnum, MountPoint, Network,
};
use swarmnet_docker_client::{ApiFailure, Cause};
use swarmnet_model::TaskId;
use swarmnet_model::defaults::PORTS_BRIDGE;

use super::events::TASK_ID_LABEL;
use super::{
    ContainerFacts, ContainerState, EngineError, EngineNetwork, Health, KILLED,
    StandaloneContainer, WritableMount,
};
use crate::error::causes;
use crate::wiring::NETWORK_LABEL;

/// Consecutive failures that make a container unhealthy, unless its health check sets another number.
const DEFAULT_HEALTH_RETRIES: i64 = 3;
/// The engine cuts the output of a health check after so many bytes, and appends three dots.
const CHECK_OUTPUT_BYTES: usize = 4_096;

/// Converts an HTTP status with a message to an error.
pub(super) fn refusal(status: u16, message: &str) -> EngineError {
    let message = message.trim().to_owned();
    match status {
        // Another release of the engine has started since the API version was negotiated.
        400 if message.starts_with("client version ") => EngineError::Away { reason: message },
        404 => EngineError::Missing { message },
        409 => EngineError::Conflict { message },
        503 => EngineError::Away { reason: message },
        _ => EngineError::Refused { message },
    }
}

pub(super) fn away(error: impl std::fmt::Display) -> EngineError {
    EngineError::Away { reason: error.to_string() }
}

impl From<ApiFailure> for EngineError {
    fn from(failure: ApiFailure) -> Self {
        match failure.cause {
            Cause::Refused { status, message } => refusal(status, &message),
            Cause::TimedOut { after } => Self::TimedOut { after },
            Cause::InvalidPath(error) | Cause::NoConnection(error) | Cause::BrokenOff(error) => {
                away(error)
            }
            Cause::Unreadable(error) => away(error),
        }
    }
}

/// Converts an error of `bollard`; errors without an answer from the engine become `Away`.
#[expect(clippy::wildcard_enum_match_arm, reason = "only two of bollard's errors are the engine's")]
pub(super) fn engine_error(error: &Error) -> EngineError {
    match error {
        Error::DockerResponseServerError { status_code, message } => refusal(*status_code, message),
        Error::DockerStreamError { error } => {
            EngineError::Refused { message: error.trim().to_owned() }
        }
        // Only the innermost cause is about the engine; the others name layers of libraries.
        other => away(causes(other).last().unwrap_or(other)),
    }
}

/// Converts the answer of an inspection; `None` if the id is missing, which engines always send.
pub(super) fn container_facts(answer: ContainerInspectResponse) -> Option<ContainerFacts> {
    let config = answer.config.unwrap_or_default();
    let retries = config.healthcheck.and_then(|check| check.retries);
    let retries = retries.filter(|retries| *retries > 0).unwrap_or(DEFAULT_HEALTH_RETRIES);
    let task_id = config.labels.and_then(|mut labels| labels.remove(TASK_ID_LABEL));
    let networks = answer.network_settings.and_then(|settings| settings.networks);
    let mut networks: Vec<String> = networks.into_iter().flatten().map(|(name, _)| name).collect();
    networks.sort();
    let state = answer.state.unwrap_or_default();
    Some(ContainerFacts {
        id: answer.id?,
        task_id: task_id.map(TaskId::from_text),
        state: container_state(&state, retries),
        networks,
        mounts: answer.mounts.into_iter().flatten().filter_map(writable_mount).collect(),
        is_oom_killed: state.oom_killed == Some(true),
        failed_check: failed_check(&state),
    })
}

fn writable_mount(mount: MountPoint) -> Option<WritableMount> {
    let path = mount.source.filter(|_| mount.rw == Some(true))?.into();
    Some(WritableMount { target: mount.destination?, path, volume: mount.name })
}

fn failed_check(state: &EngineState) -> Option<String> {
    let checks = state.health.as_ref()?.log.as_ref()?;
    let last = checks.iter().rfind(|check| check.exit_code != Some(KILLED))?;
    let code = last.exit_code.filter(|code| *code != 0)?;
    let mut output = last.output.as_deref().unwrap_or_default();
    if output.len() > CHECK_OUTPUT_BYTES {
        // The last word may be the beginning of a secret, which no mask would recognise.
        output = output.trim_end_matches(|character: char| !character.is_whitespace()).trim_end();
    }
    let line = output.lines().rfind(|line| !line.trim().is_empty()).unwrap_or("no output");
    Some(format!("{line} (exit code {code})"))
}

fn container_state(state: &EngineState, health_retries: i64) -> ContainerState {
    let code = state.exit_code.unwrap_or_default();
    let error = state.error.clone().unwrap_or_default();
    let health = health(state, health_retries);
    match state.status.unwrap_or(Status::EMPTY) {
        Status::CREATED if error.is_empty() => ContainerState::Created,
        Status::CREATED | Status::EXITED | Status::STOPPED => {
            ContainerState::Exited { code, error, health }
        }
        Status::RUNNING | Status::PAUSED | Status::RESTARTING | Status::STOPPING => {
            ContainerState::Running { pid: state.pid.unwrap_or_default(), health }
        }
        Status::REMOVING | Status::DEAD | Status::EMPTY => ContainerState::Dead,
    }
}

/// The engine also reports `unhealthy` whenever it stops its checks: after an exit, and from a pause or a commit
/// until the next check has passed. Only the number of failures shows that the checks have failed.
fn health(state: &EngineState, retries: i64) -> Health {
    let Some(health) = &state.health else { return Health::Unchecked };
    // A check that is under way when the program exits fails, too, and may be recorded just before the exit.
    let last_code = health.log.iter().flatten().last().and_then(|check| check.exit_code);
    let has_exited = state.status == Some(Status::EXITED);
    let may_be_cut_short = has_exited || last_code == Some(KILLED);
    let has_failed =
        health.failing_streak.unwrap_or_default() - i64::from(may_be_cut_short) >= retries;
    match health.status {
        None | Some(HealthStatusEnum::EMPTY | HealthStatusEnum::NONE) => Health::Unchecked,
        // Engine 20.10 keeps this status if the program has exited while the engine was stopped.
        Some(HealthStatusEnum::HEALTHY) if has_exited => Health::Starting,
        Some(HealthStatusEnum::HEALTHY) => Health::Healthy,
        Some(HealthStatusEnum::UNHEALTHY) if has_failed => Health::Unhealthy,
        Some(HealthStatusEnum::STARTING | HealthStatusEnum::UNHEALTHY) => Health::Starting,
    }
}

/// Converts an entry of the container list; `None` for the container of a task that does not run.
pub(super) fn standalone_container(summary: ContainerSummary) -> Option<StandaloneContainer> {
    // The user may connect a running task to further networks. The addresses of an ended task are free.
    let runs = matches!(summary.state, Some(SummaryState::RUNNING | SummaryState::PAUSED));
    if !runs && summary.labels.is_some_and(|labels| labels.contains_key(TASK_ID_LABEL)) {
        return None;
    }
    let address = |endpoint: EndpointSettings| endpoint.ipam_config?.ipv4_address?.parse().ok();
    let networks =
        summary.network_settings.and_then(|settings| settings.networks).unwrap_or_default();
    let is_on_ports_bridge = networks.contains_key(PORTS_BRIDGE);
    let mut endpoints: Vec<_> = networks
        .into_iter()
        .filter_map(|(name, endpoint)| Some((name, address(endpoint)?)))
        .collect();
    endpoints.sort();
    let name = summary.names.into_iter().flatten().find_map(|name| own_name(&name));
    let over = matches!(summary.state, Some(SummaryState::EXITED | SummaryState::DEAD));
    Some(StandaloneContainer {
        id: summary.id?,
        name: name.unwrap_or_default(),
        running: !over,
        endpoints,
        is_on_ports_bridge,
    })
}

/// Returns the container's own name (`/web`); `None` for names given by links (`/other/link`).
fn own_name(name: &str) -> Option<String> {
    let name = name.strip_prefix('/')?;
    (!name.contains('/')).then(|| name.to_owned())
}

/// Converts an entry of the network list; `None` without the agent's label.
pub(super) fn engine_network(network: Network) -> Option<EngineNetwork> {
    let label = network.labels.and_then(|mut labels| labels.remove(NETWORK_LABEL))?;
    let pools = network.ipam.and_then(|ipam| ipam.config).unwrap_or_default();
    let subnet = pools.iter().find_map(|pool| pool.subnet.as_ref()?.parse().ok());
    Some(EngineNetwork {
        id: network.id?,
        name: network.name?,
        driver: network.driver.unwrap_or_default(),
        label,
        subnet,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn facts(state: serde_json::Value) -> ContainerFacts {
        let answer = serde_json::json!({
            "Id": "c1", "State": state,
            "Config": {"Labels": {"com.docker.swarm.task.id": "t1"}},
            "NetworkSettings": {"Networks": {"net-b": {}, "net-a": {}}}
        });
        container_facts(serde_json::from_value(answer).unwrap()).unwrap()
    }

    #[test]
    fn the_word_at_which_the_engine_has_cut_a_check_is_dropped() {
        let output = format!("{}login with hunt...", "\n".repeat(CHECK_OUTPUT_BYTES - 15));
        let state = serde_json::json!({"Health": {"Log": [{"ExitCode": 1, "Output": output}]}});
        assert_eq!(facts(state).failed_check.unwrap(), "login with (exit code 1)");
    }

    #[test]
    fn a_container_is_read_as_the_engine_shows_it() {
        let running = facts(serde_json::json!({
            "Status": "running", "Running": true, "Pid": 42, "Health": {"Status": "starting"}
        }));
        assert_eq!(running.state, ContainerState::Running { pid: 42, health: Health::Starting });
        assert_eq!(running.task_id, Some(TaskId::from_text("t1")));
        assert_eq!(running.networks, ["net-a", "net-b"]);
        let exited = facts(serde_json::json!({"Status": "exited", "ExitCode": 3}));
        let expected =
            ContainerState::Exited { code: 3, error: String::new(), health: Health::Unchecked };
        assert_eq!(exited.state, expected);
        assert_eq!(facts(serde_json::json!({"Status": "created"})).state, ContainerState::Created);
    }

    #[test]
    fn a_container_is_unhealthy_only_after_all_retries_have_failed() {
        for (retries, failures, is_unhealthy) in
            [(0, 0, false), (0, 2, false), (0, 3, true), (1, 1, true), (5, 4, false)]
        {
            for (status, last_code, cut_short) in
                [("running", 1, 0), ("paused", 1, 0), ("running", KILLED, 1), ("exited", 1, 1)]
            {
                let health = serde_json::json!({
                    "Status": "unhealthy", "FailingStreak": failures + cut_short, "Log": [{"ExitCode": last_code}],
                });
                let answer = serde_json::json!({
                    "Id": "c1",
                    "State": {"Status": status, "Health": health},
                    "Config": {"Healthcheck": {"Retries": retries}},
                });
                let state = container_facts(serde_json::from_value(answer).unwrap()).unwrap().state;
                let (ContainerState::Running { health, .. }
                | ContainerState::Exited { health, .. }) = state
                else {
                    panic!("{state:?}");
                };
                assert_eq!(
                    health == Health::Unhealthy,
                    is_unhealthy,
                    "{status}: {failures} of {retries}"
                );
            }
        }
    }

    #[test]
    fn an_exited_container_is_not_healthy() {
        let state =
            serde_json::json!({"Status": "exited", "ExitCode": 3, "Health": {"Status": "healthy"}});
        let expected =
            ContainerState::Exited { code: 3, error: String::new(), health: Health::Starting };
        assert_eq!(facts(state).state, expected);
    }

    #[test]
    fn a_container_that_could_not_start_counts_as_ended() {
        let failed = facts(serde_json::json!({
            "Status": "created", "ExitCode": 127, "Error": "no such file"
        }));
        assert!(matches!(failed.state, ContainerState::Exited { code: 127, .. }));
    }

    #[test]
    fn refusals_are_classes_and_silence_is_temporary() {
        assert!(matches!(refusal(404, "No such image: x:1\n"),
            EngineError::Missing { message } if message == "No such image: x:1"));
        assert!(matches!(refusal(409, ""), EngineError::Conflict { .. }));
        assert!(!refusal(500, "boom").is_temporary());
        assert!(refusal(503, "starting").is_temporary());
        assert!(engine_error(&Error::RequestTimeoutError).is_temporary());
    }

    #[tokio::test]
    async fn an_engine_that_is_away_is_told_without_libraries() {
        let folder = tempfile::tempdir().unwrap();
        let socket = folder.path().join("docker.sock");
        drop(std::os::unix::net::UnixListener::bind(&socket).unwrap());
        let docker = bollard::Docker::connect_with_unix(
            socket.to_str().unwrap(),
            5,
            bollard::API_DEFAULT_VERSION,
        )
        .unwrap();
        let EngineError::Away { reason } = engine_error(&docker.ping().await.unwrap_err()) else {
            panic!()
        };
        assert_eq!(reason, "Connection refused (os error 111)");
    }
}
