//! Picture of the page in the README: a swarm with a stack and clients, in a real browser.
//!
//! `make screenshot` runs this and writes `docs/web-ui.png`.

use std::net::UdpSocket;
use std::path::Path;
use std::process::{Child, ExitCode};

use fantoccini::Client;

use crate::lab::{HOSTS, Lab, address, wait_for};
use crate::operations::web_ui;

/// Makes the picture. With a path after this word: the browser's part, on a host of the lab.
pub(crate) const VERB: &str = "screenshot";
const PICTURE: &str = "docs/web-ui.png";
const STACK: &str = include_str!("screenshot.yml");
const TASKS: usize = 13;
/// Width and first height in pixels; the height then follows the page.
const SIZE: (u32, u32) = (1280, 800);
/// State of the page in the picture.
const SHOWN: &[(&str, &str)] = &[
    ("the swarm is healthy", "document.querySelector('#verdict[data-severity=none]')"),
    ("all traffic is there", "document.querySelectorAll('.flow').length === 8"),
];

pub(crate) fn run(path: &[String]) -> ExitCode {
    match path {
        [] => {
            photograph();
            ExitCode::SUCCESS
        }
        [path, ..] => web_ui::in_browser(async |browser| save(browser, path).await),
    }
}

/// Starts a lab with the stack, and a browser on the manager's host.
fn photograph() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).parent().unwrap();
    let picture = root.join(PICTURE).display().to_string();
    let lab = Lab::start(VERB, &[]);
    lab.form();
    // A lab has no name server, and the page would warn of that.
    let name_server = format!("echo nameserver {} >/etc/resolv.conf", address("master"));
    assert!(HOSTS.iter().all(|host| lab.sh(host, &name_server).ok()));
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("stack.yml").display().to_string();
    std::fs::write(&file, STACK).unwrap();
    lab.docker(&format!("stack deploy --compose-file {file} shop"));
    let format = "{{.CurrentState}}";
    wait_for("all tasks run", || {
        let tasks = lab.docker(&format!("stack ps --format {format} shop"));
        tasks.lines().filter(|state| state.starts_with("Running")).count() == TASKS
    });
    let clients = [("master", 8080), ("node01", 8080), ("node02", 8081)];
    let clients = clients.map(|(host, port)| client(&lab, host, port));
    let own = std::env::current_exe().unwrap().display().to_string();
    let ran = lab.on("master", &[&own, VERB, &picture]);
    for mut client in clients {
        client.kill().unwrap();
        client.wait().unwrap();
    }
    assert!(ran.ok(), "no picture: {}", ran.text());
    println!("{picture}");
    lab.stop();
}

/// Asks a published port again and again, from outside the swarm.
fn client(lab: &Lab, host: &str, port: u16) -> Child {
    let url = format!("http://{}:{port}", address(host));
    let visits = format!("while sleep 0.1; do curl -s -m 5 -o /dev/null {url}; done");
    lab.spawn("client", &["timeout", "300", "sh", "-c", &visits])
}

/// Writes the page to a PNG file when the page shows the whole stack.
async fn save(browser: &Client, path: &str) -> anyhow::Result<()> {
    std::thread::spawn(answer_queries);
    browser.set_window_size(SIZE.0, SIZE.1).await?;
    web_ui::open(browser, "").await?;
    for shown in SHOWN {
        web_ui::becomes(browser, *shown).await?;
    }
    // The height outside the page belongs to the browser's window.
    let height = "return outerHeight - innerHeight + document.body.offsetHeight";
    let height = browser.execute(height, Vec::new()).await?;
    let height = height.as_u64().and_then(|height| u32::try_from(height).ok());
    browser.set_window_size(SIZE.0, height.unwrap_or(SIZE.1)).await?;
    Ok(std::fs::write(path, browser.screenshot().await?)?)
}

/// Answers each DNS query with itself: the health check counts any reply.
fn answer_queries() {
    let socket = UdpSocket::bind((address("master"), 53)).unwrap();
    let mut query = [0; 512];
    while let Ok((length, from)) = socket.recv_from(&mut query) {
        socket.send_to(&query[..length], from).unwrap();
    }
}
