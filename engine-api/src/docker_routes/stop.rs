//! Stops and restarts of a container with the signal of the request; older engines know only the
//! signal from the container's creation.

use std::time::Duration;

use http::{Method, Response, StatusCode};
use swarmnet_docker_client::objects::ContainerDetails;
use tokio::time::timeout;

use crate::app::Exchange;
use crate::body::Body;
use crate::engine::EngineAnswer;
use crate::error::ApiError;
use crate::passthrough::{ask_with, forward, relay};
use crate::path::encode;
use crate::reply::{self, Answer};

/// Seconds between the signal and the end by force, Docker's default for requests and containers
/// without a value.
const GRACE_SECONDS: i64 = 10;

pub(crate) async fn stop(x: Exchange) -> Answer {
    if x.query.get("signal").is_empty() {
        return forward(x).await;
    }
    let app = x.app.clone();
    app.run_to_end(Box::pin(stop_with_signal(x))).await
}

pub(crate) async fn restart(x: Exchange) -> Answer {
    if x.query.get("signal").is_empty() {
        return forward(x).await;
    }
    let app = x.app.clone();
    app.run_to_end(Box::pin(restart_with_signal(x))).await
}

async fn stop_with_signal(x: Exchange) -> Answer {
    let container = Container::read(&x).await?;
    if !container.runs {
        return reply::empty(StatusCode::NOT_MODIFIED);
    }
    match container.stop(&x).await? {
        Some(refusal) => Ok(refusal),
        None => reply::empty(StatusCode::NO_CONTENT),
    }
}

async fn restart_with_signal(x: Exchange) -> Answer {
    let container = Container::read(&x).await?;
    if container.auto_remove {
        return Err(ApiError::bad_request(
            "a container created with --rm is removed when it stops: the Docker Engine on this node is \
             too old to restart it with another signal",
        ));
    }
    if container.runs
        && let Some(refusal) = container.stop(&x).await?
    {
        return Ok(refusal);
    }
    let started = container.ask(&x, "restart").await?;
    Ok(relay(started.response, started.connection))
}

/// Facts from the inspection of a container.
struct Container {
    id: String,
    runs: bool,
    auto_remove: bool,
    /// Time until the end by force; `None`: never by force.
    grace: Option<Duration>,
}

impl Container {
    async fn read(x: &Exchange) -> Result<Self, ApiError> {
        let reference = x.path.segments.get(1).map_or("", String::as_str);
        let path = format!("/containers/{}/json", encode(reference));
        let inspected: ContainerDetails = x.app.engine.get(&path).await?;
        let asked = match x.query.get("t") {
            "" => None,
            text => Some(text.parse().map_err(|_| {
                let text = format!("strconv.Atoi: parsing {text:?}: invalid syntax");
                ApiError::bad_request(text)
            })?),
        };
        let of_container = inspected.config.stop_timeout;
        let seconds: i64 = asked.or(of_container).unwrap_or(GRACE_SECONDS);
        Ok(Self {
            id: if inspected.id.is_empty() { reference.to_owned() } else { inspected.id },
            runs: inspected.state.running,
            auto_remove: inspected.host_config.auto_remove,
            grace: u64::try_from(seconds).ok().map(Duration::from_secs),
        })
    }

    /// Sends the signal, waits, and ends the container by force after the grace period; returns the
    /// engine's refusal of the signal, if any.
    async fn stop(&self, x: &Exchange) -> Result<Option<Response<Body>>, ApiError> {
        let signal = format!("kill?signal={}", encode(x.query.get("signal")));
        let sent = self.ask(x, &signal).await?;
        match sent.response.status() {
            // The container has already ended.
            StatusCode::CONFLICT => {}
            status if !status.is_success() => {
                return Ok(Some(relay(sent.response, sent.connection)));
            }
            _ => self.wait(x).await?,
        }
        // This request also tells the engine not to start the container again.
        let ended = self.ask(x, "stop?t=0").await?;
        match ended.response.status() {
            // A container created with `--rm` is already removed.
            StatusCode::NOT_MODIFIED | StatusCode::NOT_FOUND => Ok(None),
            status if status.is_success() => Ok(None),
            _ => Ok(Some(relay(ended.response, ended.connection))),
        }
    }

    async fn wait(&self, x: &Exchange) -> Result<(), ApiError> {
        let end = async {
            let waiting = self.ask(x, "wait?condition=not-running").await?;
            x.app.engine.collect(waiting.response).await.map(drop)
        };
        match self.grace {
            None => end.await,
            // After the grace period, the caller ends the container by force.
            Some(grace) => timeout(grace, end).await.unwrap_or(Ok(())),
        }
    }

    async fn ask(&self, x: &Exchange, what: &str) -> Result<EngineAnswer, ApiError> {
        let path = format!("/containers/{}/{what}", self.id);
        ask_with(x, &Method::POST, &path, Vec::new()).await
    }
}
