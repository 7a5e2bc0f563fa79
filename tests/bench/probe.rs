//! What looks from inside a host of the lab: this program again, started there as `probe …`.

use std::collections::BTreeSet;
use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream, ToSocketAddrs as _};
use std::os::unix::net::UnixStream;
use std::process::ExitCode;
use std::time::{Duration, Instant};

use swarmnet_tests::harness::probe::answer;

use crate::{names, services, sockets};

/// Pause between two looks. Short against what is measured, long against what a look costs.
const PAUSE: Duration = Duration::from_millis(10);
/// A packet to a port that is not ready may be dropped: better a further look than a retransmission.
const CONNECT_LIMIT: Duration = Duration::from_millis(100);
/// An answer that takes longer is none.
const ANSWER_LIMIT: Duration = Duration::from_secs(5);
/// A probe that has found nothing gives up.
const LIMIT: Duration = Duration::from_secs(90);

/// Is the probe that the words describe.
pub(crate) fn run(words: &[String]) -> ExitCode {
    let words: Vec<&str> = words.iter().map(String::as_str).collect();
    answer(|| match words[..] {
        ["answers", wanted, ref entries @ ..] => answers(wanted.parse().unwrap(), entries),
        ["running", service, wanted] => {
            let socket = std::env::var("DOCKER_HOST").unwrap();
            running(socket.trim_start_matches("unix://"), service, wanted.parse().unwrap())
        }
        ["running-at", socket, service, wanted] => {
            running(socket, service, wanted.parse().unwrap())
        }
        ["last-failure", entry, millis] => {
            last_failure(entry, Duration::from_millis(millis.parse().unwrap()))
        }
        ["serve", port] => sockets::serve(port.parse().unwrap()),
        ["load", kind, target] => sockets::load(kind, target),
        ["ask", target, millis, prefix, count] => {
            let length = Duration::from_millis(millis.parse().unwrap());
            names::ask(target, length, prefix, count.parse().unwrap())
        }
        ["create", count, network] => services::create(count.parse().unwrap(), network),
        ["configs", socket, prefix, clients] => {
            services::create_configs(socket, prefix, clients.parse().unwrap())
        }
        _ => Err("no such probe".to_owned()),
    })
}

/// Waits until each entry (`host:port`) has answered with so many different host names.
fn answers(wanted: usize, entries: &[&str]) -> Result<String, String> {
    std::thread::scope(|scope| {
        let threads: Vec<_> =
            entries.iter().map(|entry| scope.spawn(move || names(wanted, entry))).collect();
        threads.into_iter().try_for_each(|thread| thread.join().expect("it does not panic"))
    })?;
    Ok("answered".to_owned())
}

fn names(wanted: usize, entry: &str) -> Result<(), String> {
    let address = resolve(entry)?;
    let mut seen = BTreeSet::new();
    let deadline = Instant::now() + LIMIT;
    while Instant::now() < deadline {
        let answer = TcpStream::connect_timeout(&address, CONNECT_LIMIT)
            .and_then(|stream| get(&stream, "/"));
        // Who answered may be another one next time: asked again at once.
        match answer.as_ref().map(|text| text.lines().find_map(|l| l.strip_prefix("Hostname: "))) {
            Ok(Some(name)) => {
                seen.insert(name.to_owned());
            }
            _ => std::thread::sleep(PAUSE),
        }
        if seen.len() >= wanted {
            return Ok(());
        }
    }
    Err(format!("{entry}: {} of {wanted} host names answered", seen.len()))
}

/// Waits until so many tasks of a service are running, asking a manager's socket.
fn running(socket: &str, service: &str, wanted: usize) -> Result<String, String> {
    let path = format!("/v1.41/tasks?filters=%7B%22service%22%3A%7B%22{service}%22%3Atrue%7D%7D");
    let began = Instant::now();
    while began.elapsed() < LIMIT {
        let text = UnixStream::connect(socket).and_then(|stream| get(&stream, &path));
        let tasks = text.ok().and_then(|text| {
            let body = text.split_once("\r\n\r\n")?.1;
            serde_json::from_str::<Vec<serde_json::Value>>(body).ok()
        });
        let tasks = tasks.unwrap_or_default();
        if tasks.iter().filter(|task| task["Status"]["State"] == "running").count() >= wanted {
            return Ok("running".to_owned());
        }
        // A long list costs the manager CPU time that the starts then lack.
        std::thread::sleep(PAUSE.max(began.elapsed() / 40));
    }
    Err(format!("{wanted} tasks of {service} do not run"))
}

/// Opens connections for a while. Finding: the milliseconds until the last one that failed.
fn last_failure(entry: &str, length: Duration) -> Result<String, String> {
    let (address, began) = (resolve(entry)?, Instant::now());
    let mut last = Duration::ZERO;
    while began.elapsed() < length {
        let at = began.elapsed();
        if TcpStream::connect_timeout(&address, CONNECT_LIMIT).is_err() {
            last = at;
        }
        std::thread::sleep(PAUSE);
    }
    let has_ended = last < length * 9 / 10;
    has_ended.then(|| last.as_millis().to_string()).ok_or_else(|| format!("{entry} still fails"))
}

fn resolve(entry: &str) -> Result<SocketAddr, String> {
    let mut addresses = entry.to_socket_addrs().map_err(|error| format!("{entry}: {error}"))?;
    addresses.next().ok_or_else(|| format!("{entry} has no address"))
}

/// A stream whose answers are waited for with a limit.
pub(crate) trait Limited: Read + Write {
    fn limit(&self) -> std::io::Result<()>;
}

impl Limited for &TcpStream {
    fn limit(&self) -> std::io::Result<()> {
        self.set_nodelay(true)?;
        self.set_read_timeout(Some(ANSWER_LIMIT))
    }
}

impl Limited for &UnixStream {
    fn limit(&self) -> std::io::Result<()> {
        self.set_read_timeout(Some(ANSWER_LIMIT))
    }
}

fn get(stream: impl Limited, path: &str) -> std::io::Result<String> {
    // By version 1.0 an answer comes in one piece, not in chunks.
    exchange(stream, &format!("GET {path} HTTP/1.0\r\n\r\n"))
}

/// Sends a request that closes its connection, and reads the answer.
pub(crate) fn exchange(mut stream: impl Limited, request: &str) -> std::io::Result<String> {
    stream.limit()?;
    stream.write_all(request.as_bytes())?;
    let mut text = vec![];
    stream.read_to_end(&mut text)?;
    Ok(String::from_utf8_lossy(&text).into_owned())
}
