//! Picture of the page in the README: a swarm with a stack and clients, in a real browser.
//!
//! `make screenshot` runs this and writes `docs/web-ui.png`.

use std::path::Path;
use std::process::{Child, ExitCode};

use crate::lab::{HOSTS, Lab, address, wait_for};
use crate::operations::web_ui::run_browser;

/// First word on the command line that makes the picture.
pub(crate) const VERB: &str = "screenshot";
const PICTURE: &str = "docs/web-ui.png";
const STACK: &str = include_str!("screenshot.yml");
const TASKS: usize = 13;

/// Starts a lab with the stack, and a browser on the manager's host.
pub(crate) fn run() -> ExitCode {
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
    let ran = run_browser(&lab, &["screenshot", &picture]);
    for mut client in clients {
        client.kill().unwrap();
        client.wait().unwrap();
    }
    assert!(ran.ok(), "no picture: {}", ran.text());
    println!("{picture}");
    lab.stop();
    ExitCode::SUCCESS
}

/// Asks a published port again and again, from outside the swarm.
fn client(lab: &Lab, host: &str, port: u16) -> Child {
    let url = format!("http://{}:{port}", address(host));
    let visits = format!("while sleep 0.1; do curl -s -m 5 -o /dev/null {url}; done");
    lab.spawn("client", &["timeout", "300", "sh", "-c", &visits])
}
