//! `POST /containers/ID/wait`, from which attached clients take their exit code.
//!
//! A container takes a cut of its input for the normal end, and may exit with 0. A stopping server
//! has cut all attached streams, so it passes no exit code on: the answer breaks off instead.

use futures::{FutureExt as _, StreamExt as _};
use http::header::USER_AGENT;
use http_body_util::{BodyExt as _, BodyStream, StreamBody};

use crate::app::Exchange;
use crate::body::BoxError;
use crate::passthrough::forward;
use crate::reply::Answer;

pub(crate) async fn answer(x: Exchange, container: &str) -> Answer {
    let stop = x.app.cancel.clone();
    let output_end = is_docker_run(&x).then(|| x.app.outputs.end_of_newest(container).shared());
    let response = forward(x).await?;
    if !response.status().is_success() {
        return Ok(response);
    }
    let checked = move |frame| {
        let stop = stop.clone();
        let output_end = output_end.clone();
        async move {
            if let Some(output_end) = output_end {
                output_end.await;
            }
            if stop.is_cancelled() { Err(BoxError::from("swarmnet is stopping")) } else { frame }
        }
    };
    Ok(response.map(|body| StreamBody::new(BodyStream::new(body).then(checked)).boxed_unsync()))
}

/// True for the request that `docker run` and `docker start --attach` send right after attaching.
///
/// Once `docker run` has the exit code, it ignores a failure of the remaining output, so it gets the
/// code only after the output. Other clients may wait first and read later, and would never get it.
fn is_docker_run(x: &Exchange) -> bool {
    let client = x.request.headers().get(USER_AGENT);
    let is_cli = client.is_some_and(|client| client.as_bytes().starts_with(b"Docker-Client/"));
    is_cli && ["next-exit", "removed"].contains(&x.query.get("condition"))
}
