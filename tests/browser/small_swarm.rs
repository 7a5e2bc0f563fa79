//! What the web UI shows of a swarm with a few services and faults, and that it follows a change.

use std::process::Command;

use fantoccini::Client;

use crate::page::{becomes, open};

/// What must become true in the web UI, one after the other.
const SEEN: &[(&str, &str)] = &[
    ("the service runs", "text('[data-service=web]').includes('2/2')"),
    ("every node is there", "document.querySelectorAll('[data-node]').length === 3"),
    ("a task waits, and why", "text('[data-service=broken]').includes('no suitable node')"),
    ("the fault is named", "text('#verdict').includes('service broken runs 0 of 1 tasks')"),
    ("with its code", "text('#verdict .finding-code')"),
    (
        "its command can be copied",
        "/docker service update --constraint-rm .* brokenCopy/.test(text('#verdict .faults'))",
    ),
    ("its service is listed first", "text('#attention .service.bad').startsWith('broken')"),
    ("a one-shot service is no outage", "text('[data-service=once].idle').includes('completed')"),
    (
        "a node has its usage",
        "/CPU.*core.*Memory.* of .*Disk.* of /.test(text('[data-node=node01] .usage'))",
    ),
    ("visitors come", "document.querySelector('.flow[data-from=outside][data-to=web]')"),
    (
        "denied traffic is drawn",
        "document.querySelector('.flow.denied[data-from=intruder][data-to=web]')",
    ),
    ("rates are estimates", "text('#facts').includes('about ')"),
    ("denials have a time", "text('#denied').includes('denied, last at ')"),
    ("with its port", "text('#denied:not([hidden])').includes('intruder to web, port 80/tcp')"),
    (
        "an open connection is measured",
        "text('#connections:not([hidden])').includes('web to web, port 80: 1 open, RTT ')",
    ),
    ("the service is marked", "text('[data-service=web] .policy') === 'policy: inbound enforced'"),
    ("and explained", "text('#drops').includes('denied by network policy')"),
    (
        "the holder is named",
        "text('#floating:not([hidden])').includes('10.20.20.200 is on node01 since')",
    ),
    ("the log is open", "text('#log').includes('serving on port 80')"),
    (
        "the evidence opens",
        "(document.querySelector('#evidence').open = true) && text('#evidence').includes('Listens on 0.0.0.0:80/tcp')",
    ),
];
/// What the reader does then, and what follows in the web UI by itself.
const CHANGE: [&str; 5] = ["docker", "service", "scale", "--detach", "web=3"];
const CHANGED: (&str, &str) = ("the change", "text('[data-service=web]').includes('3/3')");

pub(crate) async fn read(browser: &Client) -> anyhow::Result<()> {
    open(browser, "#service=web").await?;
    for seen in SEEN {
        becomes(browser, *seen).await?;
    }
    let [docker, words @ ..] = CHANGE;
    anyhow::ensure!(Command::new(docker).args(words).status()?.success(), "docker has refused");
    becomes(browser, CHANGED).await
}
