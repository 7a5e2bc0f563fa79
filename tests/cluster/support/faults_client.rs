//! A client that adds configs and reads them without a pause: this binary, run on a manager's host.

use std::cell::Cell;
use std::io::Read;
use std::process::{Child, ExitCode};
use std::time::{Duration, Instant, SystemTime};

use bollard::models::ConfigSpec;
use bollard::query_parameters::ListConfigsOptionsBuilder;
use bollard::{ClientVersion, Docker};
use swarmnet_tests::harness::history::{Call, Did};

use crate::lab::{DEADLINE, Lab};

/// First word on the command line that makes this binary such a client.
pub(crate) const VERB: &str = "write-and-read";
/// Calls at the same time, from each host.
const WORKERS: usize = 4;
/// All clients change the set they use this often: reading one that has everything would take longer and longer.
const SET_MICROS: u64 = 500_000;
/// Longest wait for an answer, in seconds.
const ANSWER_SECONDS: u64 = 5;
/// swarmnet accepts this version with every engine.
const API_VERSION: ClientVersion = ClientVersion { major_version: 1, minor_version: 44 };
/// Before a manager that refuses is asked again.
const PAUSE: Duration = Duration::from_millis(20);
/// Acknowledged writes of each client before a fault, so that no fault hits a swarm at rest.
const WRITES_BEFORE_FAULT: usize = 25;
/// A client's first line of output, printed after these writes.
const LOADED: &str = "loaded\n";

/// Starts a client on a host; clients of another round use other sets.
pub(crate) fn start(lab: &Lab, host: &str, round: usize) -> Child {
    let own = std::env::current_exe().unwrap();
    lab.spawn(host, &[own.to_str().unwrap(), VERB, host, &round.to_string()])
}

/// Waits for a client's `WRITES_BEFORE_FAULT`. The client keeps the deadline.
pub(crate) fn await_load(mut client: Child) -> Child {
    let mut line = [0; LOADED.len()];
    if client.stdout.as_mut().unwrap().read_exact(&mut line).is_err() {
        let errors = client.wait_with_output().unwrap().stderr;
        panic!("a client ended before the fault: {}", String::from_utf8_lossy(&errors));
    }
    client
}

/// The client: `HOST ROUND`; prints its calls when its standard input is closed.
pub(crate) fn run(words: &[String]) -> ExitCode {
    let [host, round] = words else { panic!("usage: {VERB} HOST ROUND") };
    let input = std::thread::spawn(|| std::io::copy(&mut std::io::stdin(), &mut std::io::sink()));
    let (started, writes) = (Instant::now(), Cell::new(0));
    let goes_on = || {
        let in_time = writes.get() >= WRITES_BEFORE_FAULT || started.elapsed() < DEADLINE;
        assert!(in_time, "only {} writes in {DEADLINE:?}", writes.get());
        !input.is_finished()
    };
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    let workers = (0..WORKERS).map(|n| work(format!("{host}{n}"), round, &writes, goes_on));
    let calls = runtime.block_on(futures::future::join_all(workers));
    for (set, call) in calls.into_iter().flatten() {
        println!("{}", line(&set, &call));
    }
    ExitCode::SUCCESS
}

/// Writes and reads in turns. `writes` counts the acknowledged writes of all workers.
async fn work(
    name: String,
    round: &str,
    writes: &Cell<usize>,
    goes_on: impl Fn() -> bool,
) -> Vec<(String, Call)> {
    let socket = std::env::var("DOCKER_HOST").expect("the lab sets it");
    let docker = Docker::connect_with_unix(&socket, ANSWER_SECONDS, &API_VERSION).unwrap();
    let mut calls = Vec::new();
    while goes_on() {
        let began = micros();
        let set = format!("r{round}s{}", began / SET_MICROS);
        let did = if calls.len() % 2 == 0 {
            let element = format!("{set}-{name}-{}", calls.len());
            let acknowledged = add(&docker, &element).await;
            writes.set(writes.get() + usize::from(acknowledged));
            if acknowledged && writes.get() == WRITES_BEFORE_FAULT {
                print!("{LOADED}");
            }
            Did::Add { element, acknowledged }
        } else {
            match read(&docker, &set).await {
                Some(seen) => Did::Read(seen),
                None => continue,
            }
        };
        calls.push((set, Call { began, ended: micros(), did }));
    }
    calls
}

/// Returns whether it was acknowledged.
async fn add(docker: &Docker, element: &str) -> bool {
    let spec = ConfigSpec {
        name: Some(element.to_owned()),
        data: Some("eA==".to_owned()),
        ..ConfigSpec::default()
    };
    let added = docker.create_config(spec).await.is_ok();
    if !added {
        tokio::time::sleep(PAUSE).await;
    }
    added
}

async fn read(docker: &Docker, set: &str) -> Option<std::collections::BTreeSet<String>> {
    let filters = [("name", vec![format!("{set}-")])].into();
    let options = ListConfigsOptionsBuilder::new().filters(&filters).build();
    let Ok(configs) = docker.list_configs(Some(options)).await else {
        tokio::time::sleep(PAUSE).await;
        return None;
    };
    Some(configs.into_iter().filter_map(|config| config.spec?.name).collect())
}

#[expect(clippy::disallowed_methods, reason = "the hosts of a lab have one clock, the machine's")]
pub(crate) fn micros() -> u64 {
    let now = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap();
    u64::try_from(now.as_micros()).unwrap()
}

/// `SET BEGIN END`, then `add`, `try` (not acknowledged) or `read`, and names.
fn line(set: &str, call: &Call) -> String {
    let what = match &call.did {
        Did::Add { element, acknowledged: true } => format!("add {element}"),
        Did::Add { element, acknowledged: false } => format!("try {element}"),
        Did::Read(seen) => std::iter::once("read")
            .chain(seen.iter().map(String::as_str))
            .collect::<Vec<_>>()
            .join(" "),
    };
    format!("{set} {} {} {what}", call.began, call.ended)
}

/// Reads a line that a client has printed.
pub(crate) fn parse(line: &str) -> (String, Call) {
    let mut words = line.split(' ');
    let set = words.next().unwrap().to_owned();
    let mut number = || words.next().unwrap().parse().expect("a number");
    let (began, ended) = (number(), number());
    let did = match words.next().unwrap() {
        "read" => Did::Read(words.map(str::to_owned).collect()),
        verb => Did::Add { element: words.next().unwrap().to_owned(), acknowledged: verb == "add" },
    };
    (set, Call { began, ended, did })
}
