//! Forwarded connections and captures that are cut on their way. Input and output are complete, or
//! the command fails and the sockets at both ends are reset.

use std::io::{ErrorKind, Read, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::process::Child;
use std::time::Duration;

use socket2::SockRef;
use swarmnet_tests::harness::clients::Client;

use super::ON_NODE02;
use super::forward::forward;
use crate::lab::{DEADLINE, Lab, SLEEPER, binaries, wait_for};

const PART: &[u8] = b"part";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum End {
    Normal,
    ResetByTask,
    Restart(&'static str),
    Kill(&'static str),
    Partition,
}

/// Service whose port 7 the case serves itself.
struct Target {
    service: &'static str,
    listener: TcpListener,
}

impl Target {
    fn new(lab: &Lab, host: &str, service: &'static str) -> Self {
        let binding = Client::in_task(lab, host, service, "127.0.0.1:7").spawn(TcpListener::bind);
        let listener = binding.join().unwrap().unwrap();
        listener.set_nonblocking(true).unwrap();
        Self { service, listener }
    }

    /// Accepts a connection, and returns it when some bytes have passed in each direction.
    fn accept(&self, input: &mut impl Write, output: &mut impl Read) -> TcpStream {
        let mut accepted = None;
        wait_for("a connection", || {
            accepted = self.listener.accept().ok();
            accepted.is_some()
        });
        let (mut task, _) = accepted.unwrap();
        task.set_read_timeout(Some(DEADLINE)).unwrap();
        input.write_all(PART).unwrap();
        task.read_exact(&mut [0; PART.len()]).unwrap();
        task.write_all(PART).unwrap();
        output.read_exact(&mut [0; PART.len()]).unwrap();
        task
    }

    fn connect_stdio(&self, lab: &Lab) -> (Child, TcpStream) {
        let line = format!("exec $SWARMNET port forward --stdio {} 7", self.service);
        let mut command = spawn(lab, &line);
        let task = self.accept(command.stdin.as_mut().unwrap(), command.stdout.as_mut().unwrap());
        (command, task)
    }

    /// Starts a capture that is stopped when its standard input is closed.
    fn capture(&self, lab: &Lab) -> Child {
        let capture = format!("$SWARMNET debug capture {} --port 9", self.service);
        let mut command = spawn(lab, &format!("{capture} & read end; kill $!; wait $!"));
        let mut start = *b"capturing";
        command.stderr.as_mut().unwrap().read_exact(&mut start).unwrap();
        assert_eq!(&start, b"capturing");
        command
    }
}

fn spawn(lab: &Lab, line: &str) -> Child {
    let limit = (2 * DEADLINE).as_secs().to_string();
    let line = format!("SWARMNET={}/swarmnet; {line}", binaries().display());
    lab.spawn("master", &["timeout", &limit, "sh", "-c", &line])
}

/// Closes the command's input, and waits for its exit.
fn succeeds(command: Child) -> bool {
    let ended = command.wait_with_output().unwrap();
    println!("{ended:?}");
    assert_ne!(ended.status.code(), Some(124), "the command hangs");
    ended.status.success()
}

fn ends_normally(socket: &mut TcpStream) -> bool {
    let ended = socket.read_to_end(&mut Vec::new());
    ended.inspect_err(|error| assert_eq!(error.kind(), ErrorKind::ConnectionReset)).is_ok()
}

/// Ends a set of streams in one way, and returns those whose result does not tell the truth.
fn wrong_results(lab: &Lab, target: &Target, end: End) -> Vec<String> {
    let (_command, port) = forward(lab, target.service, 7);
    let capture = target.capture(lab);
    let (mut download, download_task) = target.connect_stdio(lab);
    drop(download.stdin.take());
    // The output of the upload is complete before the cut.
    let (upload, mut upload_task) = target.connect_stdio(lab);
    upload_task.shutdown(Shutdown::Write).unwrap();
    let mut client = port.spawn(TcpStream::connect).join().unwrap().unwrap();
    client.set_read_timeout(Some(DEADLINE)).unwrap();
    let client_task = target.accept(&mut &client, &mut &client);
    match end {
        End::Normal => {
            download_task.shutdown(Shutdown::Write).unwrap();
            client_task.shutdown(Shutdown::Write).unwrap();
        }
        End::ResetByTask => {
            for task in [download_task, client_task] {
                SockRef::from(&task).set_linger(Some(Duration::ZERO)).unwrap();
            }
        }
        End::Restart(host) => lab.restart_daemon(host),
        End::Kill(host) => {
            lab.lab_ok(&["kill", host, "daemon"]);
            lab.lab_ok(&["start", host, "daemon"]);
        }
        End::Partition => drop(lab.lab_ok(&["cut", "master", "node02"])),
    }
    let is_carried = matches!(end, End::Normal | End::ResetByTask);
    let results = [
        ("the download", succeeds(download), end == End::Normal),
        ("the upload", succeeds(upload), is_carried),
        ("the task's side of the upload", ends_normally(&mut upload_task), is_carried),
        ("the client of the port", ends_normally(&mut client), end == End::Normal),
        ("the capture", succeeds(capture), is_carried),
    ];
    let wrong = results.iter().filter(|(_, succeeded, is_whole)| succeeded != is_whole);
    let describe = |(name, succeeded, _): &(&str, bool, bool)| {
        format!("{}, {end:?}: {name}: success is {succeeded}", target.service)
    };
    wrong.map(describe).collect()
}

pub(crate) fn are_complete_or_fail(lab: &Lab) {
    lab.create(&format!("--name near --constraint node.hostname==master {SLEEPER}"));
    lab.create(&format!("--name far {ON_NODE02} {SLEEPER}"));
    let near = Target::new(lab, "master", "near");
    let far = Target::new(lab, "node02", "far");
    // The partition comes last, because the managers then replace the task.
    let rounds = [
        (&near, End::Normal),
        (&far, End::Normal),
        (&near, End::ResetByTask),
        (&far, End::ResetByTask),
        (&near, End::Restart("master")),
        (&far, End::Kill("master")),
        (&far, End::Restart("node02")),
        (&far, End::Kill("node02")),
        (&far, End::Partition),
    ];
    let mut wrong = Vec::new();
    for (target, end) in rounds {
        let probe = format!("docker exec {}.1 true", target.service);
        wait_for("the task is in reach", || lab.sh("master", &probe).ok());
        wrong.extend(wrong_results(lab, target, end));
    }
    lab.lab_ok(&["heal"]);
    assert!(wrong.is_empty(), "{wrong:#?}");
}
