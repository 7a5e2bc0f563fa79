//! API of the lab's cloud, on port 80 of the public gateway. A host can assign an address only to itself.
//!
//! `PUT /routed/ADDRESS` and `PUT /translated/ADDRESS` assign; `GET /calls` lists all assignments so far.

use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::{TcpListener, TcpStream};
use std::os::unix::process::CommandExt as _;
use std::process::{Command, Stdio};
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};

use super::{Assignments, Cloud, Delivery, PUBLIC_GATEWAY, Request, providers, public_address};
use crate::launch::close_inherited;
use crate::namespace;
use crate::spec::{Lab, SWITCH, Spec};

const REQUEST_BYTES_MAX: u64 = 1 << 16;
const PATIENCE: Duration = Duration::from_secs(2);

/// Starts the process of the API, and returns when it listens. It ends with the switch.
pub(crate) fn start(lab: &Lab) -> Result<()> {
    let mut command = Command::new("/proc/self/exe");
    command
        .arg0("swarmnet-lab")
        .args(["--name", lab.name(), "cloud-api"])
        .current_dir("/")
        .process_group(0);
    let mut api =
        command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::null()).spawn()?;
    let mut line = String::new();
    BufReader::new(api.stdout.take().context("no pipe")?).read_line(&mut line)?;
    ensure!(line == "ready\n", "the API of the cloud has not started");
    Ok(())
}

pub(crate) fn serve(lab: &Lab) -> Result<()> {
    close_inherited();
    namespace::enter_network(&lab.netns(SWITCH))?;
    let (hosts, listener) = (Spec::require(lab)?.hosts, TcpListener::bind((PUBLIC_GATEWAY, 80))?);
    let mut cloud =
        Cloud { lab: lab.clone(), hosts, assignments: Assignments::new(), calls: String::new() };
    println!("ready");
    for stream in listener.incoming() {
        let mut stream = stream?;
        let (status, body) = match cloud.read(&stream).and_then(|it| cloud.answer(&it)) {
            Ok(body) => ("200 OK", body),
            Err(error) => ("400 Bad Request", format!("{error:#}\n")),
        };
        let _gone =
            write!(stream, "HTTP/1.0 {status}\r\nContent-Length: {}\r\n\r\n{body}", body.len());
    }
    Ok(())
}

impl Cloud {
    fn read(&self, stream: &TcpStream) -> Result<Request> {
        stream.set_read_timeout(Some(PATIENCE))?;
        let from = stream.peer_addr()?.ip();
        let caller = self
            .hosts
            .iter()
            .find(|it| from == public_address(it))
            .context("unknown caller")?
            .clone();
        let (mut input, mut head, mut body) =
            (BufReader::new(stream.take(REQUEST_BYTES_MAX)), String::new(), String::new());
        while input.read_line(&mut head)? > "\r\n".len() {}
        let length = head.lines().find_map(|it| it.strip_prefix("Content-Length: ")?.parse().ok());
        input.take(length.unwrap_or(0)).read_to_string(&mut body)?;
        let line = head.split_once(" HTTP/").context("no HTTP request")?.0.to_owned();
        Ok(Request { caller, line, head, body })
    }

    fn answer(&mut self, request: &Request) -> Result<String> {
        let (address, delivery) = match request.line.rsplit_once('/') {
            Some(("GET ", "calls")) => return Ok(self.calls.clone()),
            Some(("PUT /routed", address)) => (address, Delivery::Routed),
            Some(("PUT /translated", address)) => (address, Delivery::Translated),
            _ => return providers::answer(self, request),
        };
        self.assign(address.parse()?, &request.caller, delivery).map(|()| String::new())
    }
}
