//! What a client learns about the exit code after its stream has ended, or was cut.

use std::time::Duration;

use bytes::Bytes;
use http::{Method, Request, StatusCode};
use http_body_util::{BodyExt as _, Full};
use hyper::upgrade::Upgraded;
use hyper_util::rt::TokioIo;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::time::{sleep, timeout};

use crate::{Bed, DEADLINE};

/// Opens a stream, and reads the engine's greeting.
async fn open(bed: &Bed, path: &str) -> TokioIo<Upgraded> {
    let request = Request::post(path).header("connection", "Upgrade").header("upgrade", "tcp");
    let (mut response, _connection) =
        bed.client.open(request.body(Full::new(Bytes::new())).unwrap()).await;
    let mut stream = TokioIo::new(hyper::upgrade::on(&mut response).await.unwrap());
    timeout(DEADLINE, stream.read_exact(&mut [0; 6])).await.unwrap().unwrap();
    stream
}

async fn finish(mut stream: TokioIo<Upgraded>) {
    stream.shutdown().await.unwrap();
    timeout(DEADLINE, stream.read_to_end(&mut Vec::new())).await.unwrap().unwrap();
}

#[tokio::test]
async fn after_a_restart_only_the_exec_that_was_cut_cannot_be_inspected() {
    let mut bed = Bed::manager();
    finish(open(&bed, "/exec/finished/start").await).await;
    drop(open(&bed, "/exec/abandoned/start").await);
    let _running = open(&bed, "/exec/cut/start").await;
    assert_eq!(bed.client.get("/exec/cut/json").await.status, StatusCode::OK, "while it runs");
    let noticed = async {
        while bed.dir.path().join("execs/abandoned").exists() {
            sleep(Duration::from_millis(20)).await;
        }
    };
    timeout(DEADLINE, noticed).await.expect("the server notices that a client has left");
    bed.restart().await;
    for id in ["finished", "abandoned", "detached"] {
        assert_eq!(
            bed.client.get(&format!("/exec/{id}/json")).await.status,
            StatusCode::OK,
            "{id}"
        );
    }
    let (status, message) = bed.client.get("/exec/cut/json").await.refusal();
    assert_eq!(status, 410);
    assert!(message.contains("input or output may be incomplete"), "{message}");
    bed.stop().await;
}

#[tokio::test]
async fn a_program_that_leaves_input_unread_ends_normally() {
    let bed = Bed::manager();
    let mut stream = open(&bed, "/exec/early/start").await;
    let endless_input = async { while stream.write_all(&[0; 1 << 16]).await.is_ok() {} };
    timeout(DEADLINE, endless_input).await.expect("the input is refused");
    let mut output = String::new();
    timeout(DEADLINE, stream.read_to_string(&mut output)).await.unwrap().unwrap();
    assert_eq!(output, "bye");
    assert_eq!(bed.client.get("/exec/early/json").await.status, StatusCode::OK);
    bed.stop().await;
}

#[tokio::test]
async fn attached_commands_get_the_exit_code_only_after_the_whole_output() {
    const CLI: &str = "Docker-Client/28.0.0 (linux)";
    let run = (CLI, "/v1.41/containers/job/wait?condition=next-exit");
    let compose_run = ("compose/v2.40.0", "/v1.41/containers/job/wait?condition=removed");
    let attach = (CLI, "/v1.41/containers/job/wait");
    for (client, wait) in [run, compose_run, attach] {
        for is_cut in [false, true] {
            let bed = Bed::manager();
            let stream = open(&bed, "/containers/job/attach?stream=1&stdout=1").await;
            let request = Request::post(wait).header("user-agent", client);
            let (response, _connection) =
                bed.client.open(request.body(Full::new(Bytes::new())).unwrap()).await;
            // Other clients may read the output only after they have the exit code.
            let other = bed.client.send(Method::POST, wait, &[("user-agent", "sdk")], "").await;
            assert_eq!(other.json()["StatusCode"], 0);
            if is_cut {
                bed.cancel.cancel();
            } else {
                finish(stream).await;
            }
            let answer = timeout(DEADLINE, response.into_body().collect()).await.unwrap();
            assert_eq!(answer.is_err(), is_cut, "{client} at {wait}");
            bed.stop().await;
        }
    }
}
