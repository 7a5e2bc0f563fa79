//! `swarmnet image push`: pipes `docker save` of this node into `docker load` of other nodes, through the relay.

use std::collections::BTreeMap;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use futures::stream::{StreamExt as _, iter, poll_fn};
use http::header::HOST;
use http::{Method, Request, StatusCode};
use http_body_util::BodyExt as _;
use serde_json::Value;
use swarmnet_docker_client::objects::Image;
use swarmnet_docker_client::transport::escaped;
use swarmnet_model::node::constraint::architecture;
use swarmnet_model::reference::find_node;
use swarmnet_model::service::image_push::{PushProgress, PushRequest, PushState, PushedImage};
use swarmnet_model::{Node, NodeState, RelayShare};
use tokio::sync::mpsc;
use tokio::time::{Instant, timeout};

use crate::app::{App, Exchange};
use crate::body::{self, Body, BoxError};
use crate::error::ApiError;
use crate::reply::Answer;
use crate::{other_node, reply};

const NODES_AT_ONCE: usize = 3;
const PROGRESS_EVERY: Duration = Duration::from_secs(2);
/// Longest time without a sent byte. The engine unpacks the layers after the last one.
const IDLE_TIMEOUT: Duration = Duration::from_secs(600);
const ANSWER_BYTES_MAX: usize = 1 << 20;

pub(crate) async fn adopt(mut x: Exchange) -> Answer {
    let pushed = x.typed_body().await?;
    x.app.control.adopt_image(pushed).await;
    reply::ok(&())
}

pub(crate) async fn push(mut x: Exchange) -> Answer {
    let request: PushRequest = x.typed_body().await?;
    let tables = x.app.tables().await?;
    other_node::check_remote_access(&x.app)?;
    let name = tagged(&request.image)?;
    let image = x.app.engine.image(&name).await?;
    let mut targets = BTreeMap::new();
    for reference in &request.nodes {
        let node = find_node(&tables, reference)?;
        targets.insert(&node.id, node.clone());
    }
    if targets.is_empty() {
        targets.extend(tables.nodes.iter().map(|(id, node)| (id, Node::clone(node))));
    }
    let (lines, mut received) = mpsc::channel(NODES_AT_ONCE);
    let push = Push { app: Arc::clone(&x.app), name, image, lines };
    x.app.tracker.spawn(push.run(targets.into_values().collect()));
    reply::lines(poll_fn(move |context| received.poll_recv(context)))
}

/// Adds `:latest`, because the engine would save all tags of a bare name.
fn tagged(image: &str) -> Result<String, ApiError> {
    if image.contains('@') {
        return Err(ApiError::bad_request(
            "image: use a tag; only a registry can supply an image by its digest",
        ));
    }
    let has_tag = image.rsplit('/').next().is_some_and(|name| name.contains(':'));
    Ok(if has_tag { image.to_owned() } else { format!("{image}:latest") })
}

struct Push {
    app: Arc<App>,
    name: String,
    image: Image,
    lines: mpsc::Sender<PushProgress>,
}

impl Push {
    async fn run(self, nodes: Vec<Node>) {
        let all = async {
            iter(nodes).for_each_concurrent(NODES_AT_ONCE, |node| self.serve(node)).await;
            self.lines.send(PushProgress::Done).await
        };
        // An engine discards an archive that breaks off.
        tokio::select! {
            _ = all => {}
            () = self.lines.closed() => {}
            () = self.app.cancel.cancelled() => {}
        }
    }

    async fn serve(&self, node: Node) {
        let line = |state| PushProgress::Node { name: node.hostname().to_owned(), state };
        let sent = Arc::new(AtomicU64::new(0));
        let mut copy = pin!(self.copy(&node, &sent));
        let mut reported = 0;
        let mut active_at = Instant::now();
        let state = loop {
            if let Ok(result) = timeout(PROGRESS_EVERY, &mut copy).await {
                break result.unwrap_or_else(|error| PushState::Failed(error.message().to_owned()));
            }
            let bytes = sent.load(Ordering::Relaxed);
            if bytes > reported {
                reported = bytes;
                active_at = Instant::now();
            }
            if active_at.elapsed() > IDLE_TIMEOUT {
                break PushState::Failed("the transfer has stalled".to_owned());
            }
            // A slow reader misses only progress.
            let _ = self.lines.try_send(line(PushState::Sending { bytes }));
        };
        // `run` notices a client that has gone.
        let _ = self.lines.send(line(state)).await;
    }

    async fn copy(&self, node: &Node, sent: &Arc<AtomicU64>) -> Result<PushState, ApiError> {
        if !other_node::is_other(&self.app, &node.id) {
            return Ok(PushState::Present);
        }
        let Some(description) =
            node.description.as_ref().filter(|_| node.status.state != NodeState::Down)
        else {
            return Ok(PushState::Down);
        };
        let platform = architecture(&description.architecture);
        if node.has_engine() && platform != self.image.architecture {
            return Ok(PushState::OtherPlatform {
                node: platform.to_owned(),
                image: self.image.architecture.clone(),
            });
        }
        let wanted = Some(self.image.fingerprint());
        let before = self.fingerprint_on(node).await?;
        if before == wanted {
            return Ok(PushState::Present);
        }
        self.load(node, Arc::clone(sent)).await?;
        if self.fingerprint_on(node).await? != wanted {
            return Ok(PushState::Failed(
                "the loaded image differs; has the tag changed meanwhile?".to_owned(),
            ));
        }
        let pushed = PushedImage { image: self.name.clone(), was_absent: before.is_none() };
        if let Err(error) =
            other_node::post(&self.app, &node.id, "/swarm/images/adopt", &pushed).await
        {
            tracing::warn!(
                node = node.hostname(),
                error = error.message(),
                "a pushed image will not be cleaned up"
            );
        }
        Ok(PushState::Loaded { bytes: sent.load(Ordering::Relaxed) })
    }

    async fn fingerprint_on(&self, node: &Node) -> Result<Option<String>, ApiError> {
        let inspect =
            request(Method::GET, &format!("/images/{}/json", escaped(&self.name)), body::empty())?;
        let answer = other_node::send(&self.app, &node.id, RelayShare::Commands, inspect).await?;
        if answer.response.status() == StatusCode::NOT_FOUND {
            return Ok(None);
        }
        let image: Image =
            other_node::typed(&node.id, other_node::read(&node.id, answer.response).await?)?;
        Ok(Some(image.fingerprint()))
    }

    async fn load(&self, node: &Node, sent: Arc<AtomicU64>) -> Result<(), ApiError> {
        let save = request(
            Method::GET,
            &format!("/images/get?names={}", escaped(&self.name)),
            body::empty(),
        )?;
        let saved = self.app.engine.send(save).await?;
        if !saved.response.status().is_success() {
            let text = self.app.engine.collect(saved.response).await?;
            return Err(ApiError::unavailable(format!(
                "saving the image failed: {}",
                engine_error(&text).unwrap_or_default()
            )));
        }
        let archive = saved.response.into_body().map_frame(move |frame| {
            sent.fetch_add(frame.data_ref().map_or(0, |data| data.len() as u64), Ordering::Relaxed);
            frame
        });
        let load = request(
            Method::POST,
            "/images/load?quiet=1",
            archive.map_err(BoxError::from).boxed_unsync(),
        )?;
        let loaded = other_node::send(&self.app, &node.id, RelayShare::Commands, load).await?;
        let text =
            body::collect(loaded.response.into_body().map_err(BoxError::from), ANSWER_BYTES_MAX)
                .await;
        match engine_error(&text.map_err(|error| other_node::away(&node.id, error))?) {
            Some(error) => Err(ApiError::unavailable(error)),
            None => Ok(()),
        }
    }
}

/// Finds the error in a refusal, or in the lines of a response that began with a success.
fn engine_error(text: &[u8]) -> Option<String> {
    let mut lines =
        serde_json::Deserializer::from_slice(text).into_iter::<Value>().map_while(Result::ok);
    lines.find_map(|line| {
        line.get("errorDetail").unwrap_or(&line)["message"].as_str().map(str::to_owned)
    })
}

fn request(method: Method, path: &str, body: Body) -> Result<Request<Body>, ApiError> {
    let request = Request::builder().method(method).uri(path).header(HOST, "docker").body(body);
    request.map_err(|error| ApiError::bad_request(format!("image: {error}")))
}
