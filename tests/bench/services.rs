//! Services and configs, made as fast as the API takes them.

use std::collections::BTreeMap;
use std::os::unix::net::UnixStream;
use std::time::Instant;

use serde_json::{Value, json};

use crate::probe::exchange;

/// Creates services without tasks, each with a VIP on a network; the finding is their number.
pub(crate) fn create(count: usize, network: &str, labels: &[&str]) -> Result<String, String> {
    let labels: BTreeMap<_, _> = labels.iter().filter_map(|it| it.split_once('=')).collect();
    let socket = std::env::var("DOCKER_HOST").map_err(|error| error.to_string())?;
    let socket = socket.trim_start_matches("unix://");
    for number in 0..count {
        let body = json!({
            "Name": format!("bench-vip-{number}"),
            "Labels": labels,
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

/// Creates configs for a second, one after the other; the finding is their rate.
pub(crate) fn create_configs(socket: &str, prefix: &str) -> Result<String, String> {
    let (began, mut count) = (Instant::now(), 0);
    while began.elapsed().as_secs() < 1 {
        post(socket, "configs", &json!({"Name": format!("{prefix}-{count}"), "Data": "ZGF0YQ=="}))?;
        count += 1;
    }
    Ok((f64::from(count) / began.elapsed().as_secs_f64()).to_string())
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
