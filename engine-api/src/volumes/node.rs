//! Commands about volumes, from a manager to a node: both ends.

use hyper_util::rt::TokioIo;
use serde::de::DeserializeOwned;
use swarmnet_model::NodeId;
use swarmnet_model::RelayShare;
use swarmnet_model::volume_move::{VolumeCommand, VolumePass};
use tokio::io::copy_bidirectional_with_sizes;

use crate::app::{App, Exchange};
use crate::error::ApiError;
use crate::other_node;
use crate::reply::{self, Answer};
use crate::stream::{ByteStream, upgraded};

pub(super) const BUFFER_BYTES: usize = 256 << 10;

pub(super) async fn command<T: DeserializeOwned>(
    app: &App,
    node: &NodeId,
    command: VolumeCommand,
) -> Result<T, ApiError> {
    let answer = if other_node::is_other(app, node) {
        other_node::post(app, node, "/swarm/volumes/order", &command).await?
    } else {
        app.control.volume_command(command).await?
    };
    other_node::typed(node, answer)
}

pub(super) async fn begin_pass(
    app: &App,
    node: &NodeId,
    pass: VolumePass,
) -> Result<Box<dyn ByteStream>, ApiError> {
    if !other_node::is_other(app, node) {
        return Ok(Box::new(app.control.volume_pass(pass).await?));
    }
    other_node::upgrade(app, node, RelayShare::Commands, "/swarm/volumes/pass", &pass).await
}

pub(crate) async fn answer_command(mut x: Exchange) -> Answer {
    let command = x.typed_body().await?;
    reply::ok(&x.app.control.volume_command(command).await?)
}

pub(crate) async fn answer_pass(mut x: Exchange) -> Answer {
    let pass = x.typed_body().await?;
    let mut own = x.app.control.volume_pass(pass).await?;
    upgraded(x, |manager| async move {
        copy_bidirectional_with_sizes(
            &mut TokioIo::new(manager),
            &mut own,
            BUFFER_BYTES,
            BUFFER_BYTES,
        )
        .await
        .map(drop)
    })
}
