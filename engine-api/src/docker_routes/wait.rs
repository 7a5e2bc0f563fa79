//! `POST /containers/ID/wait`, from which attached clients take their exit code.
//!
//! A container takes a cut of its input for the normal end, and may exit with 0. A stopping server
//! has cut all attached streams, so it passes no exit code on: the answer breaks off instead.

use futures::future::{BoxFuture, ready};
use futures::{FutureExt as _, StreamExt as _};
use http::HeaderValue;
use http::header::USER_AGENT;
use http_body_util::{BodyExt as _, BodyStream, StreamBody};

use crate::app::Exchange;
use crate::body::BoxError;
use crate::client_stream::ClientProcess;
use crate::passthrough::forward;
use crate::reply::Answer;

/// Beginnings of the user agents of Docker's CLI, and of Compose, which runs containers with its code.
const CLI_AGENTS: [&str; 2] = ["Docker-Client/", "compose/"];

pub(crate) async fn answer(x: Exchange, container: &str) -> Answer {
    let stop = x.app.cancel.clone();
    let output_end = end_of_own_output(&x, container).shared();
    let response = forward(x).await?;
    if !response.status().is_success() {
        return Ok(response);
    }
    let checked = move |frame| {
        let stop = stop.clone();
        let output_end = output_end.clone();
        async move {
            output_end.await;
            if stop.is_cancelled() { Err(BoxError::from("swarmnet is stopping")) } else { frame }
        }
    };
    Ok(response.map(|body| StreamBody::new(BodyStream::new(body).then(checked)).boxed_unsync()))
}

/// Returns a future that waits until Docker's CLI has the container's whole output.
///
/// With the exit code, the CLI misses a failure of the remaining output, so it gets the code only
/// afterwards. Other clients may wait first and read later, and would never get it.
fn end_of_own_output(x: &Exchange, container: &str) -> BoxFuture<'static, ()> {
    let agent = x.request.headers().get(USER_AGENT).map_or(&[][..], HeaderValue::as_bytes);
    if !CLI_AGENTS.iter().any(|name| agent.starts_with(name.as_bytes())) {
        return ready(()).boxed();
    }
    // `run` and `start --attach` have just attached, over SSH from another process.
    if ["next-exit", "removed"].contains(&x.query.get("condition")) {
        return x.app.outputs.end_of_newest(container, None).boxed();
    }
    // `attach` attaches later. Only its process distinguishes it from `docker wait`.
    let app = x.app.clone();
    let container = container.to_owned();
    let client = ClientProcess::of_request(&x.request);
    async move { app.outputs.end_of_newest(&container, Some(client)).await }.boxed()
}
