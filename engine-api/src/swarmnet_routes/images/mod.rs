//! Images without a registry: `swarmnet image`, and the copies for nodes that lack a pushed image.
//!
//! ```text
//!   push    this manager's engine ───────────────► load on each node ──► keep ──► record in the store
//!   fetch   any node's engine ──► without names ──► load on one node ───► keep
//! ```
//!
//! A node keeps an image under a second name that follows from its content, and only after checking that content.

mod archive;
pub(super) mod copies;
pub(super) mod fetch;
pub(super) mod node;
pub(super) mod push;
mod transfer;

use std::time::Duration;

use swarmnet_model::Call;
use swarmnet_model::rules::service_images::pushed_tag;
use swarmnet_model::service::image_push::ReleaseRequest;
use tokio::time::timeout;
pub(super) use transfer::inspect;

use crate::app::{App, Exchange};
use crate::reply::{self, Answer};

/// Longest wait for the leader to confirm this manager's tables. Asking a registry must also work without a leader.
const LEADER_TIMEOUT: Duration = Duration::from_millis(500);

pub(super) async fn release(mut x: Exchange) -> Answer {
    let ReleaseRequest { image } = x.typed_body().await?;
    x.app.ask(Call::ReleaseTag { image }).await?;
    reply::ok(&())
}

/// True if the managers have recorded a push of this tag. A worker does not know.
pub(crate) async fn is_pushed(app: &App, image: &str) -> bool {
    let confirmed = timeout(LEADER_TIMEOUT, app.tables()).await.ok().and_then(Result::ok);
    let tables = confirmed.or_else(|| app.control.known_tables());
    tables.is_some_and(|tables| pushed_tag(&tables, image).is_some())
}
