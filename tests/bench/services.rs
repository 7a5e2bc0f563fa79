//! Services and configs, made as fast as the API takes them.

use std::os::unix::net::UnixStream;
use std::time::{Duration, Instant};

use serde_json::{Value, json};

use crate::probe::exchange;

/// Time for which clients create configs.
const WRITING: Duration = Duration::from_secs(1);

/// Creates services without tasks, each with a VIP on a network; the finding is their number.
pub(crate) fn create(count: usize, network: &str) -> Result<String, String> {
    let socket = std::env::var("DOCKER_HOST").map_err(|error| error.to_string())?;
    let socket = socket.trim_start_matches("unix://");
    for number in 0..count {
        let body = json!({
            "Name": format!("bench-vip-{number}"),
            "TaskTemplate": {
                "ContainerSpec": { "Image": "whoami" },
                "Networks": [{ "Target": network }],
            },
            "Mode": { "Replicated": { "Replicas": 0 } },
        });
        post(socket, "services", &body).map_err(|error| format!("service {number}: {error}"))?;
    }
    Ok(count.to_string())
}

/// Lets each client create configs, one after the other; the finding is the rate of all clients together.
pub(crate) fn create_configs(socket: &str, prefix: &str, clients: usize) -> Result<String, String> {
    let began = Instant::now();
    let write = |client: usize| -> Result<u32, String> {
        let mut count = 0;
        while began.elapsed() < WRITING {
            let name = format!("{prefix}-{client}-{count}");
            post(socket, "configs", &json!({"Name": name, "Data": "ZGF0YQ=="}))?;
            count += 1;
        }
        Ok(count)
    };
    let count: Result<u32, String> = std::thread::scope(|scope| {
        let threads: Vec<_> =
            (0..clients).map(|client| scope.spawn(move || write(client))).collect();
        threads.into_iter().map(|thread| thread.join().expect("it does not panic")).sum()
    });
    Ok((f64::from(count?) / began.elapsed().as_secs_f64()).to_string())
}

fn post(socket: &str, kind: &str, body: &Value) -> Result<(), String> {
    let body = body.to_string();
    let request = format!(
        "POST /v1.41/{kind}/create HTTP/1.0\r\nContent-Type: application/json\r\n\
         Content-Length: {}\r\n\r\n{body}",
        body.len()
    );
    let answer = UnixStream::connect(socket).and_then(|stream| exchange(&stream, &request));
    let answer = answer.map_err(|error| error.to_string())?;
    if answer.contains(" 201 ") { Ok(()) } else { Err(answer) }
}
