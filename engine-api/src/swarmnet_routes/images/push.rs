//! `swarmnet image push`: pipes `docker save` of this node into `docker load` of other nodes, through the relay.
//!
//! The tag is recorded last, so an interrupted push does not change what a pushed tag means.

use std::collections::BTreeMap;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use futures::stream::{StreamExt as _, iter, poll_fn};
use swarmnet_docker_client::objects::Image;
use swarmnet_model::Tables;
use swarmnet_model::reference::find_node;
use swarmnet_model::rules::service_images::pushed_tag;
use swarmnet_model::service::image_push::{
    PushProgress, PushRequest, PushState, PushedContent, PushedImage,
};
use swarmnet_model::{Call, Node, NodeId, NodeState};
use tokio::sync::mpsc;
use tokio::time::timeout;

use super::node::keep_on;
use super::transfer::{self, unless_stalled};
use super::{copies, fetch};
use crate::app::{App, Exchange};
use crate::error::ApiError;
use crate::remote_access::RemoteAccess;
use crate::reply::Answer;
use crate::{other_node, reply};

const NODES_AT_ONCE: usize = 3;
const PROGRESS_EVERY: Duration = Duration::from_secs(2);

pub(crate) async fn push(mut x: Exchange) -> Answer {
    let request: PushRequest = x.typed_body().await?;
    let tables = x.app.tables().await?;
    RemoteAccess::of_option(&x.app).check_remote_files()?;
    let name = tagged(&request.image)?;
    let own_id = x.app.control.local_node().node_id;
    let source = own_id
        .and_then(|id| tables.nodes.get(&id))
        .ok_or_else(|| ApiError::unavailable("this node has left the swarm"))?;
    // A kept name stands for recorded content, of which any node may have the last copy.
    let known = copies::known(&tables).into_keys().find(|pushed| pushed.kept_name() == name);
    let pushed = match &known {
        Some(pushed) => PushedContent { image: name, ..pushed.clone() },
        None => {
            let image = x.app.engine.image(&name).await?;
            PushedContent {
                image: name,
                content: content_id(&tables, &image),
                architecture: image.architecture,
            }
        }
    };
    let mut targets = BTreeMap::new();
    for reference in &request.nodes {
        let node = find_node(&tables, reference)?;
        targets.insert(&node.id, node.clone());
    }
    if targets.is_empty() {
        targets.extend(tables.nodes.iter().map(|(id, node)| (id, Node::clone(node))));
    }
    let (lines, mut received) = mpsc::channel(NODES_AT_ONCE);
    let push = Push { app: Arc::clone(&x.app), source: Node::clone(source), pushed, known, lines };
    x.app.tracker.spawn(push.run(targets.into_values().collect()));
    reply::lines(poll_fn(move |context| received.poll_recv(context)))
}

/// Returns the id under which the managers know the image, or else its own.
fn content_id(tables: &Tables, image: &Image) -> String {
    let ids = image.content_ids();
    let mut recorded = copies::known(tables).into_keys().map(|pushed| pushed.content);
    recorded.find(|content| ids.contains(content)).unwrap_or_else(|| image.content_id())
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
    source: Node,
    pushed: PushedContent,
    /// The record, if the push only adds copies.
    known: Option<PushedContent>,
    lines: mpsc::Sender<PushProgress>,
}

impl Push {
    async fn run(self, nodes: Vec<Node>) {
        let all = async {
            if let Err(error) = self.distribute(nodes).await {
                let name = self.source.hostname().to_owned();
                let state = PushState::Failed(error.message().to_owned());
                self.lines.send(PushProgress::Node { name, state }).await?;
            }
            self.lines.send(PushProgress::Done).await
        };
        // An engine discards an archive that breaks off.
        tokio::select! {
            _ = all => {}
            () = self.lines.closed() => {}
            () = self.app.cancel.cancelled() => {}
        }
    }

    async fn distribute(&self, nodes: Vec<Node>) -> Result<(), ApiError> {
        match &self.known {
            Some(known) => fetch::bring(&self.app, &self.source.id, known).await?,
            None => self.keep(&self.source).await?,
        }
        iter(nodes).for_each_concurrent(NODES_AT_ONCE, |node| self.serve(node)).await;
        let tables = self.app.tables().await?;
        // A record of an image that all nodes must emulate would leave its tasks without a node.
        let has_native_node =
            tables.nodes.values().any(|node| node.architecture() == self.pushed.architecture);
        let needs_record = has_native_node || pushed_tag(&tables, &self.pushed.image).is_some();
        if self.known.is_none() && needs_record {
            self.app.ask(Call::RecordPush(self.pushed.clone())).await?;
        }
        Ok(())
    }

    async fn serve(&self, node: Node) {
        let line = |state| PushProgress::Node { name: node.hostname().to_owned(), state };
        let sent = Arc::new(AtomicU64::new(0));
        let mut copy = pin!(unless_stalled(&sent, self.copy(&node, &sent)));
        let state = loop {
            if let Ok(result) = timeout(PROGRESS_EVERY, &mut copy).await {
                break result.unwrap_or_else(|error| PushState::Failed(error.message().to_owned()));
            }
            let bytes = sent.load(Ordering::Relaxed);
            // A slow reader misses only progress.
            let _ = self.lines.try_send(line(PushState::Sending { bytes }));
        };
        // `run` notices a client that has gone.
        let _ = self.lines.send(line(state)).await;
    }

    async fn copy(&self, node: &Node, sent: &Arc<AtomicU64>) -> Result<PushState, ApiError> {
        let PushedContent { image, architecture, content } = &self.pushed;
        if node.id == self.source.id {
            return Ok(PushState::Present);
        }
        if node.description.is_none() || node.status.state == NodeState::Down {
            return Ok(PushState::Down);
        }
        if node.has_engine() && node.architecture() != architecture {
            return Ok(PushState::OtherPlatform {
                node: node.architecture().to_owned(),
                image: architecture.clone(),
            });
        }
        let before = self.content_on(&node.id).await?;
        if before.as_ref() == Some(content) {
            self.keep(node).await?;
            return Ok(PushState::Present);
        }
        let saved = transfer::save(&self.app, &self.source.id, image, sent).await?;
        transfer::load(&self.app, &node.id, saved).await?;
        self.keep(node).await?;
        let pushed = PushedImage { image: image.clone(), was_absent: before.is_none() };
        if let Err(error) =
            other_node::post(&self.app, &node.id, "/swarm/images/adopt", &pushed).await
        {
            tracing::warn!(
                node = node.hostname(),
                error = error.message(),
                "cannot register a pushed image for the cleanup; it stays on the node until you \
                 remove it"
            );
        }
        Ok(PushState::Loaded { bytes: sent.load(Ordering::Relaxed) })
    }

    /// Checks that a node has the content, and protects it from the next move of the tag.
    async fn keep(&self, node: &Node) -> Result<(), ApiError> {
        let has_content = keep_on(&self.app, &node.id, &self.pushed).await?;
        has_content.then_some(()).ok_or_else(|| {
            ApiError::unavailable("the loaded image differs; has the tag changed meanwhile?")
        })
    }

    async fn content_on(&self, node: &NodeId) -> Result<Option<String>, ApiError> {
        let image = transfer::inspect(&self.app, node, &self.pushed.image).await?;
        let content_of = |image: Image| {
            if image.has_content(&self.pushed.content) {
                self.pushed.content.clone()
            } else {
                image.content_id()
            }
        };
        Ok(image.map(content_of))
    }
}
